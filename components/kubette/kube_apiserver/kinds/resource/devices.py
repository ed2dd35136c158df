"""Pure: holds the checks that the device kinds share, for selectors, taints, configuration, and the names of drivers,
pools and attributes.
"""

import re

from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import codec, field_errors, k8s, names
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds.pod_spec import release_rules, scheduling_validation, volume_sources
from kubette.kube_apiserver.kinds.resource import limited
from kubette.kube_apiserver.kinds.shared.rules import (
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
from kubette.kube_apiserver.kinds.shared.walk import Field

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
    """Validate a name such as `model` or `example.com/model`. As upstream, a name with more slashes passes."""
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
    return []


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


CONFIGURATION = struct(opaque=required(struct(driver=driver, parameters=required(raw_object))))
