"""Pure: claims for devices: what is asked for, what was allocated, who uses it."""

import re

from kubette.api.changes import Change
from kubette.api.kinds import Kind
from kubette.api.validation import canonical_addresses
from kubette.api.validation.rules import (
    LABEL,
    Rule,
    all_of,
    at_most,
    bytes_at_most,
    optional,
    required,
    struct,
    text,
    word,
)
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, meta
from kubette.apimachinery.field_errors import Errors
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.resource import device_requests, devices, limited
from kubette.kube_apiserver.kinds.shared.conditions import condition_list
from kubette.kube_apiserver.kinds.strategy import USER_METADATA, Strategy

_CHECKS_ALLOCATED_TOLERATIONS = Change(37)
_DEVICE = struct(driver=devices.driver, pool=devices.POOL, device=LABEL)
_USER = struct(resource=required(), name=required(), uid=required())
_UUID = "[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"
_RESULT = "status.allocation.devices.results"
_GATED = device_requests.gated("spec")
_GATED["DRAAdminAccess"] += (f"{_RESULT}.adminAccess",)
_GATED["DRAConsumableCapacity"] += (f"{_RESULT}.shareID", f"{_RESULT}.consumedCapacity", "status.devices.shareID")
_GATED["DRADeviceBindingConditions"] = (
    "status.allocation.allocationTimestamp",
    f"{_RESULT}.bindingConditions",
    f"{_RESULT}.bindingFailureConditions",
)
_GATED["DRAOptionalNodeOperations"] = (f"{_RESULT}.skipNodeOperations",)
_GATED["DRASharedConsumableCapacity"] = (f"{_RESULT}.consumedCounters",)
_STATUS_OWNS_NO_METADATA_SINCE_MINOR = 35


class ResourceClaimStrategy(Strategy[k8s.ResourceClaim]):
    initial_status = {}
    status_keeps = USER_METADATA
    gated = _GATED | {"DRAResourceClaimDeviceStatus": ("status.devices",)}
    printer_columns = cells.columns("Name", "State", "Age")

    def __init__(self, kind: Kind, minor: int, features: FeatureGates | None = None) -> None:
        super().__init__(kind, minor, features)
        self.gated = device_requests.gated_in_release(self.gated, "spec", minor)

    def default(self, obj: k8s.ResourceClaim) -> None:
        device_requests.default(obj.setdefault("spec", {}))
        for result in _results(obj.get("status") or {}):
            device_requests.default_tolerations(result.get("tolerations", ()))

    def prepare_for_status_update(self, obj: k8s.ResourceClaim, old: k8s.ResourceClaim) -> None:
        """Drop the status that a driver reported for a device when the device is deallocated."""
        super().prepare_for_status_update(obj, old)
        status = obj.setdefault("status", {})
        returned = _allocated(old.get("status") or {}) - _allocated(status)
        if kept := [one for one in status.pop("devices", ()) if _identity(one) not in returned]:
            status["devices"] = kept

    def reset_fields(self, subresource: str = "") -> tuple[tuple[str, ...], ...]:
        if subresource == "status" and self.minor < _STATUS_OWNS_NO_METADATA_SINCE_MINOR:
            return (("spec",),)
        return super().reset_fields(subresource)

    def validate_spec(self, obj: k8s.ResourceClaim) -> Errors:
        return Field(obj)["spec"].check(device_requests.validate, self.minor, self.has_feature("DRAConsumableCapacity"))

    def validate_change(self, obj: k8s.ResourceClaim, old: k8s.ResourceClaim) -> Errors:
        errors = self.validate_spec(obj) if self.minor < limited.REWORDED_SINCE_MINOR else []
        return errors + self.validate_transition(obj, old)

    def validate_transition(self, obj: k8s.ResourceClaim, old: k8s.ResourceClaim) -> Errors:
        return Field(obj)["spec"].same_as(Field(old)["spec"])

    def validate_status(self, obj: k8s.ResourceClaim, old: k8s.ResourceClaim) -> Errors:
        status = Field(obj)["status"]
        before = Field(old)["status"]
        users = status["reservedFor"]
        errors = users.check(limited.unique_items(self.minor, 256, _USER, "uid"))
        errors += _device_statuses(status["devices"], _allocated(obj.get("status") or {}), self.minor)
        allocation = status["allocation"]
        if users and not allocation.is_set:
            errors += users.forbidden("may not be specified when `allocated` is not set")
        elif meta.is_being_deleted(obj) and any(
            user.value not in (before["reservedFor"].value or ()) for user in users
        ):
            errors += users.forbidden(
                "new entries may not be added while `deallocationRequested` or `deletionTimestamp` are set"
            )
        if allocation.is_set and before["allocation"].is_set:
            return errors + allocation.same_as(before["allocation"])
        return errors + allocation.check(_allocation(obj["spec"], self.minor))

    def cells(self, obj: k8s.ResourceClaim, now: float) -> list[object]:
        status = obj.get("status") or {}
        states = {
            "deleted": meta.is_being_deleted(obj),
            "allocated": "allocation" in status,
            "reserved": status.get("reservedFor"),
        }
        return [
            cells.name(obj),
            ",".join(state for state, is_so in states.items() if is_so) or "pending",
            cells.age(obj, now),
        ]


