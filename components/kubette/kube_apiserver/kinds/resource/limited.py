"""Pure: rules for the lists and maps of the device kinds, whose errors differ between releases."""

from typing import Any

from kubette.api.validation.rules import Rule, all_of, at_most, each, unique
from kubette.apimachinery import field_errors
from kubette.apimachinery.field_errors import Errors

# From this release on, a collection that is too long gets no other error, and a duplicate is blamed as a whole.
REWORDED_SINCE_MINOR = 35
_KEYS_BLAME_THE_MAP_SINCE_MINOR = 36


def items(minor: int, limit: int, rule: Rule, *of_the_list: Rule) -> Rule:
    size = at_most(limit)
    if minor < REWORDED_SINCE_MINOR:
        return each(rule, size, *of_the_list)
    content = each(rule, *of_the_list)
    return lambda value, path: size(value, path) or content(value, path)


def unique_items(minor: int, limit: int, rule: Rule, key: str = "") -> Rule:
    """Return the rule for a list whose items differ, either as a whole or in the field `key`."""
    if minor < REWORDED_SINCE_MINOR or not key:
        return items(minor, limit, rule, unique(key))
    return items(minor, limit, rule, lambda value, path: unique()([one.get(key, "") for one in value or ()], path))


def entries(minor: int, key_length_max: int, of_key: Rule, *of_value: Rule) -> Rule:
    """Return the rule for a map. A longer key is shortened in the path of an error."""

    def check(found: dict[str, Any] | None, path: str) -> Errors:
        errors: Errors = []
        for key, value in (found or {}).items():
            where = field_errors.key(path, _shortened(key, key_length_max))
            errors += of_key(key, path if minor >= _KEYS_BLAME_THE_MAP_SINCE_MINOR else where)
            errors += all_of(*of_value)(value, where)
        return errors

    return check


def _shortened(text: str, length_max: int) -> str:
    if len(text) <= length_max:
        return text
    tail = (length_max - 3) // 2
    return f"{text[: length_max - 3 - tail]}...{text[-tail:]}"
