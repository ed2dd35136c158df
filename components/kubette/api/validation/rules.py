"""Pure: validation that follows a pattern is declared, and the walk carries the path.

    POOL = struct(name=required(SUBDOMAIN), generation=at_least(0, "must not be negative"))
    Field(obj)["spec"]["pool"].check(POOL)

A rule is any function from a value and its path to errors. An absent field comes as None, and is read as Go's zero
value unless it is `optional`.
"""

from collections.abc import Callable
from typing import Any

from kubette.apimachinery import field_errors, names
from kubette.apimachinery.field_errors import Errors, child

Rule = Callable[[Any, str], Errors]


def all_of(*rules: Rule) -> Rule:
    return lambda value, path: [error for rule in rules for error in rule(value, path)]


def struct(**fields: Rule) -> Rule:
    return lambda value, path: [
        error for name, rule in fields.items() for error in rule((value or {}).get(name), child(path, name))
    ]


def required(*rules: Rule) -> Rule:
    present = all_of(*rules)
    return lambda value, path: [field_errors.required(path)] if value is None or value == "" else present(value, path)


def optional(*rules: Rule) -> Rule:
    present = all_of(*rules)
    return lambda value, path: [] if value is None else present(value, path)


def text(problems: Callable[[str], list[str]]) -> Rule:
    """Return a rule for a format of `apimachinery.names`."""
    return lambda value, path: field_errors.malformed(path, value or "", problems)


def holds(test: Callable[[Any], object], otherwise: str) -> Rule:
    return lambda value, path: [] if test(value) else [field_errors.invalid(path, value, otherwise)]


def word(*supported: str) -> Rule:
    return lambda value, path: [] if value in supported else [field_errors.not_supported(path, value or "", supported)]


def at_least(least: int, otherwise: str) -> Rule:
    return lambda value, path: [field_errors.invalid(path, value or 0, otherwise)] if (value or 0) < least else []


def bytes_at_most(limit: int) -> Rule:
    return lambda value, path: [field_errors.too_long(path, limit)] if len((value or "").encode()) > limit else []


def at_most(limit: int) -> Rule:
    """Return a rule that limits the length of a list or a map."""
    return lambda value, path: [field_errors.too_many(path, len(value), limit)] if len(value or ()) > limit else []


def each(rule: Rule, *of_the_list: Rule) -> Rule:
    return all_of(
        lambda items, path: [
            error for index, item in enumerate(items or ()) for error in rule(item, child(path, index))
        ],
        *of_the_list,
    )


def unique(key: str = "") -> Rule:
    """Return a rule that no two items of a list are equal, or have the same value in the field `key`."""

    def check(items: list[Any] | None, path: str) -> Errors:
        errors = []
        seen = set()
        for index, item in enumerate(items or ()):
            value, where = (item.get(key, ""), child(child(path, index), key)) if key else (item, child(path, index))
            if value in seen:
                errors.append(field_errors.duplicate(where, value))
            seen.add(value)
        return errors

    return check


def entries(of_key: Rule, *of_value: Rule) -> Rule:
    """Return a rule that checks each key and each value of a map."""

    def check(found: dict[str, Any] | None, path: str) -> Errors:
        errors = []
        for key, value in (found or {}).items():
            where = field_errors.key(path, key)
            errors += of_key(key, where) + all_of(*of_value)(value, where)
        return errors

    return check


def counts(*fields: str) -> Rule:
    """Return a rule that none of these fields is negative."""
    return struct(**dict.fromkeys(fields, NOT_NEGATIVE))


def not_above(whole: str, *parts: str, called: str = "") -> Rule:
    """Return a rule that no field of `parts` exceeds `whole`. Errors name `whole` by its path, or as `called`."""

    def check(found: dict[str, Any] | None, path: str) -> Errors:
        numbers = found or {}
        why = f"cannot be greater than {called or child(path, whole)}"
        return [
            field_errors.invalid(child(path, part), numbers.get(part, 0), why)
            for part in parts
            if numbers.get(part, 0) > numbers.get(whole, 0)
        ]

    return check


NOT_NEGATIVE = at_least(0, "must be greater than or equal to 0")
LABEL = text(names.dns1123_label)
SUBDOMAIN = text(names.dns1123_subdomain)
QUALIFIED_NAME = text(names.qualified_name)
LABEL_VALUE = text(names.label_value)
