"""Pure: the words printers are made of: columns, and the formatting that several kinds share."""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from kubette.apimachinery import selectors, timestamps
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in


class Column(NamedTuple):
    """One column of a Table; priority 1 is shown in wide output only."""

    name: str
    type: str = "string"
    priority: int = 0
    description: str = ""

    def definition(self) -> Object:
        """As it stands in `columnDefinitions`."""
        form = "name" if self.name == "Name" else ""
        return {
            "name": self.name,
            "type": self.type,
            "format": form,
            "description": self.description,
            "priority": self.priority,
        }


def columns(*names: str) -> tuple[Column, ...]:
    """Several columns; `Desired#` is an integer, `Attached?` a boolean, `IP*` wide."""
    out = []
    for name in names:
        priority = 1 if name.endswith("*") else 0
        name = name.removesuffix("*")
        form = "integer" if name.endswith("#") else "boolean" if name.endswith("?") else "string"
        out.append(Column(name.rstrip("#?"), form, priority))
    return tuple(out)


def name(obj: Object) -> str:
    return str(get_in(obj, "metadata", "name") or "")


def age(obj: Object, now: float) -> str:
    return timestamps.age(get_in(obj, "metadata", "creationTimestamp"), now)


def since(timestamp: str | None, now: float) -> str:
    return timestamps.age(timestamp, now)


def spec(obj: Object) -> dict[str, Any]:
    return obj.get("spec") or {}


def status(obj: Object) -> dict[str, Any]:
    return obj.get("status") or {}


def labels(found: Mapping[str, str] | None) -> str:
    """`a=b,c=d`, sorted."""
    return ",".join(f"{key}={found[key]}" for key in sorted(found)) if found else "<none>"


def containers(template: Mapping[str, Any]) -> list[str]:
    """The two cells Containers and Images of a pod template."""
    found = get_in(template, "spec", "containers") or []
    return [",".join(str(one.get(field) or "") for one in found) for field in ("name", "image")]


def limited(items: Sequence[str], limit: int, count: int | None = None) -> str:
    """The first few, and how many more."""
    total = len(items) if count is None else count
    text = ",".join(items[:limit])
    return f"{text} + {total - limit} more..." if len(items) > limit else text


def boolean(value: Any) -> str:
    """A *bool that may be unset, as text."""
    return "<unset>" if value is None else "True" if value else "False"


_ACCESS_MODES = {"ReadWriteOnce": "RWO", "ReadOnlyMany": "ROX", "ReadWriteMany": "RWX", "ReadWriteOncePod": "RWOP"}
_CLASS_ANNOTATION = "volume.beta.kubernetes.io/storage-class"


def load_balancer(obj: Object) -> str:
    """Addresses of `status.loadBalancer`."""
    ingress = get_in(status(obj), "loadBalancer", "ingress") or []
    return ",".join(
        sorted({str(one.get("ip") or one.get("hostname")) for one in ingress if one.get("ip") or one.get("hostname")})
    )


def selector(found: dict[str, Any] | None) -> str:
    """A metav1.LabelSelector in a cell."""
    return selectors.format_label_selector(found)


def access_modes(found: list[str] | None) -> str:
    return ",".join(short for mode, short in _ACCESS_MODES.items() if mode in (found or []))


def storage_class_name(obj: Object) -> str:
    annotations = get_in(obj, "metadata", "annotations") or {}
    return str(annotations.get(_CLASS_ANNOTATION) or spec(obj).get("storageClassName") or "")


def volume_phase(obj: Object) -> str:
    return "Terminating" if get_in(obj, "metadata", "deletionTimestamp") else str(status(obj).get("phase") or "")


def template(obj: Object) -> dict[str, Any]:
    return spec(obj).get("template") or {}
