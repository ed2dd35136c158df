"""Pure: validates downward API references to a pod's fields and resources, in variables and in files (upstream's
`validateObjectFieldSelector`).
"""

import re

from kubette.apimachinery import field_errors, k8s, names, quantity
from kubette.apimachinery.field_errors import Errors, child

IN_VARIABLES = (
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
    "spec.nodeName",
    "spec.serviceAccountName",
    "status.hostIP",
    "status.hostIPs",
    "status.podIP",
    "status.podIPs",
)
IN_FILES = ("metadata.annotations", "metadata.labels", "metadata.name", "metadata.namespace", "metadata.uid")

_FIELDS = frozenset({*IN_VARIABLES, *IN_FILES, "spec.restartPolicy", "spec.schedulerName", "status.phase"})
_RESOURCES = (
    "limits.cpu",
    "limits.ephemeral-storage",
    "limits.memory",
    "requests.cpu",
    "requests.ephemeral-storage",
    "requests.memory",
)
_HUGE_PAGES = ("requests.hugepages-", "limits.hugepages-")
_BYTES = ("1", "1k", "1M", "1G", "1T", "1P", "1E", "1Ki", "1Mi", "1Gi", "1Ti", "1Pi", "1Ei")


def field(reference: k8s.ObjectFieldSelector, supported: tuple[str, ...], path: str) -> Errors:
    version = reference.get("apiVersion") or ""
    wanted = reference.get("fieldPath") or ""
    where = child(path, "fieldPath")
    if not version:
        return [field_errors.required(child(path, "apiVersion"))]
    if not wanted:
        return [field_errors.required(where)]
    subscripted = re.fullmatch(r"(.*)\['(.*)'\]", wanted)
    name = subscripted[1] if subscripted else wanted
    if version != "v1":
        return [field_errors.invalid(where, wanted, f"error converting fieldPath: unsupported pod version: {version}")]
    if subscripted and name not in ("metadata.annotations", "metadata.labels"):
        why = f"error converting fieldPath: field label does not support subscript: {wanted}"
        return [field_errors.invalid(where, wanted, why)]
    if name == "spec.host":  # This is the field's name from before Kubernetes 1.0.
        name = "spec.nodeName"
    if name not in _FIELDS:
        return [field_errors.invalid(where, wanted, f"error converting fieldPath: field label not supported: {name}")]
    if not subscripted:
        return [] if name in supported else [field_errors.not_supported(where, name, supported)]
    key = subscripted[2].lower() if name == "metadata.annotations" else subscripted[2]
    return field_errors.malformed(path, key, names.qualified_name)


def resource(reference: k8s.ResourceFieldSelector, path: str, *, in_file: bool) -> Errors:
    """Validate a resource reference. A file belongs to no container, so its reference must name one."""
    wanted = reference.get("resource") or ""
    errors: Errors = []
    if in_file and not reference.get("containerName"):
        errors.append(field_errors.required(child(path, "containerName")))
    elif not wanted:
        errors.append(field_errors.required(child(path, "resource")))
    elif wanted not in _RESOURCES and not wanted.startswith(_HUGE_PAGES):
        errors.append(field_errors.not_supported(child(path, "resource"), wanted, _RESOURCES))
    return errors + _divisor(wanted, reference.get("divisor"), child(path, "divisor"))


def _divisor(wanted: str, divisor: str | None, path: str) -> Errors:
    if divisor is None or not quantity.parse(divisor).nanos:
        return []
    if wanted.endswith(".cpu"):
        supported: tuple[str, ...] = ("1m", "1")
        text = "only divisor's values 1m and 1 are supported with the cpu resource"
    elif wanted in _RESOURCES or wanted.startswith(_HUGE_PAGES):
        what = (
            "hugepages"
            if wanted.startswith(_HUGE_PAGES)
            else "memory"
            if wanted.endswith(".memory")
            else "local ephemeral storage"
        )
        supported = _BYTES
        text = f"only divisor's values {', '.join(_BYTES)} are supported with the {what} resource"
    else:
        return []
    return [] if str(quantity.parse(divisor)) in supported else [field_errors.invalid(path, wanted, text)]
