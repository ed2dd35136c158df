"""Pure: takes the secrets out of what a search has recorded, before that is written to a report or to the cache.

Runs are compared with their real values. A Secret's own values are digests by then (`state.py`), but they are still in
the bodies of the steps, in logs and messages, and in every object to which the operator has copied them.
"""

import base64
import copy
import dataclasses
import enum
import json
from typing import Any, TypeVar, cast

from kubette.explorer.decisions import bug_report
from kubette.explorer.decisions.recording import Recording, Request
from kubette.tools.log_export.secret_values import Mask

T = TypeVar("T")
_IDENTIFYING = ("trial", "verdict")  # They are the explorer's own words, and a resumed search goes by them.


def concealed(value: T, mask: Mask) -> T:
    """Return a copy in which every text is masked. Whatever was shared within the value is shared in the copy."""
    return cast(T, _Copier(mask).copy(value))


class _Copier:
    def __init__(self, mask: Mask) -> None:
        self._mask = mask
        self._texts: dict[str, str] = {}
        self._copies: dict[int, tuple[object, object]] = {}  # It holds each original, so that no ID is used twice.

    def copy(self, value: Any) -> Any:
        if type(value) is str:
            if value not in self._texts:
                self._texts[value] = self._mask.hide(value)
            return self._texts[value]
        if id(value) not in self._copies:
            self._copies[id(value)] = (value, self._build(value))
        return self._copies[id(value)][1]

    def _build(self, value: Any) -> Any:
        if isinstance(value, dict):
            made = copy.copy(value)
            made.clear()
            for key, inner in list(value.items()):
                made[self.copy(key)] = self.copy(inner)
            return made
        if isinstance(value, tuple) and hasattr(value, "_make"):
            return value._make(map(self.copy, value))
        if isinstance(value, list | tuple | set | frozenset):
            return type(value)(map(self.copy, list(value)))
        if isinstance(value, Request) and value.raw:
            raw = self._raw(value)
            return dataclasses.replace(self.copy(dataclasses.replace(value, raw=())), raw=raw)
        if isinstance(value, Recording):
            value = dataclasses.replace(value, salt="")
        made = value
        for name in _attributes(value):
            made = copy.copy(value) if made is value else made
            object.__setattr__(made, name, self.copy(getattr(value, name)))  # The class may be frozen.
        return made

    def _raw(self, step: Request) -> tuple[str, ...]:
        """Return a step's request with its body as JSON, or with none if that cannot be masked."""
        method, target, encoded, content_type = step.raw
        body = bug_report.decoded(base64.b64decode(encoded))
        if step.base == "secrets":
            body = bug_report.shareable(body, is_secret=True) if isinstance(body, dict) else None
        text = "" if body is None else json.dumps(self.copy(body))
        return method, self.copy(target), base64.b64encode(text.encode()).decode(), content_type


def _attributes(value: object) -> list[str]:
    """Return the attributes of one of the explorer's own objects. Any other object holds nothing that was recorded."""
    if not type(value).__module__.startswith("kubette.explorer.") or isinstance(value, enum.Enum):
        return []
    if dataclasses.is_dataclass(value):
        return [field.name for field in dataclasses.fields(value) if field.name not in _IDENTIFYING]
    return list(vars(value))
