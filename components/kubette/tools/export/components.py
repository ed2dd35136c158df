"""Pure: the flags, files and volumes with which kubeadm starts a component as it runs here."""

import posixpath
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from kubette.component_base.upstream import known_flags
from kubette.kubeadm.configuration.config import KUBERNETES_DIR, PKI_DIR
from kubette.program_options.definitions import command_lines
from kubette.program_options.definitions.definition import Definition, Volume
from kubette.stdx import go_yaml
from kubette.tools.export.facts import SCHEDULER, Facts, Reader

# These flags describe the old servers, and kubeadm derives them for the new ones.
_OF_THE_SERVER = ("advertise-address", "apiserver-count", "etcd-servers", "secure-port")
_KUBEADM_VOLUMES = ("ca-certs", "k8s-certs", "kubeconfig", "usr-share-ca-certificates")
# A copy of such a file would replace one that belongs to the new server's operating system.
_SYSTEM_DIRECTORIES = ("/bin/", "/dev/", "/etc/ssl/certs/", "/lib", "/proc/", "/sbin/", "/sys/", "/usr/")
_AUDIT_LOG = "audit-log-path"
_SCHEDULER_KUBECONFIG = f"{KUBERNETES_DIR}/scheduler.conf"


@dataclass(slots=True)
class Carried:
    """Holds one component's exported settings. `files` are keyed by path on the machine. `notes` are for the user."""

    component: str
    flags: dict[str, list[str]] = field(default_factory=dict)
    volumes: list[Volume] = field(default_factory=list)
    files: dict[str, bytes] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)


def carry(facts: Facts, component: str, defaults: Mapping[str, str], read: Reader) -> Carried:
    """Collect a component's flags, volumes and files to export. `defaults` are the flags that kubeadm sets itself."""
    program = facts.programs[component]
    carried = Carried(component)
    _carry_flags(facts, program, defaults, carried)
    for volume in program.volumes:
        if volume.host_path and volume.name not in _KUBEADM_VOLUMES:
            _carry_volume(volume, read, carried)
    for name, values in carried.flags.items():
        if name != _AUDIT_LOG:
            for value in values:
                _carry_file(program, value, read, carried)
    log = program.flag(_AUDIT_LOG)
    if log.startswith("/"):
        _mount(carried, posixpath.dirname(log), "DirectoryOrCreate")
    return carried


def _carry_flags(facts: Facts, program: Definition, defaults: Mapping[str, str], carried: Carried) -> None:
    known = {row.name for row in known_flags.of_release(carried.component, facts.release.minor)}
    for name, values in command_lines.all_values(program.command).items():
        default = defaults.get(name, "")
        if name in _OF_THE_SERVER or default.startswith(KUBERNETES_DIR) or list(values) == [default]:
            continue
        if name == "bind-address" and any(values[-1] in machine.addresses for machine in facts.cluster.machines):
            continue
        if name == "kubelet-certificate-authority" and facts.cluster.style == "systemd":
            continue  # kubeadm's kubelets sign their own serving certificates.
        if name not in known:
            carried.notes.append(f"--{name} of {carried.component} was left out, because Kubernetes has removed it.")
        elif name == "runtime-config":
            _carry_runtime_config(values[-1], carried)
        else:
            carried.flags[name] = list(values)


def _carry_runtime_config(value: str, carried: Carried) -> None:
    entries = value.split(",")
    kept = [entry for entry in entries if entry not in ("api/all", "api/all=true")]
    if kept:
        carried.flags["runtime-config"] = [",".join(kept)]
    if kept != entries:
        carried.notes.append("--runtime-config=api/all=true was left out, because it would turn on alpha APIs there.")


def _carry_volume(volume: Volume, read: Reader, carried: Carried) -> None:
    if volume.path_type == "Directory":
        volume = volume._replace(path_type="DirectoryOrCreate")  # None of its files may be needed.
    carried.volumes.append(volume)
    if not volume.host_path.startswith(_SYSTEM_DIRECTORIES) and (content := read(volume.host_path)) is not None:
        carried.files[volume.host_path] = content


def _carry_file(
    program: Definition, path: str, read: Reader, carried: Carried, seen: frozenset[str] = frozenset()
) -> None:
    """Carry the file that `path` names, if it names one, with the files that this one names in turn."""
    path = posixpath.normpath(path)
    host_path = program.host_path(path)
    if not path.startswith("/") or path in seen or host_path.startswith(_SYSTEM_DIRECTORIES):
        return
    content = read(host_path)
    if content is None:
        return
    documents = _documents(content)
    if carried.component == SCHEDULER and path == program.flag("config") and documents:
        # The old kubeconfig leads to kubette's address.
        connection = documents[0].get("clientConnection") or {}
        documents[0]["clientConnection"] = connection | {"kubeconfig": _SCHEDULER_KUBECONFIG}
        content = go_yaml.dump(documents[0]).encode()
    carried.files[host_path] = content
    if carried.component == SCHEDULER or not path.startswith(f"{PKI_DIR}/"):
        _mount(carried, path, "File")
    for text in _texts(documents):
        if text.startswith("unix://"):
            carried.notes.append(f"{path} needs a plugin at {text}. Start it before the API server.")
        elif text != _SCHEDULER_KUBECONFIG:
            _carry_file(program, posixpath.join(posixpath.dirname(path), text), read, carried, seen | {path})


def _mount(carried: Carried, path: str, path_type: str) -> None:
    if not any(volume.covers(path) for volume in carried.volumes):
        name = f"exported-{len(carried.volumes) + 1}"
        carried.volumes.append(Volume(name, path, path, path_type, is_read_only=path_type == "File"))


def _documents(content: bytes) -> list[dict[str, Any]]:
    """Return the mappings of a YAML or JSON file, and nothing for any other file."""
    try:
        return [document for document in go_yaml.load_all(content) if isinstance(document, dict)]
    except (go_yaml.YamlError, UnicodeError):
        return []


def _texts(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict):
        yield from _texts(list(value.values()))
    elif isinstance(value, list):
        for item in value:
            yield from _texts(item)
