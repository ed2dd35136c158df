"""Finds the edits by hand that kubeadm overwrites, because it writes everything anew from its ConfigMaps.

A flag, a variable or a field may hold a secret, so the findings name them without their values.
"""

import functools
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from kubette.api import releases
from kubette.api.releases import Release
from kubette.kubeadm.configuration import cluster_config
from kubette.kubeadm.configuration.config import Cluster
from kubette.kubeadm.control_plane import addons, manifests, proxy_variables
from kubette.program_options.definitions import static_pods
from kubette.program_options.definitions.definition import Definition
from kubette.program_options.definitions.static_pods import StaticPod
from kubette.program_options.refusals import Start
from kubette.rehearsal.findings import Finding, Severity
from kubette.rehearsal.upgrade import named_files, refused, starts, stored, wording
from kubette.rehearsal.upgrade.inventory import Inventory, Node
from kubette.stdx.mappings import get_dotted

_OLDEST = Release(1, releases.OLDEST_MINOR, 0)
_OF_FIRST_START = ("initial-cluster", "initial-cluster-state", "initial-cluster-token")  # etcd ignores them later.
_OF_LOGS = ("v", "vmodule", "log-level")
_PATCHES = "Pass a patch for it with --patches at every upgrade. If you do that already, accept this finding."
_LET_GO = "Let it go, because a release on the way refuses it."
_RESOLVED = "/run/systemd/resolve/resolv.conf"  # kubeadm sets this wherever systemd-resolved runs.
_UNSET: tuple[object, ...] = (None, "", "0", "0s", 0, [])  # kubeadm writes out such values.
_FILE_FLAGS = ("-file", "config", "-cafile", "-certfile", "-keyfile")


def of_control_plane(node: Node, cluster: Cluster, way: Sequence[Release]) -> Iterator[Finding]:
    """Compare each static pod with the first manifest that replaces it."""
    for program, today in node.components.items():
        written = {release: starts.manifest(stored.upgraded(cluster, release), node, program) for release in way}
        replacing = {release: pod for release, pod in written.items() if pod}
        if not replacing or not isinstance(today, StaticPod):
            continue
        first = min(replacing)
        own = starts.written(stored.upgraded(cluster, _OLDEST), node, program) or replacing[first]
        later = [
            Start(program, starts.own_release(program, pod, release), today.command[1:], is_upstream=True)
            for release, pod in replacing.items()
        ]
        yield from _Replacement(program, node, today, replacing[first], first).findings(own, later, cluster)


