"""Pure: the frames of a watch: `{"type": ..., "object": ...}`, one JSON object a line."""

from typing import Any

ADDED = "ADDED"
MODIFIED = "MODIFIED"
DELETED = "DELETED"
BOOKMARK = "BOOKMARK"
ERROR = "ERROR"

_HEADS = {name: b'{"type":"' + name.encode() + b'","object":' for name in (ADDED, MODIFIED, DELETED, BOOKMARK, ERROR)}


def frame(type: str, encoded_object: bytes) -> bytes:
    """Build an event's line from the object's shared bytes, so that the object is encoded once for all watchers."""
    return _HEADS[type] + encoded_object + b"}\n"


def bookmark(api_version: str, kind: str, resource_version: str, *, initial_events_end: bool = False) -> dict[str, Any]:
    """Return the object of a bookmark, which carries only the progress of the watch."""
    metadata: dict[str, Any] = {"resourceVersion": resource_version}
    if initial_events_end:
        metadata["annotations"] = {"k8s.io/initial-events-end": "true"}
    return {"kind": kind, "apiVersion": api_version, "metadata": metadata}
