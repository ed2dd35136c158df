"""One run of a scenario, with or without a fault."""

import concurrent.futures
import contextlib
import os
import signal
import threading
from collections.abc import Sequence
from typing import Self

from kubette.cluster import fault_journal
from kubette.cluster.errors import ClusterError
from kubette.explorer.decisions import results
from kubette.explorer.decisions.recording import Recording
from kubette.explorer.decisions.reference import Difference
from kubette.explorer.decisions.settings import Settings
from kubette.explorer.running import known_secrets
from kubette.explorer.running.director import Director, Progress
from kubette.explorer.running.logs import Logs
from kubette.explorer.running.observer import Observer, wait_for_rest
from kubette.explorer.running.orders import Order, Outcome
from kubette.library import identity
from kubette.library.cluster import Cluster
from kubette.library.programs import Started
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.chaos import daemon_client
from kubette.tools.chaos.clients import calls

START_WAIT_S = 10.0
STARTED_QUIET_S = 0.3
OUTPUT = "output.txt"
DIFFERENCES = "differences.txt"
_INTERRUPT = signal.SIGRTMIN + 1


class Abandoned(BaseException):
    """Ends a scenario whose run has been judged without it. A scenario's own handlers do not catch it."""


class Run:
    """One run. Whoever performs the scenario calls `attach` before it and `finish` after it.

    A run may be judged while its scenario still waits. `is_judged` is then set, and a scenario in the main thread gets
    the `interruption`. The performer puts the scenario's own output into `files`.
    """

    def __init__(self, settings: Settings, order: Order | None = None, probation_s: float = 0.0) -> None:
        self.order = order
        self.cluster: Cluster | None = None
        self.scenario = Progress()
        self.recording = Recording()
        self.differences: list[Difference] = []
        self.hit_at = 0.0
        self.verdict = results.PASSED
        self.files: dict[str, str] = {}
        self.is_judged = threading.Event()
        self.interruption: type[BaseException] | None = Abandoned
        self.error: Exception | None = None  # the explorer's own error, not the scenario's
        self._settings = settings
        self._probation_s = probation_s
        self._stack = contextlib.ExitStack()
        self._watching: concurrent.futures.Future[None] | None = None
        self._observer: Observer | None = None
        self._is_cancelled = False

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.scenario.over.set()
        with contextlib.suppress(ClusterError):  # What has cut the run short matters more.
            self._stack.close()

    @property
    def is_decisive(self) -> bool:
        """Return whether a failure without a fault ends the search. Otherwise the search tries another way."""
        return not self._probation_s and not self.recording.has_given_up

    def attach(self, cluster: Cluster, programs: Sequence[Started] = ()) -> None:
        """Begin to record, and start the `programs` that were stopped for this. Raises ClusterError."""
        try:
            self._attach(cluster, programs)
        except ClusterError as error:
            self.error = error
            raise

    def _attach(self, cluster: Cluster, programs: Sequence[Started]) -> None:
        self.cluster = cluster
        order = self.order
        self._record(cluster)
        observer = Observer(cluster.cluster_dir, self._settings.client, order.reference if order else None)
        self.recording = observer.recording
        logs = Logs(cluster, observer)
        director = None
        if order:
            director = Director(order, self._settings, cluster.chaos, observer, self.scenario, logs.before_deletion)
            self._stack.callback(_heal, director)
            director.prepare()
        self._start(programs, observer)

        if threading.current_thread() is not threading.main_thread():
            self.interruption = None
        if self.interruption:
            self._stack.callback(signal.signal, _INTERRUPT, signal.signal(_INTERRUPT, self._abandon))
        thread = self._stack.enter_context(concurrent.futures.ThreadPoolExecutor(1))
        self._stack.callback(observer.cancelled.set)
        self._observer = observer
        if self._is_cancelled:
            observer.cancelled.set()
        self._watching = thread.submit(self._watch, observer, director, logs)

    def _record(self, cluster: Cluster) -> None:
        cluster_dir = cluster.cluster_dir
        kubeconfig = fault_journal.folder(cluster_dir) / "scenario.kubeconfig"
        identity.write_kubeconfig(cluster_dir, calls.SCENARIO, cluster.kubeconfig, kubeconfig)
        self._stack.enter_context(cluster._explored(kubeconfig))  # noqa: SLF001
        self._stack.callback(daemon_client.call, cluster_dir, "EndRecording")
        daemon_client.call(
            cluster_dir,
            "Record",
            pid=os.getpid(),
            clients=self._settings.client,
            pause_at=self.order.trial.at if self.order else 0,
            holds_deletions=self._settings.holds_deletions,
        )

    def _start(self, programs: Sequence[Started], observer: Observer) -> None:
        for program in programs:
            if client := observer.recording.client_among([program.target]):
                observer.note_restart(client, SYSTEM_CLOCK.host_wall())
            program.restart()

        def have_started() -> bool:
            have_called = observer.recording.senders.issuperset(program.target for program in programs)
            return have_called and not observer.absent() and observer.quiet_s() >= STARTED_QUIET_S

        if programs:
            observer.until(have_started, max(START_WAIT_S, self._settings.settle))
            observer.forget_absent()  # Not every program is a client of the API.

    def cancel(self) -> None:
        """End the run early, with an error. Any thread may call this."""
        self._is_cancelled = True
        if self._observer is not None:
            self._observer.cancelled.set()

    def _watch(self, observer: Observer, director: Director | None, logs: Logs) -> None:
        is_wrong = True
        try:
            if director:
                self.differences = director.direct()
                self.hit_at = director.hit_at
                self.verdict = director.verdict
                if director.inconclusive:
                    self.files[DIFFERENCES] = "".join(f"{each}\n" for each in director.inconclusive)
            else:
                self._watch_undisturbed(observer, logs)
            is_wrong = bool(self.differences or self.scenario.failure)
        finally:
            if is_wrong and not observer.cancelled.is_set():
                self.files |= logs.files()
            self.is_judged.set()
            if self.interruption and not self.scenario.over.is_set():
                signal.pthread_kill(threading.main_thread().ident or 0, _INTERRUPT)

    def _watch_undisturbed(self, observer: Observer, logs: Logs) -> None:
        run = observer.recording
        limit_s = self._probation_s or max(self._settings.budget, Settings().budget)

        def is_waiting() -> bool:
            if self._probation_s and (program := logs.program_without_port()):
                raise ClusterError(f"{program} listens on a fixed port")
            return run.held is not None or self.scenario.over.is_set()

        while observer.until(is_waiting, run.began_at + limit_s - SYSTEM_CLOCK.host_wall()):
            step = run.held
            if step is None:
                if not self.scenario.failure:
                    wait_for_rest(observer, self._settings)
                return
            if moment := run.moment_before(step):
                wait_for_rest(observer, self._settings)
                run.keep(moment)
            logs.before_deletion()
            if run.held is step:  # Its client may have given up, and sent another.
                observer.let_pass()
        raise ClusterError(f"the scenario does not finish within {limit_s:.0f} s, even without a fault")

    def _abandon(self, *_: object) -> None:
        if self.interruption and not self.scenario.over.is_set():
            assert self.cluster is not None, "only an attached run is interrupted"
            with contextlib.suppress(ClusterError):  # The scenario may clean up, and those writes must not be held.
                daemon_client.call(self.cluster.cluster_dir, "EndRecording")
            raise self.interruption

    def finish(self, failure: str) -> None:
        """Wait for the verdict. `failure` says why the scenario has failed, if it has."""
        if not self.is_judged.is_set():  # Otherwise it has only been interrupted.
            self.scenario.failure = failure
        self.scenario.ended_at = SYSTEM_CLOCK.host_wall()
        self.scenario.over.set()
        try:
            with self._stack:
                if self._watching is not None:
                    self._watching.result()
        except (ClusterError, OSError) as error:
            self.error = self.error or error

    def outcome(self) -> Outcome:
        mask = known_secrets.mask()
        error = mask.hide(str(self.error) or "it was interrupted") if self.error else ""
        failure = mask.hide(self.scenario.failure)
        files = self.files if self.differences or failure or error or DIFFERENCES in self.files else {}
        has_begun = self.cluster is not None
        return Outcome(self.recording, self.differences, self.hit_at, self.verdict, failure, error, has_begun, files)


def _heal(director: Director) -> None:
    with contextlib.suppress(ClusterError):  # A client that does not come back is a finding, and no error of ours.
        director.heal()
