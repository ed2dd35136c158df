"""Pure: pairs a value with its path for hand-written rules, so that an error cannot name the wrong field.

    spec = Field(obj)["spec"]
    errors = spec["replicas"].not_negative() + spec["template"].check(pod_template)

Patterns are declared with `rules`, which `check` takes too. Every child of an absent field is absent too. Methods that
refuse return lists, as rules do.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Any

from kubette.apimachinery import field_errors
from kubette.apimachinery.field_errors import Errors, child


@dataclass(slots=True)
class Field:
    value: Any
    path: str = ""

    def __getitem__(self, name: str | int) -> "Field":
        if isinstance(name, int):
            return Field(self.value[name] if name < len(self.value or ()) else None, child(self.path, name))
        return Field(self.value.get(name) if self.value else None, f"{self.path}.{name}" if self.path else name)

    def __iter__(self) -> Iterator["Field"]:
        if not self.value:
            return iter(())
        return (Field(item, f"{self.path}[{index}]") for index, item in enumerate(self.value))

    def __bool__(self) -> bool:
        """Return whether the field is neither absent nor empty."""
        return bool(self.value)

    @property
    def is_set(self) -> bool:
        return self.value is not None

    def has_any(self, *names: str) -> bool:
        """Return whether the struct has any of these fields. That is much cheaper than walking absent ones."""
        return bool(self.value) and not self.value.keys().isdisjoint(names)

    def entry(self, key: str) -> "Field":
        """Return the entry of this map that has the key."""
        return Field((self.value or {}).get(key), field_errors.key(self.path, key))

    def otherwise(self, zero: object) -> "Field":
        """Return this field, with Go's zero value if it is absent."""
        return self if self.is_set else Field(zero, self.path)

    def showing(self, value: object) -> "Field":
        """Return this field with another value, for an error that prints that value."""
        return Field(value, self.path)

    def named_as(self, other: "Field") -> "Field":
        """Return this field with another's path, for an error that upstream reports under that path."""
        return Field(self.value, other.path)

    def invalid(self, why: str) -> Errors:
        return [field_errors.invalid(self.path, self.value, why)]

    def required(self, why: str = "") -> Errors:
        return [field_errors.required(self.path, why)]

    def forbidden(self, why: str) -> Errors:
        return [field_errors.forbidden(self.path, why)]

    def duplicate(self) -> Errors:
        return [field_errors.duplicate(self.path, self.value)]

    def not_supported(self, supported: Iterable[str]) -> Errors:
        return [field_errors.not_supported(self.path, self.value, supported)]

    def too_long(self, limit_bytes: int) -> Errors:
        return [field_errors.too_long(self.path, limit_bytes)]

    def too_many(self, actual: int, limit: int) -> Errors:
        return [field_errors.too_many(self.path, actual, limit)]

    def warning(self, text: str) -> list[str]:
        return [f"{self.path}: {text}"]

    def check(self, rule: Callable[..., Errors], *more: object, **named: object) -> Errors:
        return rule(self.value, self.path, *more, **named)

    def check_struct(self, rule: Callable[..., Errors], *more: object, **named: object) -> Errors:
        """Apply the rule, and treat an absent struct as an empty one."""
        return self.otherwise({}).check(rule, *more, **named)

    def one_of(self, *supported: str) -> Errors:
        return [] if self.value in supported else self.not_supported(supported)

    def if_set_one_of(self, *supported: str) -> Errors:
        return self.one_of(*supported) if self.is_set else []

    def text(self, problems: Callable[[str], list[str]]) -> Errors:
        """Check the value against a format of `apimachinery.names`."""
        return field_errors.malformed(self.path, self.value or "", problems)

    def not_negative(self) -> Errors:
        return self.invalid("must be greater than or equal to 0") if (self.value or 0) < 0 else []

    def same_as(self, old: "Field") -> Errors:
        return [] if self.value == old.value else self.invalid(field_errors.IMMUTABLE)
