"""Pure: claims for storage, by themselves and as templates (in stateful sets and ephemeral volumes)."""

from typing import cast

from kubette.api.validation import claim_specs, field_checks, resource_lists, rules
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, go_structs, k8s, meta, quantity
from kubette.apimachinery.field_errors import Errors
from kubette.apimachinery.validation import copy
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Context, Strategy, restore
from kubette.stdx.mappings import get_in

_RECOVERY_SINCE_MINOR = 32  # RecoverVolumeExpansionFailure is on
_CLASS_ANNOTATION = "volume.beta.kubernetes.io/storage-class"


def default(claim: k8s.PersistentVolumeClaim) -> None:
    """Set the defaults of a claim or of a claim template."""
    claim_specs.default_spec(claim.setdefault("spec", {}))
    claim.setdefault("status", {}).setdefault("phase", "Pending")
    resource_lists.round_up(claim["status"].get("capacity"))
    resource_lists.round_up(claim["status"].get("allocatedResources"))


_OLD_SOURCES = (("", "PersistentVolumeClaim"), ("snapshot.storage.k8s.io", "VolumeSnapshot"))
_CLAIM_TEXT = (
    "spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims"
)


def _normalize_sources(spec: k8s.PersistentVolumeClaimSpec, old: k8s.PersistentVolumeClaimSpec) -> None:
    """Keep `dataSource` and `dataSourceRef`, two forms of one field, in sync.

    By itself, the older `dataSource` supports only claims and snapshots, and any other value is dropped.
    """
    if get_in(spec, "dataSourceRef", "namespace") and "dataSourceRef" not in old:
        del spec["dataSourceRef"]  # Sources in other namespaces are alpha upstream, and off.
    source = spec.get("dataSource")
    reference = spec.get("dataSourceRef")
    is_alone = reference is None and "dataSource" not in old
    if source is not None and is_alone and (source.get("apiGroup") or "", source.get("kind")) not in _OLD_SOURCES:
        del spec["dataSource"]
    elif reference is not None and source is None:
        local = reference.copy()
        local.pop("namespace", None)
        spec["dataSource"] = local
    elif source is not None and reference is None:
        spec["dataSourceRef"] = cast(k8s.TypedObjectReference, source.copy())


def _requested(claim: k8s.PersistentVolumeClaim) -> quantity.Quantity:
    return quantity.parse(get_in(claim, "spec", "resources", "requests", "storage") or "0")


def _capacity(claim: k8s.PersistentVolumeClaim) -> str:
    return str(get_in(claim, "status", "capacity", "storage") or "0")


def _attributes_class_stays(wanted: Field, old: Field) -> Errors:
    """A class that has been applied to the volume may be replaced, but not removed."""
    is_applied = old["status"]["currentVolumeAttributesClassName"].is_set
    if wanted or not is_applied or wanted.value == old["spec"]["volumeAttributesClassName"].value:
        return []
    nothing = "empty string" if wanted.is_set else "nil"
    return wanted.forbidden(f"update to {nothing} is forbidden when status.currentVolumeAttributesClassName is not nil")


def _capacities(amounts: dict[str, str] | None, path: str) -> Errors:
    return [
        field_errors.invalid(field_errors.key(path, name), one, "must be a valid resource quantity")
        for name, one in (amounts or {}).items()
        if quantity.parse(one).nanos < 0
    ]


def _of_resources(of_value: rules.Rule, stops_at_name: bool = False) -> rules.Rule:
    """Return a rule for a map whose keys are a claim's resources: storage, or an extended resource."""

    def check(found: dict[str, str] | None, path: str) -> Errors:
        errors: Errors = []
        for name, value in (found or {}).items():
            wrong = rules.QUALIFIED_NAME(name, path)
            if not wrong and name != "storage" and field_checks.is_native_resource(name):
                wrong.append(field_errors.not_supported(path, name, ["storage"]))
            errors += wrong
            if not (wrong and stops_at_name):
                errors += of_value({name: value}, path)
        return errors

    return check


_RESIZE_STATES = (
    "ControllerResizeInProgress",
    "ControllerResizeInfeasible",
    "NodeResizeInProgress",
    "NodeResizeInfeasible",
    "NodeResizePending",
)
_STATUS = rules.struct(
    capacity=_capacities,
    allocatedResourceStatuses=_of_resources(
        lambda found, path: [
            error
            for name, state in found.items()
            if state not in _RESIZE_STATES
            for error in rules.word(*_RESIZE_STATES)(name, path)
        ]
    ),
    allocatedResources=_of_resources(_capacities, stops_at_name=True),
)


