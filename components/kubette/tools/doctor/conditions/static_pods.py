"""Pure: finds unreadable control plane manifests, misspelt fields, images and flags, and missing files."""

import posixpath
import re
from collections.abc import Iterator

from kubette.stdx import _shell, go_yaml, ip_family
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import _commands, _links, reading, remedies, settings
from kubette.tools.doctor._failures import Failure, classify
from kubette.tools.doctor._links import Component, link
from kubette.tools.doctor.conditions import api_configuration, static_pod_probes
from kubette.tools.doctor.facts import CONTROL_PLANE, MANIFESTS, Container, Facts, Machine, Manifest, Need
from kubette.tools.doctor.finding import ERROR, WARNING, Condition, Seen

_UNKNOWN_FLAG = re.compile(r"(?:unknown flag: --?|flag provided but not defined: --?)([\w-]+)")
_BAD_VALUE = re.compile(r"invalid argument .*? for \"?--([\w-]+)")
# Flags whose value is a file that must exist when the component starts.
_FILE_FLAG = re.compile(
    r"-(file|cafile|certfile|keyfile|certificate|authority|key)$|^(kubeconfig|config|authentication-kubeconfig|"
    r"authorization-kubeconfig)$"
)
# A leader exits when it cannot renew its lease, and nothing is wrong with its manifest.
_OF_LOST_LEASE = (link("etcd-unavailable", "etcd-alarm", "apiserver-unreachable"),)
_DANGEROUS_PLUGINS = {
    "NamespaceLifecycle": "objects can be made in namespaces that do not exist or are being deleted",
    "ServiceAccount": "pods get no service account and no token: what talks to the API from a pod fails",
    "MutatingAdmissionWebhook": "no mutating webhook is called",
    "ValidatingAdmissionWebhook": "no validating webhook is called",
    "DefaultTolerationSeconds": "pods on a lost node are not replaced after 300 s",
    "Priority": "pods with a priority class are refused or have no priority",
}


def _is_local(urls: str) -> bool:
    return any(start in urls for start in ("//127.", "//localhost", "//[::1]"))


def _kubeadm_control_planes(facts: Facts) -> Iterator[Machine]:
    return (
        machine
        for machine in facts.control_planes
        if facts.style == "kubeadm" and "/etc/kubernetes/kubelet.conf" in machine.files
    )


def unparsable(facts: Facts) -> Iterator[Seen]:
    for machine in facts.machines:
        for manifest in machine.manifests:
            if manifest.error:
                what = f'"Could not process manifest file" err="{manifest.error}" path="{manifest.path}"'
                why = "the kubelet cannot parse this file, so it stops the pod when it next rereads the directory"
                yield Seen(
                    machine.name,
                    what,
                    why,
                    f"correct {manifest.path}; the kubelet reads it again by itself within 20 s",
                    about=(Component(manifest.component),),
                )


def unknown_field(facts: Facts) -> Iterator[Seen]:
    for machine in facts.machines:
        for manifest in machine.manifests:
            for path in manifest.unknown:
                why = (
                    f"{manifest.path} has a field that a Pod does not have; it is misspelt or wrongly "
                    "indented, and is silently dropped"
                )
                yield Seen(
                    machine.name, f'unknown field "{path}"', why, f"kubectl explain pod.spec; correct {manifest.path}"
                )


def duplicate(facts: Facts) -> Iterator[Seen]:
    """Report several manifests of one pod. The kubelet reads backups too, and the last file by name wins."""
    for machine in facts.machines:
        paths_by_pod: dict[tuple[str, str], list[str]] = {}
        for manifest in machine.manifests:
            if manifest.name and not manifest.error:
                namespace = get_in(manifest.document or {}, "metadata", "namespace") or "default"
                paths_by_pod.setdefault((str(namespace), manifest.name), []).append(manifest.path)
        for (_, name), paths in paths_by_pod.items():
            *hidden, used = sorted(paths)
            if hidden:
                why = (
                    "the kubelet reads every file of the directory whose name does not begin with a dot, so edits of "
                    f"{', '.join(hidden)} have no effect"
                )
                copies = sorted(paths, key=lambda path: (path != f"{MANIFESTS}/{name}.yaml", len(path)))[1:]
                remedy = remedies.move_manifests_aside(machine, copies)
                yield Seen(machine.name, f"the static pod {name} runs as {used} says", why, remedy)


