"""Pure: the variable `device` of the expressions that select devices (dynamic-resource-allocation's cel package)."""

import functools

from kubette.api.cel import types
from kubette.api.cel.checker import Environment, usable_minor
from kubette.api.cel.library import quantities, semver
from kubette.api.cel.program import Program, Unusable
from kubette.api.cel.types import Type
from kubette.api.cel.values import EvaluationError, type_of
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import k8s
from kubette.apimachinery.objects import Object

ATTRIBUTE = Type("any", size_max=64)
ATTRIBUTE_OR_LIST = Type("dyn", size_max=64)
_DOMAIN = Type("string", size_max=63)


class SelectorError(Exception):
    """An expression could not be evaluated for a device."""


class _ByDomain(dict[str, Object]):
    """A map by domain, which returns an empty map for a domain that the device lacks."""

    def __missing__(self, domain: str) -> Object:
        return {}

    def __contains__(self, domain: object) -> bool:
        return True


def _by_domain_and_name(value: Type) -> Type:
    return types.map_of(_DOMAIN, types.map_of(Type("string", size_max=32), value, 32), 32)


def device_type(has_multiple_allocations: bool, attribute: Type) -> Type:
    fields = {
        "driver": _DOMAIN,
        "attributes": _by_domain_and_name(attribute),
        "capacity": _by_domain_and_name(Type("kubernetes.Quantity")),
    }
    if has_multiple_allocations:
        fields["allowMultipleAllocations"] = Type("bool", size_max=1)
    return types.object_of("kubernetes.DRADevice", fields)


@functools.lru_cache(maxsize=64)
def _compile(expression: str) -> Program:
    variables = {"device": device_type(has_multiple_allocations=True, attribute=ATTRIBUTE_OR_LIST)}
    return Program(expression, Environment(variables, usable_minor(NEWEST_MINOR, True), has_bind=True))


def matches(expression: str, driver: str, device: k8s.Device) -> bool:
    """Return whether a CEL selector matches `device`, an entry of a ResourceSlice. Raises SelectorError."""
    try:
        outcome = _compile(expression).run({"device": _variable(driver, device)})
    except Unusable as error:
        raise SelectorError(f"CEL compile error: {error}") from error
    except EvaluationError as error:
        raise SelectorError(f"CEL runtime error: {error}") from error
    if outcome.error is not None:
        raise SelectorError(f"CEL runtime error: {outcome.error}")
    if not isinstance(outcome.value, bool):
        name = type_of(outcome.value).full_name
        raise SelectorError(f"CEL runtime error: CEL result of type {name} could not be converted to bool")
    return outcome.value


def _variable(driver: str, device: k8s.Device) -> dict[str, object]:
    attributes = {name: _attribute(value) for name, value in (device.get("attributes") or {}).items()}
    capacity = {name: quantities.parse(str(one["value"])) for name, one in (device.get("capacity") or {}).items()}
    return {
        "driver": driver,
        "allowMultipleAllocations": bool(device.get("allowMultipleAllocations")),
        "attributes": _grouped(attributes, driver),
        "capacity": _grouped(capacity, driver),
    }


def _attribute(attribute: k8s.DeviceAttribute) -> object:
    if "version" in attribute:
        return semver.parse(attribute["version"])
    if "versions" in attribute:
        return list(map(semver.parse, attribute["versions"]))
    kinds = ("bool", "int", "string", "bools", "ints", "strings")
    return next((value for kind, value in attribute.items() if kind in kinds), None)


def _grouped(values: Object, driver: str) -> _ByDomain:
    grouped = _ByDomain()
    for qualified, value in values.items():
        domain, _, name = qualified.rpartition("/")
        grouped.setdefault(domain or driver, {})[name] = value
    return grouped
