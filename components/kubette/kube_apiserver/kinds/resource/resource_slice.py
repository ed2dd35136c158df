"""Pure: resource slices: the devices that a driver offers, and on which nodes."""

import re
from functools import partial

from kubette.api import changes
from kubette.api.kinds import Kind
from kubette.api.releases import NEWEST_MINOR
from kubette.api.validation import field_checks
from kubette.api.validation.rules import (
    LABEL,
    Rule,
    all_of,
    at_least,
    bytes_at_most,
    each,
    holds,
    optional,
    struct,
    text,
)
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, names, quantity
from kubette.apimachinery.field_errors import Errors
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.resource import counters, devices, limited, request_policy
from kubette.kube_apiserver.kinds.shared import gated_fields
from kubette.kube_apiserver.kinds.strategy import Context, Strategy

_PLACES = ("nodeName", "nodeSelector", "allNodes", "perDeviceNodeSelection")
_PROPERTIES_MAX = 32
_ATTRIBUTE_VALUES_MAX = 48
_LISTS = ("bools", "ints", "strings", "versions")
_LISTS_SINCE_MINOR = 36
_LOWER_CASE_DRIVERS_SINCE_MINOR = 35
_DEVICES_MAX = 128
_LARGE_DEVICES_MAX = 64  # the limit if any device has taints, counters or lists
_DIGITS_MAX = 18
_NUMBER = "(0|[1-9][0-9]*)"
_PRERELEASE = f"({_NUMBER}|[0-9]*[A-Za-z-][0-9A-Za-z-]*)"
_SEMVER = re.compile(
    rf"{_NUMBER}(\.{_NUMBER}){{2}}(-{_PRERELEASE}(\.{_PRERELEASE})*)?(\+[0-9A-Za-z-]+(\.[0-9A-Za-z-]+)*)?"
)


class ResourceSliceStrategy(Strategy[k8s.ResourceSlice]):
    rechecks_name = False
    has_generation = True
    selectable: tuple[str, ...] = ("spec.nodeName", "spec.driver")
    gated = {
        "DRAConsumableCapacity": ("spec.devices.allowMultipleAllocations", "spec.devices.capacity.*.requestPolicy"),
        "DRADeviceBindingConditions": (
            "spec.devices.bindsToNode",
            "spec.devices.bindingConditions",
            "spec.devices.bindingFailureConditions",
        ),
        "DRADeviceCompatibilityGroups": ("spec.devices.consumesCounters.compatibilityGroups",),
        "DRADeviceTaints": ("spec.devices.taints",),
        "DRAListTypeAttributes": tuple(f"spec.devices.attributes.*.{name}" for name in _LISTS),
        "DRANodeAllocatableResources": (
            "spec.devices.nodeAllocatableResources",
            "spec.devices.nodeAllocatableResourceMappings",
        ),
        "DRAOptionalNodeOperations": ("spec.skipNodeOperations",),
        "DRASharedConsumableCapacity": (
            "spec.sharedCounters.counters.*.consumptionPolicy",
            "spec.devices.consumesCounters.counters.*.valueFrom",
        ),
        "DRAPartitionableDevicesType": ("spec.partitionTypeAttribute",),
        "DRAPartitionableDevices": (
            "spec.sharedCounters",
            "spec.perDeviceNodeSelection",
            *(f"spec.devices.{name}" for name in ("consumesCounters", "nodeName", "nodeSelector", "allNodes")),
        ),
    }
    printer_columns = cells.columns("Name", "Node", "Driver", "Pool", "Age")

    def __init__(self, kind: Kind, minor: int = NEWEST_MINOR, features: FeatureGates | None = None) -> None:
        super().__init__(kind, minor, features)
        if changes.SLICES_ARE_SELECTED_BY_POOL.is_in(minor):
            self.selectable += ("spec.pool.name",)

    def default(self, obj: k8s.ResourceSlice) -> None:
        spec = obj.setdefault("spec", {})
        spec.setdefault("pool", {}).setdefault("generation", 0)
        for device in spec.get("devices") or ():
            for capacity in device.get("capacity", {}).values():
                capacity.setdefault("value", "0")
            for mapping in device.get("nodeAllocatableResourceMappings", {}).values():
                mapping.setdefault("allocationMultiplier", "1")

    def prepare_for_create(self, obj: k8s.ResourceSlice, context: Context) -> None:
        _stamp_taints(obj, context.now)
        super().prepare_for_create(obj, context)

    def prepare_for_update(
        self, obj: k8s.ResourceSlice, old: k8s.ResourceSlice, subresource: str = "", context: Context | None = None
    ) -> None:
        """Stamp taints and drop disabled fields. As upstream, even a dropped change raises the generation."""
        assert context is not None
        _stamp_taints(obj, context.now)
        super().prepare_for_update(obj, old, subresource)
        gated_fields.drop_disabled(self.gated, obj, old, context.features)

    def validate_spec(self, obj: k8s.ResourceSlice) -> Errors:
        return Field(obj)["spec"].check(_ORIGIN) + _offer(Field(obj)["spec"], self.minor)

    def validate_transition(self, obj: k8s.ResourceSlice, old: k8s.ResourceSlice) -> Errors:
        spec = Field(obj)["spec"]
        before = Field(old)["spec"]
        errors = spec["pool"]["name"].otherwise("").same_as(before["pool"]["name"]) + spec["driver"].otherwise(
            ""
        ).same_as(before["driver"])
        return errors + spec["nodeName"].same_as(before["nodeName"])

    def validate_change(self, obj: k8s.ResourceSlice, old: k8s.ResourceSlice) -> Errors:
        spec = Field(obj)["spec"]
        return spec.check(_ORIGIN) + self.validate_transition(obj, old) + _offer(spec, self.minor)

    def warnings(self, obj: k8s.ResourceSlice, old: k8s.ResourceSlice | None = None) -> list[str]:
        driver = Field(obj)["spec"]["driver"].otherwise("")
        if self.minor < _LOWER_CASE_DRIVERS_SINCE_MINOR or driver.value == driver.value.lower():
            return []
        return driver.warning(f'driver names should be lowercase; "{driver.value}" contains uppercase characters')

    def cells(self, obj: k8s.ResourceSlice, now: float) -> list[object]:
        spec = obj.get("spec") or {}
        return [
            cells.name(obj),
            spec.get("nodeName", ""),
            spec.get("driver", ""),
            spec.get("pool", {}).get("name", ""),
            cells.age(obj, now),
        ]


