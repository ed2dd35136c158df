"""Gives one stop its verdict, with all that the search has learnt so far, and says how long to wait for it."""

import enum
from collections.abc import Sequence
from typing import NamedTuple

from kubette.explorer.decisions import results
from kubette.explorer.generated import checks, coverage, excuses, readiness
from kubette.explorer.generated.checks import Comparison, Expectation, Symptom
from kubette.explorer.generated.excuses import Excuse, Excused
from kubette.explorer.generated.ledger import Ledger
from kubette.explorer.generated.proposals import Proposal
from kubette.explorer.generated.scenario import SAMPLE, Scenario
from kubette.explorer.generated.stops import Stop
from kubette.explorer.generated.walk import Wait


class Outcome(enum.Enum):
    """How a step or a scenario has ended. Each value begins a sentence for the report."""

    PASSED = ""
    SUSPECT = "The state is wrong"
    REFUSED = "The API refuses the change"
    DECLINED = "The operator says that it does not make the change"
    REPAIRED = "The operator recovers from the value, but cannot use it"
    UNUSABLE = "The operator cannot use a value"
    UNCOMPARED = "The state was not compared"
    MASKED = "One change may have hidden the others"
    NO_REST = "The cluster was still busy at the end of the patience"


# The verdicts of the trial and of the field. With any other outcome, neither was compared.
_VERDICTS = {
    Outcome.PASSED: (results.PASSED, coverage.CHECKED),
    Outcome.DECLINED: (results.REFUSED, coverage.REFUSED),
    Outcome.REFUSED: (results.NOT_COMPARED, coverage.REFUSED),
}


class Judgement(NamedTuple):
    outcome: Outcome
    detail: str = ""
    symptoms: Sequence[Symptom] = ()

    @property
    def has_passed(self) -> bool:
        return self.outcome is Outcome.PASSED

    def __str__(self) -> str:
        text = ": ".join(filter(None, (self.outcome.value, self.detail)))
        return text and f"{text.rstrip('.')}."


class Judge:
    """Judges the stops of the resource with the label `subject`."""

    def __init__(self, shared: Ledger, subject: str) -> None:
        self._ledger = shared
        self._subject = subject

    @property
    def sample(self) -> Expectation:
        expectation = self._ledger.expectation(SAMPLE)
        assert expectation is not None, "the sample is created first"
        return expectation

    def judge(self, stop: Stop, expectation: Expectation | None = None) -> Judgement:
        """Judge a stop. Without an expectation, a version may end in any state."""
        symptoms, obstacles = self._compare(stop, expectation)
        if not stop.crash:
            if not stop.is_at_rest:
                return Judgement(Outcome.NO_REST)
            if expectation and (symptoms or obstacles) and (refusal := expectation.refusal(stop)):
                return Judgement(Outcome.DECLINED, refusal)
        if symptoms:
            return Judgement(Outcome.SUSPECT, symptoms=symptoms)
        return Judgement(Outcome.UNCOMPARED, str(obstacles[0])) if obstacles else Judgement(Outcome.PASSED)

    def _compare(self, stop: Stop, expectation: Expectation | None) -> Comparison:
        """Return the symptoms, and only those excused differences that keep the stop from passing."""
        symptoms: list[Symptom] = []
        obstacles = []
        if stop.step is None:
            symptoms = checks.leftovers(stop, self._subject)
            if stop.previous and readiness.asks_to_keep(stop.previous.step or ()):
                obstacles = [Excused(each.difference, Excuse.REQUESTED) for each in symptoms]
        elif expectation and not stop.crash:
            symptoms, excused = expectation.compare(stop, self._ledger.updated_in(stop))
            obstacles = [each for each in excused if each.excuse in excuses.INCONCLUSIVE]
            if not stop.has_effect_beyond(self._subject):  # Then the Job is all that the change is about.
                obstacles += [each for each in excused if each.excuse is Excuse.JOB]
        symptoms = self._ledger.unaccepted(symptoms)
        if trouble := self._ledger.trouble:
            held = readiness.held_back(trouble, [each.difference for each in symptoms], stop, self._subject)
            obstacles += [Excused(each, Excuse.HELD_BACK) for each in held]
        set_aside = {each.difference for each in obstacles}
        symptoms = [each for each in symptoms if each.difference not in set_aside]
        return Comparison([*self._misbehaviour(stop), *symptoms], obstacles)

    def _misbehaviour(self, stop: Stop) -> list[Symptom]:
        """Return the operator's misbehaviour. After a change, leave out what it also does with the sample itself."""
        found = self._ledger.unaccepted(checks.misbehaviour(stop))
        if not any(each.step for each in stop.history()):
            return found
        usual = {each.cause for each in checks.misbehaviour(self.sample.stops[0])}
        return [each for each in found if each.cause not in usual]

    def why_unusable(self, created: Expectation) -> str:
        return "" if created.stops[0].step == SAMPLE else readiness.why_unusable(created, self.sample)

    def until_right(self, expectation: Expectation | None) -> Wait:
        """Return the wait for a step whose result is known."""
        return Wait(self._ledger.quiet_s(), lambda stop: self.judge(stop, expectation).has_passed)

    def until_done(self) -> Wait:
        """Return the wait for any other step. It has probably ended once the state is as complete as the sample's."""
        sample = self.sample

        def seems_done(stop: Stop) -> bool:
            has_pods = not stop.unready_workloads() or bool(sample.stops[0].unready_workloads())
            return has_pods and sample.has_all_objects(stop) and sample.is_matched_in_health(stop)

        return Wait(self._ledger.quiet_s(), seems_done, self._ledger.quiet_s(is_quick=True))

    def record(self, scenario: Scenario, judgement: Judgement, proposals: Sequence[Proposal] = ()) -> None:
        """Put a scenario that is not suspect into the report, with the fields that it has changed."""
        of_trial, of_field = _VERDICTS.get(judgement.outcome, (results.NOT_COMPARED, coverage.NOT_COMPARED))
        self._ledger.add(self._ledger.result(scenario, of_trial, str(judgement)))
        self._ledger.cover(proposals, of_field, str(judgement) or "A change ends as a creation does.")