def missing(facts: Facts) -> Iterator[Seen]:
    for machine in _kubeadm_control_planes(facts):
        if settings.static_pod_path(machine) not in ("", MANIFESTS):
            continue
        external = "etcd" not in machine.commands and not _is_local(
            machine.flags("kube-apiserver").get("etcd-servers", "127.0.0.1")
        )
        present = {m.name.removesuffix(f"-{machine.node_name}") for m in machine.manifests} | {
            m.component for m in machine.manifests
        }
        for component in CONTROL_PLANE:
            is_unit = get_in(machine.units, component, "LoadState") == "loaded"
            if component not in present and not is_unit and not (component == "etcd" and external):
                what = f"{MANIFESTS}/{component}.yaml: no such file or directory"
                why = (
                    f"the kubelet runs the manifests in this directory, so it stopped {component} when that file "
                    "was removed"
                )
                remedy = remedies.write_manifest(facts, machine, component)
                search = _shell.command("find /etc /root /tmp", flags=["-name", f"{component}.yaml*"])
                yield Seen(
                    machine.name,
                    what,
                    why,
                    remedy or f"move the file back; to look for it: {search}",
                    about=(Component(component),),
                )


def _broken(machine: Machine) -> Iterator[Container]:
    """Yield the control plane's containers that have exited unexpectedly."""
    for component in CONTROL_PLANE:
        container = machine.container(component)
        if (
            container
            and machine.state == "running"
            and (container.state == "CONTAINER_EXITED" or container.attempt >= 3)
        ):
            yield container


def wrong_flag(facts: Facts) -> Iterator[Seen]:
    for machine, component, flag, line in _refused_flags(facts):
        what = line.strip().removeprefix("Error: ")
        why = f"{component} does not start with --{flag}{reading.near(flag, machine.programs.get(component, ()))}"
        remedy = f"correct {machine.file_to_edit(component, f'--{flag}')}"
        yield Seen(machine.name, what, why, remedy, about=(Component(component),))


def _refused_flags(facts: Facts) -> Iterator[tuple[Machine, str, str, str]]:
    """Yield the machine, the component, the flag that it has refused, and the log line that says so."""
    for machine in facts.machines:
        ended = [(c.name, c.log) for c in _broken(machine)]
        ended += [
            (n, machine.journals.get(n, ()))
            for n in CONTROL_PLANE
            if get_in(machine.units, n, "SubState") in ("auto-restart", "failed")
        ]
        for component, log in ended:
            found = next(
                (m for line in reversed(log) for m in (_UNKNOWN_FLAG.search(line) or _BAD_VALUE.search(line),) if m),
                None,
            )
            # The line may be from an earlier attempt, and the flag may have been removed since.
            if found and found[1] in machine.flags(component):
                yield machine, component, found[1], found.string


def crash_loop(facts: Facts) -> Iterator[Seen]:
    wrong_flags = (*_refused_flags(facts), *_missing_files(facts))
    explained = {(machine.name, component) for machine, component, _, _ in wrong_flags}
    explained |= {(refusal.machine.name, "kube-apiserver") for refusal in api_configuration.refusals(facts)}
    for machine in facts.machines:
        for container in _broken(machine):
            if (machine.name, container.name) not in explained and container.state == "CONTAINER_EXITED":
                told = reading.last_error(container.log) or (container.log[-1] if container.log else "it wrote nothing")
                what = f"{container.name}: {told}"
                unmounted = link("component-volume-missing", at=(machine.name,), about=Component(container.name))
                why = (
                    f"the container of {container.name} exits after each start (attempt "
                    f"{container.attempt}), and is restarted with a growing back-off"
                )
                yield Seen(
                    machine.name,
                    what,
                    why,
                    f"{_commands.containers(container.name)}; crictl logs ID",
                    causes=_OF_LOST_LEASE if classify(told) is Failure.LOST_LEASE else (unmounted,),
                    about=(Component(container.name), *_links.of_error(told)),
                )


