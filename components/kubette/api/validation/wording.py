"""Pure: rewords errors for older releases. Validation itself uses the newest release's wording."""

import re
from collections.abc import Sequence
from dataclasses import replace

from kubette.api.changes import Change
from kubette.api.validation import addresses
from kubette.apimachinery import field_errors, quantity
from kubette.apimachinery.field_errors import FieldError

_CEL_OMITS_CONTAINER = Change(38)
_METADATA_IS_REWORDED = Change(37)
_NAMES_LIMIT_OF_VOLUME_ERRORS = Change(37)
_PRINTS_NEGATIVE_QUANTITIES = Change(38)

# The minor release that brought a wording, the wording, and what was said before.
_CHANGES = (
    (35, r"(must be no more than \d+) bytes", r"\1 characters"),
    (35, '("Equal", "Exists"), "Lt", "Gt"$', r"\1"),
    (37, '^(supported values: )"MountOption", ', r"\1"),
    (36, "^(must be 'NotRequired' when) pod", r"\1"),
    (34, "^when `hostUsers` is false$", "when `pod.Spec.HostUsers` is false"),
    (33, "^(updates to statefulset spec .*)'revisionHistoryLimit', ", r"\1"),
    (37, "^must be <group>/<version> or <version>$", "version must not be empty"),
    (
        37,
        "^(must match one of the container's resource claims) as .*",
        r"\1 in a format 'claim:<claimName>/<request>' or 'claim:<claimName>' if request is empty",
    ),
    (38, "^(pod updates may not change fields .*previously negative\\)),.*", r"\1"),
    (35, "^a valid label key must", "a qualified name must"),
    (35, "`configMapKeyRef`, `secretKeyRef` or `fileKeyRef`$", "`configMapKeyRef` or `secretKeyRef`"),
)


def of_release(errors: Sequence[FieldError], minor: int) -> list[FieldError]:
    if not _METADATA_IS_REWORDED.is_in(minor):
        errors = list(map(_in_older_metadata, errors))
    if not _PRINTS_NEGATIVE_QUANTITIES.is_in(minor):
        errors = list(map(_with_whole_units, errors))
    if not _NAMES_LIMIT_OF_VOLUME_ERRORS.is_in(minor):
        errors = list(map(_with_wrong_limit, errors))
    for since, now, before in _CHANGES:
        if minor < since:
            errors = [replace(error, detail=re.sub(now, before, error.detail)) for error in errors]
    if minor >= addresses.STRICT_SINCE_MINOR:
        errors = [replace(error, detail=addresses.strict_detail(error)) for error in errors]
    if _CEL_OMITS_CONTAINER.is_in(minor):
        errors = [replace(error, detail=error.detail.replace(" (in container '')", "")) for error in errors]
    return list(errors)


def _in_older_metadata(error: FieldError) -> FieldError:
    """Return the error about an owner without its index, and one about a missing value as an invalid one."""
    if re.search(r"\bmanagedFields\[\d+\]\.operation$", error.field):
        return field_errors.invalid(error.field, error.value or "", "must be `Apply` or `Update`")
    path = re.sub(r"(\bmetadata\.ownerReferences)\[\d+\](?=(\.(apiVersion|kind|name|uid))?$)", r"\1", error.field)
    if path == error.field:
        return error
    if error.detail != "must not be empty":
        return replace(error, field=path)
    return field_errors.invalid(path, "", f"version {error.detail}" if path.endswith("apiVersion") else error.detail)


def _with_whole_units(error: FieldError) -> FieldError:
    if error.detail != "must be a valid resource quantity":
        return error
    return replace(error, value=quantity.parse(error.value).nanos // 10**9)


def _with_wrong_limit(error: FieldError) -> FieldError:
    """Name the limit of an attachment's metadata for the message of its error."""
    is_of_message = error.field in ("status.attachError.message", "status.detachError.message")
    return field_errors.too_long(error.field, 256 * 1024) if is_of_message else error