class PersistentVolumeClaimStrategy(Strategy[k8s.PersistentVolumeClaim]):
    initial_status = {"phase": "Pending"}
    gated = {"CSIVolumeHealth": ("status.healthStatus",)}
    introduced = {
        _RECOVERY_SINCE_MINOR: ("status.allocatedResources", "status.allocatedResourceStatuses"),
        34: ("spec.volumeAttributesClassName", "status.currentVolumeAttributesClassName", "status.modifyVolumeStatus"),
    }
    printer_columns = cells.columns(
        "Name",
        "Status",
        "Volume",
        "Capacity",
        "Access Modes",
        "StorageClass",
        "VolumeAttributesClass",
        "Age",
        "VolumeMode*",
    )

    def default(self, obj: k8s.PersistentVolumeClaim) -> None:
        default(obj)

    def prepare_for_create(self, obj: k8s.PersistentVolumeClaim, context: Context) -> None:
        super().prepare_for_create(obj, context)
        _normalize_sources(obj["spec"], {})

    def prepare_for_update(
        self,
        obj: k8s.PersistentVolumeClaim,
        old: k8s.PersistentVolumeClaim,
        subresource: str = "",
        context: Context | None = None,
    ) -> None:
        super().prepare_for_update(obj, old, subresource, context)
        if not subresource:
            _normalize_sources(obj.setdefault("spec", {}), old.get("spec", {}))

    def validate_spec(self, obj: k8s.PersistentVolumeClaim) -> Errors:
        return Field(obj)["spec"].check_struct(claim_specs.claim_spec)

    def validate_transition(self, obj: k8s.PersistentVolumeClaim, old: k8s.PersistentVolumeClaim) -> Errors:
        new = copy(obj.get("spec") or {})
        former = copy(old.get("spec") or {})
        if get_in(old, "status", "phase") == "Bound":
            # The volume's size and its attributes class may change.
            for spec in (new, former):
                (get_in(spec, "resources", "requests") or {}).pop("storage", None)
                spec.pop("volumeAttributesClassName", None)
        # An absent volume name or storage class may be set once.
        if not former.get("volumeName"):
            restore(new, former, "volumeName")
        annotated = meta.annotations(old).get(_CLASS_ANNOTATION)
        sets_class = "storageClassName" not in former and annotated in (None, new.get("storageClassName"))
        if sets_class:
            restore(new, former, "storageClassName")
        # The annotation may go only in the update that moves its value into the field.
        annotation = Field(obj)["metadata"]["annotations"][_CLASS_ANNOTATION]
        is_moved = sets_class and not annotation.is_set
        errors = [] if is_moved else annotation.otherwise("").same_as(Field(annotated or ""))
        wanted = Field(obj)["spec"]
        if not go_structs.same(new, former, "core.PersistentVolumeClaimSpec"):
            errors += wanted.forbidden(
                _CLAIM_TEXT + go_structs.difference(former, new, "core.PersistentVolumeClaimSpec", self.minor)
            )
        before = _requested(old)
        after = _requested(obj)
        if after < before and self.minor < _RECOVERY_SINCE_MINOR:
            errors += wanted["resources"]["requests"]["storage"].forbidden("field can not be less than previous value")
        elif after < before and after <= quantity.parse(_capacity(old)):
            # A failed expansion may be reverted, down to the volume's actual size.
            errors += wanted["resources"]["requests"]["storage"].forbidden("field can not be less than status.capacity")
        errors += _attributes_class_stays(wanted["volumeAttributesClassName"], Field(old))
        # Upstream omits `spec` from this field's path.
        return errors + wanted["volumeMode"].named_as(Field(obj)["volumeMode"]).same_as(
            Field(old)["spec"]["volumeMode"]
        )

    def warnings(self, obj: k8s.PersistentVolumeClaim, old: k8s.PersistentVolumeClaim | None = None) -> list[str]:
        claim = Field(obj)
        texts: list[str] = []
        annotation = claim["metadata"]["annotations"].entry(_CLASS_ANNOTATION)
        if annotation.is_set:
            texts += annotation.warning('deprecated since v1.8; use "storageClassName" attribute instead')
        for side in ("requests", "limits"):
            texts += field_checks.fractional_bytes(claim["spec"]["resources"][side].entry("storage"))
        return texts

    def validate_status(self, obj: k8s.PersistentVolumeClaim, old: k8s.PersistentVolumeClaim) -> Errors:
        return Field(obj)["status"].check(_STATUS)

    def cells(self, obj: k8s.PersistentVolumeClaim, now: float) -> list[object]:
        spec = obj.get("spec") or {}
        status = obj.get("status") or {}
        bound = bool(spec.get("volumeName"))
        return [
            cells.name(obj),
            cells.volume_phase(obj),
            spec.get("volumeName") or "",
            (get_in(status, "capacity", "storage") or "0") if bound else "",
            cells.access_modes(status.get("accessModes")) if bound else "",
            cells.storage_class_name(obj),
            spec.get("volumeAttributesClassName") or "<unset>",
            cells.age(obj, now),
            spec.get("volumeMode") or "<unset>",
        ]