def _stamp_taints(obj: k8s.ResourceSlice, now: str) -> None:
    for device in obj["spec"].get("devices") or ():
        for taint in device.get("taints", ()):
            devices.stamp(taint, now)


def _places(holder: k8s.ResourceSliceSpec | k8s.Device) -> list[str]:
    return [f"`{name}`" for name in _PLACES if holder.get(name) not in (None, "", False)]


def _one_place(spec: k8s.ResourceSliceSpec, path: str) -> Errors:
    given = _places(spec)
    why = f"exactly one of `{'`, `'.join(_PLACES)}` is required"
    if len(given) > 1:
        return [field_errors.invalid(path, "{" + ", ".join(given) + "}", f"{why}, but multiple fields are set")]
    return [] if given else [field_errors.required(path, why)]


def _offer(spec: Field, minor: int) -> Errors:
    errors = spec.check(_PLACE) + spec.check(_one_place)
    offered = spec["devices"]
    limit = _DEVICES_MAX
    if minor >= counters.APART_SINCE_MINOR:
        if spec["sharedCounters"] and offered:
            errors += spec.showing("").invalid("only one of `sharedCounters` or `devices` is allowed")
        if any(device["taints"] or device["consumesCounters"] or _has_lists(device) for device in offered):
            limit = _LARGE_DEVICES_MAX
    errors += offered.check(limited.unique_items(minor, limit, partial(_device, spec, minor), "name"))
    return errors + counters.shared(spec, minor) + spec["skipNodeOperations"].check(devices.skipped_operations)


def _has_lists(device: Field) -> bool:
    return any(attribute.keys() & _LISTS for attribute in device.value.get("attributes", {}).values())


def _device(spec: Field, minor: int, value: k8s.Device, path: str) -> Errors:
    device = Field(value, path)
    taints_max = 16 if minor >= devices.NEWER_TAINTS_SINCE_MINOR else 4
    errors = device["name"].check(LABEL) + _properties(device, minor)
    errors += device["taints"].check(limited.items(minor, taints_max, devices.taint(minor)))
    errors += counters.consumed(device, spec, minor) + _place_of_device(device, spec, minor)
    return errors + device.check(devices.binding_conditions) + _node_resources(device)


def _node_resources(device: Field) -> Errors:
    """Check which of its node's resources a device stands for."""
    mappings = device["nodeAllocatableResourceMappings"]
    errors: Errors = []
    for name in mappings.value or ():
        mapping = mappings.entry(name)
        multiplier = mapping["allocationMultiplier"]
        key = mapping["capacityKey"]
        if not field_checks.is_native_resource(name):
            errors += mapping.showing(name).invalid("must be a node allocatable resource name")
        if multiplier and quantity.parse(multiplier.value).nanos <= 0:
            errors += multiplier.invalid("must be positive")
        if key.value == "":
            errors += key.invalid("capacityKey must not be an empty string")
        elif key and not device["capacity"].entry(key.value).is_set:
            errors.append(field_errors.not_found(key.path, key.value))
    return errors


