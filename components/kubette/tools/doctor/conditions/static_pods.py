"""Pure: finds unreadable control plane manifests, misspelt fields and flags, missing files, and probes that fail."""

import itertools
import posixpath
import re
from collections.abc import Iterator

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.program_options.definitions.static_pods import MANIFESTS
from kubette.stdx import go_booleans, ip_family
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import commands, etcd_view, evidence, parts, reading, remedies, settings
from kubette.tools.doctor.facts import CONTROL_PLANE, Facts, Machine, Manifest, Need
from kubette.tools.doctor.finding import CONTROL_PLANES, MACHINES, POWERED, Seen
from kubette.tools.doctor.parts import FILES, PROCESSES, spoilt_by

_REFUSED_FLAG = re.compile(r'(?:unknown flag: |flag provided but not defined: |invalid argument .*? for "?)--?([\w-]+)')
# Flags whose value is a file that must exist when the component starts.
_FILE_FLAG = re.compile(
    r"-(file|cafile|certfile|keyfile|certificate|authority|key)$|^(kubeconfig|config|authentication-kubeconfig|"
    r"authorization-kubeconfig)$"
)
_WILDCARD = re.compile(r"//(0\.0\.0\.0|\[::\]):")
_OF_SERVER = spoilt_by("kube-apiserver")
_STARTING_S = 30.0  # Any probe may fail while its program starts.
_RECENT_S = 25.0
# A timeout or a status of 500 comes from a sick program, which other conditions explain.
_MISFIT = re.compile(r"statuscode: 40\d|connection refused|no route to host|HTTP response to HTTPS")


def _kubeadm_control_planes(facts: Facts) -> Iterator[Machine]:
    return (m for m in facts.control_planes if facts.style == "kubeadm" and settings.KUBELET_KUBECONFIG in m.files)


@FILES.error("manifest-unparsable", "a static pod's manifest is not valid YAML, or is not a Pod", MACHINES)
def unparsable(_: Facts, machine: Machine) -> Iterator[Seen]:
    for manifest in machine.manifests:
        if manifest.error:
            what = f"{manifest.path}: {manifest.error}"
            why = "the kubelet cannot run a pod from this file"
            yield Seen(machine.name, what, why, f"correct {manifest.path}", explains=spoilt_by(manifest.component))


@FILES.error("manifest-unknown-field", "a static pod's manifest has a misspelt field", MACHINES)
def unknown_field(_: Facts, machine: Machine) -> Iterator[Seen]:
    for manifest in machine.manifests:
        for path in manifest.unknown:
            why = "a Pod has no such field, so the kubelet ignores it"
            yield Seen(machine.name, f'unknown field "{path}"', why, f"correct {manifest.path}")


@FILES.warning("manifest-duplicate", "a copy of a static pod's manifest hides the manifest", MACHINES)
def duplicate(_: Facts, machine: Machine) -> Iterator[Seen]:
    # The file that is named after its pod is the original, and otherwise the one with the shortest name.
    ranked = sorted(machine.manifests, key=lambda each: (each.path != f"{MANIFESTS}/{each.name}.yaml", len(each.path)))
    for original in {manifest.name: manifest for manifest in reversed(ranked)}.values():
        if proofs := list(filter(None, (evidence.duplicate(each, original) for each in ranked))):
            *hidden, used = sorted([original.path, *(proof.thing for proof in proofs)])
            what = f"the static pod {original.name} runs as {used} says"
            why = f"the kubelet reads backups too, so edits of {', '.join(hidden)} have no effect"
            explains = spoilt_by(original.name) if machine.has_ended(original.name) else ()
            yield Seen(machine.name, what, why, remedies.move_manifests_aside(machine, proofs), explains=explains)


@FILES.outage("manifest-missing", "a control plane component has no manifest", _kubeadm_control_planes)
def missing(facts: Facts, machine: Machine) -> Iterator[Seen]:
    if settings.static_pod_path(machine) not in ("", MANIFESTS):
        return
    servers = machine.flags("kube-apiserver").get("etcd-servers", "")
    external = "etcd" not in machine.commands and not any(map(etcd_view.is_loopback, servers.split(",")))
    present = {m.name.removesuffix(f"-{machine.node_name}") for m in machine.manifests}
    present |= {m.component for m in machine.manifests}
    for component in CONTROL_PLANE:
        is_unit = get_in(machine.units, component, "LoadState") == "loaded"
        is_elsewhere = component in present or is_unit or (component == "etcd" and external)
        if not is_elsewhere and (proof := evidence.absence(machine, f"{MANIFESTS}/{component}.yaml")):
            why = f"without a manifest or a unit, nothing starts {component}"
            remedy = remedies.write_manifest(facts, machine, proof) or ""
            yield Seen(machine.name, proof.observation, why, remedy, explains=spoilt_by(component))


def _static_components(facts: Facts) -> Iterator[tuple[Machine, Manifest]]:
    for machine in _kubeadm_control_planes(facts):
        yield from ((machine, each) for each in machine.manifests if each.component in CONTROL_PLANE and not each.error)


