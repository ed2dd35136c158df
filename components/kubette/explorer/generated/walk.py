"""Takes the resource through the steps of one scenario, and looks at the cluster after each."""

import contextlib
import dataclasses
import json
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.client import resources
from kubette.cluster.errors import CommandError
from kubette.explorer.decisions.activity import LOOP_WINDOW_S, Activity
from kubette.explorer.decisions.settings import Settings
from kubette.explorer.generated import checks, scenario, signs, stops
from kubette.explorer.generated.sample import Subject
from kubette.explorer.generated.scenario import SAMPLE, SECOND, Step, Version
from kubette.explorer.generated.stops import Stop
from kubette.explorer.running import known_secrets
from kubette.explorer.running.baseline import Baseline
from kubette.explorer.running.logs import Logs, Output
from kubette.explorer.running.observer import Observer
from kubette.explorer.running.run import Run
from kubette.explorer.running.workers import LocalWorker
from kubette.library.api import LOST, WRITE_SILENCE_S, Api, is_passing
from kubette.library.cluster import Cluster
from kubette.library.programs import Started
from kubette.stdx import polling
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.chaos.targets import with_descendants

RIGHT_QUIET_S = 0.7  # A state that is right needs only this much quiet.
WEBHOOK_WAIT_S = 30.0  # An operator's webhook is unavailable while the operator starts.
FIRST_START_WAIT_S = 30.0
START_WAIT_S = 120.0
READ_LOGS_S = 5.0
PATIENCES_MAX = 3  # A step ends after this many times the patience, even if the cluster is still busy.
LOG = "operator.log"
MERGE_PATCH = "application/merge-patch+json"


class WebhookCrashError(Exception):
    """A webhook works for other requests, but has crashed on this one. The message follows "the operator"."""


class Wait(NamedTuple):
    """A step ends after `quiet_s` without a change, or after `right_quiet_s` if the state `is_right`."""

    quiet_s: float
    is_right: Callable[[Stop], bool] = lambda _: False
    right_quiet_s: float = RIGHT_QUIET_S


class _Watched(Run):
    """A run whose observer belongs to the caller, who both performs the steps and waits for their effects."""

    observer: Observer
    logs: Logs

    def _attach(self, cluster: Cluster, programs: Sequence[Started]) -> None:
        self.cluster = cluster
        self._record(cluster)
        self.observer = Observer(cluster.cluster_dir, self._settings.client, None)
        self.recording = self.observer.recording
        self.logs = Logs(cluster, self.observer)
        self._start(programs, self.observer)


class SampleWorker:
    """A worker whose cluster returns to the same state before each walk.

    Once `cancelled` is set, every walk raises InterruptedError.
    """

    def __init__(self, cluster: Cluster, programs: list[Started], subject: Subject, settings: Settings) -> None:
        self.cluster = cluster
        self.baseline = Baseline(cluster, programs)
        self.subject = subject
        self.operators: Sequence[str] = ()  # the clients that write, once they are known
        self.cancelled = threading.Event()
        self._is_watcher: bool | None = None  # The first walk finds out.
        self._programs = [*programs]
        self._settings = settings
        self._performing: LocalWorker | None = None

    def performing(self, perform: Callable[["SampleWorker", Run], None]) -> LocalWorker:
        """Return this worker as a `FaultSearch` needs it, with one scenario to perform."""
        self._performing = LocalWorker(lambda run: perform(self, run))
        return self._performing

    def interrupt(self) -> None:
        self.cancelled.set()
        if self._performing is not None:
            self._performing.interrupt()

    def ports(self) -> set[int]:
        """Return the ports on which the spawned programs listen now."""
        import psutil

        found: set[int] = set()
        for pid in with_descendants([program.process.pid for program in self._programs]):
            with contextlib.suppress(psutil.Error):
                sockets = psutil.Process(pid).net_connections("tcp")
                found.update(each.laddr.port for each in sockets if each.status == psutil.CONN_LISTEN)
        return found

    @contextlib.contextmanager
    def walk(self) -> Iterator["Walk"]:
        if self.cancelled.is_set():
            raise InterruptedError
        with _Watched(self._settings) as run:
            self.baseline.enter(run)
            run.observer.cancelled = self.cancelled
            self._wait_for_operator(run.observer)
            run.logs.note_start(self.operators)
            yield Walk(run.observer, self.subject, run.logs, self._settings)

    def _wait_for_operator(self, observer: Observer) -> None:
        """Wait until the operator watches the resource.

        One that starts late would see only the last version, or none.
        """

        def is_watching() -> bool:
            return any(resource == self.subject.resource.resource for client, resource in observer.watches if client)

        def has_failed() -> bool:
            return any(program.process.poll() is not None for program in self._programs)

        limit_s = max(START_WAIT_S, self._settings.patience)
        if self._is_watcher is None:  # Some operators poll, and some never start.
            has_ended = observer.until(lambda: is_watching() or has_failed(), FIRST_START_WAIT_S)
            if is_watching() or not has_ended:
                self._is_watcher = is_watching()
        elif self._is_watcher and not observer.until(is_watching, limit_s):
            raise CommandError(f"the operator has not come back to work within {limit_s:.0f} s")


