"""Pure: warns clients about deprecated versions that are still served (upstream's APILifecycleDeprecated)."""

from kubette.api.kinds import Kind
from kubette.apimachinery.gvk import GroupVersionKind

# Kind → the minor release that deprecated it, and what to use instead.
_DEPRECATED = {
    GroupVersionKind("", "v1", "ComponentStatus"): (19, ""),
    GroupVersionKind("", "v1", "Endpoints"): (33, "discovery.k8s.io/v1 EndpointSlice"),
}


def warning(kind: Kind, minor: int) -> str:
    """Return a warning like `v1 Endpoints is deprecated in v1.33+; use …`, or "" if the kind is not deprecated."""
    since, instead = _DEPRECATED.get(kind.gvk, (99, ""))
    if minor < since:
        return ""
    return f"{kind.api_version} {kind.kind} is deprecated in v1.{since}+" + (f"; use {instead}" if instead else "")
