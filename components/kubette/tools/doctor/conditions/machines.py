"""Pure: finds machines without power, and units that do not run or whose settings differ from their files."""

import re
from collections.abc import Iterator
from dataclasses import replace

from kubette.apimachinery import meta
from kubette.client import resources
from kubette.program_options.definitions.static_pods import MANIFESTS
from kubette.stdx import ip_family, shell_quoting
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import commands, links, reading, remedies, settings
from kubette.tools.doctor.facts import CONTROL_PLANE, HOLLOW_NODES, Facts, Machine, Need, Outcome
from kubette.tools.doctor.failures import Failure, classify
from kubette.tools.doctor.finding import ERROR, MACHINES, POWERED, WARNING, Remedy, Seen, rule
from kubette.tools.doctor.links import Component, link

_CONFIG_ERROR = re.compile(r"(failed to load [Kk]ubelet config file.*|.*KubeletConfiguration.*)")
_FOUND_CLUSTER = "set up the first control plane; see kubeadm init --help"
_FLAG_ERROR = re.compile(r"(?:Error: )?((?:unknown flag: |invalid argument ).*|failed to parse kubelet flag.*)")


@rule("cluster-stopped", ERROR, "the cluster is stopped")
def cluster_stopped(facts: Facts) -> Iterator[Seen]:
    if not facts.is_running:
        why = "its supervisor is not running, so all machines are off"
        yield Seen("cluster", "the cluster is stopped", why, remedies.start_cluster(facts))


@rule("machine-off", ERROR, "a machine is off or paused", MACHINES)
def machine_off(facts: Facts, machine: Machine) -> Iterator[Seen]:
    if facts.is_running and machine.state != "running":
        power_on = remedies.resume_machine if machine.state == "paused" else remedies.start_machine
        what = f"the machine is {machine.state}" + (f" ({machine.reason})" if machine.reason else "")
        yield Seen(machine.name, what, "nothing on it runs", power_on(facts, machine))


@rule("node-not-joined", ERROR, "a machine never became a node, or was reset")
def not_joined(facts: Facts) -> Iterator[Seen]:
    has_begun = any(component in machine.commands for machine in facts.machines for component in CONTROL_PLANE)
    if facts.by_hand and facts.is_running and not has_begun:
        what = "Kubernetes is not set up yet, because the cluster was created with --machines-only"
        remedy = _FOUND_CLUSTER if facts.style == "kubeadm" else "install etcd and the other components as units"
        of_units = link("kubelet-not-running", "container-runtime-not-running", "unit-disabled")
        effects = (link("apiserver-unreachable", "etcd-unavailable"), of_units)
        yield Seen("cluster", what, "setting it up is left to you", remedy, is_note=True, effects=effects)
        return
    for machine in facts.powered:
        kubeconfig = machine.flags("kubelet").get("kubeconfig", "")
        if facts.style != "kubeadm" or {"/etc/kubernetes/kubelet.conf", kubeconfig} & machine.files.keys():
            continue
        is_node = facts.find(resources.NODES, machine.node_name) is not None
        # kubeadm's guide to an external etcd runs each member under a kubelet that joins no cluster.
        is_member = machine.etcd is not None and machine.etcd.is_local and "etcd" in machine.commands
        serves_only_etcd = is_member and "kube-apiserver" not in machine.commands
        if is_node or not (settings.is_standalone(machine) or serves_only_etcd):
            yield _without_kubeconfig(facts, machine)


