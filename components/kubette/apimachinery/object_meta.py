"""Pure: validation of `metadata` (apimachinery's `api/validation/objectmeta.go`)."""

import json
from collections.abc import Callable, Mapping
from typing import Any

from kubette.apimachinery import field_errors, k8s, meta, names
from kubette.apimachinery.field_errors import FieldError, child
from kubette.stdx.mappings import get_in

OBJECT_META = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"  # its name among the schemas
ANNOTATIONS_SIZE_MAX = 256 * 1024
MANAGER_BYTES_MAX = 128
_SUBRESOURCE_BYTES_MAX = 256


def generated_name(
    obj: Mapping[str, Any], name_check: Callable[[str], list[str]], path: str = "metadata"
) -> list[FieldError]:
    prefix = get_in(obj, "metadata", "generateName")
    if not prefix:
        return []
    return [
        field_errors.invalid(child(path, "generateName"), prefix, text)
        for text in name_check(names.mask_trailing_dash(prefix))
    ]


def validate(
    obj: Mapping[str, Any], namespaced: bool, name_check: Callable[[str], list[str]], path: str = "metadata"
) -> list[FieldError]:
    """Validate the metadata of a new object."""
    metadata = obj.get("metadata") or {}
    errors = generated_name(obj, name_check, path)
    name = metadata.get("name")
    if not name:
        errors.append(field_errors.required(child(path, "name"), "name or generateName is required"))
    else:
        errors += field_errors.malformed(child(path, "name"), name, name_check)
    namespace = metadata.get("namespace")
    if namespaced:
        if not namespace:
            errors.append(field_errors.required(child(path, "namespace")))
        else:
            errors += field_errors.malformed(child(path, "namespace"), namespace, names.dns1123_label)
    elif namespace:
        errors.append(field_errors.forbidden(child(path, "namespace"), "not allowed on this type"))
    if metadata.get("generation", 0) < 0:
        errors.append(
            field_errors.invalid(
                child(path, "generation"), metadata["generation"], "must be greater than or equal to 0"
            )
        )
    errors += labels(metadata.get("labels"), child(path, "labels"))
    errors += annotations(metadata.get("annotations"), child(path, "annotations"))
    errors += _owner_references(metadata.get("ownerReferences") or [], child(path, "ownerReferences"))
    errors += _finalizers(metadata.get("finalizers") or [], child(path, "finalizers"))
    errors += _managed_fields(metadata.get("managedFields") or [], path)
    return errors


