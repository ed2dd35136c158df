"""Retired code from the time when the explorer tried several changes in one run, and set verdicts as it went."""

import collections
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from kubette.explorer.decisions import results
from kubette.explorer.decisions.reference import Difference
from kubette.explorer.decisions.results import FieldVerdict, Result
from kubette.explorer.decisions.trial import Trial
from kubette.explorer.generated import excuses, signs, stops, values
from kubette.explorer.generated.agenda import LOOKAHEAD, Agenda
from kubette.explorer.generated.checks import Expectation
from kubette.explorer.generated.coverage import (
    CHECKED,
    NOT_REACHED,
    ORDER,
    REFUSED,
    SKIPPED,
    Record,
    changed_field,
    compute_fields,
)
from kubette.explorer.generated.examination import Examiner
from kubette.explorer.generated.judgements import Judgement, Outcome
from kubette.explorer.generated.ledger import Ledger
from kubette.explorer.generated.proposals import Proposal
from kubette.explorer.generated.scenario import Edit, Path, Scenario, Version
from kubette.explorer.generated.screening import ChangeScreening
from kubette.explorer.generated.stops import Stop
from kubette.explorer.generated.verdicts import Judge
from kubette.explorer.generated.walk import SampleWorker

BATCH_SIZE = 8
DOUBTFUL_BATCH_SIZE = 6
_OUTCOMES = {CHECKED: Outcome.PASSED, REFUSED: Outcome.REFUSED, SKIPPED: Outcome.SKIPPED}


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


def take(self: Agenda) -> Batch | None:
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


def unexplained(self: Expectation, base: Expectation, changes: Sequence[Stop]) -> list[Difference]:
    """Return where this version differs from its base although none of its single changes has had an effect."""
    touched = set()
    for stop in changes:  # The index of an item depends on the other changes.
        touched |= {signs.general(self.reference.pattern(label) + path) for label, path in stop.touched}
    found = []
    for each in self.reference.differences(base.stops[0].recording):
        is_derived = each.path.startswith(".status.") or stops.kind(each.subject) in excuses.STORAGE
        is_random = self._is_noise(each, self.stops[0]) or signs.has_digest(each.subject)
        is_touched = not touched.isdisjoint(map(signs.general, (each.subject, each.subject + each.path)))
        if each.subject != self._subject and not (is_derived or is_random or is_touched):
            found.append(each)
    return found


class Coverage:
    def __init__(self) -> None:
        self._planned = collections.Counter[str]()
        self._noted = collections.defaultdict[str, list[FieldVerdict]](list)

    def plan(self, paths: Iterable[Path]) -> None:
        """Expect one verdict for each of these paths."""
        self._planned.update(map(changed_field, paths))

    def note(self, path: Path, verdict: str, reason: str) -> None:
        self._noted[changed_field(path)].append(FieldVerdict(changed_field(path), verdict, reason))

    def fields(self) -> list[FieldVerdict]:
        found = []
        for field in sorted({*self._planned, *self._noted}):
            noted = [*self._noted[field]]
            if (remaining := self._planned[field] - len(noted)) > 0:
                noted.append(FieldVerdict(field, NOT_REACHED, f"The search ended before {remaining} of its changes."))
            noted.sort(key=lambda each: ORDER.index(each.verdict))
            reasons = dict.fromkeys(each.reason for each in noted)
            found.append(noted[0]._replace(reason=" ".join(reasons)))
        return found


class Screening:
    """Screens the changes of a batch, one after another."""

    def __init__(
        self,
        worker: SampleWorker,
        shared: Ledger,
        batch: Batch,
        is_over: Callable[[], bool],
        give_up: Callable[[Version], None],
    ) -> None:
        self._screenings = [ChangeScreening(worker, shared, each, give_up) for each in batch.proposals]
        self._is_over = is_over

    def run(self) -> bool:
        suspect = [each.run() for each in self._screenings if not self._is_over()]
        return any(suspect)


def screen(self: Examiner, batch: Batch) -> bool:
    return Screening(self.site, self._ledger, batch, self._is_over, self._give_up).run()


def record(self: Judge, scenario: Scenario, judgement: Judgement, proposals: Sequence[Proposal] = ()) -> None:
    self._ledger.add_judgement(scenario, judgement, proposals)


def _coverage(self: Ledger) -> Coverage:
    """Return a copy of the verdicts so far. What a caller notes in it does not reach the report."""
    numbers = {str(finding.trial): number for number, finding in self._report.numbered().items()}
    copy = Coverage()
    for verdict in compute_fields(self._planned, self._records, numbers):
        copy._noted[verdict.path].append(verdict)
    return copy


coverage = property(_coverage)


def cover(self: Ledger, proposals: Iterable[Proposal], verdict: str, reason: str) -> None:
    outcome = _OUTCOMES.get(verdict, Outcome.UNCOMPARED)
    self._records += [Record(each, Judgement(outcome, reason, compared=each.scenario)) for each in proposals]


def leave_out(self: Ledger, proposals: Sequence[Proposal], verdict: str, reason: str) -> None:
    cover(self, proposals, verdict, reason)
    self.expect(-len(proposals))


def _passed_earlier(ledger: Ledger) -> dict[Trial, Result]:
    found: dict[Trial, Result] = vars(ledger).setdefault("_passed_earlier", {})
    return found


def passed(self: Ledger) -> list[Result]:
    return [each for each in (*self._report.results, *_passed_earlier(self).values()) if each.verdict in results.GOOD]


def resume(self: Ledger, passed: Iterable[Result]) -> None:
    _passed_earlier(self).update({result.trial: result for result in passed})


def maybe_resume(self: Ledger, trial: Trial) -> bool:
    if earlier := _passed_earlier(self).pop(trial, None):
        self._report.results.append(earlier)
    return earlier is not None