def image(facts: Facts) -> Iterator[Seen]:
    for machine in facts.powered:
        manifests = [manifest for machine in facts.machines for manifest in machine.manifests]
        used = {manifest.container.get("image", "") for manifest in manifests}
        for manifest in machine.manifests:
            wanted = str(manifest.container.get("image") or "")
            told = [
                line
                for line in machine.journals.get("kubelet", ())
                if wanted and f'"{wanted}"' in line.replace("\\", "") and "ailed" in line and "ull" in line
            ]
            name = str(manifest.container.get("name") or manifest.name)
            container = machine.container(name)
            if manifest.error or not told or (container and container.state == "CONTAINER_RUNNING"):
                continue
            component = wanted.rpartition("/")[2].partition(":")[0]
            near = reading.near(
                component, [*CONTROL_PLANE, *(str(i).rpartition("/")[2].partition(":")[0] for i in used if i != wanted)]
            )
            cause = (reading.last_error(told) or told[-1]).rpartition('": ')[2].rstrip('"')
            hint = "" if component in CONTROL_PLANE else near
            why = f"{manifest.path} names an image that cannot be pulled: {cause}{hint}"
            yield Seen(
                machine.name,
                f'Failed to pull image "{wanted}"',
                why,
                f"check the registry, and the image in {manifest.path}",
                about=(Component(manifest.component),),
            )


def file_missing(facts: Facts) -> Iterator[Seen]:
    """Report a flag that names a missing file. Paths outside the machine's own files are not checked."""
    for machine, component, flag, path in _missing_files(facts):
        folder = path.rpartition("/")[0]
        near = reading.near(path, (other for other in machine.files if other.rpartition("/")[0] == folder))
        what = f"open {path}: no such file or directory"
        why = f"{component} is started with --{flag}={path}{near}"
        yield Seen(
            machine.name, what, why, f"correct {machine.file_to_edit(component, path)}", about=(Component(component),)
        )


def _missing_files(facts: Facts) -> Iterator[tuple[Machine, str, str, str]]:
    """Yield the machine, the component, its flag, and the missing file that the flag names."""
    for machine in facts.control_planes:
        for component in CONTROL_PLANE:
            for flag, value in machine.flags(component).items():
                folder = value.rpartition("/")[0]
                known = any(path.rpartition("/")[0] == folder for path in machine.files)
                if _FILE_FLAG.search(flag) and value.startswith("/") and known and value not in machine.files:
                    if not _is_mounted_from_elsewhere(machine, component, value):
                        yield machine, component, flag, value


def _is_mounted_from_elsewhere(machine: Machine, component: str, path: str) -> bool:
    """Return whether a path in a component's container leads to another path of the machine."""
    manifest = machine.manifest(component)
    if manifest is None or manifest.error:
        return False
    return any(source != inside and f"{path}/".startswith(f"{inside}/") for source, inside in _mounts(manifest))


def _mounts(manifest: Manifest) -> Iterator[tuple[str, str]]:
    """Yield each mount's path on the machine, and its path in the container."""
    volumes = get_in(manifest.document or {}, "spec", "volumes") or []
    sources = {volume.get("name"): get_in(volume, "hostPath", "path") for volume in volumes}
    for mount in manifest.container.get("volumeMounts") or []:
        inside = posixpath.normpath(mount.get("mountPath") or "/")
        yield posixpath.normpath(sources.get(mount.get("name")) or inside), inside


