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
from kubette.tools.doctor import commands, etcd_view, links, reading, remedies, settings
from kubette.tools.doctor.facts import CONTROL_PLANE, Container, Facts, Machine, Need
from kubette.tools.doctor.failures import Failure
from kubette.tools.doctor.finding import CONTROL_PLANES, ERROR, MACHINES, POWERED, WARNING, Seen, rule
from kubette.tools.doctor.links import Component, link

_REFUSED_FLAG = re.compile(r'(?:unknown flag: |flag provided but not defined: |invalid argument .*? for "?)--?([\w-]+)')
# Flags whose value is a file that must exist when the component starts.
_FILE_FLAG = re.compile(
    r"-(file|cafile|certfile|keyfile|certificate|authority|key)$|^(kubeconfig|config|authentication-kubeconfig|"
    r"authorization-kubeconfig)$"
)
_OF_SETTINGS = (
    "component-flag-invalid",
    "component-file-missing",
    "component-volume-missing",
    "component-config-invalid",
)
_ESSENTIAL_PLUGINS = (
    *("NamespaceLifecycle", "ServiceAccount", "DefaultTolerationSeconds", "Priority"),
    *("MutatingAdmissionWebhook", "ValidatingAdmissionWebhook"),
)
_STARTING_S = 30.0  # Any probe may fail while its program starts.
_RECENT_S = 25.0
# A timeout or a status of 500 comes from a sick program, which other conditions explain.
_MISFIT = re.compile(r"statuscode: 40\d|connection refused|no route to host|HTTP response to HTTPS")


def _kubeadm_control_planes(facts: Facts) -> Iterator[Machine]:
    return (m for m in facts.control_planes if facts.style == "kubeadm" and settings.KUBELET_KUBECONFIG in m.files)


@rule("manifest-unparsable", ERROR, "a static pod's manifest is not valid YAML, or is not a Pod", MACHINES)
def unparsable(_: Facts, machine: Machine) -> Iterator[Seen]:
    for manifest in machine.manifests:
        if manifest.error:
            what = f"{manifest.path}: {manifest.error}"
            why = "the kubelet cannot run a pod from this file"
            about = (Component(manifest.component),)
            yield Seen(machine.name, what, why, f"correct {manifest.path}", about=about)


@rule("manifest-unknown-field", ERROR, "a static pod's manifest has a misspelt field", MACHINES)
def unknown_field(_: Facts, machine: Machine) -> Iterator[Seen]:
    for manifest in machine.manifests:
        for path in manifest.unknown:
            why = "a Pod has no such field, so the kubelet ignores it"
            yield Seen(machine.name, f'unknown field "{path}"', why, f"correct {manifest.path}")


@rule("manifest-duplicate", WARNING, "a copy of a static pod's manifest hides the manifest", MACHINES)
def duplicate(_: Facts, machine: Machine) -> Iterator[Seen]:
    valid = [manifest for manifest in machine.manifests if manifest.name and not manifest.error]
    pods = reading.grouped(valid, lambda each: (str(meta.namespace(each.document or {}) or "default"), each.name))
    for manifests in pods.values():
        name = manifests[0].name
        paths = sorted(manifest.path for manifest in manifests)
        *hidden, used = paths
        if hidden:
            why = f"the kubelet reads backups too, so edits of {', '.join(hidden)} have no effect"
            copies = sorted(paths, key=lambda path: (path != f"{MANIFESTS}/{name}.yaml", len(path)))[1:]
            remedy = remedies.move_manifests_aside(machine, copies)
            yield Seen(machine.name, f"the static pod {name} runs as {used} says", why, remedy)


@rule("manifest-missing", ERROR, "a control plane component has no manifest", _kubeadm_control_planes)
def missing(facts: Facts, machine: Machine) -> Iterator[Seen]:
    if settings.static_pod_path(machine) not in ("", MANIFESTS):
        return
    servers = machine.flags("kube-apiserver").get("etcd-servers", "")
    external = "etcd" not in machine.commands and not any(map(etcd_view.is_loopback, servers.split(",")))
    present = {m.name.removesuffix(f"-{machine.node_name}") for m in machine.manifests}
    present |= {m.component for m in machine.manifests}
    for component in CONTROL_PLANE:
        is_unit = get_in(machine.units, component, "LoadState") == "loaded"
        if component not in present and not is_unit and not (component == "etcd" and external):
            what = f"{MANIFESTS}/{component}.yaml: no such file or directory"
            why = f"without a manifest or a unit, nothing starts {component}"
            remedy = remedies.write_manifest(facts, machine, component) or ""
            yield Seen(machine.name, what, why, remedy, about=(Component(component),))


