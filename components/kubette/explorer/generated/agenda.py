"""Pure: the changes that are still to be tried, and how they are packed into batches and taken apart again.

Most changes pass, and one more step takes much less time than a rollback and a new start of the operator.
"""

import random
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from kubette.explorer.decisions.reference import Difference
from kubette.explorer.generated import values
from kubette.explorer.generated.proposals import Proposal
from kubette.explorer.generated.scenario import Edit, Path, Scenario, Version

BATCH_SIZE = 8
DOUBTFUL_BATCH_SIZE = 6
VETTED_AT_ONCE = 60
LOOKAHEAD = 40  # A batch takes no change from further down the agenda, so that the ranks keep their meaning.


class Batch(NamedTuple):
    proposals: tuple[Proposal, ...]

    @property
    def before(self) -> Version:
        edits: list[Edit] = []
        for proposal in self.proposals:
            edits += proposal.before
        return tuple(dict.fromkeys(edits))

    @property
    def after(self) -> Version:
        return self.stairs[-1]

    @property
    def stairs(self) -> list[Version]:
        """Return the versions from `before` to `after`, each with one more change."""
        versions = [self.before]
        for proposal in self.proposals:
            versions.append(proposal._replace(before=versions[-1]).after)
        return versions

    @property
    def scenario(self) -> Scenario:
        """Return the scenario that stands for the batch in the report. It makes the changes in both directions."""
        return Scenario((self.after, self.before, self.after, self.before))

    def named_by(self, differences: Sequence[Difference]) -> list[Proposal]:
        text = " ".join(map(str, differences)).lower()
        return [each for each in self.proposals if _is_named(each, text)]

    def parts(self, differences: Sequence[Difference] = ()) -> list["Batch"]:
        """Split the batch. The changes that the differences point to come first, each by itself."""
        suspects = self.named_by(differences)
        others = tuple(each for each in self.proposals if each not in suspects)
        if suspects:
            return [*(Batch((each,)) for each in suspects), *([Batch(others)] if others else [])]
        middle = len(others) // 2
        return [Batch(others[:middle]), Batch(others[middle:])]


def _is_named(proposal: Proposal, text: str) -> bool:
    if words := values.MADE_UP.findall(str(proposal.edit)):
        return any(word.lower()[:-1] in text for word in words)
    return f".{proposal.edit.path[-1]}".lower() in text


class Agenda:
    """The changes to try, in random order within a rank. One is `waiting` once the API has accepted its dry run."""

    def __init__(self, proposals: Iterable[Proposal], dice: random.Random) -> None:
        self.unvetted = list(proposals)
        dice.shuffle(self.unvetted)
        self.unvetted.sort(key=lambda each: each.rank)
        self.waiting: list[Proposal] = []

    def take_unvetted(self) -> list[Proposal]:
        """Return the next changes to vet, if too few are waiting. A big CRD has more than any budget reaches."""
        if len(self.waiting) >= LOOKAHEAD:
            return []
        taken = self.unvetted[:VETTED_AT_ONCE]
        del self.unvetted[:VETTED_AT_ONCE]
        return taken

    def take(self) -> Batch | None:
        if not self.waiting:
            return None
        first = self.waiting[0]
        size = DOUBTFUL_BATCH_SIZE if first.is_doubtful else BATCH_SIZE
        taken = [first]
        for proposal in self.waiting[1:LOOKAHEAD]:
            is_alike = (proposal.is_doubtful, bool(proposal.before)) == (first.is_doubtful, bool(first.before))
            if len(taken) < size and is_alike and all(_are_independent(proposal, each) for each in taken):
                taken.append(proposal)
        self.waiting = [each for each in self.waiting if each not in taken]
        return Batch(tuple(taken))

    def drop_beyond(self, version: Version) -> list[Proposal]:
        """Remove and return the changes that begin at a version which has turned out to be unusable."""
        dropped = []
        for proposals in (self.waiting, self.unvetted):
            beyond = [each for each in proposals if version and each.before[: len(version)] == version]
            proposals[:] = [each for each in proposals if each not in beyond]
            dropped += beyond
        return dropped


def _are_independent(one: Proposal, other: Proposal) -> bool:
    shared = set(one.before) & set(other.before)
    own = [_reach(edit) for edit in (*one.before, *one.companions, one.edit) if edit not in shared]
    others = [_reach(edit) for edit in (*other.before, *other.companions, other.edit) if edit not in shared]
    return not any(path[: len(rival)] == rival[: len(path)] for path in own for rival in others)


def _reach(edit: Edit) -> Path:
    """Return the path that an edit affects.

    Adding or removing an item moves the others, and a switch affects the fields beside it.
    """
    is_wide = isinstance(edit.path[-1], int) or edit.path[-1] in ("enabled", "enable")
    return edit.path[:-1] if is_wide else edit.path
