"""Screens a batch of changes, with short waits and a single run to compare with. That errs on the side of suspicion.

The first run makes each change and undoes it at once. So it shows what each change does by itself, and which one
leaves something behind. The second run creates the resource with all changes, and shows what they should have done.
Only if the two disagree is the batch split.
"""

from collections.abc import Callable, Sequence
from typing import NamedTuple

from kubette.apimachinery.status import ApiError
from kubette.explorer.decisions.reference import Difference
from kubette.explorer.generated import coverage, scenario
from kubette.explorer.generated.agenda import Batch
from kubette.explorer.generated.checks import Expectation
from kubette.explorer.generated.ledger import Ledger, Suspicion
from kubette.explorer.generated.proposals import Proposal
from kubette.explorer.generated.scenario import SAMPLE, Scenario, Step, Version
from kubette.explorer.generated.stops import Stop
from kubette.explorer.generated.verdicts import Judge, Judgement, Outcome
from kubette.explorer.generated.walk import SampleWorker, Walk

_ONE_WAY = (Outcome.REFUSED, Outcome.DECLINED)  # Some changes are allowed in one direction only, as to grow a volume.


class _RoundTrip(NamedTuple):
    """The stops after a change and after its undoing, and the judgement of the latter."""

    there: Stop
    back: Stop
    judgement: Judgement