@FILES.error("component-flag-invalid", "a component refuses a flag", POWERED)
def wrong_flag(_: Facts, machine: Machine) -> Iterator[Seen]:
    for component in filter(machine.has_ended, CONTROL_PLANE):
        found = next(filter(None, map(_REFUSED_FLAG.search, reversed(machine.log(component)))), None)
        # The line may be from an earlier attempt, and the flag may have been removed since.
        if found is None or found[1] not in machine.flags(component):
            continue
        what = found.string.strip().removeprefix("Error: ")
        why = f"{component} does not start with --{found[1]}"
        remedy = f"correct {machine.file_to_edit(component, f'--{found[1]}')}"
        yield Seen(machine.name, what, why, remedy, explains=spoilt_by(component))


@FILES.error("component-file-missing", "a flag names a file that is not there")
def file_missing(facts: Facts) -> Iterator[Seen]:
    """Report a flag that names a missing file. Paths outside the machine's own files are not checked."""
    for machine, component in itertools.product(facts.control_planes, CONTROL_PLANE):
        manifest = machine.manifest(component)
        for flag, path in machine.flags(component).items():
            if not _FILE_FLAG.search(flag) or not path.startswith("/") or path in machine.files:
                continue
            if manifest and not manifest.error and manifest.pod.on_machine(path) not in (None, path):
                continue  # In the container, it leads to another path of the machine.
            if neighbours := [other for other in machine.files if posixpath.dirname(other) == posixpath.dirname(path)]:
                why = f"{component} is started with --{flag}={path}{reading.near(path, neighbours)}"
                remedy = f"put the file back, or correct {machine.file_to_edit(component, path)}"
                yield Seen(machine.name, f"{path} does not exist", why, remedy, explains=spoilt_by(component))


@FILES.error("component-volume-missing", "a component's file is not mounted into its pod", _static_components)
def host_path_missing(_: Facts, machine: Machine, manifest: Manifest) -> Iterator[Seen]:
    name = manifest.component
    for flag, value in machine.flags(name).items():
        if value in machine.files and manifest.pod.volume_at(value) is None:
            why = "that is a file of the machine, but no hostPath volume mounts it into the container"
            remedy = f"add a hostPath volume and a volumeMount for it to {manifest.path}"
            yield Seen(machine.name, f"{name}: --{flag}={value}", why, remedy, explains=spoilt_by(name))


@FILES.error("component-volume-wrong", "a component's volume has the wrong hostPath", _static_components)
def host_path_wrong(_: Facts, machine: Machine, manifest: Manifest) -> Iterator[Seen]:
    name = manifest.component
    told = reading.last_error(machine.log(name)) if machine.has_ended(name) else ""
    for volume in manifest.pod.volumes:
        inside = volume.mount_path
        # A hostPath of the type FileOrCreate gives an empty kubeconfig, and that error names no file.
        is_empty = "no configuration" in told and inside == machine.flags(name).get("kubeconfig")
        if volume.host_path not in ("", inside) and (is_empty or (inside in told and "no such file" in told)):
            why = f"{name} sees the machine's {volume.host_path} at {inside}"
            yield Seen(machine.name, told, why, f"correct that hostPath in {manifest.path}", explains=spoilt_by(name))


@PROCESSES.symptom("static-pod-crash-loop", "a control plane container exits after each start", POWERED)
def crash_loop(facts: Facts, machine: Machine) -> Iterator[Seen]:
    for container in filter(None, map(machine.container, filter(machine.has_ended, CONTROL_PLANE))):
        told = reading.last_error(container.log) or (container.log[-1] if container.log else "it wrote nothing")
        why = f"its container has exited in attempt {container.attempt}"
        remedy = f"{commands.look_at(facts, container.name)}; crictl logs ID"
        part = parts.OF_COMPONENT[container.name]
        yield Seen(machine.name, f"{container.name}: {told}", why, remedy, names_cause=True, part=part)


def _etcd_urls(machine: Machine) -> set[str]:
    """Return the client URLs of a machine's etcd. A wildcard address stands for the machine's own and the loopback."""
    urls = filter(None, machine.flags("etcd").get("listen-client-urls", "").split(","))
    pairs = itertools.product(urls, (machine.address, "127.0.0.1", "::1"))
    return {
        _WILDCARD.sub(f"//{ip_family.host_port(host, 0).removesuffix('0')}", url).rstrip("/") for url, host in pairs
    }


@FILES.error("apiserver-etcd-endpoint-wrong", "kube-apiserver has a wrong address for etcd", CONTROL_PLANES)
def etcd_endpoint(facts: Facts, machine: Machine) -> Iterator[Seen]:
    """Compare the URLs with the members' own. A DNS name or a load balancer is right as long as writes work."""
    for url in filter(None, machine.flags("kube-apiserver").get("etcd-servers", "").split(",")):
        named = machine if etcd_view.is_loopback(url) else etcd_view.machine_at(facts, url)
        listening = _etcd_urls(named or machine) if named or not facts.works(Need.WRITE) else set()
        meanings = {url.replace("//localhost:", f"//{host}:").rstrip("/") for host in ("127.0.0.1", "[::1]")}
        is_name = named and etcd_view.host(url) == named.name
        if listening and not is_name and not meanings & listening:
            why = f"no member of etcd has that URL; etcd listens at {', '.join(sorted(listening))}"
            remedy = f"correct {machine.file_to_edit('kube-apiserver', url)}"
            yield Seen(machine.name, f"kube-apiserver: --etcd-servers={url}", why, remedy, explains=_OF_SERVER)


