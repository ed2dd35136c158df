"""The exploration of one scenario: the undisturbed runs, the trials, and the confirmation of what they show."""

import dataclasses
import random
from collections.abc import Callable, Sequence

from kubette.cluster.errors import CommandError
from kubette.library.exploring.director import Order
from kubette.library.exploring.output import ProgressBar
from kubette.library.exploring.run import Run
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.explore import planning, results, story
from kubette.tools.explore.recording import Recording
from kubette.tools.explore.reference import Difference, Reference
from kubette.tools.explore.results import Report, Result
from kubette.tools.explore.settings import Settings
from kubette.tools.explore.trial import Trial


class NoOperatorError(CommandError):
    """The scenario has no client that could be disturbed."""


class Search:
    """`perform` runs the scenario once. The `report` grows with each trial, so it is of use after an interruption."""

    def __init__(self, perform: Callable[[Run], None], settings: Settings, report: Report, bar: ProgressBar) -> None:
        self._perform = perform
        self._settings = settings
        self._report = report
        self._bar = bar
        self._undisturbed: list[Recording] = []
        self._began_at = SYSTEM_CLOCK.monotonic()

    def explore(self) -> None:
        """Raises ClusterError if the scenario cannot be explored."""
        settings = self._settings
        report = self._report
        report.seed = settings.seed
        try:
            trials = self._plan()
            report.planned = len(trials)
            for trial in trials:
                is_over = self._elapsed_s() >= settings.budget or 0 < settings.max_findings <= len(report.findings)
                if is_over and report.results:
                    break
                report.results.append(result := self._try(trial))
                if result.verdict == results.FOUND:
                    self._bar.say(f"Finding {len(report.findings)}: {report.explained(result)}")
        finally:
            report.seconds = self._elapsed_s()
            self._bar.close()
        missed = [result.trial for result in report.results if result.verdict == results.MISSED]
        if missed and (settings.replay or len(missed) == len(report.results)):
            raise CommandError(f'the fault "{missed[0]}" did not hit, so nothing was tested by it')

    def _elapsed_s(self) -> float:
        return SYSTEM_CLOCK.monotonic() - self._began_at

    @property
    def _reference(self) -> Reference:
        assert self._report.reference is not None, "an undisturbed run comes first"
        return self._report.reference

    def _plan(self) -> list[Trial]:
        settings = self._settings
        for number in range(1, settings.runs + 1):
            self._learn(f"undisturbed run {number} of {settings.runs}")
            if not planning.operators(self._reference):
                who = " or ".join(settings.client) or "a pod or a spawned program"
                raise NoOperatorError(f"there is no operator to disturb: nothing was written by {who}")
        steps = len(self._reference.runs[0].steps)
        for trial in settings.replay:
            if max(trial.at, trial.through, trial.back_to) > steps:
                raise CommandError(f'cannot replay "{trial}": the scenario has only {steps} steps')
        planned = planning.plan(self._reference, random.Random(settings.seed))
        return list(settings.replay) or [trial for trial in planned if trial.words[0] in settings.faults]

    def _run(self, activity: str, order: Order | None, slow: Sequence[Recording] = ()) -> Run:
        self._bar.show(self._report, self._elapsed_s(), activity)
        settings = dataclasses.replace(self._settings, settle=self._settings.settle_after([*self._undisturbed, *slow]))
        with Run(settings, order) as run:
            self._perform(run)
        if run.error:
            raise CommandError(f"cannot explore: {run.error}")
        if run.scenario.failure and (order is None or run.cluster is None):
            raise CommandError(f"the scenario fails without any fault: {run.scenario.failure}")
        return run

    def _learn(self, activity: str, slow: Sequence[Recording] = ()) -> None:
        self._undisturbed.append(self._run(activity, None, slow).recording)
        self._report.reference = Reference(list(self._undisturbed), self._settings.settle)

    def _try(self, trial: Trial) -> Result:
        began_s = self._elapsed_s()
        findings = self._report.findings
        known = {difference.place for finding in findings for difference in finding.differences}
        order = Order(trial, self._reference, known)
        run = self._run(str(trial), order)
        differences = run.differences if run.hit_at else []
        alike = [finding for finding in findings if finding.trial.fault.verb == trial.fault.verb]
        if not differences:
            verdict = results.PASSED if run.hit_at else results.MISSED
        elif any(_symptom(finding.differences) == _symptom(differences) for finding in alike):
            verdict = results.AGAIN
        else:
            verdict, differences = self._confirm(order, run)
        told = story.tell(trial, self._reference.runs[0])
        recording = run.recording if verdict == results.FOUND else None
        return Result(trial, verdict, told, self._elapsed_s() - began_s, differences, recording, run.hit_at)

    def _confirm(self, order: Order, run: Run) -> tuple[str, list[Difference]]:
        """Keep the differences that another run without the fault lacks, and that another run with it has."""
        differences = run.differences
        is_new = not _places(differences) <= set(order.known)
        order = dataclasses.replace(order, known=_places(differences))
        if order.trial.through:  # The scenario may do more than its steps, and the explorer has sent only those.
            control = self._run("checking without the fault", dataclasses.replace(order, has_fault=False))
            differences = [each for each in differences if each.place not in _places(control.differences)]
        elif is_new:
            # The trial was watched for longer, and may have seen a slow timer that every run has.
            self._learn("checking without the fault", [run.recording])
            noise = _places(order.reference.differences(run.recording)) - _places(
                self._reference.differences(run.recording)
            )
            differences = [each for each in differences if each.place not in noise]
        if not differences:
            return results.PASSED, []
        if self._settings.replay:
            return results.FOUND, differences
        again = self._run(f"repeating {order.trial}", dataclasses.replace(order, reference=self._reference))
        repeated = [each for each in differences if again.hit_at and each.place in _places(again.differences)]
        return (results.FOUND, repeated) if repeated else (results.UNCONFIRMED, differences)


def _places(differences: list[Difference]) -> set[str]:
    return {difference.place for difference in differences}


def _symptom(differences: list[Difference]) -> set[str]:
    """Where whole objects differ, the fields of others usually just follow from that."""
    return _places([difference for difference in differences if not difference.path] or differences)