class Walk:
    """One run of a scenario, which the caller makes up step by step. `stop` is what was seen last."""

    def __init__(
        self,
        observer: Observer,
        subject: Subject,
        logs: Logs,
        settings: Settings,
    ) -> None:
        self.api = observer.api
        self.recording = observer.recording
        self._log = ""
        self._headings: list[tuple[float, str]] = []
        self._observer = observer
        self._subject = subject
        self._logs = logs
        self._settings = settings
        self._warnings: list[str] = []  # from the events of the present step
        self._read_at = SYSTEM_CLOCK.host_wall()
        self._events: set[tuple[str, str]] = set()
        observer.until(lambda: True)
        self.stop = Stop(None, self.recording, preexisting={each.label for each in self.recording.objects.values()})
        self._activity = Activity(self.recording, SYSTEM_CLOCK.host_wall())
        self._judged = (-1, False)  # the number of changes at the last judgement, and whether the state was right
        self._new_events()

    def take(self, step: Step, wait: Wait) -> Stop:
        """Take one step, and wait for what the operator makes of it. Raises ApiError if the API refuses the step.

        If a webhook crashes, the stop has that crash, and the resource stays as it was.
        """
        began_at = SYSTEM_CLOCK.host_wall()
        heading = signs.HEADING + scenario.step_text(step)
        self._log += f"{heading}\n"
        crash = None
        try:
            self._send(step)
        except WebhookCrashError as error:
            crash = str(error)
        self._activity = Activity(self.recording, began_at)
        self._activity.stir(SYSTEM_CLOCK.host_wall())  # The request may have waited for a webhook.
        previous = self.stop if self._headings else None
        self.stop = Stop(step, self.recording, preexisting=self.stop.preexisting, crash=crash, previous=previous)
        self._warnings = []
        self._headings.append((began_at, heading))
        return self.linger(wait)

    def dry_run(self, version: Version) -> Object:
        """Return what the API would store of a version. Raises ApiError or WebhookCrashError."""
        return self._send(version, is_dry_run=True)

    def _send(self, step: Step, is_dry_run: bool = False) -> Object:
        present = self.stop.step
        try:
            return _send_once(self.api, self._subject, present, step, is_dry_run)
        except ApiError as error:
            if not is_passing(error) and "panic" not in error.message:
                raise
        # The operator may only be starting. Once a harmless request passes, another failure is due to this step.
        send(self.api, self._subject, present, present or SAMPLE, is_dry_run=True)
        self._read_log()
        try:
            return _send_once(self.api, self._subject, present, step, is_dry_run)
        except ApiError as error:
            if "webhook" in error.message and (
                crash := signs.webhook_crash(error.code, error.message, self._read_log())
            ):
                raise WebhookCrashError(crash) from error
            raise

    def _read_log(self) -> str:
        log = "".join(output.text for output in self._logs.read())
        self._log += log
        return log

    def linger(self, wait: Wait) -> Stop:
        """Go on waiting for the effects of the last step."""
        self._judged = (-1, False)
        is_at_rest = self._observer.until(lambda: self._is_over(wait), PATIENCES_MAX * self._settings.patience)
        self._read_outputs()
        self._warnings += filter(None, map(signs.event_complaint, self._new_events()))
        status = self._status()
        complaints = list(signs.status_complaints(status))
        self.stop = dataclasses.replace(
            self._look(),
            said=[*self._warnings, *complaints],
            remarks=list(signs.status_remarks(status)),
            is_at_rest=is_at_rest,
            warnings=[each for each in self._warnings if each not in complaints],
        )
        return self.stop

    def files(self) -> dict[str, str]:
        """Return the operator's log, its writes and the warning events so far, by names for their files."""
        lines = [*self._headings, *((each.at, str(each)) for each in self.recording.writes())]
        lines += [(each.at, f"{each} failed with {each.code}") for each in self.recording.requests if each.is_refused]
        return {LOG: self._log, "writes.txt": "".join(f"{text}\n" for _, text in sorted(lines)), **self._logs.events()}

    def _look(self) -> Stop:
        recording = checks.snapshot(self.recording)
        stop = dataclasses.replace(self.stop, recording=recording, changed=set(self._activity.changed), is_at_rest=True)
        failing = {each.base for each in stops.lasting_failures(stop.requests)}
        return dataclasses.replace(stop, failing=failing, loops=self._activity.loops())

    def _is_over(self, wait: Wait) -> bool:
        quiet_s = self._activity.quiet_s()
        if self.recording.ended_at - self._read_at >= READ_LOGS_S:
            self._read_outputs()
        if self.stop.crash and quiet_s >= RIGHT_QUIET_S:  # Waiting longer cannot undo a crash.
            return True
        if quiet_s < min(wait.right_quiet_s, wait.quiet_s):
            return False
        if wait.quiet_s and self._activity.may_loop():  # It may be only a burst.
            return quiet_s >= max(wait.quiet_s, LOOP_WINDOW_S)
        changes = len(self.recording.changes)
        if self._judged[0] != changes:
            self._judged = (changes, wait.is_right(self._look()))
        return self._judged[1] or quiet_s >= wait.quiet_s

    def _read_outputs(self) -> None:
        self._read_at = self.recording.ended_at
        outputs = self._logs.read()
        log = "".join(output.text for output in outputs)
        self._log += log
        crash = self.stop.crash or next(filter(None, map(crash_in, outputs)), None)
        self.stop = dataclasses.replace(self.stop, logged=[*self.stop.logged, *signs.logged_errors(log)], crash=crash)

    def _status(self) -> object:
        with contextlib.suppress(ApiError, TimeoutError):  # It is deleted, or its conversion webhook has crashed.
            return self.api.get(self._subject.path, timeout_s=0).get("status")
        return None

    def _new_events(self) -> list[Object]:
        selector = f"involvedObject.kind={self._subject.resource.kind},involvedObject.name={self._subject.name}"
        events = self.api.get(resources.EVENTS.path(), {"fieldSelector": selector})["items"]
        by_version = {(each["metadata"]["uid"], each["metadata"]["resourceVersion"]): each for each in events}
        new = [event for version, event in by_version.items() if version not in self._events]
        self._events.update(by_version)
        return new


