"""Pure: where a custom resource keeps what its Scale shows."""

from collections.abc import Iterator
from typing import Any, NamedTuple

from kubette.apimachinery import field_errors, go_values
from kubette.apimachinery.field_errors import FieldError
from kubette.apimachinery.objects import Object

REPLICAS_MAX = 2**31 - 1


class AccessError(ValueError):
    """A value at or above a path has the wrong type."""


def read(obj: Object, path: str, wanted: type) -> Any:
    """Return the value at a path such as `.spec.replicas`, or None if there is none. Raises AccessError."""
    value: Any = obj
    names = path.split(".")
    for depth, name in enumerate(names[1:], 2):
        if value is None:
            return None
        if not isinstance(value, dict):
            raise _mismatch(".".join(names[:depth]), value, "map[string]interface{}")
        value = value.get(name)
    if not path or value is None:
        return None
    if type(value) is not wanted:
        raise _mismatch(path, value, go_values.TYPES[wanted])
    return value


def _mismatch(path: str, value: object, wanted: str) -> AccessError:
    return AccessError(
        f"{path} accessor error: {go_values.text(value)} is of the type {go_values.TYPES[type(value)]}, "
        f"expected {wanted}"
    )


class ScalePaths(NamedTuple):
    spec: str
    status: str
    selector: str

    def set_replicas(self, obj: Object, replicas: int) -> None:
        *parents, last = self.spec.split(".")[1:]
        for name in parents:
            obj[name] = obj.get(name) or {}
            obj = obj[name]
        obj[last] = replicas

    def errors(self, obj: Object, of_status_alone: bool) -> Iterator[FieldError]:
        for path in (self.status,) if of_status_alone else (self.spec, self.status):
            try:
                replicas = read(obj, path, int) or 0
            except AccessError as error:
                yield field_errors.invalid(path, 0, str(error))
                continue
            if replicas < 0:
                yield field_errors.invalid(path, replicas, "should be a non-negative integer")
            elif replicas > REPLICAS_MAX:
                yield field_errors.invalid(path, replicas, f"should be less than or equal to {REPLICAS_MAX}")
        try:
            read(obj, self.selector, str)
        except AccessError as error:
            yield field_errors.invalid(self.selector, "", str(error))