def _exited(machine: Machine) -> list[Container]:
    containers = filter(None, map(machine.container, CONTROL_PLANE))
    return [each for each in containers if each.state == "CONTAINER_EXITED" and machine.state == "running"]


@rule("static-pod-image-not-found", ERROR, "a static pod's image cannot be pulled", POWERED)
def image(_: Facts, machine: Machine) -> Iterator[Seen]:
    for manifest in machine.manifests:
        wanted = str(manifest.container.get("image") or "")
        failed_pulls = [line for line in machine.log("kubelet") if "ailed" in line and "ull" in line]
        told = [line for line in failed_pulls if wanted and f'"{wanted}"' in line.replace("\\", "")]
        name = str(manifest.container.get("name") or manifest.name)
        if manifest.error or not told or not machine.is_down(name):
            continue
        cause = (reading.last_error(told) or told[-1]).rpartition('": ')[2].rstrip('"')
        why = f"{manifest.path} names an image that cannot be pulled: {cause}"
        remedy = f"check the registry, and the image in {manifest.path}"
        about = (Component(manifest.component),)
        yield Seen(machine.name, f'Failed to pull image "{wanted}"', why, remedy, about=about)


@rule("component-flag-invalid", ERROR, "a component refuses a flag", POWERED)
def wrong_flag(_: Facts, machine: Machine) -> Iterator[Seen]:
    for component in filter(machine.has_ended, CONTROL_PLANE):
        found = next(filter(None, map(_REFUSED_FLAG.search, reversed(machine.log(component)))), None)
        # The line may be from an earlier attempt, and the flag may have been removed since.
        if found is None or found[1] not in machine.flags(component):
            continue
        what = found.string.strip().removeprefix("Error: ")
        why = f"{component} does not start with --{found[1]}"
        remedy = f"correct {machine.file_to_edit(component, f'--{found[1]}')}"
        yield Seen(machine.name, what, why, remedy, about=(Component(component),))


@rule("component-file-missing", ERROR, "a flag names a file that is not there")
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
                yield Seen(machine.name, f"{path} does not exist", why, remedy, about=(Component(component),))


@rule("component-volume-missing", ERROR, "a component's file is not mounted into its pod", _kubeadm_control_planes)
def host_path_missing(_: Facts, machine: Machine) -> Iterator[Seen]:
    for manifest in machine.manifests:
        component = manifest.component
        if component not in CONTROL_PLANE or manifest.error or not isinstance(manifest.document, dict):
            continue
        volumes = {v.get("name") for v in get_in(manifest.document, "spec", "volumes") or []}
        about = (Component(component),)
        for mount in manifest.container.get("volumeMounts") or []:
            if mount.get("name") not in volumes:
                what = f'spec.containers[0].volumeMounts: Not found: "{mount.get("name")}"'
                why = f"{manifest.path} mounts a volume that it does not define"
                yield Seen(machine.name, what, why, f"correct {manifest.path}", about=about)
        for flag, value in machine.flags(component).items():
            if value in machine.files and manifest.pod.volume_at(value) is None:
                why = "that is a file of the machine, but no hostPath volume mounts it into the container"
                remedy = f"add a hostPath volume and a volumeMount for it to {manifest.path}"
                yield Seen(machine.name, f"{component}: --{flag}={value}", why, remedy, about=about)


