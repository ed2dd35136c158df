"""Gives one stop its verdict, with all that the search has learnt so far, and says how long to wait for it."""

from collections.abc import Sequence

from kubette.explorer.generated import checks, excuses, readiness, refusals, repairs, values
from kubette.explorer.generated.checks import Comparison, Expectation, Symptom
from kubette.explorer.generated.excuses import Excuse, Excused
from kubette.explorer.generated.judgements import Judgement, Outcome
from kubette.explorer.generated.ledger import Ledger
from kubette.explorer.generated.scenario import SAMPLE, SECOND, Scenario
from kubette.explorer.generated.stops import Stop
from kubette.explorer.generated.walk import Wait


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
            is_untold = any(each.refusals for each in symptoms)
            if expectation and (symptoms or obstacles) and not is_untold and (refusal := expectation.refusal(stop)):
                return Judgement(Outcome.DECLINED, refusal)
        if obstacles and not symptoms:
            return Judgement(Outcome.UNCOMPARED, str(obstacles[0]))
        compared = None
        if expectation and stop.previous and stop.step is not None and not stop.crash:
            compared = Scenario((stop.previous.step, stop.step))
        return Judgement(Outcome.SUSPECT if symptoms else Outcome.PASSED, symptoms=symptoms, compared=compared)

    def judge_repair(
        self, judgement: Judgement, stop: Stop, expectation: Expectation | None, listed: Sequence[str]
    ) -> Judgement:
        """Overrule a judgement that would close a finding, if any of its `listed` symptoms is still there."""
        if not listed or judgement.outcome not in (Outcome.PASSED, Outcome.DECLINED):
            return judgement
        present = self._misbehaviour(stop)
        if expectation:
            present += self._ledger.unaccepted(expectation.without_excuses(stop, self._ledger.updated_in(stop)))
        if symptoms := repairs.remaining(listed, present, is_declined=judgement.outcome is Outcome.DECLINED):
            return Judgement(Outcome.SUSPECT, symptoms=symptoms, compared=judgement.compared)
        return judgement

    def judge_writes(self, stop: Stop) -> Judgement:
        """Judge only the refused writes of a step whose state is not compared."""
        # The operator is not to blame for an object that is invalid because of a word that we have made up.
        is_made_up = any(values.MADE_UP.search(str(edit)) for edit in stop.step or ())
        if stop.step in (None, SECOND) or is_made_up or stop.crash or not stop.is_at_rest:
            return Judgement(Outcome.PASSED)
        symptoms = self._ledger.unaccepted(refusals.untold(stop, self._subject, self.sample.stops))
        return Judgement(Outcome.SUSPECT if symptoms else Outcome.PASSED, symptoms=symptoms)

    def _compare(self, stop: Stop, expectation: Expectation | None) -> Comparison:
        """Return the symptoms, and only those excused differences that keep the stop from passing."""
        symptoms: list[Symptom] = []
        untold: list[Symptom] = []
        obstacles = []
        if stop.step is None:
            symptoms = checks.leftovers(stop, self._subject)
            if stop.previous and readiness.asks_to_keep(stop.previous.step or ()):
                obstacles = [Excused(each.difference, Excuse.REQUESTED) for each in symptoms]
        elif stop.step == SECOND:
            symptoms = checks.outage(stop, self._subject, self._ledger.second_creation)
        elif expectation and not stop.crash:
            symptoms, excused = expectation.compare(stop, self._ledger.updated_in(stop))
            differences = [each.difference for each in symptoms] + [each.difference for each in excused]
            untold = refusals.untold(stop, self._subject, [*self.sample.stops, *expectation.stops], differences)
            obstacles = [each for each in excused if each.excuse in excuses.INCONCLUSIVE]
            if not stop.has_effect_beyond(self._subject):  # Then the Job is all that the change is about.
                obstacles += [each for each in excused if each.excuse is Excuse.JOB]
        symptoms = self._ledger.unaccepted(symptoms)
        if trouble := self._ledger.trouble:
            held = readiness.held_back(trouble, [each.difference for each in symptoms], stop, self._subject)
            obstacles += [Excused(each, Excuse.HELD_BACK) for each in held]
        set_aside = {each.difference for each in obstacles}
        symptoms = [each for each in symptoms if each.difference not in set_aside]
        return Comparison([*self._misbehaviour(stop), *self._ledger.unaccepted(untold), *symptoms], obstacles)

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
