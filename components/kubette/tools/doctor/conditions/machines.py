"""Pure: finds machines without power, and units that do not run or whose settings differ from their files."""

import re
from collections.abc import Iterator
from dataclasses import replace

from kubette.apimachinery import meta
from kubette.client import resources
from kubette.program_options.definitions.static_pods import MANIFESTS
from kubette.stdx import ip_family, shell_quoting
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import commands, evidence, parts, reading, remedies, settings
from kubette.tools.doctor.facts import BALANCERS, CONTROL_PLANE, HOLLOW_NODES, Facts, Machine, Need, Outcome, names
from kubette.tools.doctor.finding import MACHINES, POWERED, Remedy, Role, Seen
from kubette.tools.doctor.parts import FILES, FOUNDING, JOIN, KUBELET, LOOKUPS, POWER, PROCESSES, RUNTIME

_CONFIG_ERROR = re.compile(r"(failed to load [Kk]ubelet config file.*|.*KubeletConfiguration.*)")
_FOUND_CLUSTER = "set up the first control plane; see kubeadm init --help"


@POWER.outage("cluster-stopped", "the cluster is stopped")
def cluster_stopped(facts: Facts) -> Iterator[Seen]:
    if not facts.is_running:
        why = "its supervisor is not running, so all machines are off"
        yield Seen("cluster", "the cluster is stopped", why, remedies.start_cluster(facts), on=names(facts.machines))


@POWER.outage("machine-off", "a machine is off or paused", MACHINES)
def machine_off(facts: Facts, machine: Machine) -> Iterator[Seen]:
    if facts.is_running and machine.state != "running":
        power_on = remedies.resume_machine if machine.state == "paused" else remedies.start_machine
        what = f"the machine is {machine.state}" + (f" ({machine.reason})" if machine.reason else "")
        yield Seen(machine.name, what, "nothing on it runs", power_on(facts, machine))


@JOIN.symptom("node-not-joined", "a machine never became a node, or was reset")
def not_joined(facts: Facts) -> Iterator[Seen]:
    has_begun = any(component in machine.commands for machine in facts.machines for component in CONTROL_PLANE)
    if facts.by_hand and facts.is_running and not has_begun:
        what = "Kubernetes is not set up yet, because the cluster was created with --machines-only"
        remedy = _FOUND_CLUSTER if facts.style == "kubeadm" else "install etcd and the other components as units"
        yield Seen("cluster", what, "that is left to you", remedy, is_note=True, part=FOUNDING, role=Role.OUTAGE)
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
    of_file = Seen(machine.name, what, part=FILES, role=Role.FLAW, explains=(KUBELET,))
    if is_ready and machine.runs("kubelet") and not _is_between_failures(machine, "kubelet") and not machine.is_reset:
        what += "; the kubelet still works, but needs a kubeconfig for its next start"
        return replace(of_file, what=what, remedy="put the file back", is_note=True)
    # A join that fails at its check of etcd leaves the manifests, but has not configured the kubelet.
    is_server = machine.manifest("kube-apiserver") and settings.kubelet_config(machine)
    has_joined = is_server or (settings.KUBELET_CLIENT in machine.files and (node or not facts.knows("nodes")))
    if has_joined and (proof := evidence.absence(machine, settings.KUBELET_KUBECONFIG)):
        why = "this machine was set up, but its kubelet has lost its kubeconfig"
        cure = remedies.sign_own_kubelet(facts, machine, proof) or remedies.sign_worker_kubelet(facts, machine, proof)
        return replace(of_file, why=why, remedy=cure or "put the file back, and restart the kubelet")
    # A second kubeadm init would found another cluster, with a CA of its own.
    is_founded = any(settings.ADMIN_KUBECONFIG in m.files for m in facts.control_planes if m is not machine)
    if machine is next(facts.control_planes, None) and not is_founded:
        why = "it lacks the files that kubeadm init writes"
        return Seen(machine.name, what, why, _FOUND_CLUSTER, part=FOUNDING, role=Role.OUTAGE, on=(machine.name,))
    why = f"it lacks the files that kubeadm join writes{_what_a_join_needs(facts)}"
    remedy = _joining(facts, machine, is_ready)
    # The cluster misses nothing if the user has deleted the Node too, or has yet to join the machine.
    if node is None and (facts.by_hand or (facts.knows("nodes") and machine.is_reset)):
        what = f"this machine is not a node, because {why}"  # A note is printed without its reason.
        return Seen(machine.name, what, why, remedy, is_note=True, role=Role.OUTAGE)
    # The API may in turn be waiting for a control plane.
    needs = () if machine.is_control_plane else (parts.API, parts.ENDPOINT)
    return Seen(machine.name, what, why, remedy, names_cause=True, needs=needs)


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
    tokens = list(reading.valid_tokens(facts))
    valid = f"valid tokens begin with {' or '.join(tokens)}" if tokens else "no token is valid now"
    return f"; the --discovery-token-ca-cert-hash of this cluster is {' or '.join(sorted(pins))}, and {valid}"