def host_path_missing(facts: Facts) -> Iterator[Seen]:
    """Report a flag whose directory no volume of the pod mounts into the container."""
    for machine in _kubeadm_control_planes(facts):
        for manifest in machine.manifests:
            component = manifest.component
            if component not in CONTROL_PLANE or manifest.error or not isinstance(manifest.document, dict):
                continue
            volumes = {v.get("name") for v in get_in(manifest.document, "spec", "volumes") or []}
            for mount in manifest.container.get("volumeMounts") or []:
                if mount.get("name") not in volumes:
                    what = f'spec.containers[0].volumeMounts: Not found: "{mount.get("name")}"'
                    yield Seen(
                        machine.name,
                        what,
                        f"{manifest.path} mounts a volume that it does not define",
                        f"correct {manifest.path}",
                        about=(Component(component),),
                    )
            mounted = [
                posixpath.normpath(str(mount.get("mountPath", ""))).rstrip("/")
                for mount in manifest.container.get("volumeMounts") or []
            ]
            for flag, value in machine.flags(component).items():
                if value in machine.files and not any(
                    value == path or value.startswith(f"{path}/") for path in mounted
                ):
                    what = f"open {value}: no such file or directory"
                    why = (
                        f"--{flag} names a file of the machine, but no hostPath volume of {manifest.path} "
                        "mounts its directory into the container"
                    )
                    yield Seen(
                        machine.name,
                        what,
                        why,
                        f"add a hostPath volume and a volumeMount for {value} to {manifest.path}",
                        about=(Component(component),),
                    )


def host_path_wrong(facts: Facts) -> Iterator[Seen]:
    """Report a volume that puts another path of the machine where a crashed component misses a file."""
    for machine in _kubeadm_control_planes(facts):
        for container in _broken(machine):
            manifest = machine.manifest(container.name)
            if manifest is None or manifest.error or container.state != "CONTAINER_EXITED":
                continue
            told = reading.last_error(container.log)
            for source, inside in _mounts(manifest):
                # A hostPath of the type FileOrCreate gives an empty kubeconfig, and that error names no file.
                is_empty = "no configuration" in told and inside == machine.flags(container.name).get("kubeconfig")
                if source != inside and (is_empty or (inside in told and "no such file" in told)):
                    why = f"{container.name} sees the machine's {source} at {inside}"
                    remedy = f"correct that hostPath in {manifest.path}"
                    yield Seen(machine.name, told, why, remedy, about=(Component(container.name),))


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


def etcd_endpoint(facts: Facts) -> Iterator[Seen]:
    """Report an etcd endpoint of kube-apiserver on which nothing listens."""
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
            is_local = _is_local(url)
            meanings = {url.replace("//localhost:", f"//{host}:").rstrip("/") for host in ("127.0.0.1", "[::1]")}
            is_only_one = "," not in machine.flags("kube-apiserver")["etcd-servers"]
            is_shown_to_work = is_only_one and facts.works(Need.LIST) and len(list(facts.control_planes)) == 1
            if meanings & (own if is_local else listening) or is_shown_to_work:
                continue
            is_direct = is_local or any(f"{each.address}:" in url.replace("]", "") for each in facts.machines)
            if not is_direct and facts.works(Need.WRITE) and not machine.has_ended("kube-apiserver"):
                continue  # A DNS name or a load balancer may lead to etcd.
            scheme = url.replace("http://", "https://") in listening
            why = (
                "etcd speaks TLS there: the address must begin with https://"
                if scheme
                else f"etcd listens at {', '.join(sorted(own or listening))}"
            )
            remedy = f"correct {machine.file_to_edit('kube-apiserver', url)}"
            yield Seen(machine.name, f"kube-apiserver: --etcd-servers={url}", f"nothing listens there; {why}", remedy)


def plugin_disabled(facts: Facts) -> Iterator[Seen]:
    for machine in facts.control_planes:
        for plugin in machine.flags("kube-apiserver").get("disable-admission-plugins", "").split(","):
            if plugin in _DANGEROUS_PLUGINS:
                yield Seen(
                    machine.name,
                    f"kube-apiserver: --disable-admission-plugins={plugin}",
                    _DANGEROUS_PLUGINS[plugin],
                    "take it out of the flag",
                )


