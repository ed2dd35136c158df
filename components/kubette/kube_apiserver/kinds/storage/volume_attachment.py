"""Pure: volume attachments: which volume should be attached to which node."""

from kubette.apimachinery import field_errors, k8s, names
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.pod_spec import volume_sources
from kubette.kube_apiserver.kinds.shared import rules
from kubette.kube_apiserver.kinds.shared.field_checks import INT32_MAX
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import USER_METADATA, Strategy
from kubette.stdx.mappings import get_in

_METADATA_BYTES_MAX = 256 * 1024
_MESSAGE_BYTES_MAX = 1024


def _metadata(found: dict[str, str] | None, path: str) -> Errors:
    size = sum(len(name.encode()) + len(value.encode()) for name, value in (found or {}).items())
    return [field_errors.too_long(path, _METADATA_BYTES_MAX)] if size > _METADATA_BYTES_MAX else []


def _message(text: str | None, path: str) -> Errors:
    """Check a message's length. As upstream, the error names the metadata's limit instead."""
    return [field_errors.too_long(path, _METADATA_BYTES_MAX)] if len((text or "").encode()) > _MESSAGE_BYTES_MAX else []


_ERROR = rules.struct(message=_message, errorCode=rules.at_least(0, names.between(0, INT32_MAX)))
_STATUS = rules.struct(attachmentMetadata=_metadata, attachError=_ERROR, detachError=_ERROR)


class VolumeAttachmentStrategy(Strategy[k8s.VolumeAttachment]):
    status_keeps = USER_METADATA
    allow_unconditional_update = False
    initial_status = {"attached": False}
    gated = {"MutableCSINodeAllocatableCount": ("status.attachError.errorCode", "status.detachError.errorCode")}
    printer_columns = cells.columns("Name", "Attacher", "PV", "Node", "Attached?", "Age")

    def validate(self, obj: k8s.VolumeAttachment) -> Errors:
        """Validate a new attachment, whose names are checked more strictly than in an update."""
        spec = Field(obj)["spec"]
        errors = super().validate(obj) + spec["attacher"].otherwise("").check(volume_sources.csi_driver)
        return errors + spec["source"]["persistentVolumeName"].check(rules.optional(rules.SUBDOMAIN))

    def validate_spec(self, obj: k8s.VolumeAttachment) -> Errors:
        spec = Field(obj)["spec"]
        source = spec["source"]
        volume = spec["source"]["persistentVolumeName"]
        errors = [] if spec["attacher"] else spec["attacher"].required()
        if volume.is_set == source["inlineVolumeSpec"].is_set:
            errors += source.required("must specify exactly one of inlineVolumeSpec and persistentVolumeName")
        elif volume.value == "":
            errors += volume.required("must specify non empty persistentVolumeName")
        return errors + spec["nodeName"].text(names.dns1123_subdomain)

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
