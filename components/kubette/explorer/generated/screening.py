"""Tries one change of the resource with short waits. Whatever looks wrong is only a suspicion so far.

Suppose that the sample has one replica, and the change sets two. One run then usually does it all:

    create with 2 replicas      This shows what two replicas should look like.
    change to 1 replica         The state must equal that of the sample's creation.
    change to 2 replicas        The state must equal that after the first step.

If the second step leaves anything of the first, the third step would prove nothing. A second run then creates the
sample, and makes the change there.

No run has two changes, although that would save runs. An operator often rewrites everything for one field, and would
repair what it has overlooked for the other.
"""

from collections.abc import Callable
from typing import NamedTuple

from kubette.apimachinery.status import ApiError
from kubette.explorer.generated import checks, readiness, scenario, structures
from kubette.explorer.generated.checks import Expectation
from kubette.explorer.generated.judgements import Judgement, Outcome
from kubette.explorer.generated.ledger import Ledger, Suspicion
from kubette.explorer.generated.proposals import Proposal
from kubette.explorer.generated.scenario import SAMPLE, SECOND, Scenario, Step, Version
from kubette.explorer.generated.stops import Stop
from kubette.explorer.generated.verdicts import Judge
from kubette.explorer.generated.walk import SampleWorker, Wait, Walk


class _Observation(NamedTuple):
    """The end of one step. Only a step with symptoms keeps its `logs`."""

    judgement: Judgement
    state: Stop
    logs: dict[str, str]

    @property
    def has_passed(self) -> bool:
        return self.judgement.has_passed

    def judged(self, outcome: Outcome, detail: str) -> "_Observation":
        """Return the same step with another judgement."""
        return self._replace(judgement=self.judgement._replace(outcome=outcome, detail=detail))


