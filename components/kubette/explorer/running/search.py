"""The exploration of one scenario: its trials, and the confirmation of what they show."""

import contextlib
import dataclasses
import random
import threading
from collections.abc import Callable, Sequence
from typing import Any

from kubette.cluster.errors import CommandError
from kubette.explorer.decisions import clients, planning, results, story
from kubette.explorer.decisions.recording import Recording
from kubette.explorer.decisions.reference import Difference, MayVary, Reference
from kubette.explorer.decisions.results import Report, Result
from kubette.explorer.decisions.settings import Settings
from kubette.explorer.decisions.trial import Crash, FailedRequest, SkippedState, Trial
from kubette.explorer.running.director import SCENARIO
from kubette.explorer.running.learning import ReferenceRuns
from kubette.explorer.running.memory import Memory
from kubette.explorer.running.orders import Order, Outcome
from kubette.explorer.running.output import ProgressBar
from kubette.explorer.running.pool import Pool
from kubette.explorer.running.workers import Worker
from kubette.stdx.clock import SYSTEM_CLOCK


class _Enough(Exception):
    """Ends the work of all workers, because the user wants no more findings."""


class FaultSearch:
    """Explores one scenario. The `report` grows with each trial, so it is of use after an interruption.

    `explore` takes the whole pool. To share the pool with other work, call `begin` and then `try_trial`, and pass
    a `show` that reports the progress of the whole.
    """

    def __init__(
        self,
        pool: Pool[Any],
        settings: Settings,
        report: Report,
        bar: ProgressBar,
        memory: Memory | None,
        show: Callable[[str], None] | None = None,
        may_vary: MayVary | None = None,
    ) -> None:
        self._settings = settings
        self._report = report
        self._bar = bar
        self._memory = memory
        self._pool = pool
        self._show = show or self._show_progress
        self._reference_runs = ReferenceRuns(settings, report, memory, self._show, may_vary)
        self._began_at = SYSTEM_CLOCK.monotonic()
        self._lock = threading.RLock()  # It guards the report and the three lists below.
        self.waiting: list[Trial] = []
        self._begun: list[Trial] = []  # They are not in the report yet.
        self._ended: dict[Trial, Result] = {}
        self._undecided: list[Result] = []  # in the search that is resumed
        self._has_begun = False

    def explore(self) -> None:
        """Run trials until the plan or the budget ends. Raises ClusterError if the scenario cannot be explored."""
        try:
            with self._pool:
                self._begin(self._pool)
                with contextlib.suppress(_Enough):
                    self._pool.each(self._work)
        finally:
            self._end()
        self._refuse_empty_pass()

    def begin(self, worker: Worker) -> None:
        """Make the undisturbed runs in one worker, and plan the trials. Raises ClusterError."""
        self._begin(Pool(worker))

    def _begin(self, pool: Pool[Worker]) -> None:
        self._report.seed = self._settings.seed
        said = len(self._report.notes)
        self._reference_runs.learn(pool, lambda: self._settings.budget - self._elapsed_s())
        for note in self._report.notes[said:]:  # The user may want to remove a fixed port, and begin again.
            self._bar.say_once(note)
        self._plan()

    def introduce(self, worker: Worker) -> None:
        """Make an undisturbed run in another worker, which shows what differs between clusters. Raises ClusterError."""
        with contextlib.suppress(_Enough):
            self._reference_runs.add(self._run(worker, "undisturbed run in another cluster", None))

    def _maybe_try_next(self, worker: Worker) -> bool:
        """Run the next trial and confirm what it shows. Several threads may do so at once. Raises ClusterError."""
        trial = None if self._has_enough() else self._take()
        if trial is None:
            return False
        with contextlib.suppress(_Enough):
            result = self.try_trial(worker, trial, lambda: self._findings_like(trial))
            with self._lock:
                self._ended[trial] = result
                self._publish()
        return True

    def _end(self) -> None:
        """Complete the report with the time and with the trials that have not run."""
        self._report.seconds = self._elapsed_s()
        self._report.not_run = [self._story(trial) for trial in (*self._begun, *self.waiting)]
        self._bar.close()

    def _refuse_empty_pass(self) -> None:
        """Raise CommandError if the search could not have found anything, so that it does not seem to have passed."""
        void = [result for result in self._report.results if result.verdict in results.VOID]
        if void and (self._settings.replay or len(void) == len(self._report.results)):
            raise CommandError(f'the fault "{void[0].trial}" {void[0].verdict}, so nothing was tested by it')
        if not self._report.findings and not self.reference.shows_operators_work():
            raise CommandError(
                "nothing was compared: the scenario cleans up all that the operator has written before the explorer "
                "can look at it. Leave the result standing"
            )

    def _elapsed_s(self) -> float:
        return SYSTEM_CLOCK.monotonic() - self._began_at

    def _show_progress(self, activity: str) -> None:
        with self._lock:
            self._bar.show(self._report, self._elapsed_s(), activity)

    @property
    def reference(self) -> Reference:
        return self._reference_runs.reference

    def _story(self, trial: Trial) -> str:
        return story.tell(trial, self.reference.runs[0])

    def _plan(self) -> None:
        settings = self._settings
        steps = len(self.reference.runs[0].steps)
        for trial in settings.replay:
            if max(trial.at, trial.through, trial.back_to) > steps:
                raise CommandError(f'cannot replay "{trial}": the scenario has only {steps} steps')
        trials = list(dict.fromkeys(settings.replay))
        if not trials:
            planned = planning.plan(self.reference, random.Random(settings.seed))
            self._report.notes += planning.gaps(self.reference, planned)
            announcement = clients.announcement(self.reference, self._report.client_flag)
            self._report.notes.append(announcement)
            self._bar.say_once(announcement)  # A sample has a search for each of its scenarios.
            trials = list(filter(settings.wants, planned))
        if not trials:
            raise CommandError(f"none of the faults {', '.join(settings.faults)} can be tried in this scenario")
        self._report.planned += len(trials)
        # A finding stays until its trial has passed, so those trials come first.
        self.waiting = sorted(trials, key=lambda trial: self._report.earlier_finding(trial) is None)
        if self._memory and settings.resume:
            self._resume(self._memory.progress())

    def _resume(self, remembered: Sequence[Result]) -> None:
        """Take over the results of the last search. The trials that have decided nothing there come last."""
        planned = set(self.waiting)
        for result in self._report.still_valid(remembered):
            if result.trial not in planned:
                continue
            self.waiting.remove(result.trial)
            if result.verdict in (*results.VOID, results.UNCONFIRMED):
                self.waiting.append(result.trial)
                self._undecided.append(result)
            else:
                self._report.results.append(result)

    def _work(self, worker: Worker) -> None:
        while self._maybe_try_next(worker):
            if self._has_enough():
                raise _Enough

    def _take(self) -> Trial | None:
        with self._lock:
            if self._has_begun and self._elapsed_s() >= self._settings.budget:
                return None
            while self.waiting:
                trial = self.waiting.pop(0)
                if not self._is_futile(trial):
                    self._has_begun = True
                    self._begun.append(trial)
                    return trial
                self._report.planned -= 1
            return None

    def _results(self) -> list[Result]:
        with self._lock:
            return [*self._report.results, *self._ended.values()]

    def _is_futile(self, trial: Trial) -> bool:
        """Return whether a trial is pointless. A client that has avoided a stale cache once will avoid it again."""
        return any(each.verdict == results.NOT_STALE and each.trial.words == trial.words for each in self._results())

    def _publish(self) -> None:
        """Report the results in the order of the plan, so that the findings do not depend on the workers' speed."""
        report = self._report
        while self._begun and self._begun[0] in self._ended and not self._has_enough():
            result = self._ended.pop(self._begun.pop(0))
            if result.verdict == results.FOUND and self.is_known(result.differences, self._findings_like(result.trial)):
                result = dataclasses.replace(result, verdict=results.AGAIN, recording=None)
            report.results.append(result)
            if result.verdict == results.FOUND:
                self._bar.say(report.announcement(result))
        if self._memory and not self._settings.replay:
            ended = self._results()
            tried = {each.trial for each in ended}
            self._memory.keep_progress([each for each in self._undecided if each.trial not in tried] + ended)

    def _has_enough(self) -> bool:
        return 0 < self._settings.max_findings <= len(self._report.new_findings)

    def _findings_like(self, trial: Trial) -> list[Result]:
        with self._lock:
            findings = [each for each in self._report.findings if isinstance(each.trial, Trial)]
        return [finding for finding in findings if finding.trial.fault.verb == trial.fault.verb]

    def is_known(self, differences: list[Difference], findings: Sequence[Result]) -> bool:
        """Return whether one of the findings has the same symptom."""
        return self._symptom(differences) in [self._symptom(finding.differences) for finding in findings]

    def _symptom(self, differences: list[Difference]) -> set[str]:
        """Return the places of a symptom. If whole objects differ, other fields usually just follow from that."""
        return self.reference.places([difference for difference in differences if not difference.path] or differences)

    def _run(
        self, worker: Worker, activity: str, order: Order | None, slow: Sequence[Recording] = (), is_alone: bool = False
    ) -> Outcome:
        with self._pool.turn(is_alone):
            self._show(activity)
            outcome = worker.run(self._reference_runs.job(order, slow))
        if self._has_enough():  # The run was interrupted for that reason, and its logs are of no interest.
            raise _Enough
        self._reference_runs.check(outcome, is_trial=order is not None)
        return outcome

    def try_trial(self, worker: Worker, trial: Trial, findings: Callable[[], Sequence[Result]]) -> Result:
        """Run a trial, and confirm what it shows unless one of the `findings` has shown it. Raises ClusterError."""
        began_s = self._elapsed_s()
        known = set()
        for finding in findings():
            known |= self.reference.places(finding.differences)
        order = Order(trial, self.reference, known)
        outcome = self._run(worker, str(trial), order)
        differences = outcome.differences if outcome.hit_at else []
        if isinstance(trial, Crash | FailedRequest):
            # A race in an earlier step may end alike in all undisturbed runs. The fault cannot have changed its result.
            run = outcome.recording
            differences = [each for each in differences if not self.reference.was_decided_before(trial.at, each, run)]
        if not differences:
            verdict = outcome.verdict if outcome.hit_at else results.MISSED
        elif self.is_known(differences, findings()):
            verdict = results.AGAIN
        else:
            verdict, differences = self._confirm(worker, order, outcome)
        result = Result(trial, verdict, self._story(trial), self._elapsed_s() - began_s, differences)
        result.hit_at = outcome.hit_at
        result.recording = outcome.recording if verdict == results.FOUND else None
        result.files = {} if verdict in results.GOOD else outcome.files
        return result

    def _among(self, differences: list[Difference], others: list[Difference]) -> list[Difference]:
        places = self.reference.places(others)
        return [each for each in differences if self.reference.places([each]) <= places]

    def _confirm(self, worker: Worker, order: Order, outcome: Outcome) -> tuple[str, list[Difference]]:
        """Keep the differences that another run without the fault lacks, and that another run with it has."""
        noise = self.reference.places(self._noise(worker, order, outcome))
        differences = [each for each in outcome.differences if not self.reference.places([each]) <= noise]
        if not differences:
            return results.PASSED, []
        if self._settings.replay:
            return results.FOUND, differences
        places = self.reference.places(differences)
        known = set() if places.issubset(order.known) else places  # One of the two runs gets all the patience.
        # A scenario can also fail because the others slow it down, or because it shares a file with them.
        is_alone = any(each.subject == SCENARIO for each in differences)
        repetition = Order(order.trial, self.reference, known)
        again = self._run(worker, f"repeating {order.trial}", repetition, is_alone=is_alone)
        repeated = self._among(differences, again.differences) if again.hit_at else []
        return (results.FOUND, repeated) if repeated else (results.UNCONFIRMED, differences)

    def _noise(self, worker: Worker, order: Order, outcome: Outcome) -> list[Difference]:
        """Return the differences that the fault has not caused."""
        activity = "checking without the fault"
        if isinstance(order.trial, SkippedState):  # The scenario may do more than the steps that the explorer sent.
            known = self.reference.places(outcome.differences)
            control = self._run(worker, activity, Order(order.trial, self.reference, known, has_fault=False))
            return self._among(outcome.differences, control.differences)
        if all(each.is_final and each.subject != SCENARIO for each in outcome.differences):
            return []  # No field that varies explains a deletion.
        # The trial was watched for longer, and may have seen a slow timer that every run has.
        self._reference_runs.add(self._run(worker, activity, None, [outcome.recording]))
        moment = outcome.differences[0].moment
        before = order.reference.at(moment).differences(outcome.recording)
        if moment and moment not in self.reference.moments:
            return before
        remaining = self._among(before, self.reference.at(moment).differences(outcome.recording))
        return [each for each in before if each not in remaining]
