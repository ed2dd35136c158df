"""Pure: volume attachments: which volume is to be at which node."""

from typing import Any

from kubette.apimachinery import field_errors, names
from kubette.apimachinery.field_errors import FieldError
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.pod_spec import volume_sources
from kubette.kube_apiserver.kinds.shared import rules
from kubette.kube_apiserver.kinds.shared.field_checks import INT32_MAX
from kubette.kube_apiserver.kinds.strategy import Object, Strategy, immutable

Errors = list[FieldError]

_METADATA_BYTES_MAX = 256 * 1024
_MESSAGE_BYTES_MAX = 1024


def _metadata(found: dict[str, str] | None, path: str) -> Errors:
    size = sum(len(name.encode()) + len(value.encode()) for name, value in (found or {}).items())
    return [field_errors.too_long(path, _METADATA_BYTES_MAX)] if size > _METADATA_BYTES_MAX else []


def _message(text: str | None, path: str) -> Errors:
    """Upstream names the limit of the metadata here."""
    return [field_errors.too_long(path, _METADATA_BYTES_MAX)] if len((text or "").encode()) > _MESSAGE_BYTES_MAX else []


_ERROR = rules.struct(message=_message, errorCode=rules.at_least(0, names.between(0, INT32_MAX)))
_STATUS = rules.struct(attachmentMetadata=_metadata, attachError=_ERROR, detachError=_ERROR)


class VolumeAttachmentStrategy(Strategy):
    initial_status = {"attached": False}
    gated = {"MutableCSINodeAllocatableCount": ("status.attachError.errorCode", "status.detachError.errorCode")}
    printer_columns = cells.columns("Name", "Attacher", "PV", "Node", "Attached?", "Age")

    def validate(self, obj: Object) -> Errors:
        """Names are looked at more closely in what is new."""
        spec = obj.get("spec") or {}
        errors = super().validate(obj) + volume_sources.csi_driver(spec.get("attacher", ""), "spec.attacher")
        return errors + rules.struct(source=rules.struct(persistentVolumeName=rules.optional(rules.SUBDOMAIN)))(spec, "spec")

    def validate_spec(self, obj: Object) -> Errors:
        spec: dict[str, Any] = obj.get("spec") or {}
        errors = [] if spec.get("attacher") else [field_errors.required("spec.attacher")]
        source, node = spec.get("source") or {}, spec.get("nodeName") or ""
        volume, where = source.get("persistentVolumeName"), "spec.source.persistentVolumeName"
        if (volume is None) == (source.get("inlineVolumeSpec") is None):
            errors.append(field_errors.required("spec.source", "must specify exactly one of inlineVolumeSpec and persistentVolumeName"))
        elif volume == "":
            errors.append(field_errors.required(where, "must specify non empty persistentVolumeName"))
        return errors + [field_errors.invalid("spec.nodeName", node, text) for text in names.dns1123_subdomain(node)]

    def validate_transition(self, obj: Object, old: Object) -> Errors:
        return immutable(obj.get("spec"), old.get("spec"), "spec")

    def validate_status(self, obj: Object, old: Object) -> list[FieldError]:
        return _STATUS(obj.get("status"), "status")

    def cells(self, obj: Object, now: float) -> list[Any]:
        spec = cells.spec(obj)
        volume = (spec.get("source") or {}).get("persistentVolumeName") or ""
        return [
            cells.name(obj),
            spec.get("attacher") or "",
            volume,
            spec.get("nodeName") or "",
            bool(cells.status(obj).get("attached")),
            cells.age(obj, now),
        ]
