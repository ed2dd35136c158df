"""Pure: resource slices: the devices that a driver offers, and on which nodes."""

import re
from typing import Any

from kubette.apimachinery import field_errors, names
from kubette.apimachinery.field_errors import child
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.pod_spec import scheduling_validation
from kubette.kube_apiserver.kinds.resource import devices
from kubette.kube_apiserver.kinds.shared import gated_fields
from kubette.kube_apiserver.kinds.shared.rules import (
    LABEL,
    QUALIFIED_NAME,
    Errors,
    all_of,
    at_least,
    at_most,
    bytes_at_most,
    each,
    entries,
    holds,
    optional,
    required,
    struct,
    text,
    unique,
)
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import Context, Object, Strategy

_PLACES = ("nodeName", "nodeSelector", "allNodes", "perDeviceNodeSelection")
_PROPERTIES_MAX = 32
_NUMBER = "(0|[1-9][0-9]*)"
_PRERELEASE = f"({_NUMBER}|[0-9]*[A-Za-z-][0-9A-Za-z-]*)"
_SEMVER = re.compile(rf"{_NUMBER}(\.{_NUMBER}){{2}}(-{_PRERELEASE}(\.{_PRERELEASE})*)?(\+[0-9A-Za-z-]+(\.[0-9A-Za-z-]+)*)?")


class ResourceSliceStrategy(Strategy):
    rechecks_name = False
    has_generation = True
    selectable = ("spec.nodeName", "spec.driver")
    gated = {
        "DRAConsumableCapacity": ("spec.devices.allowMultipleAllocations", "spec.devices.capacity.*.requestPolicy"),
        "DRADeviceBindingConditions": ("spec.devices.bindsToNode", "spec.devices.bindingConditions", "spec.devices.bindingFailureConditions"),
        "DRADeviceCompatibilityGroups": ("spec.devices.consumesCounters.compatibilityGroups",),
        "DRADeviceTaints": ("spec.devices.taints",),
        "DRAListTypeAttributes": tuple(f"spec.devices.attributes.*.{name}" for name in ("bools", "ints", "strings", "versions")),
        "DRANodeAllocatableResources": ("spec.devices.nodeAllocatableResources",),
        "DRAOptionalNodeOperations": ("spec.skipNodeOperations",),
        "DRAPartitionableDevicesType": ("spec.partitionTypeAttribute",),
        "DRAPartitionableDevices": (
            "spec.sharedCounters",
            "spec.perDeviceNodeSelection",
            *(f"spec.devices.{name}" for name in ("consumesCounters", "nodeName", "nodeSelector", "allNodes")),
        ),
    }
    printer_columns = cells.columns("Name", "Node", "Driver", "Pool", "Age")

    def default(self, obj: Object) -> None:
        spec = obj.setdefault("spec", {})
        spec.setdefault("pool", {}).setdefault("generation", 0)
        for device in spec.get("devices", ()):
            for capacity in device.get("capacity", {}).values():
                capacity.setdefault("value", "0")

    def prepare_for_create(self, obj: Object, context: Context) -> None:
        _stamp_taints(obj, context.now)
        super().prepare_for_create(obj, context)

    def prepare_for_update(self, obj: Object, old: Object, subresource: str = "", context: Context | None = None) -> None:
        """As upstream, the generation counts also a change that is dropped."""
        assert context is not None
        _stamp_taints(obj, context.now)
        super().prepare_for_update(obj, old, subresource)
        gated_fields.drop_disabled(self.gated, obj, old, context.features)

    def validate_spec(self, obj: Object) -> Errors:
        return Field(obj)["spec"].check(all_of(_ORIGIN, _OFFER))

    def validate_transition(self, obj: Object, old: Object) -> Errors:
        spec, before = Field(obj)["spec"], Field(old)["spec"]
        errors = spec["pool"]["name"].otherwise("").same_as(before["pool"]["name"]) + spec["driver"].otherwise("").same_as(before["driver"])
        return errors + spec["nodeName"].same_as(before["nodeName"])

    def validate_change(self, obj: Object, old: Object) -> Errors:
        spec = Field(obj)["spec"]
        return spec.check(_ORIGIN) + self.validate_transition(obj, old) + spec.check(_OFFER)

    def cells(self, obj: Object, now: float) -> list[Any]:
        spec = cells.spec(obj)
        return [cells.name(obj), spec.get("nodeName", ""), spec.get("driver", ""), spec.get("pool", {}).get("name", ""), cells.age(obj, now)]


