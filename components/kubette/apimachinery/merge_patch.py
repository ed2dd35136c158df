"""Pure: JSON merge patches (RFC 7396). They need no schema, unlike the other patches in `patch.py`."""

from typing import Any


def merge_patch(doc: Any, patch: Any) -> Any:
    """Apply a merge patch (RFC 7396): maps merge, null removes a key, and any other value replaces.

    As upstream, null also removes keys from maps inside lists.
    """
    if isinstance(patch, list):
        return [merge_patch(None, one) for one in patch]
    if not isinstance(patch, dict):
        return patch
    out = dict(doc) if isinstance(doc, dict) else {}
    for key, value in patch.items():
        if value is None:
            out.pop(key, None)
        else:
            out[key] = merge_patch(out.get(key), value)
    return out
