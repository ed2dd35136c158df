"""Pure: persistent volumes (upstream's `ValidatePersistentVolumeSpec`)."""

import posixpath
from typing import Any

from kubette.apimachinery import field_errors, go_structs, names, quantity
from kubette.apimachinery.field_errors import FieldError, child, key
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.core.persistent_volume_claim import access_modes
from kubette.kube_apiserver.kinds.pod_spec import pod_defaults, scheduling_validation, volume_sources
from kubette.kube_apiserver.kinds.strategy import Object, Strategy, immutable

Errors = list[FieldError]

_COMMON = frozenset(
    [
        "accessModes",
        "capacity",
        "claimRef",
        "mountOptions",
        "nodeAffinity",
        "persistentVolumeReclaimPolicy",
        "storageClassName",
        "volumeMode",
        "volumeAttributesClassName",
    ]
)
_POLICIES = ("Delete", "Recycle", "Retain")


class PersistentVolumeStrategy(Strategy):
    initial_status = {"phase": "Pending"}
    printer_columns = cells.columns(
        "Name",
        "Capacity",
        "Access Modes",
        "Reclaim Policy",
        "Status",
        "Claim",
        "StorageClass",
        "VolumeAttributesClass",
        "Reason",
        "Age",
        "VolumeMode*",
    )

    def default(self, obj: Object) -> None:
        spec = obj.setdefault("spec", {})
        if not spec.get("persistentVolumeReclaimPolicy"):
            spec["persistentVolumeReclaimPolicy"] = "Retain"
        spec.setdefault("volumeMode", "Filesystem")
        obj.setdefault("status", {}).setdefault("phase", "Pending")
        pod_defaults.round_up(spec.get("capacity"))
        pod_defaults.default_volume_source(spec)

    def validate_spec(self, obj: Object) -> Errors:
        spec = obj.get("spec") or {}
        errors = access_modes(spec.get("accessModes"), "spec.accessModes", "") + _capacity(spec.get("capacity") or {})
        policy = spec.get("persistentVolumeReclaimPolicy")
        if policy not in _POLICIES:
            errors.append(field_errors.not_supported("spec.persistentVolumeReclaimPolicy", policy, _POLICIES))
        affinity = spec.get("nodeAffinity")
        if affinity is not None:
            if affinity.get("required") is None:
                errors.append(field_errors.required("spec.nodeAffinity.required", "must specify required node constraints"))
            else:
                errors += scheduling_validation.node_selector(affinity["required"], "spec.nodeAffinity.required")
        errors += volume_sources.source(spec, "spec", persistent=True)
        if volume_sources.kind(spec) == "local" and affinity is None:
            errors.append(field_errors.required("spec.nodeAffinity", "Local volume requires node affinity"))
        if policy == "Recycle" and posixpath.normpath((spec.get("hostPath") or {}).get("path") or ".") == "/":
            errors.append(field_errors.forbidden("spec.persistentVolumeReclaimPolicy", "may not be 'recycle' for a hostPath mount of '/'"))
        storage_class = spec.get("storageClassName") or ""
        errors += [
            field_errors.invalid("spec.storageClassName", storage_class, text) for text in names.dns1123_subdomain(storage_class) if storage_class
        ]
        if spec.get("volumeMode") not in (None, "Block", "Filesystem"):
            errors.append(field_errors.not_supported("spec.volumeMode", spec["volumeMode"], ("Block", "Filesystem")))
        return errors + _attributes_class(spec)

    def validate_transition(self, obj: Object, old: Object) -> Errors:
        new, former = obj.get("spec") or {}, old.get("spec") or {}
        sources = [{name: value for name, value in spec.items() if name not in _COMMON} for spec in (new, former)]
        errors: Errors = []
        if sources[0] != sources[1]:
            text = "spec.persistentvolumesource is immutable after creation" + go_structs.difference(
                sources[1], sources[0], "core.PersistentVolumeSource"
            )
            errors.append(field_errors.forbidden("spec.persistentvolumesource", text))
        errors += immutable(new.get("volumeMode"), former.get("volumeMode"), "volumeMode")
        if former.get("nodeAffinity") is not None:
            errors += immutable(new.get("nodeAffinity"), former.get("nodeAffinity"), "spec.nodeAffinity")
        return errors

    def warnings(self, obj: Object, old: Object | None = None) -> list[str]:
        if obj["spec"].get("persistentVolumeReclaimPolicy") != "Recycle":
            return []
        return [
            "spec.persistentVolumeReclaimPolicy: The Recycle reclaim policy is deprecated. Instead, the recommended approach is to use dynamic provisioning."
        ]

    def cells(self, obj: Object, now: float) -> list[Any]:
        spec = cells.spec(obj)
        claim = spec.get("claimRef")
        return [
            cells.name(obj),
            (spec.get("capacity") or {}).get("storage") or "0",
            cells.access_modes(spec.get("accessModes")),
            spec.get("persistentVolumeReclaimPolicy") or "",
            cells.volume_phase(obj),
            f"{claim.get('namespace', '')}/{claim.get('name', '')}" if claim else "",
            cells.storage_class_name(obj),
            spec.get("volumeAttributesClassName") or "<unset>",
            cells.status(obj).get("reason") or "",
            cells.age(obj, now),
            spec.get("volumeMode") or "<unset>",
        ]


def _capacity(capacity: Object) -> Errors:
    errors = [] if capacity else [field_errors.required("spec.capacity")]
    if set(capacity) != {"storage"}:
        errors.append(field_errors.not_supported("spec.capacity", capacity or None, ["storage"]))
    for name, amount in capacity.items():
        if quantity.parse(amount).nanos <= 0:
            errors.append(field_errors.invalid(key("spec.capacity", name), amount, "must be greater than zero"))
    return errors


def _attributes_class(spec: Object) -> Errors:
    name, path = spec.get("volumeAttributesClassName"), child("spec", "volumeAttributesClassName")
    if name is None:
        return []
    if not name:
        errors = [field_errors.required(path, "an empty string is disallowed")]
    else:
        errors = [field_errors.invalid(path, name, text) for text in names.dns1123_subdomain(name)]
    if spec.get("csi") is None:
        errors.append(field_errors.required("spec.csi", "has to be specified when using volumeAttributesClassName"))
    return errors