def _without_kubeconfig(facts: Facts, machine: Machine) -> Seen:
    what = "open /etc/kubernetes/kubelet.conf: no such file or directory"
    node = facts.find(resources.NODES, machine.node_name)
    is_ready = node is not None and meta.is_condition_true(node, "Ready")
    if is_ready and machine.runs("kubelet") and not _is_between_failures(machine, "kubelet") and not machine.is_reset:
        what += "; the kubelet still works, but needs a kubeconfig for its next start"
        return Seen(machine.name, what, remedy="put the file back", is_note=True)
    is_server = settings.ADMIN_KUBECONFIG in machine.files and machine.manifest("kube-apiserver")
    if is_server or (node and "/var/lib/kubelet/pki/kubelet-client-current.pem" in machine.files):
        why = "this machine was set up, but its kubelet has lost its kubeconfig"
        signing = remedies.sign_own_kubelet(facts, machine) or remedies.sign_worker_kubelet(facts, machine)
        return Seen(machine.name, what, why, signing or "put the file back, and restart the kubelet")
    # A second kubeadm init would found another cluster, with a CA of its own.
    is_founded = any(settings.ADMIN_KUBECONFIG in m.files for m in facts.control_planes if m is not machine)
    if machine.is_control_plane and not is_founded:
        why = "it lacks the files that kubeadm init writes"
        first = next(facts.control_planes)
        later = f"set up {first.name} first, and then join {machine.name} as a control plane"
        return Seen(machine.name, what, why, _FOUND_CLUSTER if machine is first else later)
    why = f"it lacks the files that kubeadm join writes{_what_a_join_needs(facts)}"
    remedy = _joining(facts, machine, is_ready)
    # The cluster misses nothing if the user has deleted the Node too, or has yet to join the machine.
    if node is None and (facts.by_hand or (facts.knows("nodes") and machine.is_reset)):
        effects = (link("unit-disabled", at=(machine.name,)),)
        what = f"this machine is not a node, because {why}"  # A note is printed without its reason.
        return Seen(machine.name, what, why, remedy, is_note=True, effects=effects)
    return Seen(machine.name, what, why, remedy)


def _joining(facts: Facts, machine: Machine, is_ready: bool) -> Remedy | str:
    if not facts.knows("nodes"):
        return "get the API server to work first, because a join needs it"
    if machine.is_control_plane:
        return f"join {machine.name} as a control plane, with a token and a certificate key; see kubeadm join --help"
    if is_ready:
        return "a join is refused while the old Node is Ready, so run kubette doctor again in a minute"
    return remedies.join_worker(facts, machine) or ""


def _what_a_join_needs(facts: Facts) -> str:
    """Return the correct values for the two parts of a join command that are most often wrong."""
    authorities = (machine.certificate("/etc/kubernetes/pki/ca.crt") for machine in facts.control_planes)
    pins = {f"sha256:{authority.key}" for authority in authorities if authority}
    if not pins or not facts.knows("secrets"):
        return ""
    tokens = [token.id for token in reading.bootstrap_tokens(facts.all(resources.SECRETS)) if token.expires > facts.now]
    valid = f"valid tokens begin with {' or '.join(tokens)}" if tokens else "no token is valid now"
    return f"; the --discovery-token-ca-cert-hash of this cluster is {' or '.join(sorted(pins))}, and {valid}"


@rule("unit-not-loaded", ERROR, "systemd cannot load a component's unit", POWERED)
def unit_not_loaded(_: Facts, machine: Machine) -> Iterator[Seen]:
    for name, unit in machine.units.items():
        if unit.get("LoadState") in ("bad-setting", "error"):
            what = f"{name}.service: Loaded: {unit['LoadState']}"
            why = f"systemd refuses its files, so it cannot be started or restarted: {unit.get('LoadError', '')}"
            remedy = f"repair its files, and let systemd reload them: {shell_quoting.command('systemctl cat', name)}"
            yield Seen(machine.name, what, why, remedy)


def _units(facts: Facts, *names: str) -> Iterator[tuple[Machine, str, dict[str, str]]]:
    """Yield the units that are loaded but not running."""
    for machine in facts.powered:
        for name in names:
            unit = dict(machine.units.get(name) or {})
            is_down = unit.get("ActiveState") not in ("active", "reloading") or machine.has_ended(name)
            if unit.get("LoadState") == "loaded" and (is_down or _is_between_failures(machine, name)):
                yield machine, name, unit


