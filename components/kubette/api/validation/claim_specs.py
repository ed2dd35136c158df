"""Pure: the defaults and the rules of a claim's spec, in a claim or in the template of a volume."""

from collections.abc import Mapping
from typing import Any

from kubette.api.validation import resource_lists
from kubette.apimachinery import field_errors, k8s, names, object_meta, quantity
from kubette.apimachinery.field_errors import Errors, child
from kubette.stdx.mappings import get_in

_ACCESS_MODES = ("ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod")


def access_modes(modes: list[str] | None, path: str, missing: str = "at least 1 access mode is required") -> Errors:
    if not modes:
        return [field_errors.required(path, missing)]
    errors = [field_errors.not_supported(path, mode, _ACCESS_MODES) for mode in modes if mode not in _ACCESS_MODES]
    if "ReadWriteOncePod" in modes and len(set(modes) & set(_ACCESS_MODES)) > 1:
        errors.append(field_errors.forbidden(path, "may not use ReadWriteOncePod with other access modes"))
    return errors


def default_spec(spec: k8s.PersistentVolumeClaimSpec) -> None:
    spec.setdefault("volumeMode", "Filesystem")
    resources = spec.setdefault("resources", {})
    resource_lists.round_up(resources.get("limits"))
    resource_lists.round_up(resources.get("requests"))


def claim_spec(spec: k8s.PersistentVolumeClaimSpec, path: str) -> Errors:
    """Check the spec of a claim or of a claim template."""
    errors = access_modes(spec.get("accessModes"), child(path, "accessModes"))
    errors += object_meta.label_selector(spec.get("selector"), child(path, "selector"))
    # Upstream leaves `requests` out of the path.
    storage = get_in(spec, "resources", "requests", "storage")
    where = field_errors.key(child(path, "resources"), "storage")
    if storage is None:
        errors.append(field_errors.required(where))
    elif quantity.parse(storage).nanos <= 0:
        errors.append(field_errors.invalid(where, storage, "must be greater than zero"))
    errors += _class_name(spec.get("storageClassName"), child(path, "storageClassName"))
    if spec.get("volumeMode") not in (None, "Block", "Filesystem"):
        errors.append(
            field_errors.not_supported(child(path, "volumeMode"), spec["volumeMode"], ("Block", "Filesystem"))
        )
    for name in ("dataSource", "dataSourceRef"):
        if spec.get(name) is not None:
            errors += _data_source(spec[name], child(path, name))
    if "dataSource" in spec and "dataSourceRef" in spec:
        errors += _same_source(spec["dataSource"], spec["dataSourceRef"], path)
    return errors + _class_name(spec.get("volumeAttributesClassName"), child(path, "volumeAttributesClassName"))


def _same_source(source: k8s.TypedLocalObjectReference, reference: k8s.TypedObjectReference, path: str) -> Errors:
    # Upstream passes a path as the value, which it prints as an empty struct.
    if reference.get("namespace"):
        return [field_errors.invalid(path, {}, "may not be specified when dataSourceRef.namespace is specified")]
    if any(source.get(name) != reference.get(name) for name in ("apiGroup", "kind", "name")):
        return [field_errors.invalid(path, {}, "must match dataSourceRef")]
    return []


def _class_name(name: str | None, path: str) -> Errors:
    return field_errors.malformed(path, name, names.dns1123_subdomain) if name else []


def _data_source(source: Mapping[str, Any], path: str) -> Errors:
    errors = [field_errors.required(child(path, name)) for name in ("name", "kind") if not source.get(name)]
    group = source.get("apiGroup") or ""
    namespace = source.get("namespace") or ""
    if not group and source.get("kind") != "PersistentVolumeClaim":
        text = "must be 'PersistentVolumeClaim' when referencing the default apiGroup"
        errors.append(field_errors.invalid(path, source.get("kind") or "", text))
    if group:
        errors += field_errors.malformed(child(path, "apiGroup"), group, names.dns1123_subdomain)
    if namespace:
        errors += field_errors.malformed(child(path, "namespace"), namespace, names.dns1123_label)
    return errors