@rule("component-volume-wrong", ERROR, "a component's volume has the wrong hostPath", _kubeadm_control_planes)
def host_path_wrong(_: Facts, machine: Machine) -> Iterator[Seen]:
    for container in _exited(machine):
        manifest = machine.manifest(container.name)
        if manifest is None or manifest.error:
            continue
        told = reading.last_error(container.log)
        for volume in manifest.pod.volumes:
            inside = volume.mount_path
            source = volume.host_path
            # A hostPath of the type FileOrCreate gives an empty kubeconfig, and that error names no file.
            is_empty = "no configuration" in told and inside == machine.flags(container.name).get("kubeconfig")
            if source not in ("", inside) and (is_empty or (inside in told and "no such file" in told)):
                why = f"{container.name} sees the machine's {source} at {inside}"
                remedy = f"correct that hostPath in {manifest.path}"
                yield Seen(machine.name, told, why, remedy, about=(Component(container.name),))


@rule("static-pod-crash-loop", ERROR, "a control plane container exits after each start", MACHINES)
def crash_loop(_: Facts, machine: Machine) -> Iterator[Seen]:
    for container in _exited(machine):
        told = reading.last_error(container.log) or (container.log[-1] if container.log else "it wrote nothing")
        why = f"its container has exited in attempt {container.attempt}"
        remedy = f"{commands.containers(container.name)}; crictl logs ID"
        about = (Component(container.name), *links.of_error(told))
        causes = [link(*_OF_SETTINGS, at=(machine.name,), about=Component(container.name))]
        if Failure.LOST_LEASE in about:  # A leader exits when it cannot renew its lease.
            causes.append(link("etcd-unavailable", "etcd-alarm", "apiserver-unreachable"))
        yield Seen(machine.name, f"{container.name}: {told}", why, remedy, causes=tuple(causes), about=about)


def _etcd_urls(machine: Machine) -> set[str]:
    """Return the client URLs of a machine's etcd. A wildcard address stands for the machine's own and the loopback."""
    urls = set()
    for url in filter(None, machine.flags("etcd").get("listen-client-urls", "").split(",")):
        wildcard = re.fullmatch(r"(\w+://)(?:0\.0\.0\.0|\[::\]):(\d+)/?", url)
        if wildcard:
            hosts = (machine.address, "127.0.0.1", "::1")
            urls |= {wildcard[1] + ip_family.host_port(host, int(wildcard[2])) for host in hosts}
        else:
            urls.add(url)
    return urls


@rule("apiserver-etcd-endpoint-wrong", ERROR, "kube-apiserver has a wrong address for etcd")
def etcd_endpoint(facts: Facts) -> Iterator[Seen]:
    listening: set[str] = set()
    for machine in facts.machines:
        listening.update(_etcd_urls(machine))
        for member in machine.etcd.members if machine.etcd else ():
            listening.update(member.get("clientURLs") or ())  # A member may be on a machine that is no node.
    if not listening:
        return  # etcd is not ours
    for machine in facts.control_planes:
        own = _etcd_urls(machine)
        for url in filter(None, machine.flags("kube-apiserver").get("etcd-servers", "").split(",")):
            is_local = etcd_view.is_loopback(url)
            if is_local and not own:
                continue  # The URL may be right for the etcd that is missing here.
            meanings = {url.replace("//localhost:", f"//{host}:").rstrip("/") for host in ("127.0.0.1", "[::1]")}
            is_only_one = "," not in machine.flags("kube-apiserver")["etcd-servers"]
            is_shown_to_work = is_only_one and facts.works(Need.LIST) and len(list(facts.control_planes)) == 1
            if meanings & (own if is_local else listening) or is_shown_to_work:
                continue
            is_direct = is_local or any(f"{each.address}:" in url.replace("]", "") for each in facts.machines)
            if not is_direct and facts.works(Need.WRITE) and not machine.has_ended("kube-apiserver"):
                continue  # A DNS name or a load balancer may lead to etcd.
            why = f"no member of etcd has that URL; etcd listens at {', '.join(sorted(own or listening))}"
            remedy = f"correct {machine.file_to_edit('kube-apiserver', url)}"
            yield Seen(machine.name, f"kube-apiserver: --etcd-servers={url}", why, remedy)


@rule("admission-plugin-disabled", WARNING, "an essential admission plugin is off", CONTROL_PLANES)
def plugin_disabled(_: Facts, machine: Machine) -> Iterator[Seen]:
    for plugin in machine.flags("kube-apiserver").get("disable-admission-plugins", "").split(","):
        if plugin in _ESSENTIAL_PLUGINS:
            what = f"kube-apiserver: --disable-admission-plugins={plugin}"
            yield Seen(machine.name, what, "ordinary workloads rely on this plugin", "take it out of the flag")