def validate_update(obj: Mapping[str, Any], old: Mapping[str, Any], path: str = "metadata") -> list[FieldError]:
    """Validate the metadata of an updated object."""
    metadata = obj.get("metadata") or {}
    old_metadata = old.get("metadata") or {}
    errors: list[FieldError] = []
    if old_metadata.get("deletionTimestamp"):
        added = [one for one in metadata.get("finalizers") or [] if one not in (old_metadata.get("finalizers") or [])]
        if added:
            listed = ", ".join(json.dumps(one) for one in sorted(set(added)))
            text = (
                "no new finalizers can be added if the object is being deleted, found new finalizers "
                f"[]string{{{listed}}}"
            )
            errors.append(field_errors.forbidden(child(path, "finalizers"), text))
    if not metadata.get("resourceVersion"):
        errors.append(field_errors.invalid(child(path, "resourceVersion"), "", "must be specified for an update"))
    if meta.generation(obj) < meta.generation(old):
        errors.append(field_errors.invalid(child(path, "generation"), meta.generation(obj), "must not be decremented"))
    errors += [
        field_errors.invalid(
            child(path, name), metadata.get(name, None if name.startswith("deletion") else ""), field_errors.IMMUTABLE
        )
        for name in ("name", "namespace", "uid", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds")
        if metadata.get(name) != old_metadata.get(name)
    ]
    errors += labels(metadata.get("labels"), child(path, "labels"))
    errors += annotations(metadata.get("annotations"), child(path, "annotations"))
    # An earlier kubette may have stored owners and managers that are refused now.
    if metadata.get("ownerReferences") != old_metadata.get("ownerReferences"):
        errors += _owner_references(metadata.get("ownerReferences") or [], child(path, "ownerReferences"))
    errors += _finalizers(metadata.get("finalizers") or [], child(path, "finalizers"))
    of_managers = _managed_fields(metadata.get("managedFields") or [], path)
    if of_managers and not _managed_fields(old_metadata.get("managedFields") or [], path):
        errors += of_managers
    return errors


def _managed_fields(entries: list[k8s.ManagedFieldsEntry], metadata_path: str) -> list[FieldError]:
    errors = []
    for index, entry in enumerate(entries):
        path = f"{metadata_path}.managedFields[{index}]"
        if not (operation := entry.get("operation")):
            errors.append(field_errors.required(f"{path}.operation", "must not be empty"))
        elif operation not in ("Apply", "Update"):
            errors.append(field_errors.not_supported(f"{path}.operation", operation, ("Apply", "Update")))
        if entry.get("fieldsType", "FieldsV1") != "FieldsV1":
            errors.append(field_errors.invalid(f"{path}.fieldsType", entry["fieldsType"], "must be `FieldsV1`"))
        errors += field_manager(entry.get("manager", ""), f"{path}.manager")
        if len(entry.get("subresource", "").encode()) > _SUBRESOURCE_BYTES_MAX:
            errors.append(field_errors.too_long(f"{path}.subresource", _SUBRESOURCE_BYTES_MAX))
    return errors


def field_manager(name: str, path: str) -> list[FieldError]:
    """Validate the name of a field manager."""
    if len(name.encode()) > MANAGER_BYTES_MAX:
        return [field_errors.too_long(path, MANAGER_BYTES_MAX)]
    if name.isprintable():
        return []
    return [
        field_errors.invalid(path, name, f"invalid character U+{ord(char):04X} (at position {len(name[:at].encode())})")
        for at, char in enumerate(name)
        if not char.isprintable()
    ]


def labels(found: dict[str, str] | None, path: str) -> list[FieldError]:
    """Validate the keys of labels as qualified names, and their values as label values."""
    errors: list[FieldError] = []
    for name, value in (found or {}).items():
        errors += field_errors.malformed(path, name, names.qualified_name)
        errors += field_errors.malformed(path, value, names.label_value)
    return errors


def annotations(found: dict[str, str] | None, path: str) -> list[FieldError]:
    """Validate the keys of annotations as qualified names, and check the total size."""
    errors: list[FieldError] = []
    size = 0
    for name, value in (found or {}).items():
        errors += [field_errors.invalid(path, name, text) for text in names.qualified_name(name.lower())]
        size += len(name.encode()) + len(value.encode())
    if size > ANNOTATIONS_SIZE_MAX:
        errors.append(field_errors.too_long(path, ANNOTATIONS_SIZE_MAX))
    return errors


def _owner_references(references: list[k8s.OwnerReference], path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    controller = ""
    for index, reference in enumerate(references):
        where = child(path, index)
        api_version = str(reference.get("apiVersion") or "")
        if api_version.endswith("/") or api_version.count("/") > 1:
            text = "must be <group>/<version> or <version>"
            errors.append(field_errors.invalid(child(where, "apiVersion"), api_version, text))
        missing = [name for name in ("apiVersion", "kind", "name", "uid") if not reference.get(name)]
        errors += [field_errors.required(child(where, name), "must not be empty") for name in missing]
        if (api_version.removeprefix("/"), reference.get("kind")) == ("v1", "Event"):
            errors.append(field_errors.invalid(where, reference, "/v1, Kind=Event is disallowed from being an owner"))
        if reference.get("controller"):
            named = f"{reference.get('kind', '')}/{reference.get('name', '')}"
            if controller:
                text = (
                    f'Only one reference can have Controller set to true. Found "true" in references for {controller} '
                    f"and {named}"
                )
                errors.append(field_errors.invalid(path, references, text))
            controller = controller or named
    return errors


_STANDARD_FINALIZERS = (meta.ORPHAN_DEPENDENTS, meta.DELETE_DEPENDENTS, "kubernetes")


def _finalizers(found: list[str], path: str) -> list[FieldError]:
    errors = [field_errors.invalid(path, one, text) for one in found for text in names.qualified_name(one)]
    if meta.ORPHAN_DEPENDENTS in found and meta.DELETE_DEPENDENTS in found:
        text = f"finalizer {meta.ORPHAN_DEPENDENTS} and {meta.DELETE_DEPENDENTS} cannot be both set"
        errors.append(field_errors.invalid(path, found, text))
    return errors


def unqualified_finalizers(obj: Mapping[str, Any]) -> list[FieldError]:
    return [
        error
        for index, one in enumerate(meta.finalizers(obj))
        for error in unqualified_finalizer(one, child("metadata.finalizers", index))
    ]


def unqualified_finalizer(name: str, path: str) -> list[FieldError]:
    """Return an error for a finalizer without a domain, unless it is a standard Kubernetes finalizer."""
    if "/" in name or name in _STANDARD_FINALIZERS:
        return []
    return [field_errors.invalid(path, name, "name is neither a standard finalizer name nor is it fully qualified")]


def label_selector(
    selector: Mapping[str, Any] | None, path: str, *, allow_invalid_values: bool = False
) -> list[FieldError]:
    """Validate a metav1.LabelSelector (upstream: ValidateLabelSelector)."""
    errors: list[FieldError] = []
    if selector is None:
        return errors
    match_labels = child(path, "matchLabels")
    for name, value in (selector.get("matchLabels") or {}).items():
        errors += field_errors.malformed(match_labels, name, names.qualified_name)
        errors += field_errors.malformed(match_labels, value, names.label_value)
    for index, requirement in enumerate(selector.get("matchExpressions") or []):
        where = child(child(path, "matchExpressions"), index)
        operator = requirement.get("operator")
        values = requirement.get("values") or []
        if operator in ("In", "NotIn"):
            if not values:
                errors.append(
                    field_errors.required(
                        child(where, "values"), "must be specified when `operator` is 'In' or 'NotIn'"
                    )
                )
        elif operator in ("Exists", "DoesNotExist"):
            if values:
                errors.append(
                    field_errors.forbidden(
                        child(where, "values"), "may not be specified when `operator` is 'Exists' or 'DoesNotExist'"
                    )
                )
        else:
            errors.append(
                field_errors.invalid(child(where, "operator"), operator or "", "not a valid selector operator")
            )
        errors += field_errors.malformed(child(where, "key"), requirement.get("key") or "", names.qualified_name)
        if not allow_invalid_values:
            for number, value in enumerate(values):
                errors += field_errors.malformed(child(child(where, "values"), number), value, names.label_value)
    return errors


def of_template(metadata: Mapping[str, Any], path: str) -> list[FieldError]:
    """Validate the metadata of a template for a pod's claim, which may set only labels and annotations."""
    errors = annotations(metadata.get("annotations"), child(path, "annotations")) + labels(
        metadata.get("labels"), child(path, "labels")
    )
    return errors + [
        field_errors.forbidden(child(path, "uID" if name == "uid" else name), "cannot be set")
        for name in metadata
        if name not in ("annotations", "labels")
    ]
