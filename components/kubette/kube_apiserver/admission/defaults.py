"""Pure: which of several objects is the default of its kind."""

from collections.abc import Iterable
from typing import Any

from kubette.stdx.mappings import get_in


def newest_default(objects: Iterable[dict[str, Any]], annotation: str) -> str | None:
    """The name of the newest object that its annotation makes the default; of those of one second the first by name."""
    marked = [one["metadata"] for one in objects if get_in(one["metadata"], "annotations", annotation) == "true"]
    latest = max((one.get("creationTimestamp") or "" for one in marked), default="")
    return min((one["name"] for one in marked if (one.get("creationTimestamp") or "") == latest), default=None)