class Screening:
    """The screening of one batch. Each change gets a result, or goes to the ledger as a suspicion.

    `is_over` says whether to begin no more changes, and `give_up` is told of each version that is unusable.
    """

    _base: Expectation  # of the version at which all changes begin, once the first run has created it

    def __init__(
        self,
        worker: SampleWorker,
        shared: Ledger,
        batch: Batch,
        is_over: Callable[[], bool],
        give_up: Callable[[Version], None],
    ) -> None:
        self._worker = worker
        self._ledger = shared
        self._batch = batch
        self._is_over = is_over
        self._give_up = give_up
        self._label = worker.subject.label
        self._judge = Judge(shared, self._label)
        self._trips: dict[Proposal, _RoundTrip] = {}
        self._suspicions = 0

    def run(self) -> bool:
        """Return whether a change is suspect."""
        waiting = list(self._batch.proposals)
        while waiting and not self._is_over():
            if obstacle := self._make_round_trips(waiting):
                self._do_without_base(waiting, obstacle)
                break
        alone = [each for each, trip in self._trips.items() if self._may_hide_others(trip)]
        if together := [each for each in self._trips if each not in alone]:
            self._compare(together)
        for proposal in alone:
            if not self._is_over():
                self._compare([proposal])
        return bool(self._suspicions)

    def _do_without_base(self, waiting: Sequence[Proposal], obstacle: str) -> None:
        """Split or skip a batch whose base version is unusable. Its changes' own bases may be usable separately."""
        rest = Batch(tuple(waiting))
        if any(each.before != self._batch.before for each in waiting):
            for part in rest.parts():
                self._suspicions += Screening(self._worker, self._ledger, part, self._is_over, self._give_up).run()
            return
        self._give_up(rest.before)
        reason = f"The operator cannot begin with {scenario.step_text(rest.before)}: {obstacle.rstrip('.')}."
        self._ledger.leave_out(waiting, coverage.SKIPPED, reason)

    def _version(self, proposals: Sequence[Proposal]) -> Version:
        return Batch(tuple(each._replace(before=self._batch.before) for each in proposals)).after

    def _make_round_trips(self, waiting: list[Proposal]) -> str:
        """Take changes off the list until one leaves a trace. Return what is wrong with their base, if anything."""
        with self._worker.walk() as way:
            if self._batch.before == SAMPLE:
                self._base = self._judge.sample
                judgement = self._take(way, SAMPLE, self._base)
                if judgement.outcome is Outcome.REFUSED:
                    return str(judgement)
            else:
                judgement = self._take(way, self._batch.before)
                if not judgement.has_passed:
                    return str(judgement)
                self._base = self._ledger.learn(self._batch.before, way.stop, self._label)
                if obstacle := self._judge.why_unusable(self._base):
                    return obstacle
            is_clean = True
            while waiting and is_clean and not self._is_over():
                is_clean = self._make_round_trip(way, waiting.pop(0))
        return ""

    def _make_round_trip(self, way: Walk, proposal: Proposal) -> bool:
        """Return whether the state is as it was before."""
        judgement = self._take(way, self._version([proposal]))
        there = way.stop
        if not judgement.has_passed:
            self._conclude([proposal], judgement, way, there, steps=2)
            return judgement.outcome is Outcome.REFUSED
        judgement = self._take(way, self._batch.before, self._base)
        if judgement.symptoms:
            self._conclude([proposal], judgement, way, way.stop, steps=3)
        else:
            self._trips[proposal] = _RoundTrip(there, way.stop, judgement)
        return judgement.has_passed

    def _take(self, way: Walk, step: Step, expectation: Expectation | None = None) -> Judgement:
        is_known = step is None or expectation is not None
        try:
            stop = way.take(step, self._judge.until_right(expectation) if is_known else self._judge.until_done())
        except (ApiError, ValueError) as error:  # The changes of a batch may not fit together.
            return Judgement(Outcome.REFUSED, str(error))
        self._ledger.note_updates(stop)
        judgement = self._judge.judge(stop, expectation)
        if step is None and judgement.symptoms and self._ledger.is_suspected(judgement.symptoms):
            return Judgement(Outcome.PASSED)  # What every deletion leaves says nothing about a change.
        return judgement

    def _may_hide_others(self, trip: _RoundTrip) -> bool:
        base = self._base
        there = trip.there
        if not trip.judgement.has_passed or base.new_failures(there):
            return True
        if base.new_complaint(there) and not there.has_effect_beyond(self._label):
            return True
        return not base.has_all_objects(there) or not base.is_matched_in_health(there)

    def _compare(self, proposals: Sequence[Proposal]) -> None:
        """Create the resource with these changes, and compare that with what the changes have done."""
        if self._ledger.has_enough():
            return
        version = self._version(proposals)
        hints: Sequence[Difference] = ()
        with self._worker.walk() as way:
            judgement = self._take(way, version)
            if judgement.has_passed:
                created = self._ledger.learn(version, way.stop, self._label)
                if len(proposals) == 1:
                    self._compare_single(way, proposals[0], created)
                    return
                hints = created.unexplained(self._base, [self._trips[each].there for each in proposals])
                if hints or self._judge.why_unusable(created) or self._base.missing_in(created):
                    judgement = Judgement(Outcome.MASKED)
                else:
                    judgement = self._undo_and_redo(way, version, created)
        if len(proposals) == 1 or judgement.has_passed:
            self._conclude(proposals, judgement, way, way.stop)
            return
        suspicions = self._suspicions
        for part in Batch(tuple(proposals)).parts(hints or [each.difference for each in judgement.symptoms]):
            if not self._is_over():
                self._compare(part.proposals)
        if judgement.symptoms and self._suspicions == suspicions and not self._is_over():
            self._conclude((), judgement, way, way.stop)  # No part fails by itself, so the changes fail together.

    def _compare_single(self, way: Walk, proposal: Proposal, created: Expectation) -> None:
        version = self._version([proposal])
        trip = self._trips[proposal]
        if obstacle := self._judge.why_unusable(created):
            self._give_up(version)
            judgement = self._undo_and_redo(way, version, None)
            if not judgement.symptoms:
                judgement = Judgement(Outcome.REPAIRED if judgement.has_passed else Outcome.UNUSABLE, obstacle)
            self._conclude([proposal], judgement, way, way.stop)
            return
        forward = self._judge.judge(trip.there, created)
        if forward.symptoms:
            # The way back is quicker to confirm, because it ends in a version that has its runs already.
            back = self._take(way, self._batch.before, self._base)
            if {each.difference.place for each in back.symptoms} >= {
                each.difference.place for each in forward.symptoms
            }:
                self._conclude([proposal], back, way, way.stop)
                return
        if not forward.has_passed:
            self._conclude([proposal], forward, way, trip.there, steps=2)
            return
        judgement = self._undo_and_redo(way, version, created) if trip.judgement.has_passed else trip.judgement
        if judgement.outcome in _ONE_WAY:
            judgement = Judgement(Outcome.PASSED, f"The change works, but cannot be undone. {judgement}")
        self._conclude([proposal], judgement, way, way.stop)

    def _undo_and_redo(self, way: Walk, version: Version, created: Expectation | None) -> Judgement:
        steps: list[tuple[Step, Expectation | None]] = [(self._batch.before, self._base), (version, created)]
        if created is None or created.missing_in(self._base):  # Otherwise the deletion would be like the sample's.
            steps.append((None, None))
        for step, expectation in steps:
            judgement = self._take(way, step, expectation)
            if not judgement.has_passed:
                break
        return judgement

    def _conclude(
        self, proposals: Sequence[Proposal], judgement: Judgement, way: Walk, stop: Stop, steps: int | None = None
    ) -> None:
        """Note the judgement of a stop. Only its last `steps` are about these changes."""
        if judgement.symptoms:
            taken = [each.step for each in stop.history()][:steps]
            found = Scenario(tuple(reversed(taken)))
            self._suspicions += 1
            self._ledger.suspect(Suspicion(found, [*judgement.symptoms], stop, way.files(), proposals=proposals))
            return
        for proposal in proposals:
            own = self._of_passed(proposal, judgement) if judgement.has_passed else judgement
            self._judge.record(Batch((proposal,)).scenario, own, [proposal])

    def _of_passed(self, proposal: Proposal, judgement: Judgement) -> Judgement:
        trip = self._trips[proposal]
        if not trip.there.has_effect_beyond(self._label):
            if self._ledger.trouble:
                return Judgement(Outcome.UNCOMPARED, "the change has no effect, and the sample is not healthy")
            return Judgement(Outcome.PASSED, "The change has no effect on other objects, even in a new resource")
        self._ledger.note_reaction(Scenario((proposal.before, proposal.after)), trip.there)
        if not judgement.detail:
            self._ledger.note_reaction(Scenario((proposal.after, proposal.before)), trip.back)
        return judgement