class ChangeScreening:
    """The screening of one change. `give_up` is told of each version that the operator cannot use."""

    def __init__(
        self, worker: SampleWorker, ledger: Ledger, change: Proposal, give_up: Callable[[Version], None]
    ) -> None:
        self._worker = worker
        self._ledger = ledger
        self._change = change
        self._give_up = give_up
        self._label = worker.subject.label
        self._judge = Judge(ledger, self._label)

    def run(self) -> bool:
        """Put what the change does into the ledger, and return whether it is suspect."""
        before = self._creation_before()
        if isinstance(before, Judgement):
            self._give_up(self._change.before)
            reason = f"it begins with {scenario.step_text(self._change.before)}. {before}"
            self._ledger.omit(self._change, Judgement(Outcome.SKIPPED, reason))
            return False
        observations = self._try_change(before)
        suspicions = [self._as_suspicion(each) for each in observations if each.judgement.symptoms]
        judgements = [each.judgement for each in observations if not each.judgement.symptoms]
        self._note_sighting(before, observations)
        self._ledger.add_screening(self._change, judgements, suspicions)
        return bool(suspicions)

    def _note_sighting(self, before: Expectation, observations: list[_Observation]) -> None:
        """Tell the ledger whether the operator has only copied the field, if the change was compared."""
        after = self._ledger.expectation(self._change.after)
        if after is None or self._judge.why_unusable(after):
            return
        if not any(each.judgement.compared for each in observations):
            return
        sighting = structures.sighting(self._change.edit.path, before.stops[0], after.stops[0], self._label)
        if sighting is None:
            return
        marks: set[str] = set()
        for observation in observations:
            marks.update(*(each.marks for each in observation.judgement.symptoms))
        self._ledger.note_sighting(sighting._replace(marks=frozenset(marks)))

    def _creation_before(self) -> Expectation | Judgement:
        """Return what the version before the change looks like when it is created, or why that is of no use."""
        version = self._change.before
        created = self._ledger.expectation(version)
        if created is None:
            with self._worker.walk() as run:
                creation = self._take(run, version)
            if not creation.has_passed:
                return creation.judgement
            created = self._ledger.learn(version, creation.state, self._label)
        if reason := self._judge.why_unusable(created):
            return Judgement(Outcome.UNUSABLE, reason)
        return created

    def _try_change(self, before: Expectation) -> list[_Observation]:
        """Return the steps that count for the report. The last of them gives the trial its verdict."""
        with self._worker.walk() as run:
            creation = self._take(run, self._change.after)
            if not creation.has_passed:
                return [creation]
            after = self._ledger.learn(self._change.after, creation.state, self._label)
            refusals = self._untold_refusals(creation, run)
            undoing = self._take(run, self._change.before, before)
            if reason := self._judge.why_unusable(after):
                observations = self._try_recovery(run, undoing, before, reason)
            elif undoing.has_passed and not before.extra_objects(undoing.state):
                observations = self._try_forward(run, undoing, before, after)
            else:
                observations = None
        if observations is None:
            observations = self._try_in_new_run(undoing, before, after)
        if readiness.is_left_unfinished(creation.state, before, self._label):
            if outage := self._try_second_resource():
                return [outage]  # Whatever else went wrong follows from this.
        return [*refusals, *observations]

    def _try_in_new_run(self, undoing: _Observation, before: Expectation, after: Expectation) -> list[_Observation]:
        with self._worker.walk() as run:
            creation = self._take(run, self._change.before, before)
            if creation.judgement.outcome is Outcome.REFUSED or creation.state.crash:
                return [undoing, creation]
            return self._try_forward(run, undoing, before, after)

    def _try_forward(
        self, run: Walk, undoing: _Observation, before: Expectation, after: Expectation
    ) -> list[_Observation]:
        """Make the change itself, in a run whose resource has the version before it."""
        change = self._take(run, self._change.after, after)
        if not change.has_passed:
            return [_with_shared_causes(undoing, change), _with_shared_causes(change, undoing)]
        self._note_writes(change, undoing)
        deletions = []
        if self._ledger.trouble and undoing.judgement.outcome is Outcome.UNCOMPARED:
            # An unhealthy operator is blamed only for a field that it has been seen to update in the same run.
            undoing = self._take(run, self._change.before, before)
        elif after.missing_in(before):  # Without further objects, the deletion would be like the sample's.
            deletions = self._try_deletion(run)
        if undoing.judgement.is_refusal:  # A volume, for example, may only grow.
            return [*deletions, change.judged(Outcome.PASSED, f"The change cannot be undone. {undoing.judgement}")]
        return [_with_shared_causes(undoing, change), *deletions, self._with_effect_noted(change)]

    def _try_recovery(self, run: Walk, undoing: _Observation, before: Expectation, reason: str) -> list[_Observation]:
        """Check that a good value repairs everything. The operator owes the bad value no particular state."""
        self._give_up(self._change.after)
        last = undoing
        # A bad value can do more harm to a running resource than to a new one, as when a rollout gets stuck.
        for version, expectation in ((self._change.after, None), (self._change.before, before)):
            if last.has_passed:
                last = self._take(run, version, expectation)
        if last.judgement.symptoms:
            return [last]
        if not last.has_passed:
            return [last.judged(Outcome.UNUSABLE, reason)]
        deletions = []
        if last.state.finalizers(self._label) and self._take(run, self._change.after).has_passed:
            deletions = self._try_deletion(run)
        return [*deletions, last.judged(Outcome.REPAIRED, reason)]

    def _untold_refusals(self, creation: _Observation, run: Walk) -> list[_Observation]:
        """Return a creation if the API refuses one of the operator's writes, and the status does not say so."""
        judgement = self._judge.judge_writes(creation.state)
        return [_Observation(judgement, creation.state, run.files())] if judgement.symptoms else []

    def _try_deletion(self, run: Walk) -> list[_Observation]:
        """Return the deletion if it tells something new. What every deletion leaves says nothing about a change."""
        deletion = self._take(run, None)
        symptoms = deletion.judgement.symptoms
        if deletion.has_passed or (symptoms and self._ledger.is_suspected(symptoms)):
            return []
        return [deletion]

    def _try_second_resource(self) -> _Observation | None:
        """Return the creation of a second resource, if the changed one keeps the operator from serving it."""
        if not serves_two_resources(self._worker, self._ledger):
            return None
        with self._worker.walk() as run:
            run.take(self._change.after, Wait(self._ledger.quiet_s(is_quick=True)))
            creation = self._take(run, SECOND)
        return creation if creation.judgement.symptoms else None

    def _take(self, run: Walk, step: Step, expectation: Expectation | None = None) -> _Observation:
        is_result_known = expectation is not None or step in (None, SECOND)
        wait = self._judge.until_right(expectation) if is_result_known else self._judge.until_done()
        try:
            state = run.take(step, wait)
        except (ApiError, ValueError) as error:
            return _Observation(Judgement(Outcome.REFUSED, str(error)), run.stop, {})
        self._ledger.note_updates(state)
        judgement = self._judge.judge(state, expectation)
        return _Observation(judgement, state, run.files() if judgement.symptoms else {})

    def _with_effect_noted(self, change: _Observation) -> _Observation:
        has_written = change.state.has_effect_beyond(self._label)
        if has_written and not change.state.has_only_rewritten(self._label):
            return change
        if self._ledger.trouble and not has_written:
            return change.judged(Outcome.UNCOMPARED, "the change has no effect, and the sample is not healthy")
        detail = "The change has no effect on other objects, even in a new resource"
        return change._replace(judgement=change.judgement._replace(detail=detail, is_idle=True))

    def _note_writes(self, *observations: _Observation) -> None:
        """Offer the steps that have passed to the fault trials."""
        for each in observations:
            if each.has_passed and each.judgement.compared and each.state.has_effect_beyond(self._label):
                self._ledger.note_reaction(each.judgement.compared, each.state)

    def _as_suspicion(self, observation: _Observation) -> Suspicion:
        judgement, state, logs = observation
        steps = [each.step for each in state.history()]
        taken = Scenario(tuple(reversed(steps)))
        return Suspicion(taken, [*judgement.symptoms], state, logs, None, [self._change], judgement.compared)


def serves_two_resources(worker: SampleWorker, ledger: Ledger) -> bool:
    """Return whether the operator serves a second resource beside the sample. Some allow only one."""
    judge = Judge(ledger, worker.subject.label)
    if ledger.second_creation is None:
        with worker.walk() as run:
            run.take(SAMPLE, judge.until_right(judge.sample))
            try:
                ledger.second_creation = run.take(SECOND, judge.until_right(None))
            except ApiError:  # The CRD prescribes the name, or a webhook counts the resources.
                ledger.second_creation = run.stop
    return checks.has_served_second(ledger.second_creation, worker.subject.label)


def _with_shared_causes(observation: _Observation, opposite: _Observation) -> _Observation:
    """Add to the symptoms of a step what the step in the opposite direction says about their cause."""
    if opposite.judgement.compared is None:
        return observation
    symptoms = [each.marked_by(observation.state, opposite.state) for each in observation.judgement.symptoms]
    return observation._replace(judgement=observation.judgement._replace(symptoms=symptoms))