def _place_of_device(device: Field, spec: Field, minor: int) -> Errors:
    switch = "`perDeviceNodeSelection` is set to true in the ResourceSlice spec"
    if not spec["perDeviceNodeSelection"]:
        why = f"`nodeName`, `nodeSelector` and `allNodes` can only be set if {switch}"
        return device.showing(None).invalid(why) if device.value.keys() & _PLACES else []
    errors = device.check(_PLACE_OF_DEVICE)
    if devices.STRICTER_RULES.is_in(minor):
        errors += device["nodeSelector"].check(optional(_ONE_TERM))
    given = _places(device.value)
    why = f"exactly one of `nodeName`, `nodeSelector`, or `allNodes` is required when {switch}"
    if len(given) > 1:
        return errors + device.showing("{" + ", ".join(given) + "}").invalid(why)
    return errors if given else errors + device.required(why)


def _one_value(minor: int, value: k8s.DeviceAttribute, path: str) -> Errors:
    attribute = Field(value, path)
    why = "exactly one value must be specified"
    if attribute:
        return attribute.invalid(why) if len(value) > 1 else []
    return attribute.showing("").invalid(why) if minor >= limited.REWORDED_SINCE_MINOR else attribute.required(why)


def _properties(device: Field, minor: int) -> Errors:
    attributes = device["attributes"].otherwise({})
    capacities = device["capacity"].otherwise({})
    errors: Errors = []
    if (count := len(attributes.value) + len(capacities.value)) > _PROPERTIES_MAX:
        errors += device.showing(count).invalid(
            f"the total number of attributes and capacities must not exceed {_PROPERTIES_MAX}"
        )
    count = sum(_value_count(attributes.entry(name)) for name in attributes.value)
    if minor >= _LISTS_SINCE_MINOR and count > _ATTRIBUTE_VALUES_MAX:
        why = f"the total number of attribute values must not exceed {_ATTRIBUTE_VALUES_MAX}"
        errors += device.showing(count).invalid(why)
    named = partial(limited.entries, minor, devices.NAME_LENGTH_MAX, partial(devices.attribute_name, minor=minor))
    errors += attributes.check(named(_value(minor), partial(_one_value, minor)))
    return errors + capacities.check(named(partial(_capacity, device, minor)))


def _value(minor: int) -> Rule:
    version = all_of(text(partial(_version_problems, minor)), _STRING)
    return struct(
        string=_STRING,
        version=optional(version),
        bools=optional(_NOT_EMPTY),
        ints=optional(_NOT_EMPTY),
        strings=optional(_NOT_EMPTY, each(_STRING)),
        versions=optional(_NOT_EMPTY, each(version)),
    )


def _version_problems(minor: int, version: str) -> list[str]:
    why = "must be a string compatible with semver.org spec 2.0.0"
    if not devices.STRICTER_RULES.is_in(minor):
        return [] if _SEMVER.fullmatch(version) else [why]
    identifiers = version.partition("+")[0].replace("-", ".", 1).split(".")
    fits = all(len(one) <= _DIGITS_MAX for one in identifiers if one.isdigit())
    return [] if fits and _SEMVER.fullmatch(version) else [f"{why}, with at most {_DIGITS_MAX} digits in numbers"]


def _value_count(attribute: Field) -> int:
    return sum(len(attribute.value.get(name, ())) for name in _LISTS) or 1


def _capacity(device: Field, minor: int, value: k8s.DeviceCapacity, path: str) -> Errors:
    capacity = Field(value, path)
    if device["allowMultipleAllocations"]:
        return request_policy.validate(capacity, minor)
    policy = capacity["requestPolicy"]
    return policy.forbidden("allowMultipleAllocations must be true") if policy.is_set else []


_TRUE = optional(holds(bool, "must be either unset or set to true"))
_ONE_TERM = struct(
    nodeSelectorTerms=holds(lambda terms: len(terms or ()) == 1, "must have exactly one node selector term")
)
_ORIGIN = struct(
    driver=devices.driver,
    pool=struct(
        name=devices.POOL,
        resourceSliceCount=devices.POSITIVE,
        generation=at_least(0, "must be greater than or equal to zero"),
    ),
)
_PLACE = struct(
    nodeName=optional(
        text(
            lambda name: (
                names.dns1123_subdomain(name) if name else ["must be either unset or set to a non-empty string"]
            )
        )
    ),
    nodeSelector=optional(devices.node_selector, _ONE_TERM),
    allNodes=_TRUE,
    perDeviceNodeSelection=_TRUE,
)
_STRING = bytes_at_most(64)
_NOT_EMPTY = holds(bool, "must not be empty if specified")
_PLACE_OF_DEVICE = struct(
    nodeName=optional(text(lambda name: names.dns1123_subdomain(name) if name else ["must not be empty"])),
    nodeSelector=optional(devices.node_selector),
    allNodes=_TRUE,
)