@FILES.error("authorization-mode-wrong", "the authorization modes open or lock the cluster", CONTROL_PLANES)
def authorization(facts: Facts, machine: Machine) -> Iterator[Seen]:
    flags = machine.flags("kube-apiserver")
    manifest = machine.manifest("kube-apiserver")
    if manifest and manifest.error:
        return
    if "authorization-mode" in flags:
        modes = flags["authorization-mode"].split(",")
        what = f"kube-apiserver: --authorization-mode={flags['authorization-mode']}"
        remedy = f"look at the modes in {machine.file_to_edit('kube-apiserver', '--authorization-mode')}"
    else:
        path = flags.get("authorization-config", "")
        authorizers = settings.mappings_in(settings.in_file(machine, path).get("authorizers"))
        modes = [str(each["type"]) for each in authorizers if "type" in each]
        what = f"kube-apiserver: the authorizers in {path} are {','.join(modes)}"
        remedy = f"list the authorizers Node and RBAC in {path}, and restart kube-apiserver"
    if "AlwaysAllow" in modes:
        yield Seen(machine.name, what, "everybody who can log in may do everything", remedy)
    elif {"Webhook", "ABAC"} & set(modes) and facts.works(Need.WRITE):
        return  # Those two can grant whatever RBAC and Node would.
    elif modes and (lacking := [mode for mode in ("RBAC", "Node") if mode not in modes]):
        why = f"without {' and '.join(lacking)}, the clients that rely on it get Forbidden"
        yield Seen(machine.name, what, why, remedy, explains=_OF_SERVER)


@FILES.warning("controllers-disabled", "kube-controller-manager runs without some controllers", CONTROL_PLANES)
def controllers_disabled(_: Facts, machine: Machine) -> Iterator[Seen]:
    value = machine.flags("kube-controller-manager").get("controllers")
    off = [name for name in (value or "").split(",") if name.startswith("-")]
    if off or (value and "*" not in value.split(",")):
        what = f"kube-controller-manager: --controllers={value}"
        remedy = f"unless you mean that, correct {machine.file_to_edit('kube-controller-manager', '--controllers')}"
        why = "with this flag, some of the default controllers do not run"
        yield Seen(machine.name, what, why, remedy, explains=(parts.PROGRESS,))


@PROCESSES.symptom("static-pod-probe-failing", "a static pod runs, but its probe fails", POWERED)
def probe_failing(facts: Facts, machine: Machine) -> Iterator[Seen]:
    for manifest in machine.manifests:
        name = f"{manifest.name}-{machine.node_name}"
        pod = next((one for one in facts.all(resources.PODS) if meta.name(one) == name), None)
        if not (pod and (message := _lasting_failure(facts, pod))):
            continue
        cause = "its container runs, but does not respond as the probe expects"
        remedy = f"compare the host, port, scheme and path of the probes in {manifest.path} with the flags"
        is_open = go_booleans.of_flag(machine.flags(manifest.name).get("anonymous-auth"), default=True)
        if not is_open and message.endswith("401"):
            cause = "the kubelet's probes have no credentials, and --anonymous-auth=false refuses such requests"
            remedy = f"take that flag out of {manifest.path}; --authentication-config can open only the probes' paths"
        needs = (parts.NODE, parts.MEMBER, parts.ETCD_PROCESS, *spoilt_by(manifest.name))
        yield Seen(machine.name, f"{manifest.name}: {message}", cause, remedy, names_cause=not is_open, needs=needs)


def _lasting_failure(facts: Facts, pod: k8s.Pod) -> str:
    # The kubelet's events have the UID of the static pod, and not that of its mirror.
    uid = get_in(pod, "metadata", "annotations", "kubernetes.io/config.mirror")
    starts = [get_in(each, "state", "running", "startedAt") for each in reading.container_statuses(pod)]
    newest = next(iter(reading.events(facts, uid or "", "Unhealthy")), None)
    if not (newest and starts and all(starts)):
        return ""
    started = max(map(reading.moment, starts))
    message = newest.get("message") or ""
    if meta.is_condition_true(pod, "Ready"):
        since = max(facts.now - _RECENT_S, started + _STARTING_S)
        lasts = message.startswith("Liveness") and reading.moment(newest.get("lastTimestamp")) > since
    else:
        # The kubelet soon throttles a pod's events, so the newest one may be minutes old.
        lasts = facts.now > started + _STARTING_S or message.endswith("statuscode: 401")
    return message if lasts and _MISFIT.search(message) and newest.get("count", 1) > 2 else ""
