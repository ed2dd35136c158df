"""Pure: holds the checks that the device kinds share, for selectors, taints, configuration, and the names of drivers,
pools and attributes.
"""

import re
from functools import partial

from kubette.api.changes import Change
from kubette.api.pod_spec import release_rules, scheduling_validation, volume_sources
from kubette.api.releases import NEWEST_MINOR
from kubette.api.validation import field_checks
from kubette.api.validation.rules import (
    LABEL_VALUE,
    QUALIFIED_NAME,
    SUBDOMAIN,
    Rule,
    all_of,
    at_least,
    at_most,
    bytes_at_most,
    each,
    holds,
    required,
    struct,
    unique,
    word,
)
from kubette.api.validation.walk import Field
from kubette.apimachinery import codec, field_errors, k8s, names, quantity
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds.resource import limited

# A name has at most one slash, amounts are not negative, and a device's own node selector has one term.
STRICTER_RULES = Change(38)
NAME_LENGTH_MAX = 96  # of an attribute or a capacity, with its domain
_CAPACITIES_MAX = 32
POSITIVE = at_least(1, "must be greater than zero")
_PARAMETERS_BYTES_MAX = 10 * 1024
_C_NAME = "[A-Za-z_][A-Za-z0-9_]*"
_NO_C_NAME = names.regex_error(
    (
        "a valid C identifier must start with alphabetic character or '_', followed by a string of alphanumeric "
        "characters or '_'"
    ),
    _C_NAME,
    "my_name",
    "MY_NAME",
    "MyName",
)
_IDENTIFIER = all_of(bytes_at_most(32), holds(re.compile(_C_NAME).fullmatch, _NO_C_NAME))
_CONDITION_TYPES = each(QUALIFIED_NAME, at_most(4))

POOL = required(
    bytes_at_most(253), lambda name, path: [error for part in name.split("/") for error in SUBDOMAIN(part, path)]
)
NEWER_TAINTS_SINCE_MINOR = 35  # A device may have more taints, and a taint may have no effect.


def effect(minor: int) -> Rule:
    return word("NoExecute", "NoSchedule", *(["None"] if minor >= NEWER_TAINTS_SINCE_MINOR else []))


def taint(minor: int) -> Rule:
    return struct(key=QUALIFIED_NAME, value=LABEL_VALUE, effect=required(effect(minor)))


def driver(name: str | None, path: str) -> Errors:
    return volume_sources.csi_driver(name or "", path)


def node_selector(value: k8s.NodeSelector, path: str) -> Errors:
    selector = Field(value, path)
    return selector.check(scheduling_validation.node_selector) + release_rules.node_label_values(selector)


def attribute_name(name: str, path: str, minor: int = NEWEST_MINOR) -> Errors:
    """Validate a name such as `model` or `example.com/model`."""
    is_reworded = minor >= limited.REWORDED_SINCE_MINOR
    empty = Field("", path).invalid if is_reworded else Field("", path).required
    match name.split("/"):
        case [""] if not is_reworded:
            return empty("name required")
        case [identifier]:
            return _IDENTIFIER(identifier, path)
        case [domain, identifier]:
            errors = driver(domain, path) if domain else empty("the domain must not be empty")
            return errors + (_IDENTIFIER(identifier, path) if identifier else empty("the name must not be empty"))
    return Field(name, path).invalid("must not contain more than one slash") if STRICTER_RULES.is_in(minor) else []


def capacities(minor: int) -> Rule:
    """Return the rule for the amounts that a claim wants or has got of a device."""
    if not STRICTER_RULES.is_in(minor):
        return all_of()
    named = limited.entries(minor, NAME_LENGTH_MAX, partial(attribute_name, minor=minor), amount)
    return all_of(named, at_most(_CAPACITIES_MAX))


def amount(value: str | None, path: str) -> Errors:
    is_negative = value is not None and quantity.parse(value).nanos < 0
    return Field(value, path).invalid(field_checks.NOT_NEGATIVE) if is_negative else []


def skipped_operations(value: list[str] | None, path: str) -> Errors:
    """Check the calls of a driver that the kubelet leaves out."""
    skipped = Field(value, path)
    errors = []
    if "NodePrepareResources" in (value or ()) and {"*", "NodeUnprepareResources"}.isdisjoint(value or ()):
        errors = skipped.invalid("NodePrepareResources cannot be skipped unless NodeUnprepareResources is also skipped")
    return errors + skipped.check(each(word("*", "NodePrepareResources", "NodeUnprepareResources"), unique()))


def raw_object(value: object, path: str) -> Errors:
    if len(codec.encode(value)) > _PARAMETERS_BYTES_MAX:
        return [field_errors.too_long(path, _PARAMETERS_BYTES_MAX)]
    return [] if isinstance(value, dict) else Field("<value omitted>", path).invalid("must be a valid JSON object")


def binding_conditions(holder: k8s.Device | k8s.DeviceRequestAllocationResult, path: str) -> Errors:
    """Check the binding conditions of a device, or of the result that allocates it."""
    good = Field(holder, path)["bindingConditions"]
    bad = Field(holder, path)["bindingFailureConditions"]
    errors = good.check(_CONDITION_TYPES) + bad.check(_CONDITION_TYPES) + good.check(unique())
    awaited = set(good.value or ())
    seen = set()
    for one in bad:
        if one.value in seen:
            errors += one.duplicate()
        seen.add(one.value)
        if one.value in awaited:
            errors += one.invalid("bindingFailureConditions must not overlap with bindingConditions")
    if bad and not good:
        errors += good.invalid("bindingConditions are required to use bindingFailureConditions")
    if good and not bad:
        errors += bad.invalid("bindingFailureConditions are required to use bindingConditions")
    return errors


def stamp(taint: k8s.DeviceTaint, now: str) -> None:
    """Set a taint's `timeAdded`, from which time-limited tolerations count."""
    taint.setdefault("timeAdded", now)


def selectors(minor: int) -> Rule:
    def compiles(expression: str | None, path: str) -> Errors:
        from kubette.kube_apiserver.expressions import device_selectors

        return device_selectors.check_expression(expression or "", path, minor=minor)

    return limited.items(minor, 32, struct(cel=required(struct(expression=compiles))))


def _parameters(value: object, path: str) -> Errors:
    """Any JSON counts as given, also an empty string."""
    return [field_errors.required(path)] if value is None else raw_object(value, path)


CONFIGURATION = struct(opaque=required(struct(driver=driver, parameters=_parameters)))