def _stamp_taints(obj: Object, now: str) -> None:
    for device in obj["spec"].get("devices", ()):
        for taint in device.get("taints", ()):
            devices.stamp(taint, now)


def _places(holder: Object) -> list[str]:
    return [f"`{name}`" for name in _PLACES if holder.get(name) not in (None, "", False)]


def _one_place(spec: Object, path: str) -> Errors:
    given, why = _places(spec), f"exactly one of `{'`, `'.join(_PLACES)}` is required"
    if len(given) > 1:
        return [field_errors.invalid(path, "{" + ", ".join(given) + "}", f"{why}, but multiple fields are set")]
    return [] if given else [field_errors.required(path, why)]


def _places_of_devices(spec: Object, path: str) -> Errors:
    def check(device: Object, where: str) -> Errors:
        given, switch = _places(device), "`perDeviceNodeSelection` is set to true in the ResourceSlice spec"
        if not spec.get("perDeviceNodeSelection"):
            return [field_errors.invalid(where, None, f"`nodeName`, `nodeSelector` and `allNodes` can only be set if {switch}")] if given else []
        why = f"exactly one of `nodeName`, `nodeSelector`, or `allNodes` is required when {switch}"
        if len(given) > 1:
            return [field_errors.invalid(where, "{" + ", ".join(given) + "}", why)]
        return _PLACE(device, where) if given else [field_errors.required(where, why)]

    return struct(devices=each(check))(spec, path)


def _one_value(attribute: Object, path: str) -> Errors:
    why = "exactly one value must be specified"
    if len(attribute) > 1:
        return [field_errors.invalid(path, attribute, why)]
    return [] if attribute else [field_errors.required(path, why)]


def _properties(device: Object, path: str) -> Errors:
    capacities = device.get("capacity", {})
    errors: Errors = []
    if (count := len(device.get("attributes", ())) + len(capacities)) > _PROPERTIES_MAX:
        errors.append(field_errors.invalid(path, count, f"the total number of attributes and capacities must not exceed {_PROPERTIES_MAX}"))
    for name, capacity in capacities.items():
        if "requestPolicy" not in capacity:
            continue
        where = child(field_errors.key(child(path, "capacity"), name), "requestPolicy")
        if device.get("allowMultipleAllocations"):
            errors += _request_policy(capacity["requestPolicy"], where)
        else:
            errors.append(field_errors.forbidden(where, "allowMultipleAllocations must be true"))
    return errors


def _request_policy(policy: Object, path: str) -> Errors:
    given = [name for name in ("validValues", "validRange") if name in policy]
    if len(given) > 1:
        return [field_errors.forbidden(path, 'exactly one policy can be specified, cannot specify "validValues" and "validRange" at the same time')]
    return [field_errors.required(child(path, "default"), f"required when {name} is defined") for name in given if "default" not in policy]


_TRUE = optional(holds(bool, "must be either unset or set to true"))
_ORIGIN = struct(
    driver=devices.driver,
    pool=struct(name=devices.POOL, resourceSliceCount=devices.POSITIVE, generation=at_least(0, "must be greater than or equal to zero")),
)
_PLACE = struct(
    nodeName=optional(text(lambda name: names.dns1123_subdomain(name) if name else ["must be either unset or set to a non-empty string"])),
    nodeSelector=optional(
        scheduling_validation.node_selector,
        struct(nodeSelectorTerms=holds(lambda terms: len(terms or ()) == 1, "must have exactly one node selector term")),
    ),
    allNodes=_TRUE,
    perDeviceNodeSelection=_TRUE,
)
_VALUE = struct(
    string=bytes_at_most(64), version=optional(holds(_SEMVER.fullmatch, "must be a string compatible with semver.org spec 2.0.0"), bytes_at_most(64))
)
_COUNTERS = required(entries(LABEL), at_most(32))
_DEVICE = struct(
    name=LABEL,
    attributes=entries(devices.attribute_name, _VALUE, _one_value),
    capacity=entries(devices.attribute_name),
    taints=each(devices.TAINT, at_most(16)),
    consumesCounters=each(struct(counterSet=required(LABEL), counters=_COUNTERS), unique("counterSet")),
    bindingConditions=each(QUALIFIED_NAME, at_most(4), unique()),
    bindingFailureConditions=each(QUALIFIED_NAME, at_most(4), unique()),
)
_CONTENT = struct(
    devices=each(all_of(_DEVICE, _properties), at_most(128), unique("name")),
    sharedCounters=each(struct(name=required(LABEL), counters=_COUNTERS), at_most(8), unique("name")),
)
_OFFER = all_of(_PLACE, _one_place, _CONTENT, _places_of_devices)
