"""Pure: persistent volumes (upstream's `ValidatePersistentVolumeSpec`)."""

import posixpath

from kubette.apimachinery import go_structs, k8s, names, quantity
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.core.persistent_volume_claim import access_modes
from kubette.kube_apiserver.kinds.pod_spec import pod_defaults, scheduling_validation, volume_sources
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import Strategy
from kubette.stdx.mappings import get_in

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


class PersistentVolumeStrategy(Strategy[k8s.PersistentVolume]):
    initial_status = {"phase": "Pending"}
    introduced = {34: ("spec.volumeAttributesClassName",)}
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

    def default(self, obj: k8s.PersistentVolume) -> None:
        spec = obj.setdefault("spec", {})
        if not spec.get("persistentVolumeReclaimPolicy"):
            spec["persistentVolumeReclaimPolicy"] = "Retain"
        spec.setdefault("volumeMode", "Filesystem")
        obj.setdefault("status", {}).setdefault("phase", "Pending")
        pod_defaults.round_up(spec.get("capacity"))
        pod_defaults.default_volume_source(spec)

    def validate_spec(self, obj: k8s.PersistentVolume) -> Errors:
        spec = Field(obj)["spec"]
        policy = spec["persistentVolumeReclaimPolicy"]
        affinity = spec["nodeAffinity"]
        errors = spec["accessModes"].check(access_modes, "") + _capacity(spec["capacity"]) + policy.one_of(*_POLICIES)
        if affinity["required"].is_set:
            errors += affinity["required"].check(scheduling_validation.node_selector)
        elif affinity.is_set:
            errors += affinity["required"].required("must specify required node constraints")
        errors += spec.check_struct(volume_sources.source, persistent=True)
        if volume_sources.kind(obj.get("spec") or k8s.PersistentVolumeSpec()) == "local" and not affinity.is_set:
            errors += affinity.required("Local volume requires node affinity")
        if policy.value == "Recycle" and posixpath.normpath(spec["hostPath"]["path"].value or ".") == "/":
            errors += policy.forbidden("may not be 'recycle' for a hostPath mount of '/'")
        errors += spec["storageClassName"].text(names.dns1123_subdomain) if spec["storageClassName"] else []
        return errors + spec["volumeMode"].if_set_one_of("Block", "Filesystem") + _attributes_class(spec)

    def validate_transition(self, obj: k8s.PersistentVolume, old: k8s.PersistentVolume) -> Errors:
        spec = Field(obj)["spec"]
        before = Field(old)["spec"]
        new = {name: value for name, value in (spec.value or {}).items() if name not in _COMMON}
        former = {name: value for name, value in (before.value or {}).items() if name not in _COMMON}
        errors: Errors = []
        if new != former:
            source = spec["persistentvolumesource"]  # the Go struct that holds all sources
            errors += source.forbidden(
                f"{source.path} is immutable after creation"
                + go_structs.difference(former, new, "core.PersistentVolumeSource")
            )
        errors += spec["volumeMode"].named_as(Field(obj)["volumeMode"]).same_as(before["volumeMode"])
        return errors + (spec["nodeAffinity"].same_as(before["nodeAffinity"]) if before["nodeAffinity"].is_set else [])

    def warnings(self, obj: k8s.PersistentVolume, old: k8s.PersistentVolume | None = None) -> list[str]:
        policy = Field(obj)["spec"]["persistentVolumeReclaimPolicy"]
        if policy.value != "Recycle":
            return []
        return policy.warning(
            "The Recycle reclaim policy is deprecated. Instead, the recommended approach is to use "
            "dynamic provisioning."
        )

    def cells(self, obj: k8s.PersistentVolume, now: float) -> list[object]:
        spec = obj.get("spec") or {}
        claim = spec.get("claimRef")
        return [
            cells.name(obj),
            get_in(spec, "capacity", "storage") or "0",
            cells.access_modes(spec.get("accessModes")),
            spec.get("persistentVolumeReclaimPolicy") or "",
            cells.volume_phase(obj),
            f"{claim.get('namespace', '')}/{claim.get('name', '')}" if claim else "",
            cells.storage_class_name(obj),
            spec.get("volumeAttributesClassName") or "<unset>",
            get_in(obj, "status", "reason") or "",
            cells.age(obj, now),
            spec.get("volumeMode") or "<unset>",
        ]


def _capacity(capacity: Field) -> Errors:
    amounts = capacity.value or {}
    errors = [] if amounts else capacity.required()
    if set(amounts) != {"storage"}:
        errors += capacity.showing(amounts or None).not_supported(["storage"])
    for name, amount in amounts.items():
        if quantity.parse(amount).nanos <= 0:
            errors += capacity.entry(name).invalid("must be greater than zero")
    return errors


def _attributes_class(spec: Field) -> Errors:
    name = spec["volumeAttributesClassName"]
    if not name.is_set:
        return []
    errors = name.text(names.dns1123_subdomain) if name else name.required("an empty string is disallowed")
    return errors + (
        [] if spec["csi"].is_set else spec["csi"].required("has to be specified when using volumeAttributesClassName")
    )