@FILES.error("unit-not-loaded", "systemd cannot load a component's unit", POWERED)
def unit_not_loaded(_: Facts, machine: Machine) -> Iterator[Seen]:
    for name, unit in machine.units.items():
        if unit.get("LoadState") in ("bad-setting", "error"):
            what = f"{name}.service: Loaded: {unit['LoadState']}"
            why = f"systemd refuses its files, so it cannot be started or restarted: {unit.get('LoadError', '')}"
            remedy = f"repair its files, and let systemd reload them: {shell_quoting.command('systemctl cat', name)}"
            yield Seen(machine.name, what, why, remedy, explains=parts.spoilt_by(name))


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


def _stopped(machine: Machine, name: str, unit: dict[str, str]) -> Seen:
    state = f"{name}.service: Active: {unit['ActiveState']} ({unit.get('SubState', '')})"
    if unit.get("Result") not in ("", "success", None):
        state += f", Result: {unit['Result']}, status={unit.get('ExecMainStatus', '?')}"
    seen = Seen(machine.name, state, "it was stopped, or never started", part=parts.OF_COMPONENT.get(name))
    if unit["ActiveState"] == "inactive":
        return replace(seen, remedy=remedies.start_unit(machine, name))
    told = reading.last_unit_error(machine, name)
    why = f"it does not stay up: {told or 'its journal has no error'}"
    # These errors mislead.
    if "unable to load bootstrap kubeconfig" in told:
        run = reading.last_run(machine.journals.get(name, ()))
        why = "; ".join(filter(None, (why, reading.last_error(line for line in run if "existing bootstrap" in line))))
    elif "no client provided" in told:
        why += ", because it has no --kubeconfig"
    elif unit.get("User", "") not in ("", "root", "0"):
        why += f"; its unit has User={unit['User']}"
    remedy = f"repair what its journal names, and restart it: {commands.journal(name)}" if told else ""
    return replace(seen, why=why, remedy=remedy, names_cause=bool(told))


@FILES.error("kubelet-config-invalid", "the kubelet refuses its configuration file")
def kubelet_config(facts: Facts) -> Iterator[Seen]:
    for machine, name, unit in _units(facts, "kubelet"):
        told = reading.last_unit_error(machine, name) if unit["ActiveState"] != "inactive" else ""
        found = _CONFIG_ERROR.search(told)
        # A machine without a configuration has not joined yet, which another condition reports.
        if found and "no such file or directory" not in told:
            path = settings.kubelet_file(machine) or "its configuration file"
            why = f"the kubelet refuses {path} and exits at each start"
            yield Seen(machine.name, found[1], why, f"correct {path}, and restart the kubelet", explains=(KUBELET,))


@KUBELET.symptom("kubelet-not-running", "the kubelet does not run")
def kubelet_down(facts: Facts) -> Iterator[Seen]:
    for machine, name, unit in _units(facts, "kubelet"):
        seen = _stopped(machine, name, unit)
        proof = evidence.last_words(machine, name, "running with swap on", "/etc/fstab")
        has_exited = unit["ActiveState"] != "inactive"
        yield replace(seen, remedy=remedies.turn_swap_off(machine, proof)) if proof and has_exited else seen