def authorization(facts: Facts) -> Iterator[Seen]:
    for machine in facts.control_planes:
        flags = machine.flags("kube-apiserver")
        manifest = machine.manifest("kube-apiserver")
        if manifest and manifest.error:
            continue
        if "authorization-mode" in flags:
            modes = flags["authorization-mode"].split(",")
            what = f"kube-apiserver: --authorization-mode={flags['authorization-mode']}"
            remedy = f"look at the modes in {machine.file_to_edit('kube-apiserver', '--authorization-mode')}"
        else:
            path = flags.get("authorization-config", "")
            modes = _authorizer_types(machine.files[path].text if path in machine.files else "")
            what = f"kube-apiserver: the authorizers in {path} are {','.join(modes)}"
            remedy = f"list the authorizers Node and RBAC in {path}, and restart kube-apiserver"
        if not modes:
            continue
        if "AlwaysAllow" in modes:
            yield Seen(machine.name, what, "everybody who can log in may do everything", remedy)
        elif {"Webhook", "ABAC"} & set(modes) and facts.works(Need.WRITE):
            continue  # These can grant whatever RBAC and Node would.
        elif "RBAC" not in modes:
            why = "without RBAC, users, controllers and nodes lose their permissions and get Forbidden"
            yield Seen(machine.name, what, why, remedy)
        elif "Node" not in modes:
            yield Seen(
                machine.name, what, "without the Node authorizer kubelets may not read what their pods need", remedy
            )


def _authorizer_types(text: str) -> list[str]:
    try:
        return [str(authorizer["type"]) for authorizer in go_yaml.load(text)["authorizers"]]
    except (go_yaml.YamlError, LookupError, TypeError):
        return []  # The API server refuses such a file, and says why.


def controllers_disabled(facts: Facts) -> Iterator[Seen]:
    for machine in facts.control_planes:
        value = machine.flags("kube-controller-manager").get("controllers")
        off = [name for name in (value or "").split(",") if name.startswith("-")]
        if off or (value and "*" not in value.split(",")):
            why = (
                f"switched off: {', '.join(name[1:] for name in off)}"
                if off
                else "without * only those that are named run"
            )
            yield Seen(
                machine.name,
                f"kube-controller-manager: --controllers={value}",
                why,
                f"unless you mean that, correct {machine.file_to_edit('kube-controller-manager', '--controllers')}",
            )


CONDITIONS = (
    Condition("manifest-unparsable", ERROR, "a static pod's manifest is not valid YAML, or is not a Pod", unparsable),
    Condition("manifest-unknown-field", ERROR, "a static pod's manifest has a misspelt field", unknown_field),
    Condition("manifest-duplicate", WARNING, "a copy of a static pod's manifest hides the manifest", duplicate),
    Condition("manifest-missing", ERROR, "a control plane component has no manifest", missing),
    Condition("static-pod-image-not-found", ERROR, "a static pod's image cannot be pulled", image),
    Condition("component-flag-invalid", ERROR, "a component refuses a flag", wrong_flag),
    Condition("component-file-missing", ERROR, "a flag names a file that is not there", file_missing),
    Condition(
        "component-volume-missing",
        ERROR,
        "a file a component needs is not mounted into its container",
        host_path_missing,
    ),
    Condition("component-volume-wrong", ERROR, "a component's volume has the wrong hostPath", host_path_wrong),
    Condition("static-pod-crash-loop", ERROR, "a control plane container exits after each start", crash_loop),
    *static_pod_probes.CONDITIONS,
    Condition("apiserver-etcd-endpoint-wrong", ERROR, "kube-apiserver has a wrong address for etcd", etcd_endpoint),
    Condition("admission-plugin-disabled", WARNING, "an essential admission plugin is off", plugin_disabled),
    Condition(
        "authorization-mode-wrong",
        ERROR,
        "kube-apiserver's authorization modes open or lock the cluster",
        authorization,
    ),
    Condition(
        "controllers-disabled", WARNING, "kube-controller-manager runs without some controllers", controllers_disabled
    ),
)
