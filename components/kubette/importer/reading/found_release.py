"""Pure: finds out which release of Kubernetes the objects come from, and chooses the one that stands in for it."""

import contextlib
import re
from collections.abc import Iterator, Sequence
from typing import Any

from kubette.api import releases
from kubette.apimachinery.objects import Object
from kubette.importer.reading.raw import Raw, Stored
from kubette.kube_apiserver.storage import record

_VELERO_VERSION = "velero.io/source-cluster-k8s-gitversion"


def find(objects: Sequence[Raw]) -> tuple[str, str]:
    """Return the version as the objects show it, and what shows it. Both are empty if nothing does."""
    for evidence, versions in (
        ("the API server's image", _of_api_servers(objects)),
        ("kubeadm's configuration", _of_kubeadm(objects)),
        ("the newest kubelet", _of_kubelets(objects)),
        ("Velero's backup metadata", _of_velero(objects)),
    ):
        # An image's tag cannot have a plus sign, so kubeadm writes an underscore for it.
        if valid := [version.replace("_", "+", 1) for version in versions if _is_version(version)]:
            return max(valid, key=releases.parse), evidence
    return "", ""


def nearest(version: str) -> releases.Release:
    """Return the release to run for a version that `find` has returned."""
    if not version:
        return releases.latest()
    found = releases.parse(version)
    if releases.is_known(found):
        return found
    return releases.latest(f"v1.{releases.OLDEST_MINOR}") if found.minor < releases.OLDEST_MINOR else releases.latest()


def _is_version(text: object) -> bool:
    return isinstance(text, str) and bool(re.fullmatch(r"v?1\.\d{1,3}\.\d{1,3}([-+_][\w.+-]{1,80})?", text, re.ASCII))


def _named(objects: Sequence[Raw], kind: str, prefix: str, name_start: str = "") -> Iterator[Object]:
    """Yield the objects of a kind whose `namespace/name` has this beginning."""
    key_start = f"/registry/{prefix}/{name_start}".encode()
    for one in objects:
        if isinstance(one, Stored):
            is_wanted = one.key.startswith(key_start)
        else:
            is_wanted = one.kind == kind and f"{one.namespace}/{one.name}".startswith(name_start)
        if is_wanted:
            with contextlib.suppress(record.Unreadable):  # The preparation reports it.
                yield record.decode(one.value)


def _field(value: Any, *path: str) -> Any:
    """Read a nested field of an object that nothing has checked yet."""
    for name in path:
        value = value.get(name) if isinstance(value, dict) else None
    return value


def _of_api_servers(objects: Sequence[Raw]) -> Iterator[str]:
    for pod in _named(objects, "Pod", "pods", "kube-system/kube-apiserver-"):
        containers = _field(pod, "spec", "containers")
        if not isinstance(containers, list):
            continue
        for container in containers:
            if _field(container, "name") == "kube-apiserver":  # A sidecar has a version of its own.
                image = str(_field(container, "image"))
                yield image.partition("@")[0].rpartition(":")[2]


def _of_kubeadm(objects: Sequence[Raw]) -> Iterator[str]:
    for config_map in _named(objects, "ConfigMap", "configmaps", "kube-system/kubeadm-config"):
        text = str(_field(config_map, "data", "ClusterConfiguration"))
        yield from re.findall(r"""(?m)^kubernetesVersion: *["']?([^\s"']+)""", text)


def _of_kubelets(objects: Sequence[Raw]) -> Iterator[str]:
    for node in _named(objects, "Node", "minions"):
        yield _field(node, "status", "nodeInfo", "kubeletVersion")


def _of_velero(objects: Sequence[Raw]) -> Iterator[str]:
    for backup in _named(objects, "Backup", "velero.io/backups"):
        yield _field(backup, "metadata", "annotations", _VELERO_VERSION)