@RUNTIME.symptom("container-runtime-not-running", "the container runtime does not run")
def runtime_down(facts: Facts) -> Iterator[Seen]:
    for machine, name, unit in _units(facts, "containerd"):
        yield _stopped(machine, name, unit)


@PROCESSES.symptom("unit-not-running", "a component that is a unit does not run")
def unit_down(facts: Facts) -> Iterator[Seen]:
    for machine, name, unit in _units(facts, *CONTROL_PLANE, "kube-proxy", HOLLOW_NODES, *BALANCERS):
        # A package may bring a unit that the cluster does not use. It would compete with the pod for its ports.
        is_spare = name in BALANCERS or (facts.style == "kubeadm" and name not in machine.commands)
        if not ((is_spare and unit["ActiveState"] == "inactive") or machine.manifest(name) or machine.container(name)):
            yield _stopped(machine, name, unit)


@FILES.warning("unit-file-changed", "a unit file has changed, and systemd has not reloaded it", POWERED)
def unit_not_reloaded(_: Facts, machine: Machine) -> Iterator[Seen]:
    for name, unit in machine.units.items():
        if unit.get("NeedDaemonReload") == "yes" and not machine.manifest(name):
            what = f"The unit file, source configuration file or drop-ins of {name}.service changed on disk."
            why = "systemd has not reloaded the files, so a restart alone uses the old command line"
            yield Seen(machine.name, what, why, remedies.reload_unit(machine, name))


@FILES.warning("unit-disabled", "a unit that must be there after a reboot is disabled or masked", POWERED)
def unit_disabled(facts: Facts, machine: Machine) -> Iterator[Seen]:
    for name in ("kubelet", "containerd", *(CONTROL_PLANE if facts.style == "systemd" else ())):
        unit = machine.units.get(name) or {}
        if unit.get("LoadState") == "masked" or unit.get("UnitFileState") in ("disabled", "masked"):
            state = unit.get("UnitFileState") or "masked"
            remedy = (remedies.unmask_unit if state == "masked" else remedies.enable_unit)(machine, name)
            why = "a reboot of this machine does not start it by itself"
            seen = Seen(machine.name, f"{name}.service: {state}", why, remedy, needs=(FOUNDING, JOIN))
            is_down = state == "masked" and not machine.runs(name)
            yield replace(seen, is_error=True, part=parts.OF_COMPONENT[name], role=Role.OUTAGE) if is_down else seen


@FILES.error("static-pod-path-wrong", "the kubelet of a control plane looks for static pods elsewhere", MACHINES)
def static_pod_path(_: Facts, machine: Machine) -> Iterator[Seen]:
    path = settings.static_pod_path(machine)
    is_missed = any(machine.manifest(name) and machine.is_down(name) for name in CONTROL_PLANE)
    if settings.kubelet_config(machine) and path != MANIFESTS and is_missed:
        what = f'staticPodPath: "{path}"' if path else "staticPodPath is not set"
        why = f"the control plane's manifests are in {MANIFESTS}, but this kubelet does not look there"
        remedy = settings.correction(machine, "pod-manifest-path", "staticPodPath")
        yield Seen(machine.name, what, why, remedy, explains=parts.spoilt_by(*CONTROL_PLANE))


@LOOKUPS.error("kubelet-cluster-dns-wrong", "pods are given a DNS server that is not the cluster's", POWERED)
def cluster_dns(facts: Facts, machine: Machine) -> Iterator[Seen]:
    address = get_in(settings.dns_service(facts), "spec", "clusterIP")
    is_known = facts.find(resources.NODES, machine.node_name) and settings.kubelet_config(machine)
    # The user may have another DNS server, such as a cache on each node.
    may_work = facts.works(Need.LOOKUP, machine.name) or facts.tried(Need.LOOKUP, Outcome.UNTRIED, machine.name)
    configured = settings.dns_server(machine)
    if address and is_known and not may_work and ip_family.canonical(configured) != ip_family.canonical(address):
        why = f"the Service of the cluster's DNS is at {address}, but this node gives its pods another server"
        remedy = f"{settings.correction(machine, 'cluster-dns', 'clusterDNS')}; only new pods get the new address"
        yield Seen(machine.name, f"clusterDNS: {configured or '(not set)'}", why, remedy)
