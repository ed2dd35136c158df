"""Pure: the ConfigMaps and Secrets without which a pod does not start, although its running siblings no longer care."""

from collections.abc import Iterator
from typing import Any, NamedTuple

from kubette.apimachinery import k8s
from kubette.apimachinery.objects import Object
from kubette.kubelet.pods import pod_spec
from kubette.stdx.mappings import get_in

_ROOT_CA = "kube-root-ca.crt"  # Every namespace of the original gets it by itself.
_KINDS = {"configmaps": "configMap", "secrets": "secret"}


class Need(NamedTuple):
    """An object and some of its keys. It is needed either by a volume or by the variables of a container."""

    resource: str
    name: str
    keys: tuple[str, ...] = ()
    volume: str = ""
    container: str = ""


def of(pod: k8s.Pod) -> Iterator[Need]:
    """Yield what is not optional, with the volumes first."""
    for resource, kind in _KINDS.items():
        for volume in pod_spec.used_volumes(pod):
            yield from _of_volume(resource, kind, volume)
    for resource, kind in _KINDS.items():
        for container in pod_spec.all_containers(pod):
            yield from _of_container(resource, kind, container)


def _of_volume(resource: str, kind: str, volume: k8s.Volume) -> Iterator[Need]:
    holders: list[Any] = [volume, *(get_in(volume, "projected", "sources") or ())]
    for holder in holders:
        source = holder.get(kind) or {}
        name = source.get("name") or source.get("secretName")
        if name and name != _ROOT_CA and not source.get("optional"):
            yield Need(resource, name, tuple(item["key"] for item in source.get("items") or ()), volume=volume["name"])


def _of_container(resource: str, kind: str, container: k8s.Container) -> Iterator[Need]:
    sources: list[Any] = [one.get(f"{kind}Ref") for one in container.get("envFrom") or ()]
    sources += [get_in(one, "valueFrom", f"{kind}KeyRef") for one in container.get("env") or ()]
    for source in sources:
        if source and source.get("name") and not source.get("optional"):
            keys = (source["key"],) if "key" in source else ()
            yield Need(resource, source["name"], keys, container=container["name"])


def failure(need: Need, found: Object | None, namespace: str) -> str:
    """Return the kubelet's error for a need that the object does not meet, or an empty string."""
    if found is None:
        return f'{need.resource.removesuffix("s")} "{need.name}" not found'
    is_secret = need.resource == "secrets"
    for key in need.keys:
        if key in (found.get("data") or {}) or key in (found.get("binaryData") or {}):
            continue
        if need.container:
            return f"couldn't find key {key} in {'Secret' if is_secret else 'ConfigMap'} {namespace}/{need.name}"
        if is_secret:
            return f"references non-existent secret key: {key}"
        return f"configmap references non-existent config key: {key}"
    return ""