def _is_between_failures(machine: Machine, name: str) -> bool:
    """Return whether a kubelet is in a restart loop, where it is briefly active but never finishes starting."""
    if name != "kubelet" or machine.units[name].get("NRestarts", "0") == "0":
        return False
    marks = re.findall(r'Scheduled restart job|"Started kubelet"', "\n".join(machine.journals.get(name, ())))
    return marks[-1:] == ["Scheduled restart job"]


def _last_error(machine: Machine, name: str) -> str:
    return reading.last_error(reading.last_run(machine.journals.get(name, ())))


def _cause(machine: Machine, name: str, unit: dict[str, str]) -> str:
    """Return a unit's last error, and what lies behind the errors that mislead."""
    told = _last_error(machine, name) or "its journal has no error"
    if "unable to load bootstrap kubeconfig" in told:
        run = reading.last_run(machine.journals.get(name, ()))
        if first := reading.last_error(line for line in run if "existing bootstrap client" in line):
            return f"{first}; {told}"
    if "no client provided" in told:
        return f"{told}, because it has no --kubeconfig"
    if unit.get("User", "") not in ("", "root", "0"):
        return f"{told}; its unit has User={unit['User']}"
    return told


def _stopped(machine: Machine, name: str, unit: dict[str, str]) -> Seen:
    state = f"{name}.service: Active: {unit['ActiveState']} ({unit.get('SubState', '')})"
    if unit.get("Result") not in ("", "success", None):
        state += f", Result: {unit['Result']}, status={unit.get('ExecMainStatus', '?')}"
    if unit["ActiveState"] == "inactive":
        why = "it was stopped, or never started"
        return Seen(machine.name, state, why, remedies.start_unit(machine, name), about=(Component(name),))
    told = _last_error(machine, name)
    why = f"it does not stay up: {_cause(machine, name, unit)}"
    remedy = f"repair what its journal names, and restart it: {commands.journal(name)}" if told else ""
    about = (Component(name), *links.of_error(told))
    causes = {
        Failure.LOST_LEASE: (link(*links.ETCD_OUTAGES, "apiserver-unreachable"),),
        Failure.NO_RUNTIME: (link(*links.RUNTIME_OUTAGES, at=(machine.name,)),),
    }
    return Seen(machine.name, state, why, remedy, causes=causes.get(classify(told), ()), about=about)


@rule("kubelet-config-invalid", ERROR, "the kubelet refuses its configuration file")
def kubelet_config(facts: Facts) -> Iterator[Seen]:
    for machine, name, unit in _units(facts, "kubelet"):
        told = _last_error(machine, name) if unit["ActiveState"] != "inactive" else ""
        found = _CONFIG_ERROR.search(told)
        # A machine without a configuration has not joined yet, which another condition reports.
        if found and "no such file or directory" not in told:
            path = settings.kubelet_file(machine) or "its configuration file"
            why = f"the kubelet refuses {path} and exits at each start"
            yield Seen(machine.name, found[1], why, f"correct {path}, and restart the kubelet")


@rule("kubelet-flag-unknown", ERROR, "the kubelet is started with a flag it does not know")
def kubelet_flags(facts: Facts) -> Iterator[Seen]:
    for machine, name, unit in _units(facts, "kubelet"):
        for line in reversed(reading.last_run(machine.journals.get(name, ()))):
            if unit["ActiveState"] != "inactive" and (found := _FLAG_ERROR.search(reading.last_error([line]) or line)):
                remedy = "systemctl cat kubelet; cat /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet"
                yield Seen(machine.name, found[1], "the kubelet refuses a flag of its command line", remedy)
                break


@rule("kubelet-not-running", ERROR, "the kubelet does not run")
def kubelet_down(facts: Facts) -> Iterator[Seen]:
    known = {seen.where for find in (kubelet_config, kubelet_flags, not_joined) for seen in find(facts)}
    for machine, name, unit in _units(facts, "kubelet"):
        if machine.name in known:
            continue
        seen = _stopped(machine, name, unit)
        if Failure.SWAP_ON in seen.about:
            seen = replace(seen, remedy=remedies.turn_swap_off(machine))
        yield seen