@rule("authorization-mode-wrong", ERROR, "the authorization modes open or lock the cluster", CONTROL_PLANES)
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
    elif not modes or ({"Webhook", "ABAC"} & set(modes) and facts.works(Need.WRITE)):
        return  # Those two can grant whatever RBAC and Node would.
    elif "RBAC" not in modes:
        why = "without RBAC, users, controllers and nodes lose their permissions and get Forbidden"
        yield Seen(machine.name, what, why, remedy)
    elif "Node" not in modes:
        why = "without the Node authorizer kubelets may not read what their pods need"
        yield Seen(machine.name, what, why, remedy)


@rule("controllers-disabled", WARNING, "kube-controller-manager runs without some controllers", CONTROL_PLANES)
def controllers_disabled(_: Facts, machine: Machine) -> Iterator[Seen]:
    value = machine.flags("kube-controller-manager").get("controllers")
    off = [name for name in (value or "").split(",") if name.startswith("-")]
    if off or (value and "*" not in value.split(",")):
        what = f"kube-controller-manager: --controllers={value}"
        remedy = f"unless you mean that, correct {machine.file_to_edit('kube-controller-manager', '--controllers')}"
        yield Seen(machine.name, what, "with this flag, some of the default controllers do not run", remedy)


@rule("static-pod-probe-failing", ERROR, "a static pod runs, but its probe fails", resources.PODS)
def probe_failing(facts: Facts, pod: k8s.Pod) -> Iterator[Seen]:
    machine = facts.machine_of(get_in(pod, "spec", "nodeName") or "")
    if machine and machine.state == "running" and (message := _lasting_failure(facts, pod)):
        yield from _explained(machine, pod, message)


def _lasting_failure(facts: Facts, pod: k8s.Pod) -> str:
    # The kubelet's events have the UID of the static pod, and not that of its mirror.
    uid = get_in(pod, "metadata", "annotations", "kubernetes.io/config.mirror")
    starts = [get_in(each, "state", "running", "startedAt") for each in reading.container_statuses(pod)]
    if not uid or not starts or not all(starts):
        return ""
    started = max(map(reading.moment, starts))
    failures = reading.events(facts, uid, "Unhealthy")
    if not failures:
        return ""
    newest = failures[0]
    message = newest.get("message") or ""
    if meta.is_condition_true(pod, "Ready"):
        since = max(facts.now - _RECENT_S, started + _STARTING_S)
        lasts = message.startswith("Liveness") and reading.moment(newest.get("lastTimestamp")) > since
    else:
        # The kubelet soon throttles a pod's events, so the newest one may be minutes old.
        lasts = facts.now > started + _STARTING_S or message.endswith("statuscode: 401")
    return message if lasts and _MISFIT.search(message) and newest.get("count", 1) > 2 else ""


def _explained(machine: Machine, pod: k8s.Pod, message: str) -> Iterator[Seen]:
    for manifest in machine.manifests:
        if f"{manifest.name}-{machine.node_name}" != meta.name(pod):
            continue
        cause = "its container runs, but does not respond as the probe expects"
        remedy = f"compare the host, port, scheme and path of the probes in {manifest.path} with the flags"
        is_open = go_booleans.of_flag(machine.flags(manifest.name).get("anonymous-auth"), default=True)
        if not is_open and message.endswith("401"):
            cause = "the kubelet's probes have no credentials, and --anonymous-auth=false refuses such requests"
            remedy = f"take that flag out of {manifest.path}; --authentication-config can open only the probes' paths"
        causes = (
            link(*links.ETCD_OUTAGES, "apiserver-etcd-endpoint-wrong"),
            link("node-not-ready", "kubelet-not-running", at=links.places(machine)),
            link(at=(machine.name,), about=Component(manifest.name), sparing=("static-pod-probe-failing",)),
        )
        what = f"{manifest.name}: {message}"
        yield Seen(machine.name, what, cause, remedy, causes=causes, about=(Component(manifest.name),))
