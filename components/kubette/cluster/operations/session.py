"""Runs operations under a cluster's lock, and deals with those that were interrupted.

A command that fails or gets Ctrl-C rolls its own operation back, unless that is committed. A later command finishes
what is committed, and also what it could not roll back without a loss. It rolls back everything else. So only
`abandon` can destroy what a user has made since the interruption, and it asks first.
"""

import contextlib
import contextvars
import dataclasses
import os
import signal
from collections.abc import Callable, Iterator

from kubette.cluster import causes
from kubette.cluster.errors import ClusterError, CommandError, PhaseError
from kubette.cluster.operations import journal, report
from kubette.cluster.operations.lock import Lock
from kubette.cluster.operations.operation import Needs, Operation, resumed
from kubette.cluster.progress import Progress
from kubette.machines import layout, spec
from kubette.machines.formats import migration
from kubette.machines.host import ownership
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.printable import prefixed

API_TIMEOUT_S = 60.0

# Operations call each other, and a process that took its own lock again would wait for ever.
_OPEN: contextvars.ContextVar[tuple["Session", ...]] = contextvars.ContextVar("sessions", default=())


class NoClusterError(spec.SpecError):
    """There is no directory of kubette's under this name."""


@dataclasses.dataclass(eq=False)
class _Slot:
    """An entry of the journal, and whether this session is working on it."""

    entry: journal.Entry
    is_active: bool = False


class Session:
    """A process's turn to work on a cluster. Get one from `locked` or `recovered`."""

    def __init__(self, cluster_dir: layout.Layout, progress: Progress, lock: Lock) -> None:
        self.cluster_dir = cluster_dir
        self.lock = lock
        self.finished: list[Operation] = []  # These two hold the interrupted operations that it has dealt with.
        self.rolled_back: list[Operation] = []
        self._progress = progress
        self._slots = [_Slot(entry) for entry in journal.read(cluster_dir)]

    @property
    def interrupted(self) -> list[journal.Entry]:
        return [slot.entry for slot in self._slots if not slot.is_active]

    def run(self, operation: Operation) -> None:
        """Carry out a new operation."""
        steps = tuple(operation.steps())
        entry = journal.Entry(operation.kind(), operation.command(), steps=steps, started=SYSTEM_CLOCK.host_wall())
        slot = _Slot(entry, is_active=True)
        self._slots.append(slot)
        try:
            self._finish(slot, operation)
        except KeyboardInterrupt:
            self._after_failure(slot, operation)
            raise
        except Exception as error:
            explained = self._explained(operation.explain(error))
            self._after_failure(slot, operation)
            raise explained from explained.__cause__
        finally:
            slot.is_active = False

    def recover(self, available: Needs = Needs.API) -> None:
        """Finish or roll back the interrupted operations for which enough of the cluster is `available`."""
        for slot in self._each_interrupted():
            with self._taken_over(slot, f"{self._typed('abandon')} gives it up") as operation:
                needs = operation.undo_needs() if slot.entry.is_undoing else operation.needs()
                if not self._provide(needs, available):
                    continue
                if not slot.entry.is_undoing and (operation.is_committed() or operation.loss()):
                    self._progress.say(f"Finishing {slot.entry}, which was interrupted ...")
                    self._finish(slot, operation)
                    self.finished.append(operation)
                else:
                    self._progress.say(f"Rolling back {slot.entry}, which was interrupted ...")
                    self._undo(slot, operation)
                    self.rolled_back.append(operation)

    def recover_or_warn(self, available: Needs = Needs.API) -> None:
        """Recover, but only warn of a failure. A stuck operation must not block a start, a stop or a deletion."""
        try:
            self.recover(available)
        except ClusterError as error:
            self._progress.warn(str(error))

    def abandon(self, confirm: Callable[[str], bool]) -> bool:
        """Roll back the interrupted operations, also committed ones. Return false if `confirm` refuses a loss."""
        advice = f"{self._typed('abandon --force')} forgets it, and leaves the cluster as it is"
        for slot in self._each_interrupted():
            with self._taken_over(slot, advice) as operation:
                is_possible = self._provide(operation.undo_needs(), Needs.API)
                loss = "" if slot.entry.is_undoing else operation.loss()
                if loss and not confirm(f"rolling back {slot.entry} loses {loss}"):
                    return False
                self._record(slot, operation, operation.done, is_undoing=True)
                if is_possible:
                    self._undo(slot, operation)
                    self._progress.say(f"Rolled back {slot.entry}.")
                else:
                    self._progress.say(f"The next {self._typed('up')} rolls back {slot.entry}.")
        return True

    def forget(self) -> None:
        """Take the interrupted operations out of the journal, and change nothing else."""
        for slot in self._each_interrupted():
            migration.run(self.cluster_dir)
            self._drop(slot)
            self._progress.say(f"Forgot {slot.entry}. {self._typed('doctor')} shows what it has left behind.")

    def _each_interrupted(self) -> Iterator[_Slot]:
        """Yield the newest first. Dealing with one may settle older ones, or remove the whole cluster."""
        for slot in self._slots[::-1]:
            if slot in self._slots and not slot.is_active:
                yield slot

    @contextlib.contextmanager
    def _taken_over(self, slot: _Slot, advice: str) -> Iterator[Operation]:
        slot.is_active = True
        try:
            yield resumed(slot.entry, self.cluster_dir, self._progress)
        except (ClusterError, OSError) as error:
            message = f"cannot finish or roll back {slot.entry}: {self._explained(error)}; {advice}"
            if isinstance(error, PhaseError):
                raise PhaseError(error.component, message, error.tail) from error
            raise CommandError(message) from error
        finally:
            slot.is_active = False

    def _provide(self, needs: Needs, available: Needs) -> bool:
        """Return whether the cluster can meet the need, and wait until it does."""
        if needs > (available if self.cluster_dir.is_running() else Needs.DISKS):
            return False
        if needs is Needs.API and not self.cluster_dir.load().by_hand:
            from kubette.cluster.access import admin_kubeconfig
            from kubette.cluster.provision import readiness

            kubeconfig = admin_kubeconfig.of_cluster(self.cluster_dir, self.cluster_dir.load())
            if failure := readiness.wait_api(kubeconfig, API_TIMEOUT_S):
                raise CommandError(f"the API does not respond: {failure}")
        return True

    def _migrate_for(self, operation: Operation) -> None:
        if not operation.works_in_any_format:
            migration.run(self.cluster_dir)

    def _finish(self, slot: _Slot, operation: Operation) -> None:
        self._migrate_for(operation)
        done = operation.done
        for name, step in operation.steps().items():
            if name not in done:
                self._record(slot, operation, done)
                step()
                done = (*done, name)
        with _journal_errors(operation):
            self._drop(slot)

    def _undo(self, slot: _Slot, operation: Operation) -> None:
        self._migrate_for(operation)
        with contextlib.suppress(OSError):  # A rollback goes ahead on a full disk, where it often frees space.
            self._record(slot, operation, operation.done, is_undoing=True)
        with self._progress.phase(operation.undo_title) if operation.undo_title else contextlib.nullcontext():
            operation.undo()
        with contextlib.suppress(OSError):  # The next command would merely repeat the rollback.
            self._drop(slot)

    def _after_failure(self, slot: _Slot, operation: Operation) -> None:
        if slot not in self._slots:  # It is complete.
            return
        if not slot.entry.pid:  # It was never recorded, so it has not begun.
            self._slots.remove(slot)
            return
        handler = signal.signal(signal.SIGINT, signal.SIG_IGN)  # Users press Ctrl-C more than once.
        try:
            if not operation.is_committed():
                self._undo(slot, operation)
        except (ClusterError, OSError) as error:
            self._progress.warn(prefixed(f"cannot roll back {slot.entry}: ", str(self._explained(error))))
        finally:
            signal.signal(signal.SIGINT, handler)
        if slot in self._slots:
            self._progress.say(f"note: {slot.entry} is unfinished; {report.remedy(self.cluster_dir)}.")

    def _record(self, slot: _Slot, operation: Operation, done: tuple[str, ...], is_undoing: bool = False) -> None:
        entry = dataclasses.replace(
            slot.entry, arguments=operation.arguments(), done=done, is_undoing=is_undoing, pid=os.getpid()
        )
        with _journal_errors(operation):
            journal.write(self.cluster_dir, [entry if other is slot else other.entry for other in self._slots])
        # A step counts only now, so that this process decides as a later one would.
        slot.entry = entry
        operation.done = done

    def _drop(self, slot: _Slot) -> None:
        self._slots.remove(slot)
        if self.lock.is_valid():
            journal.write(self.cluster_dir, [other.entry for other in self._slots])
        else:
            self._slots.clear()  # The journal has gone with the cluster.

    def _explained(self, error: Exception) -> Exception:
        return causes.explain(error, self.cluster_dir.root)

    def _typed(self, words: str) -> str:
        return report.typed(self.cluster_dir, words)


