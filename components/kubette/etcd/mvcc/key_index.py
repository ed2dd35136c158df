"""Pure: the revisions of one key, in generations.

A generation begins when the key is created and ends with its tombstone. Example: put(1) put(2) tombstone(3) put(4)
gives

    generations: [1, 2, 3(t)], [4]

    compact(1) drops nothing, 1 is what a read at 1 sees        [1, 2, 3(t)], [4]
    compact(2) drops 1                                           [2, 3(t)], [4]
    compact(3) keeps the tombstone: a watch may start at 3       [3(t)], [4]
    compact(4) drops the first generation                        [4]

Counterpart of etcd's keyIndex; here the last generation is never empty, and `ended` marks a deleted key. Most keys of a
large store are put only once. Such a key is stored as that one revision, which is an integer instead of four objects.
"""

from bisect import bisect_left

from kubette.etcd.mvcc import revision


class Generation:
    """The revisions of a key from its creation to its deletion.

    `version` counts its puts, also those compacted away; `created` is the revision of the first.
    """

    __slots__ = ("created", "ended", "revisions", "version")

    def __init__(self, created: int, version: int = 0) -> None:
        self.created = created
        self.version = version
        self.ended = False
        self.revisions: list[int] = []


class KeyIndex:
    """The revision history of one key, in generations."""

    __slots__ = ("generations",)

    def __init__(self) -> None:
        self.generations: list[Generation] = []

    @property
    def live(self) -> int:
        """Return the revision of the current value, or 0 if the key does not exist now."""
        generation = self.generations[-1]
        return 0 if generation.ended else generation.revisions[-1]

    def put(self, at: int) -> Generation:
        """Record a put at revision `at`, and return the generation with its version incremented."""
        generation = self.generations[-1] if self.generations else None
        if generation is None or generation.ended:
            generation = Generation(at)
            self.generations.append(generation)
        generation.revisions.append(at)
        generation.version += 1
        return generation

    def restore(self, at: int, created_main: int, version: int) -> None:
        """Record a put that was read from disk. Earlier puts of its generation may have been compacted."""
        generation = self.put(at)
        generation.created = revision.pack(created_main)
        generation.version = version

    def tombstone(self, at: int) -> None:
        generation = self.generations[-1]
        assert not generation.ended, "deleting a key that does not exist"
        generation.revisions.append(at)
        generation.ended = True

    def get(self, before: int) -> int:
        """Return the key's last revision below the packed revision `before`, or 0 if the key did not exist then."""
        for generation in reversed(self.generations):
            revisions = generation.revisions
            if revisions[0] >= before:
                continue
            position = bisect_left(revisions, before)
            if generation.ended and position == len(revisions):
                return 0
            return revisions[position - 1]
        return 0

    def compact(self, main: int) -> list[int]:
        """Drop what no read at revision `main` or later can see; returns the revisions dropped."""
        dropped: list[int] = []
        before = revision.end_of(main)
        kept: list[Generation] = []
        for generation in self.generations:
            revisions = generation.revisions
            position = bisect_left(revisions, before)
            if position == 0:
                kept.append(generation)
            elif generation.ended and revision.main_of(revisions[-1]) < main:
                dropped += revisions
            else:
                dropped += revisions[: position - 1]
                del revisions[: position - 1]
                kept.append(generation)
        self.generations = kept
        return dropped


Known = int | KeyIndex  # a key's entry in the store's index


def live(known: Known) -> int:
    """Return the revision of the current value, or 0 if the key does not exist now."""
    return known if isinstance(known, int) else known.live


def get(known: Known, before: int) -> int:
    """Return the revision that a read below `before` sees, as KeyIndex.get does."""
    if isinstance(known, int):
        return known if known < before else 0
    return known.get(before)


def widened(known: Known) -> KeyIndex:
    """Convert a bare revision to a KeyIndex, which can hold more than one put."""
    if not isinstance(known, int):
        return known
    index = KeyIndex()
    index.put(known)
    return index


def narrowed(index: KeyIndex) -> Known:
    """Reduce the index to a bare revision if that loses no information."""
    first = index.generations[0]  # Unless it has ended, it is the only one.
    return first.revisions[0] if not first.ended and first.version == 1 and len(first.revisions) == 1 else index