class _Replacement:
    """One static pod, and the manifest that a release's kubeadm puts in its place."""

    def __init__(self, program: str, node: Node, today: StaticPod, new: StaticPod, release: Release) -> None:
        self._program = program
        self._node = node
        self._today = today
        self._new = new
        self._release = release
        self._section = starts.SECTIONS[program]

    def findings(self, own: Definition, later: Sequence[Start], cluster: Cluster) -> Iterator[Finding]:
        """Yield what is lost. `own` is what the oldest kubeadm writes, whose defaults later ones have renamed.

        `later` has today's command line in each release on the way.
        """
        if self._program == "etcd":
            yield from self._data_directory()
        yield from self._flags(own, later)
        yield from self._volumes(cluster)
        yield from self._variables()
        yield from self._rest_of_pod()

    def _finding(self, kind: str, name: str, cause: str, change: str, fails: bool = True) -> Finding:
        severity = Severity.FAILS if fails else Severity.NOTE
        subject = f"{self._program}/{self._node.name}/{name}"
        return Finding(severity, kind, subject, cause, change, wording.line(self._release))

    def _lost(self, what: str) -> str:
        return f"{self._program} on {self._node.name} has {what}, which {stored.NAME} lacks, so kubeadm drops it."

    def _add_to(self, field: str) -> str:
        return f"Add it to {self._section}.{field} in the ConfigMap {stored.NAME}."

    def _data_directory(self) -> Iterator[Finding]:
        used = self._today.file("data-dir")
        configured = self._new.file("data-dir")
        if used and used != configured:
            cause = (
                f"etcd on {self._node.name} keeps its data in {used}, but kubeadm would start it on {configured}, "
                "so it would return to old data or to none."
            )
            change = f"Set etcd.local.dataDir to {used} in the ConfigMap {stored.NAME}, or move the data."
            yield self._finding("dropped-flag", "data-dir", cause, change)

    def _flags(self, own: Definition, later: Sequence[Start]) -> Iterator[Finding]:
        obsolete = functools.cache(lambda: refused.obsolete(later))
        for name in self._today.flags:
            lost = _entries(self._today, name) - _entries(self._new, name)
            is_old_default = name not in self._new.flags and lost == _entries(own, name)
            if not lost or is_old_default or name in (*_OF_FIRST_START, "data-dir"):
                continue
            cause = self._lost(f"a value of --{name}" if name in self._new.flags else f"the flag --{name}")
            # A user who has just removed a refused setting from kubeadm-config must not be told to put it back.
            if name in obsolete() or {f"{name}/{entry.partition('=')[0]}" for entry in lost} <= obsolete():
                yield self._finding("obsolete-setting", name, cause, _LET_GO, fails=False)
                continue
            if name == named_files.ENCRYPTION:
                cause += " Every encrypted Secret would become unreadable."
            yield self._finding("dropped-flag", name, cause, self._add_to("extraArgs"), fails=name not in _OF_LOGS)

    def _volumes(self, cluster: Cluster) -> Iterator[Finding]:
        # Upstream also mounts the directories of an external etcd's certificates.
        of_upstream = [
            *manifests.OTHER_HOSTS_MOUNTS,
            *(one.rpartition("/")[0] for one in cluster.external_etcd_files()),
        ]
        data = self._today.volume_at(self._today.flag("data-dir")) if self._program == "etcd" else None
        for volume in self._today.volumes:
            is_kept = self._new.on_machine(volume.mount_path) == volume.host_path
            if not (is_kept or volume == data or volume.mount_path in of_upstream):
                cause = self._lost(f"a volume at {volume.mount_path}")
                can_configure = volume.host_path and self._program != "etcd"
                change = self._add_to("extraVolumes") if can_configure else _PATCHES
                yield self._finding("dropped-volume", volume.name, cause, change)
        for name, path in self._new.flags.items():
            is_file = name.endswith(_FILE_FLAGS) and path.startswith("/")
            is_mounted = self._new.volume_at(path) or any(path.startswith(f"{one}/") for one in of_upstream)
            # If it is mounted today, the lost volume has been reported.
            if is_file and not is_mounted and not self._today.volume_at(path):
                cause = f"{stored.NAME} gives {self._program} the flag --{name}, but no volume with its file."
                yield self._finding("unmounted-file", name, cause, self._add_to("extraVolumes"))

    def _variables(self) -> Iterator[Finding]:
        of_shell = [one["name"] for one in proxy_variables.of(self._today.environment)]
        for name, value in self._today.environment.items():
            if self._new.environment.get(name) == value:
                continue
            if name in of_shell:
                cause = f"{self._program} on {self._node.name} has {name}, which kubeadm takes from its own shell."
                yield self._finding("dropped-variable", name, cause, "Set it when you run kubeadm.", fails=False)
            else:
                yield self._finding(
                    "dropped-variable", name, self._lost(f"the variable {name}"), self._add_to("extraEnvs")
                )

    def _rest_of_pod(self) -> Iterator[Finding]:
        spec = self._today.document.get("spec") or {}
        for other in [*spec.get("containers", ())[1:], *(spec.get("initContainers") or ())]:
            name = str(other.get("name"))
            yield self._finding("dropped-container", name, self._lost(f"the container {name}"), _PATCHES)
        if self._today.container.get("resources") != self._new.container.get("resources"):
            cause = self._lost("a request or limit of its own")
            yield self._finding("dropped-field", "resources", cause, _PATCHES, fails=False)
        repository = self._today.image.partition("@")[0].rpartition("/")[0]
        if repository != self._new.image.rpartition("/")[0]:
            change = f"Set imageRepository in the ConfigMap {stored.NAME}, unless the node can pull {self._new.image}."
            yield self._finding("dropped-field", "image", self._lost(f"an image of {repository}"), change, fails=False)


