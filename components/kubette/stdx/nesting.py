"""Pure: the limit on how deeply a document that a person wrote may be nested.

Copying, patching and printing a document are recursive, so a far deeper one would exhaust Python's stack.
"""

from collections.abc import Mapping

DEPTH_MAX = 100
TOO_DEEP = f"nested more than {DEPTH_MAX} levels deep"


def is_too_deep(value: object, levels_left: int = DEPTH_MAX) -> bool:
    """Return whether the value is nested too deeply. A value that contains itself always is."""
    if not isinstance(value, list | tuple | Mapping):
        return False
    items = value.values() if isinstance(value, Mapping) else value
    return levels_left == 0 or any(is_too_deep(item, levels_left - 1) for item in items)
