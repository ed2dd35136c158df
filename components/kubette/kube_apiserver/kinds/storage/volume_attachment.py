"""Pure: volume attachments: which volume should be attached to which node."""

from kubette.api.pod_spec import volume_sources
from kubette.api.validation import rules
from kubette.api.validation.claim_specs import access_modes
from kubette.api.validation.field_checks import INT32_MAX
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, names
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import USER_METADATA, Strategy
from kubette.stdx.mappings import get_in

_METADATA_BYTES_MAX = 256 * 1024
_MESSAGE_BYTES_MAX = 1024
_INLINE = "in the context of inline volumes"


def _metadata(found: dict[str, str] | None, path: str) -> Errors:
    size = sum(len(name.encode()) + len(value.encode()) for name, value in (found or {}).items())
    return [field_errors.too_long(path, _METADATA_BYTES_MAX)] if size > _METADATA_BYTES_MAX else []


_ERROR = rules.struct(
    message=rules.bytes_at_most(_MESSAGE_BYTES_MAX), errorCode=rules.at_least(0, names.between(0, INT32_MAX))
)
_STATUS = rules.struct(attachmentMetadata=_metadata, attachError=_ERROR, detachError=_ERROR)


class VolumeAttachmentStrategy(Strategy[k8s.VolumeAttachment]):
    status_keeps = USER_METADATA
    allow_unconditional_update = False
    initial_status = {"attached": False}
    gated = {"MutableCSINodeAllocatableCount": ("status.attachError.errorCode", "status.detachError.errorCode")}
    printer_columns = cells.columns("Name", "Attacher", "PV", "Node", "Attached?", "Age")

    def validate_spec(self, obj: k8s.VolumeAttachment) -> Errors:
        spec = Field(obj)["spec"]
        errors = spec["attacher"].otherwise("").check(volume_sources.csi_driver) + _source(spec["source"])
        errors += spec["nodeName"].text(names.dns1123_subdomain)
        return errors + spec["source"]["persistentVolumeName"].check(rules.optional(rules.SUBDOMAIN))

    def validate_transition(self, obj: k8s.VolumeAttachment, old: k8s.VolumeAttachment) -> Errors:
        return Field(obj)["spec"].same_as(Field(old)["spec"])

    def validate_status(self, obj: k8s.VolumeAttachment, old: k8s.VolumeAttachment) -> Errors:
        return Field(obj)["status"].check(_STATUS)

    def cells(self, obj: k8s.VolumeAttachment, now: float) -> list[object]:
        spec = obj.get("spec") or {}
        volume = get_in(spec, "source", "persistentVolumeName") or ""
        return [
            cells.name(obj),
            spec.get("attacher") or "",
            volume,
            spec.get("nodeName") or "",
            bool(get_in(obj, "status", "attached")),
            cells.age(obj, now),
        ]


def _source(source: Field) -> Errors:
    volume = source["persistentVolumeName"]
    inline = source["inlineVolumeSpec"]
    if volume.is_set == inline.is_set:
        why = "must specify exactly one of inlineVolumeSpec and persistentVolumeName"
        return source.forbidden(why) if volume.is_set else source.required(why)
    if inline.is_set:
        return _inline_volume(inline)
    return [] if volume else volume.required("must specify non empty persistentVolumeName")


def _inline_volume(spec: Field) -> Errors:
    """Check the spec of a volume that a pod describes itself, and that was translated for a CSI driver."""
    errors = _absent(spec["claimRef"]) + _absent(spec["capacity"])
    if not spec["csi"].is_set:
        errors += spec["csi"].required(f"has to be specified {_INLINE}")
    errors += spec["accessModes"].check(access_modes, "")
    if (policy := spec["persistentVolumeReclaimPolicy"]).value not in (None, "Retain"):
        errors += policy.forbidden(f"may only be Retain {_INLINE}")
    errors += _absent(spec["nodeAffinity"]) + spec.check(volume_sources.source, persistent=True)
    errors += _absent(spec["storageClassName"])
    if (mode := spec["volumeMode"]).value not in (None, "Filesystem"):
        errors += mode.forbidden(f"may not specify volumeMode other than Filesystem {_INLINE}")
    return errors


def _absent(field: Field) -> Errors:
    return field.forbidden(f"may not be specified {_INLINE}") if field.is_set else []
