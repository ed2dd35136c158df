"""Runs the scenarios without faults in one worker. Only a suspicion gets several runs and all the patience."""

import functools
from collections.abc import Callable, Sequence

from kubette.apimachinery.status import ApiError
from kubette.explorer.decisions import results
from kubette.explorer.decisions.settings import Settings
from kubette.explorer.generated import checks, readiness
from kubette.explorer.generated.checks import Expectation, Symptom
from kubette.explorer.generated.judgements import Judgement, Outcome
from kubette.explorer.generated.ledger import QUICK_QUIET_S, Ledger, Suspicion
from kubette.explorer.generated.proposals import Proposal
from kubette.explorer.generated.readiness import Trouble
from kubette.explorer.generated.scenario import SAMPLE, SECOND, Scenario, Version
from kubette.explorer.generated.screening import ChangeScreening, serves_two_resources
from kubette.explorer.generated.stops import Stop
from kubette.explorer.generated.verdicts import Judge
from kubette.explorer.generated.vetting import Vetting
from kubette.explorer.generated.walk import SampleWorker, Wait

WARNING_AFTER_S = 12.0  # An operator that is quiet for this long is unlikely to make the sample healthy.
SLOW_POLL_S = 35.0  # Some operators look at their pods only twice a minute.


class Examiner:
    """Runs scenarios in one fork of the cluster, and judges them.

    `is_over` says whether to begin no more scenarios, and `give_up` is told of each version that is unusable.
    """

    def __init__(
        self,
        site: SampleWorker,
        shared: Ledger,
        settings: Settings,
        is_over: Callable[[], bool],
        give_up: Callable[[Version], None],
    ) -> None:
        self.site = site
        self._ledger = shared
        self._settings = settings
        self._is_over = is_over
        self._give_up = give_up
        self._label = site.subject.label
        self._judge = Judge(shared, self._label)

    def create(self, version: Version, is_quick: bool = False) -> Expectation:
        """Learn from one more run what a version looks like when it is created directly. Raises ApiError."""
        stop, _ = self.observe(version, is_quick)
        return self._ledger.learn(version, stop, self._label)

    def observe(self, version: Version, is_quick: bool = False) -> tuple[Stop, dict[str, str]]:
        """Create a version, and return its stop and the run's logs. Raises ApiError."""
        known = self._ledger.expectation(version)
        quiet_s = self._ledger.quiet_s()
        is_done = functools.partial(readiness.reports_success, subject=self._label)
        with self.site.walk() as way:
            stop = way.take(version, self._judge.until_done() if is_quick else Wait(quiet_s))
            if known and is_done(known.stops[0]) and not is_done(stop):  # This run is probably only slower.
                stop = way.linger(Wait(self._settings.patience, is_done, quiet_s))
            return stop, way.files()

    def assess_sample(self, warn: Callable[[Trouble], None]) -> tuple[Stop, dict[str, str]]:
        """Create the sample for the first time, and tell the ledger whether it becomes healthy. Raises ApiError."""
        settings = self._settings
        with self.site.walk() as way:
            early = way.take(SAMPLE, Wait(min(QUICK_QUIET_S, settings.settle)))

            def trouble_after(quiet_s: float) -> Trouble | None:
                is_done = functools.partial(readiness.reports_success, subject=self._label)
                stop = way.linger(Wait(max(settings.settle, min(quiet_s, settings.patience)), is_done, settings.settle))
                return readiness.trouble(stop, self._label, early)

            if trouble := trouble_after(WARNING_AFTER_S):
                warn(trouble)
                if way.stop.unready_workloads():  # Real pods may be slow to start.
                    trouble = trouble_after(settings.patience)
                elif not way.stop.failing and not way.stop.logged:
                    trouble = trouble_after(SLOW_POLL_S)
            self._ledger.note_health(trouble, way.stop)
            return way.stop, way.files()

    def vet(self, proposals: Sequence[Proposal]) -> list[Proposal]:
        """Return the changes that the API accepts and that have an effect after its defaulting."""
        with self.site.walk() as way:
            way.take(SAMPLE, self._judge.until_right(self._judge.sample))  # The operator may write into the resource.
            vetting = Vetting(way, self.site.subject)
            accepted = []
            for proposal in proposals:
                vetted = vetting.vet(proposal)
                if isinstance(vetted, Proposal):
                    accepted.append(vetted)
                else:
                    self._ledger.omit(proposal, vetted)
        return accepted

    def screen_change(self, change: Proposal) -> bool:
        """Screen one change, and return whether it is suspect."""
        if self._ledger.judgements_of(change):  # It has already stood in for a value without effect.
            self._ledger.omit(change, Judgement(Outcome.SKIPPED, "it repeats another one"))
            return False
        is_suspect = ChangeScreening(self.site, self._ledger, change, self._give_up).run()
        if is_suspect or not any(each.is_idle for each in self._ledger.judgements_of(change)):
            return is_suspect
        return self._screen_other_value(change)

    def _screen_other_value(self, change: Proposal) -> bool:
        """Screen the next value that the API accepts. The operator has only one default, so one more is enough."""
        for other in change.with_later_values():
            if self._ledger.judgements_of(other):
                break
            self._ledger.expect(1)
            if ChangeScreening(self.site, self._ledger, other, self._give_up).run():
                return True
            if all(each.outcome is not Outcome.REFUSED for each in self._ledger.judgements_of(other)):
                break
        return False

    def screen_deletion(self, scenario: Scenario) -> None:
        """Screen a scenario that only creates and deletes the sample."""
        sample = self._judge.sample
        with self.site.walk() as way:
            for number, step in enumerate(scenario.steps, 1):
                try:
                    stop = way.take(step, self._judge.until_right(sample))
                except ApiError as error:
                    judgement = Judgement(Outcome.REFUSED, str(error))
                    break
                judgement = self._judge.judge(stop, sample if number > 1 else None)
                if judgement.symptoms:
                    taken = Scenario(scenario.steps[:number])
                    self._ledger.suspect(Suspicion(taken, [*judgement.symptoms], stop, way.files()))
                    return
                if not judgement.has_passed:
                    break
        self._ledger.add_judgement(scenario, judgement)

    def replay(self, scenario: Scenario, listed: Sequence[str] = ()) -> Outcome:
        """Judge the last step of a scenario, with all the patience. Raises ApiError.

        An earlier finding has `listed` these symptoms for the scenario.
        """
        ending = self._repeat(scenario, listed=listed)
        if isinstance(ending, Suspicion):
            self._ledger.conclude(ending, results.FOUND)
            return Outcome.PASSED
        self._ledger.add_judgement(scenario, ending)
        return ending.outcome

    def confirm(self, suspicion: Suspicion) -> None:
        """Look for the shortest scenario that shows the symptoms again, and give the suspicion its result."""
        sought = self._ledger.unknown(suspicion.symptoms)
        is_about_state = any(each.difference.subject != checks.OPERATOR for each in suspicion.symptoms)
        for scenario in suspicion.candidates():
            if self._is_over() and self._ledger.has_findings():
                self._ledger.suspect(suspicion)  # The report will list it as open.
                return
            try:
                ending = self._repeat(scenario, sought, is_about_state)
            except (ApiError, ValueError) as error:
                ending = Judgement(Outcome.REFUSED, str(error))
            if isinstance(ending, Suspicion):
                self._ledger.conclude(_with_origin(ending, suspicion), results.FOUND)
                return
        assert isinstance(ending, Judgement), ending
        # The further runs may have shown that the fields vary anyway.
        expectation = self._thorough_expectation(suspicion.scenario) if is_about_state and ending.has_passed else None
        is_refused = any(each.refusals for each in suspicion.symptoms)
        if ending.has_passed and (is_refused or self._judge.judge(suspicion.stop, expectation).symptoms):
            self._ledger.dismiss(suspicion, ending)
        else:
            self._ledger.add_judgement(suspicion.scenario, ending, suspicion.proposals)

    def _thorough_expectation(self, scenario: Scenario) -> Expectation | None:
        version = scenario.steps[-1]
        if version is None or version == SECOND or len(scenario.steps) == 1:
            return None
        expectation = self._ledger.expectation(version)
        for _ in range(self._settings.runs):  # The ledger drops an unfinished run, so the attempts need a limit.
            if expectation is None or len(expectation.stops) < self._settings.runs:
                expectation = self.create(version)
        return expectation

    def _repeat(
        self,
        scenario: Scenario,
        sought: Sequence[Symptom] | None = None,
        is_about_state: bool = True,
        listed: Sequence[str] = (),
    ) -> Judgement | Suspicion:
        """Take the steps without haste, and wait for the last as long as it has a symptom like the `sought` ones."""
        if scenario.steps[-1] == SECOND and not serves_two_resources(self.site, self._ledger):
            return Judgement(Outcome.UNCOMPARED, "the operator does not serve a second resource beside the sample")
        expectation = self._thorough_expectation(scenario) if is_about_state else None
        obstacle = self._judge.why_unusable(expectation) if expectation else ""

        def judge(stop: Stop) -> Judgement:
            judgement = self._judge.judge(stop, None if obstacle else expectation)
            if judgement.has_passed and (obstacle or expectation is None):
                judgement = self._judge.judge_writes(stop)
            judgement = self._judge.judge_repair(judgement, stop, None if obstacle else expectation, listed)
            if not judgement.symptoms:
                return judgement
            symptoms = [each for each in judgement.symptoms if sought is None or any(map(each.resembles, sought))]
            return judgement._replace(symptoms=symptoms) if symptoms else Judgement(Outcome.PASSED)

        quiet_s = self._ledger.quiet_s()
        with self.site.walk() as way:
            stops = [way.take(step, Wait(quiet_s)) for step in scenario.steps]
            stop = stops[-1]
            if judge(stop).symptoms and not stop.crash:
                stop = way.linger(Wait(self._settings.patience, lambda later: not judge(later).symptoms))
        if expectation and stop.step is not None and judge(stop).symptoms:
            self._ledger.note_pace(stop)
            if self._ledger.quiet_s() > quiet_s:  # The direct runs may have ended before a slow timer.
                expectation = self.create(stop.step)
        judgement = judge(stop)
        if judgement.symptoms:
            first_creation = stops[0].first_creation() if stops[1:] else None
            return Suspicion(
                scenario, [*judgement.symptoms], stop, way.files(), first_creation, compared=judgement.compared
            )
        return Judgement(Outcome.UNUSABLE, obstacle) if obstacle else judgement


def _with_origin(confirmed: Suspicion, origin: Suspicion) -> Suspicion:
    """Add what only the screening knows: the change, and what its opposite has shown about each symptom's cause."""
    marks = {each.difference.place: each.marks for each in origin.symptoms if each.difference.path}
    symptoms = [each.with_marks(marks.get(each.difference.place, ())) for each in confirmed.symptoms]
    return confirmed._replace(symptoms=symptoms, proposals=origin.proposals)
