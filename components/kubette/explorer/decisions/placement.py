"""Pure: recognises the node and the addresses of a pod in the objects into which an operator has copied them.

Kubernetes chooses these values. With few nodes, all undisturbed runs can get the same ones by chance, so their
agreement proves nothing. A copy is right if it names the same thing in its own run. An outdated copy is still wrong.
"""

import collections
import re
from collections.abc import Iterable

from kubette.explorer.decisions.state import Summary


class Placement:
    """What each node name and address stands for in one run. The `pods` come with their labels in every run."""

    def __init__(self, pods: Iterable[tuple[str, Summary]]) -> None:
        self._meanings: dict[str, set[tuple[str, str]]] = collections.defaultdict(set)
        for label, pod in pods:
            for field, value in pod.placement:
                self._meanings[value].add((label, field))

    def says_the_same(self, text: str, other: "Placement", other_text: str) -> bool:
        """Return whether a text of this run and a text of another differ only by where the pods have been placed."""
        parts = self._split(text)
        other_parts = other._split(other_text)  # noqa: SLF001
        if parts[::2] != other_parts[::2]:
            return False
        pairs = zip(parts[1::2], other_parts[1::2], strict=True)
        return all(self._meanings[own] & other._meanings[theirs] for own, theirs in pairs)  # noqa: SLF001

    def _split(self, text: str) -> list[str]:
        """Return the pieces of a JSON text, of which every second is a node name or an address."""
        if not self._meanings:
            return [text]
        values = "|".join(map(re.escape, sorted(self._meanings, key=len, reverse=True)))
        return re.split(rf"({values})(?!\w)", text)
