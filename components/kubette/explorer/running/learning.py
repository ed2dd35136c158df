"""Makes the undisturbed runs of a search, and finds out on the way whether the scenario can run beside itself."""

import dataclasses
import random
import threading
from collections.abc import Callable, Sequence

from kubette.cluster.errors import CommandError
from kubette.explorer.decisions import clients, planning
from kubette.explorer.decisions.recording import Recording
from kubette.explorer.decisions.reference import MayVary, Reference
from kubette.explorer.decisions.results import Report
from kubette.explorer.decisions.settings import Settings
from kubette.explorer.running.memory import Memory
from kubette.explorer.running.orders import Job, Order, Outcome
from kubette.explorer.running.pool import Pool, default_count
from kubette.explorer.running.workers import Worker

WORTH_WORKERS_S = 90.0  # A shorter search would be over before more clusters have paid for their boots.
PROBATION_FACTOR = 4  # A run may take this many times as long beside others, and the seconds below.
PROBATION_S = 60.0


class NoOperatorError(CommandError):
    """The scenario has no client that could be disturbed."""


class ReferenceRuns:
    """Owns the reference, and the `settings` as the runs have corrected them. `show` reports an activity."""

    def __init__(
        self,
        settings: Settings,
        report: Report,
        memory: Memory | None,
        show: Callable[[str], None],
        may_vary: MayVary | None,
    ) -> None:
        self.settings = settings
        self._may_vary = may_vary
        self._report = report
        self._memory = memory
        self._show = show
        self._runs: list[Recording] = []
        self._lock = threading.Lock()

    @property
    def reference(self) -> Reference:
        assert self._report.reference is not None, "an undisturbed run comes first"
        return self._report.reference

    def job(self, order: Order | None = None, slow: Sequence[Recording] = ()) -> Job:
        """Return a job whose time to settle allows for the pauses in the undisturbed runs, and in the `slow` ones."""
        settle_s = self.settings.settle_after([*self._runs, *slow])
        return Job(dataclasses.replace(self.settings, settle=settle_s), order)

    def add(self, outcome: Outcome) -> None:
        """Learn from one more undisturbed run. Raises CommandError if it has failed."""
        self.check(outcome, is_trial=False)
        self._extend([outcome.recording])

    def check(self, outcome: Outcome, is_trial: bool) -> None:
        """Raise CommandError if a run has gone wrong through no fault of ours, and keep its logs for the report."""
        if outcome.error:
            problem = f"cannot explore: {outcome.error}"
        elif outcome.failure and not (is_trial and outcome.has_begun):
            problem = f"the scenario fails without any fault: {outcome.failure}"
        else:
            return
        self._report.files = self._report.files or outcome.files
        raise CommandError(problem)

    def _extend(self, runs: Sequence[Recording]) -> None:
        with self._lock:
            self._runs = [*self._runs, *runs]
            self._report.reference = Reference(self._runs, self.settings.settle, self._may_vary)

    def learn(self, pool: Pool[Worker], remaining_s: Callable[[], float]) -> None:
        """Make the runs that the plan needs. `remaining_s` returns what is left of the budget."""
        self._run_first(pool)
        self._require_operator(any(self._runs[0].writes()))
        has_recalled = self._maybe_recall()
        if self._is_worth_workers(remaining_s()):
            self._try_workers(pool)
        while len(self._runs) < self.settings.runs:
            self._show(f"undisturbed run {len(self._runs) + 1} of {self.settings.runs}")
            self.add(pool.first.run(self.job()))
        # A replay records only one client, so its runs would be of no use to the next search.
        if self._memory and not (has_recalled and self.settings.replay):
            self._memory.keep_runs(self._runs)
        if not self.settings.client and (patterns := clients.varying_operators(self.reference)):
            self.settings = dataclasses.replace(self.settings, client=patterns)
            runs = [run.of_clients(patterns) for run in self._runs]
            self._runs = []
            self._extend(runs)
        self._require_operator(bool(clients.operators(self.reference)))

    def _run_first(self, pool: Pool[Worker]) -> None:
        self._show(f"undisturbed run 1 of {self.settings.runs}")
        outcome = pool.first.run(self.job())
        if outcome.recording.has_given_up:
            self._report.notes.append(
                "The scenario does not wait for a deletion that is held, so the state before it is not compared."
            )
            self.settings = dataclasses.replace(self.settings, holds_deletions=False)
            outcome = pool.first.run(self.job())
        self.add(outcome)

    def _require_operator(self, has_written: bool) -> None:
        if has_written:
            return
        if self.settings.client:
            cause = f"{' or '.join(self.settings.client)} has not written in every run"
        else:
            cause = (
                "no pod, no spawned program and no controller inside the scenario has written in every run. "
                "Start the operator in a pod, with --spawn, or with cluster.spawn()"
            )
        raise NoOperatorError(f"there is no operator to disturb: {cause}")

    def _maybe_recall(self) -> bool:
        """Use the runs of an earlier call. The operator may have changed since, which the new run would show."""
        wanted = tuple(self.settings.client)
        kept = self._memory.runs() if self._memory else []
        if not kept or tuple(kept[0].clients) not in ((), wanted):
            return False
        if wanted:
            kept = [run.of_clients(wanted) for run in kept]
        if not Reference(kept, self.settings.settle, self._may_vary).agrees_with(self._runs[0]):
            return False
        self._extend(kept)
        return True

    def _is_worth_workers(self, remaining_s: float) -> bool:
        if self.settings.jobs or self.settings.replay:
            return self.settings.jobs > 1
        trials = [each for each in planning.plan(self.reference, random.Random()) if self.settings.wants(each)]
        return min(remaining_s, len(trials) * self._runs[0].seconds) > WORTH_WORKERS_S

    def _try_workers(self, pool: Pool[Worker]) -> None:
        """Make an undisturbed run in every worker at once. That also shows which fields differ between the clusters."""
        pool.widen(self.settings.jobs or default_count())
        if len(pool) == 1:
            return
        self._show(f"undisturbed runs in {len(pool)} clusters at once")
        probation_s = PROBATION_S + PROBATION_FACTOR * self._runs[0].seconds
        job = dataclasses.replace(self.job(), probation_s=probation_s)

        def run(worker: Worker) -> Recording:
            outcome = worker.run(job)
            if cause := outcome.error or outcome.failure:
                raise CommandError(cause)
            return outcome.recording

        try:
            self._extend(pool.each(run))
            if pool.failures:
                raise CommandError(pool.failures[0])
        except CommandError as error:
            pool.narrow()
            self._report.notes.append(f"The trials run one at a time, because several at once have failed: {error}.")