def _entries(definition: Definition, flag: str) -> set[str]:
    """Return a flag's value in a form in which the order of a list does not count."""
    return {entry for value in definition.values(flag) for entry in value.split(",") if entry}


def of_kubelet(inventory: Inventory, node: Node, way: Sequence[Release]) -> Iterator[Finding]:
    shared = stored.component(inventory, cluster_config.KUBELET)
    if shared is None or node.archive is None:
        return
    today = starts.document_in(node.archive.text(starts.KUBELET_FILE))
    lost = [path for path, value in _leaves(today, "") if _is_own(path, value, get_dotted(shared, path))]
    if not lost:
        return
    obsolete = refused.obsolete(Start("kubelet", str(release), (), today, is_upstream=True) for release in way)
    stage = wording.line(way[0])
    for path in lost:
        subject = f"kubelet/{node.name}/{path}"
        cause = (
            f"{starts.KUBELET_FILE} on {node.name} has a value of {path} that the ConfigMap kubelet-config lacks, "
            "so kubeadm overwrites it."
        )
        if path.replace(".", "/") in obsolete or path.partition(".")[0] in obsolete:
            yield Finding(Severity.NOTE, "obsolete-setting", subject, cause, _LET_GO, stage)
        else:
            change = f"If it suits all nodes, put it into that ConfigMap. {_PATCHES.replace('Pass', 'Otherwise pass')}"
            severity = Severity.NOTE if path.startswith("logging.") else Severity.FAILS
            yield Finding(severity, "dropped-field", subject, cause, change, stage)


def _is_own(path: str, value: object, shared_value: object) -> bool:
    """Return whether a field of a kubelet's file is somebody's edit."""
    if path == "containerRuntimeEndpoint" or (path, value) == ("resolvConf", _RESOLVED):
        return False
    if shared_value is None and value is not False:
        return value not in _UNSET
    return value != shared_value


def _leaves(document: Mapping[str, Any], prefix: str) -> Iterator[tuple[str, Any]]:
    for name, value in document.items():
        # The keys of a map such as `evictionHard` have dots themselves.
        if isinstance(value, dict) and not any("." in str(key) for key in value):
            yield from _leaves(value, f"{prefix}{name}.")
        else:
            yield f"{prefix}{name}", value


def of_proxy(inventory: Inventory, cluster: Cluster, first: Release) -> Iterator[Finding]:
    today = inventory.kube_proxy()
    if cluster.disabled("proxy"):
        return
    if today is None:
        is_restored = addons.RESTORES_MISSING.is_in(first.minor) or inventory.config_map("kube-proxy")
        if is_restored and not inventory.lacks("daemonsets.apps"):
            cause = "The cluster has no kube-proxy, but kubeadm would install it beside whatever replaces it."
            change = f"Set proxy.disabled in the ConfigMap {stored.NAME}, or pass --skip-phases=addon/kube-proxy."
            yield Finding(Severity.FAILS, "restored-addon", "kube-proxy", cause, change, wording.line(first))
        return
    daemon_set = next(one for one in addons.kube_proxy(cluster, "", {}) if one["kind"] == "DaemonSet")
    written = static_pods.of_pod(get_dotted(daemon_set, "spec.template")).flags
    for name in today.flags:
        if name not in written:
            cause = f"The DaemonSet kube-proxy has the flag --{name}, and kubeadm writes it anew without that."
            change = "Set the corresponding field in the ConfigMap kube-proxy."
            severity = Severity.NOTE if name in _OF_LOGS else Severity.FAILS
            yield Finding(severity, "dropped-flag", f"kube-proxy/{name}", cause, change, wording.line(first))
