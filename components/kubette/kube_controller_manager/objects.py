"""Pure: reads and changes API objects without modifying the shared originals."""

from collections.abc import Mapping
from typing import Generic, TypedDict, TypeVar, cast

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Kind

T = TypeVar("T")


class _WithSpec(TypedDict, Generic[T], total=False):
    spec: T


class _WithStatus(TypedDict, Generic[T], total=False):
    status: T


def copy(value: T) -> T:
    """Copy a JSON value deeply. Cached objects are shared, so only a copy may be changed."""
    return cast(T, _copy(value))


def _copy(value: object) -> object:
    if isinstance(value, dict):
        return {k: _copy(v) for k, v in value.items()}
    if isinstance(value, list):
        return [_copy(v) for v in value]
    return value


def spec(obj: _WithSpec[T]) -> T:
    """Return `spec` for reading, or an empty one."""
    return obj.get("spec") or cast(T, {})


def status(obj: _WithStatus[T]) -> T:
    """Return `status` for reading, or an empty one."""
    return obj.get("status") or cast(T, {})


def with_status(obj: Kind, new_status: Mapping[str, object]) -> Kind:
    """Return the object with another status, for an update of its status subresource."""
    return cast(Kind, {**obj, "status": new_status})


def with_metadata(obj: Kind, changes: k8s.ObjectMeta) -> Kind:
    return cast(Kind, {**obj, "metadata": {**obj["metadata"], **changes}})


def annotated(obj: Kind, annotations: Mapping[str, str]) -> Kind:
    return with_metadata(obj, {"annotations": {**meta.annotations(obj), **annotations}})


def only(obj: Kind, *keys: str) -> Kind:
    return cast(Kind, {key: value for key, value in obj.items() if key in keys})


def without(obj: Kind, *keys: str) -> Kind:
    return cast(Kind, {key: value for key, value in obj.items() if key not in keys})


def scaled(value: int | str, total: int, round_up: bool = True) -> int:
    """Resolve a number, or a percentage of `total` (upstream's GetScaledValueFromIntOrPercent)."""
    if isinstance(value, int):
        return value
    percent = int(value.rstrip("%"))
    return -(-percent * total // 100) if round_up else percent * total // 100


def replace_condition(conditions: list[Kind], new: Kind) -> list[Kind]:
    """Return the list with `new` in the place of its type. The transition time moves only with the status."""
    old = find_condition(conditions, new["type"])
    if old is None:
        return [*conditions, new]
    if old.get("status") == new["status"] and "lastTransitionTime" in old:
        new = cast(Kind, {**new, "lastTransitionTime": old["lastTransitionTime"]})
    return [new if one is old else one for one in conditions]


def set_condition(conditions: list[Kind], new: Kind) -> list[Kind]:
    """Return the list with `new` last, unless its status and reason are unchanged. An equal status keeps its time."""
    kept = []
    for old in conditions:
        if old["type"] != new["type"]:
            kept.append(old)
        elif old.get("status") == new.get("status") and old.get("reason") == new.get("reason"):
            return conditions
        elif old.get("status") == new.get("status") and "lastTransitionTime" in old:
            new = cast(Kind, {**new, "lastTransitionTime": old["lastTransitionTime"]})
    return [*kept, new]


def without_condition(conditions: list[Kind], type: str) -> list[Kind]:
    return [c for c in conditions if c["type"] != type]


def find_condition(conditions: list[Kind], type: str) -> Kind | None:
    return next((c for c in conditions if c["type"] == type), None)


def is_same_status(one: object, other: object) -> bool:
    """Compare two statuses. A null, empty or zero field equals an absent one, as the API server adds and drops them."""
    if isinstance(one, dict) and isinstance(other, dict):
        return all(is_same_status(one.get(key), other.get(key)) for key in one.keys() | other.keys())
    if isinstance(one, list) and isinstance(other, list):
        return len(one) == len(other) and all(map(is_same_status, one, other))
    return (one == other) or not (one or other)


def without_zeros(new_status: Kind, *keys: str) -> Kind:
    """Drop those of `keys` whose value is zero or empty, as upstream's types do (omitempty)."""
    return cast(Kind, {k: v for k, v in new_status.items() if v or k not in keys})


def go_selector(selector: k8s.LabelSelector | None) -> str:
    """Return a label selector as Go prints it, which is how upstream's events show it."""
    if selector is None:
        return "nil"
    labels = "".join(f"{key}: {value}," for key, value in sorted((selector.get("matchLabels") or {}).items()))
    expressions = ""
    for one in selector.get("matchExpressions") or []:
        values = " ".join(one.get("values") or [])
        expressions += f"LabelSelectorRequirement{{Key:{one['key']},Operator:{one['operator']},Values:[{values}],}},"
    return (
        f"&LabelSelector{{MatchLabels:map[string]string{{{labels}}},"
        f"MatchExpressions:[]LabelSelectorRequirement{{{expressions}}},}}"
    )