def crash_in(output: Output) -> str | None:
    """Say how the operator has crashed, if it has."""
    if panic := signs.panic(output.text):
        return f"panics: {panic}"
    if output.exit_code is None:
        return None
    return f"exits with code {output.exit_code}: {signs.cause_of_exit(output.preceding + output.text)}"


def send(
    api: Api, subject: Subject, previous: Step, step: Step, is_dry_run: bool = False, silence_s: float = WRITE_SILENCE_S
) -> Object:
    """Make the write that leads from one step to the next. Raises ApiError if it is refused, or else CommandError."""
    for _ in polling.Attempts(WEBHOOK_WAIT_S):
        try:
            return _send_once(api, subject, previous, step, is_dry_run, silence_s)
        except ApiError as error:
            if not is_passing(error):
                raise
            failure = error
    raise failure


def _send_once(
    api: Api, subject: Subject, previous: Step, step: Step, is_dry_run: bool, silence_s: float = WRITE_SILENCE_S
) -> Object:
    method, target, body = request(subject, previous, step)
    # The operator may copy a value that we have made up into a Secret, but a replay needs it.
    known_secrets.values().allow(scenario.step_text(step))
    if step is not None:  # A misspelt field must not just vanish.
        target += f"?fieldValidation=Strict{'&dryRun=All' if is_dry_run else ''}"
    content_type = MERGE_PATCH if method == "PATCH" else "application/json"
    try:
        return api.write(method, target, json.dumps(body).encode(), content_type, silence_s)
    except LOST as error:
        raise CommandError(f"cannot reach the API of the cluster's fork: {error}") from None


def request(subject: Subject, previous: Step, step: Step) -> tuple[str, str, Object]:
    """Return the method, the path and the body of the write that leads from one step to the next."""
    if step is None:
        return "DELETE", subject.path, {}
    manifest = scenario.edited(subject.manifest, step)
    if previous is None or step == SECOND:
        return "POST", subject.resource.path(subject.namespace), manifest
    return "PATCH", subject.path, scenario.merge_patch(scenario.edited(subject.manifest, previous), manifest)