def _journal_errors(operation: Operation) -> contextlib.AbstractContextManager[None]:
    return contextlib.suppress(OSError) if operation.works_without_journal else contextlib.nullcontext()


@contextlib.contextmanager
def locked(cluster_dir: layout.Layout, progress: Progress, *, claim: bool = False) -> Iterator[Session]:
    """Wait for the cluster's lock. `claim` makes its directory if there is none; otherwise that is a NoClusterError."""
    for session in _OPEN.get():
        if session.cluster_dir == cluster_dir and session.lock.is_valid():
            yield session
            return
    with contextlib.ExitStack() as stack:
        lock = _acquire(cluster_dir, progress, claim)
        stack.callback(lock.release)
        cluster_dir.check_format()
        session = Session(cluster_dir, progress, lock)
        stack.callback(_OPEN.reset, _OPEN.set((*_OPEN.get(), session)))
        yield session


@contextlib.contextmanager
def recovered(cluster_dir: layout.Layout, progress: Progress, *, claim: bool = False) -> Iterator[Session]:
    """Like `locked`, but deal with interrupted operations first. A stopped cluster keeps those that need it to run."""
    while True:
        with locked(cluster_dir, progress, claim=claim) as session:
            session.recover()
            if session.lock.is_valid():  # Otherwise the recovery has removed the cluster.
                yield session
                return


def _acquire(cluster_dir: layout.Layout, progress: Progress, claim: bool) -> Lock:
    while True:
        if not ownership.is_ours(cluster_dir.root):
            if not claim:
                raise NoClusterError(f'no cluster "{cluster_dir.root.name}" found; start one with: kubette up')
            ownership.claim(cluster_dir.root)
        try:
            lock = Lock(cluster_dir, progress)
        except FileNotFoundError:
            continue
        if lock.is_valid():  # Otherwise the previous holder has removed the cluster.
            return lock
        lock.release()
