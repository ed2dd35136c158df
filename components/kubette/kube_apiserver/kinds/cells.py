"""Pure: the building blocks of printers: columns, and the formatting that several kinds share."""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple, TypedDict

from kubette.apimachinery import k8s, meta, selectors, timestamps
from kubette.stdx.mappings import get_in


class ColumnDefinition(TypedDict):
    """One entry of a Table's `columnDefinitions`."""

    name: str
    type: str
    format: str
    description: str
    priority: int


class Column(NamedTuple):
    """One column of a Table; priority 1 is shown in wide output only."""

    name: str
    type: str = "string"
    priority: int = 0
    description: str = ""

    def definition(self) -> ColumnDefinition:
        form = "name" if self.name == "Name" else ""
        return {
            "name": self.name,
            "type": self.type,
            "format": form,
            "description": self.description,
            "priority": self.priority,
        }


def columns(*names: str) -> tuple[Column, ...]:
    """Return columns for the names. `Desired#` is an integer, `Attached?` is a boolean, and `IP*` is wide."""
    out = []
    for name in names:
        priority = 1 if name.endswith("*") else 0
        name = name.removesuffix("*")
        form = "integer" if name.endswith("#") else "boolean" if name.endswith("?") else "string"
        out.append(Column(name.rstrip("#?"), form, priority))
    return tuple(out)


name = meta.name


def age(obj: k8s.KubeObject, now: float) -> str:
    return timestamps.age(get_in(obj, "metadata", "creationTimestamp"), now)


def since(timestamp: str | None, now: float) -> str:
    return timestamps.age(timestamp, now)


def spec(obj: Mapping[str, Any]) -> dict[str, Any]:
    return obj.get("spec") or {}


def status(obj: Mapping[str, Any]) -> dict[str, Any]:
    return obj.get("status") or {}


def labels(found: Mapping[str, str] | None) -> str:
    """Format labels as `a=b,c=d`, sorted by key."""
    return ",".join(f"{key}={found[key]}" for key in sorted(found)) if found else "<none>"


def containers(template: k8s.PodTemplateSpec) -> list[str]:
    """Return the cells Containers and Images of a pod template."""
    found = get_in(template, "spec", "containers") or []
    container_names = ",".join(one.get("name") or "" for one in found)
    images = ",".join(one.get("image") or "" for one in found)
    return [container_names, images]


def limited(items: Sequence[str], limit: int, count: int | None = None) -> str:
    """List the first few items, and say how many more there are."""
    total = len(items) if count is None else count
    text = ",".join(items[:limit])
    return f"{text} + {total - limit} more..." if len(items) > limit else text


def boolean(value: bool | None) -> str:
    """Format a boolean that may be unset."""
    return "<unset>" if value is None else "True" if value else "False"


_ACCESS_MODES = {"ReadWriteOnce": "RWO", "ReadOnlyMany": "ROX", "ReadWriteMany": "RWX", "ReadWriteOncePod": "RWOP"}
_CLASS_ANNOTATION = "volume.beta.kubernetes.io/storage-class"


def load_balancer(obj: k8s.Service | k8s.Ingress) -> str:
    """List the addresses of `status.loadBalancer`."""
    ingress = get_in(obj, "status", "loadBalancer", "ingress") or []
    return ",".join(
        sorted({str(one.get("ip") or one.get("hostname")) for one in ingress if one.get("ip") or one.get("hostname")})
    )


def selector(found: k8s.LabelSelector | None) -> str:
    """Format a label selector."""
    return selectors.format_label_selector(found)


def access_modes(found: list[str] | None) -> str:
    return ",".join(short for mode, short in _ACCESS_MODES.items() if mode in (found or []))


def storage_class_name(obj: k8s.PersistentVolume | k8s.PersistentVolumeClaim) -> str:
    annotations = get_in(obj, "metadata", "annotations") or {}
    return annotations.get(_CLASS_ANNOTATION) or get_in(obj, "spec", "storageClassName") or ""


def volume_phase(obj: k8s.PersistentVolume | k8s.PersistentVolumeClaim) -> str:
    return "Terminating" if get_in(obj, "metadata", "deletionTimestamp") else get_in(obj, "status", "phase") or ""


def template(obj: k8s.DaemonSet | k8s.Deployment | k8s.Job | k8s.ReplicaSet | k8s.StatefulSet) -> k8s.PodTemplateSpec:
    return get_in(obj, "spec", "template") or {}
