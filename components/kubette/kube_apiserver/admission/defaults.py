"""Pure: which of several objects is the default of its kind."""

from collections.abc import Iterable

from kubette.apimachinery import k8s
from kubette.stdx.mappings import get_in


def newest_default(objects: Iterable[k8s.KubeObject], annotation: str) -> str | None:
    """Return the name of the newest object that is annotated as the default. In a tie, the first name wins."""
    marked = [one["metadata"] for one in objects if get_in(one["metadata"], "annotations", annotation) == "true"]
    latest = max((one.get("creationTimestamp") or "" for one in marked), default="")
    return min((one["name"] for one in marked if (one.get("creationTimestamp") or "") == latest), default=None)