def _device_statuses(statuses: Field, allocated: set[str], minor: int) -> Errors:
    addresses = limited.unique_items(minor, 16, text(canonical_addresses.interface))
    details = struct(
        conditions=all_of(at_most(8), condition_list(minor)),
        data=optional(devices.raw_object),
        networkData=struct(interfaceName=bytes_at_most(256), hardwareAddress=bytes_at_most(128), ips=addresses),
    )
    errors: Errors = []
    duplicates: Errors = []
    seen = set()
    for device in statuses:
        identity = _identity(device.value)
        errors += device.check(_DEVICE) + device["shareID"].check(optional(_share_id))
        if identity not in allocated:
            errors += device.showing(_printed(device, minor)).invalid("must be an allocated device in the claim")
        errors += device.check(details)
        if identity in seen:
            blamed = device if minor >= limited.REWORDED_SINCE_MINOR else device["deviceID"]
            duplicates += blamed.showing(_printed(device, minor)).duplicate()
        seen.add(identity)
    return errors + duplicates


def _printed(device: Field, minor: int) -> field_errors.Struct:
    """Return a device's identity as errors print it. Earlier releases print only the names of its parts."""
    printed = field_errors.Struct()
    for name in ("driver", "pool", "device", "shareID"):
        printed[name[0].upper() + name[1:]] = (
            device.value.get(name, "") if minor >= limited.REWORDED_SINCE_MINOR else {}
        )
    return printed


def _allocation(spec: k8s.ResourceClaimSpec, minor: int) -> Rule:
    result = all_of(
        struct(request=device_requests.reference(spec)),
        _DEVICE,
        devices.binding_conditions,
        struct(
            tolerations=device_requests.tolerations(minor) if _CHECKS_ALLOCATED_TOLERATIONS.is_in(minor) else all_of(),
            shareID=optional(_share_id),
            skipNodeOperations=devices.skipped_operations,
            consumedCapacity=devices.capacities(minor),
        ),
    )
    config = all_of(
        struct(source=required(word("FromClaim", "FromClass"))),
        device_requests.of_requests(spec, minor),
        devices.CONFIGURATION,
    )
    return struct(
        devices=struct(results=limited.items(minor, 32, result), config=limited.items(minor, 64, config)),
        nodeSelector=optional(devices.node_selector),
    )


def _share_id(given: str, path: str) -> Errors:
    """Validate a share ID. Upstream parses four spellings of a UUID, but accepts only the normalized one."""
    share = Field(given, path)
    length = len(given.encode())
    if re.fullmatch(_UUID, given):
        return []
    if length not in (32, 36, 38, 45):
        return share.invalid(f"error validating uid: invalid UUID length: {length}")
    if not re.fullmatch(f"(?i)[0-9a-f]{{32}}|(urn:uuid:)?{_UUID}|.{_UUID}.", given):
        return share.invalid("error validating uid: invalid UUID format")
    return share.invalid(
        "uid must be in RFC 4122 normalized form, `xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx` with lowercase "
        "hexadecimal characters"
    )


def _identity(device: k8s.AllocatedDeviceStatus | k8s.DeviceRequestAllocationResult) -> str:
    return "/".join(device[name] for name in ("driver", "pool", "device", "shareID") if name in device)


def _allocated(status: k8s.ResourceClaimStatus) -> set[str]:
    return set(map(_identity, _results(status)))


def _results(status: k8s.ResourceClaimStatus) -> list[k8s.DeviceRequestAllocationResult]:
    return status.get("allocation", {}).get("devices", {}).get("results") or []
