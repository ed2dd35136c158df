"""Pure: persistent volumes (upstream's `ValidatePersistentVolumeSpec`)."""

import posixpath

from kubette.api.pod_spec import pod_defaults, release_rules, scheduling_validation, volume_sources
from kubette.api.validation import resource_lists
from kubette.api.validation.claim_specs import access_modes
from kubette.api.validation.walk import Field
from kubette.apimachinery import go_structs, k8s, meta, names, quantity
from kubette.apimachinery.field_errors import Errors
from kubette.apimachinery.validation import copy
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.pod_spec import pod_warnings
from kubette.kube_apiserver.kinds.strategy import Context, Strategy, restore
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
# The minor release that deprecated each annotation, and the field that replaces it.
_DEPRECATED_ANNOTATIONS = {
    "volume.beta.kubernetes.io/storage-class": (8, "storageClassName"),
    "volume.beta.kubernetes.io/mount-options": (31, "mountOptions"),
}
_REMOVED_SOURCES = ("cephfs", "glusterfs", "photonPersistentDisk", "rbd", "scaleIO", "storageos")
_EXPAND_SECRET = "controllerExpandSecretRef"
_STABLE_LABELS = {
    "beta.kubernetes.io/arch": "kubernetes.io/arch",
    "beta.kubernetes.io/instance-type": "node.kubernetes.io/instance-type",
    "beta.kubernetes.io/os": "kubernetes.io/os",
    "failure-domain.beta.kubernetes.io/region": "topology.kubernetes.io/region",
    "failure-domain.beta.kubernetes.io/zone": "topology.kubernetes.io/zone",
}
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
        resource_lists.round_up(spec.get("capacity"))
        pod_defaults.default_volume_source(spec)

    def prepare_for_create(self, obj: k8s.PersistentVolume, context: Context) -> None:
        super().prepare_for_create(obj, context)
        if context.now:
            obj["status"]["lastPhaseTransitionTime"] = context.now

    def prepare_for_update(
        self,
        obj: k8s.PersistentVolume,
        old: k8s.PersistentVolume,
        subresource: str = "",
        context: Context | None = None,
    ) -> None:
        """Keep the time of the last change of phase, unless the client gives a new one."""
        super().prepare_for_update(obj, old, subresource, context)
        status = obj.get("status", {})
        before = old.get("status", {})
        if status.get("lastPhaseTransitionTime") not in (None, before.get("lastPhaseTransitionTime")):
            return
        if status.get("phase") == before.get("phase"):
            restore(status, before, "lastPhaseTransitionTime")
        elif context is not None and context.now:
            status["lastPhaseTransitionTime"] = context.now

    def validate_spec(self, obj: k8s.PersistentVolume) -> Errors:
        spec = Field(obj)["spec"]
        policy = spec["persistentVolumeReclaimPolicy"]
        affinity = spec["nodeAffinity"]
        errors = spec["accessModes"].check(access_modes, "") + _capacity(spec["capacity"]) + policy.one_of(*_POLICIES)
        if affinity["required"].is_set:
            errors += affinity["required"].check(scheduling_validation.node_selector)
            errors += release_rules.node_label_values(affinity["required"], self.minor)
        elif affinity.is_set:
            errors += affinity["required"].required("must specify required node constraints")
        errors += spec.check_struct(volume_sources.source, persistent=True)
        portal = spec["iscsi"]["targetPortal"].named_as(spec["iscsi"]["targetportal"])
        errors += volume_sources.iscsi_interface(spec["iscsi"], meta.name(obj), portal)
        if volume_sources.kind(obj.get("spec") or k8s.PersistentVolumeSpec()) == "local" and not affinity.is_set:
            errors += affinity.required("Local volume requires node affinity")
        if policy.value == "Recycle" and posixpath.normpath(spec["hostPath"]["path"].value or ".") in ("/", "//"):
            errors += policy.forbidden("may not be 'recycle' for a hostPath mount of '/'")
        errors += spec["storageClassName"].text(names.dns1123_subdomain) if spec["storageClassName"] else []
        return errors + spec["volumeMode"].if_set_one_of("Block", "Filesystem") + _attributes_class(spec)

    def validate_transition(self, obj: k8s.PersistentVolume, old: k8s.PersistentVolume) -> Errors:
        spec = Field(obj)["spec"]
        before = Field(old)["spec"]
        new = {name: value for name, value in (spec.value or {}).items() if name not in _COMMON}
        former = {name: value for name, value in (before.value or {}).items() if name not in _COMMON}
        if "csi" in new and not before["csi"][_EXPAND_SECRET].is_set:
            # This secret may be added later, so that an older volume can be expanded.
            new["csi"] = {name: value for name, value in new["csi"].items() if name != _EXPAND_SECRET}
        errors: Errors = []
        if not go_structs.same(new, former, "core.PersistentVolumeSource"):
            source = spec["persistentvolumesource"]  # the Go struct that holds all sources
            errors += source.forbidden(
                f"{source.path} is immutable after creation"
                + go_structs.difference(former, new, "core.PersistentVolumeSource", self.minor)
            )
        errors += spec["volumeMode"].named_as(Field(obj)["volumeMode"]).same_as(before["volumeMode"])
        if before["nodeAffinity"].is_set and not _selects_the_same_nodes(spec["nodeAffinity"], before["nodeAffinity"]):
            affinity = spec["nodeAffinity"].named_as(Field(obj)["nodeAffinity"])
            errors += affinity.invalid("field is immutable, except for updating from beta label to GA")
        if before["volumeAttributesClassName"].is_set and not spec["volumeAttributesClassName"].is_set:
            errors += spec["volumeAttributesClassName"].forbidden("update from non-nil value to nil is forbidden")
        return errors

    def warnings(self, obj: k8s.PersistentVolume, old: k8s.PersistentVolume | None = None) -> list[str]:
        spec = Field(obj)["spec"]
        texts: list[str] = []
        for name, (since, field) in _DEPRECATED_ANNOTATIONS.items():
            annotation = Field(obj)["metadata"]["annotations"].entry(name)
            if annotation.is_set and self.minor >= since:
                texts += annotation.warning(f'deprecated since v1.{since}; use "{field}" attribute instead')
        policy = spec["persistentVolumeReclaimPolicy"]
        if policy.value == "Recycle":
            texts += policy.warning(
                "The Recycle reclaim policy is deprecated. Instead, the recommended approach is to use "
                "dynamic provisioning."
            )
        for term in spec["nodeAffinity"]["required"]["nodeSelectorTerms"]:
            texts += pod_warnings.of_node_selector_term(term, self.minor)
        if (kind := volume_sources.kind(spec.value)) in _REMOVED_SOURCES:
            texts += pod_warnings.of_removed_source(spec, kind, self.minor)
        return texts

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


def _selects_the_same_nodes(affinity: Field, old: Field) -> bool:
    """Return whether the affinity is unchanged, apart from beta labels that now have their stable names."""
    renamed = Field(copy(old.value))
    for new, before in zip(_expressions(affinity), _expressions(renamed), strict=False):
        if new["key"] and _STABLE_LABELS.get(before["key"].value) == new["key"].value:
            before.value["key"] = new["key"].value
    return bool(affinity.value == renamed.value)


def _expressions(affinity: Field) -> list[Field]:
    return [one for term in affinity["required"]["nodeSelectorTerms"] for one in term["matchExpressions"]]


def _capacity(capacity: Field) -> Errors:
    amounts = capacity.value or {}
    errors = [] if amounts else capacity.required()
    if set(amounts) != {"storage"}:
        errors += capacity.showing(amounts or None).not_supported(["storage"])
    for name, amount in amounts.items():
        size = quantity.parse(amount).nanos
        if size < 0:
            errors += capacity.entry(name).invalid("must be a valid resource quantity")
        if size <= 0:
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