@rule("container-runtime-not-running", ERROR, "the container runtime does not run")
def runtime_down(facts: Facts) -> Iterator[Seen]:
    for machine, name, unit in _units(facts, "containerd"):
        yield _stopped(machine, name, unit)


@rule("unit-not-running", ERROR, "a component that is a unit does not run")
def unit_down(facts: Facts) -> Iterator[Seen]:
    for machine, name, unit in _units(facts, *CONTROL_PLANE, "kube-proxy", HOLLOW_NODES):
        # A package may bring a unit that the cluster does not use. It would compete with the pod for its ports.
        is_spare = facts.style == "kubeadm" and unit["ActiveState"] == "inactive" and name not in machine.commands
        if not (is_spare or machine.manifest(name) or machine.container(name)):
            yield _stopped(machine, name, unit)


@rule("unit-file-changed", WARNING, "a unit file has changed, and systemd has not reloaded it", POWERED)
def unit_not_reloaded(_: Facts, machine: Machine) -> Iterator[Seen]:
    for name, unit in machine.units.items():
        if unit.get("NeedDaemonReload") == "yes" and not machine.manifest(name):
            what = f"The unit file, source configuration file or drop-ins of {name}.service changed on disk."
            why = "systemd has not reloaded the files, so a restart alone uses the old command line"
            yield Seen(machine.name, what, why, remedies.reload_unit(machine, name))


@rule("unit-disabled", WARNING, "a unit that must be there after a reboot is disabled or masked", POWERED)
def unit_disabled(facts: Facts, machine: Machine) -> Iterator[Seen]:
    for name in ("kubelet", "containerd", *(CONTROL_PLANE if facts.style == "systemd" else ())):
        unit = machine.units.get(name) or {}
        if unit.get("LoadState") == "masked" or unit.get("UnitFileState") in ("disabled", "masked"):
            state = unit.get("UnitFileState") or "masked"
            enable = remedies.unmask_unit if state == "masked" else remedies.enable_unit
            why = "a reboot of this machine does not start it by itself"
            yield Seen(machine.name, f"{name}.service: {state}", why, enable(machine, name))


@rule("static-pod-path-wrong", ERROR, "the kubelet of a control plane looks for static pods elsewhere", MACHINES)
def static_pod_path(_: Facts, machine: Machine) -> Iterator[Seen]:
    if not machine.is_control_plane or not settings.in_file(machine, settings.kubelet_file(machine)):
        return
    path = settings.static_pod_path(machine)
    is_missed = any(machine.manifest(name) and machine.is_down(name) for name in CONTROL_PLANE)
    if path != MANIFESTS and is_missed:
        what = f'staticPodPath: "{path}"' if path else "staticPodPath is not set"
        why = f"the control plane's manifests are in {MANIFESTS}, but this kubelet does not look there"
        remedy = settings.correction(machine, "pod-manifest-path", "staticPodPath")
        yield Seen(machine.name, what, why, remedy)


@rule("kubelet-cluster-dns-wrong", ERROR, "pods are given a DNS server that is not the cluster's")
def cluster_dns(facts: Facts) -> Iterator[Seen]:
    service = settings.dns_service(facts)
    address = get_in(service, "spec", "clusterIP") or ""
    for machine in facts.powered if address else ():
        path = settings.kubelet_file(machine)
        if not facts.find(resources.NODES, machine.node_name) or not settings.in_file(machine, path):
            continue
        if facts.works(Need.LOOKUP, machine.name) or facts.tried(Need.LOOKUP, Outcome.UNTRIED, machine.name):
            continue  # The user may have another DNS server, such as a cache on each node.
        configured = settings.dns_server(machine)
        if ip_family.canonical(configured) != ip_family.canonical(address):
            why = f"the Service of the cluster's DNS is at {address}, but this node gives its pods another server"
            remedy = f"{settings.correction(machine, 'cluster-dns', 'clusterDNS')}; only new pods get the new address"
            yield Seen(machine.name, f"clusterDNS: {configured or '(not set)'}", why, remedy)
