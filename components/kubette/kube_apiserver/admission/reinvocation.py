"""Pure: decides which webhooks and policies run again because the object has changed. None runs a third time."""

from collections.abc import Hashable
from dataclasses import dataclass, field

from kubette.apimachinery.validation import copy


@dataclass(slots=True)
class Reinvocation:
    """Tracks which of one plugin's webhooks or policies must be invoked again during one admission."""

    has_changed: bool = False  # then the whole chain has a second round
    round: int = -1
    _willing: set[Hashable] = field(default_factory=set)
    _due: set[Hashable] = field(default_factory=set)
    _left: object = None

    def begin(self, obj: object) -> None:
        """Start the plugin's next round, noting whether other plugins have changed the object since its last one."""
        self.round += 1
        if self.round and obj != self._left:
            self._due |= self._willing

    def is_due(self, who: Hashable) -> bool:
        return not self.round or who in self._due

    def invoked(self, who: Hashable, *, changed: bool, if_needed: bool) -> None:
        if changed:
            self.has_changed = True
            self._due |= self._willing
        if if_needed:
            self._willing.add(who)

    def end(self, obj: object) -> None:
        self._left = copy(obj) if self._willing else None
