"""Pure: warns clients about deprecated versions that are still served (upstream's APILifecycleDeprecated)."""

from kubette.api.kinds import Kind
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery.gvk import GroupVersionKind

_FLOW_CONTROL = "flowcontrol.apiserver.k8s.io"

# Kind → the minor release that deprecated it, and what to use instead.
_DEPRECATED = {
    GroupVersionKind("", "v1", "ComponentStatus"): (19, ""),
    GroupVersionKind("", "v1", "Endpoints"): (33, "discovery.k8s.io/v1 EndpointSlice"),
    GroupVersionKind(_FLOW_CONTROL, "v1beta3", "FlowSchema"): (29, f"{_FLOW_CONTROL}/v1 FlowSchema"),
    GroupVersionKind(_FLOW_CONTROL, "v1beta3", "PriorityLevelConfiguration"): (
        29,
        f"{_FLOW_CONTROL}/v1 PriorityLevelConfiguration",
    ),
}


def warning(kind: Kind, minor: int) -> str:
    """Return a warning like `v1 Endpoints is deprecated in v1.33+; use …`, or "" if the kind is not deprecated."""
    since, instead = _DEPRECATED.get(kind.gvk, (99, ""))
    if minor < since:
        return ""
    text = f"{kind.api_version} {kind.kind} is deprecated in v1.{since}+"
    if removed := removed_release(kind):
        text += f", unavailable in v{removed}+"
    return f"{text}; use {instead}" if instead else text


def removed_release(kind: Kind) -> str:
    """Return the first release that does not serve the kind, such as `1.32`, or "" if none is known."""
    return f"1.{kind.until}" if kind.until <= NEWEST_MINOR else ""
