"""Takes etcd of a running cluster back to a snapshot, on all its members.

It refuses a snapshot that may be another cluster's, and first prints what would be lost. The restore is committed when
the data directories have been exchanged. Until then the old data is in use, and afterwards the new data is, so neither
a rollback nor a completion loses a write. The old data stays on the machines.
"""

import contextlib
import functools
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from kubette.cluster.access import open_pages
from kubette.cluster.errors import CommandError, NotReadyError, PhaseError
from kubette.cluster.operations import journal, session
from kubette.cluster.operations.operation import TRANSIENT, Needs, Operation, Steps
from kubette.cluster.progress import Progress
from kubette.machines import layout, spec
from kubette.stdx import shell_quoting
from kubette.stdx.terminal import print_out
from kubette.tools.snapshots import backup, loss, marks, origin, plan, reading, shell
from kubette.tools.snapshots.loss import Revisions
from kubette.tools.snapshots.member import Member, Starter
from kubette.tools.snapshots.origin import Marks, Origin

RETURN_TIMEOUT_S = 60.0  # for the API after a rollback
_UNKNOWN_LOSS = "etcd does not respond, so kubette cannot list what would be lost."


@dataclass(frozen=True, slots=True)
class Request:
    """What the user has asked to restore.

    `file` is None for the newest backup. `confirm` is called after the losses have been printed. A snapshot that is
    not known to be this cluster's needs `allow_foreign`.
    """

    file: str | None
    dry_run: bool
    confirm: Callable[[], bool]
    allow_foreign: bool = False


class _NotWanted(Exception):
    """The user has seen what would be lost, and has not confirmed the restore."""


@dataclass
class Restore(Operation):
    """The restoration of a snapshot.

    `keys` is the number of keys in the snapshot, and `was_serving` says whether etcd responded beforehand. A snapshot
    does not repair a broken manifest. If etcd or an API server does not come back, the restore is complete all the
    same, and `failure` says so.
    """

    snapshot: str
    request: Request | None = field(default=None, metadata=TRANSIENT)
    identity: str = field(default_factory=shell.new_identity)
    keys: int = 0
    was_serving: bool = True
    bump: plan.Bump = field(default=plan.Bump(), kw_only=True, metadata=TRANSIENT)  # Only the first step needs it.
    failure: PhaseError | None = field(default=None, kw_only=True, metadata=TRANSIENT)

    def command(self) -> str:
        return shell_quoting.command("restore", self.snapshot)

    def steps(self) -> Steps:
        return {
            "prepare": self._prepare,
            "stop": self._stop,
            "switch": self._switch,
            "start": self._start,
        }

    def needs(self) -> Needs:
        return Needs.MACHINES

    def is_committed(self) -> bool:
        if self._has_switched():
            return True
        # A rollback to an etcd that is still broken would leave a cluster that cannot start.
        return self.is_resumed and bool(self.done) and not self.was_serving and not self._serving()

    def loss(self) -> str:
        return "whatever has been written to the restored cluster" if self._has_switched() else ""

    def undo(self) -> None:
        shell.remove_work(self.cluster_dir, self.identity)
        if "stop" in self.done:
            self._stop()
            self._machines.carry_out({m.machine: plan.switch_back_script(m, self.identity) for m in self._members})
        self._machines.carry_out({m.machine: plan.discard_script(m, self.identity) for m in self._members})
        if "switch" in self.done:  # The components may have seen the restored data, whose revision is higher.
            running = [name for name, state in self._machines.states.items() if state == "running"]
            self._machines.carry_out(dict.fromkeys(running, plan.restart_clients_script()))
        if self.done:
            with self.progress.phase("Starting etcd and the API servers with the previous data"):
                self._release()

    @functools.cached_property
    def _machines(self) -> shell.Machines:
        return shell.Machines(self.cluster_dir)

    @functools.cached_property
    def _members(self) -> list[Member]:
        return _running_members(self._machines)

    def _has_switched(self) -> bool:
        if "switch" in self.done:
            return True
        if "stop" not in self.done or not self.is_resumed:
            return False
        if not self.cluster_dir.is_running():  # Only running machines can tell, so err on the side of asking the user.
            return True
        # The step may have ended without being recorded, and a reboot may have put the new data into use.
        scripts = {m.machine: plan.is_switched_script(m, self.identity) for m in self._members}
        return self._machines.succeed(scripts, shell.SCRIPT_TIMEOUT_S)

    def _serving(self) -> list[Member]:
        healthy = self._machines.healthy(self._members)
        return [member for member in self._members if healthy.get(member.machine)]

    def _plan(self) -> list[plan.Step]:
        return plan.restore(self._members, self._starters, self.identity, self.keys, self.bump)

    @functools.cached_property
    def _starters(self) -> dict[str, Starter]:
        """Return what starts the API server on each machine."""
        return {each.name: reading.starter("kube-apiserver", self._machines.disk(each.name)) for each in self._servers}

    @property
    def _servers(self) -> list[spec.Machine]:
        """Return the API servers' machines that are on. The others have no cache that a restore could make stale."""
        return [machine for machine in self._machines.cluster.servers if self._machines.states[machine.name] != "off"]

    def _step(self, name: str) -> plan.Step:
        return next(step for step in self._plan() if step.name == name)

    def _carry_out(self, name: str) -> None:
        step = self._step(name)
        try:
            with self.progress.phase(step.title):
                self._machines.carry_out(step.scripts)
        except CommandError as error:
            raise CommandError(f'the restore has failed at "{step.title}": {error}') from error

    def _prepare(self) -> None:
        assert self.request is not None, self.done
        self._check_room(self.request.dry_run)
        marked_keys = marks.keys(self.cluster_dir, self._machines.cluster)
        status = self._read_snapshot(marked_keys)
        serving = self._serving()
        self.was_serving = bool(serving)
        then = loss.revisions(self._machines.read(self._members[0].machine, self._work, plan.THEN))
        found = marks.of_etcd(self._machines.values(self._members[0].machine, self._work, plan.THEN, marked_keys), then)
        whose = self._decide(found, serving, marked_keys[0])
        if whose is Origin.FOREIGN:
            # Its Secrets would be unreadable, and its pods would take after those of the first original.
            advice = "make a new copy with: kubette up --name NAME --from FILE"
            self._machines.cluster.refuse_if_copy("restore a snapshot that is not its own backup", advice)
        if whose is not Origin.OWN and not self.request.allow_foreign:
            raise CommandError(origin.refusal(whose, self.snapshot, found))
        now = self._present_keys(serving[0]) if serving else None
        self.bump = plan.Bump(status.revision, self._reached_revision(now or {}))
        summary = f"{self.snapshot}: revision {status.revision}, {self.keys} keys, hash {status.hash:x}"
        print_out(summary, _UNKNOWN_LOSS if now is None else loss.text(loss.compare(now, then)))
        if self.request.dry_run:
            steps = [f"  {step.title} ({', '.join(step.scripts)})" for step in self._plan()]
            print_out("What would be done:", *steps)
            raise _NotWanted
        if not self.request.confirm():
            print_out("aborted: nothing was changed")
            raise _NotWanted
        self._carry_out("restore")

    def _check_room(self, is_dry_run: bool) -> None:
        size = Path(self.snapshot).stat().st_size
        members = len(self._members)
        if is_dry_run:
            shell.check_room(self.cluster_dir.root, plan.scratch_bytes(size, members), f"read {self.snapshot}")
        else:
            shell.check_room(self.cluster_dir.root, plan.restore_bytes(size, members), f"restore {self.snapshot}")

    @property
    def _work(self) -> str:
        return plan.folder(self.identity)

    def _read_snapshot(self, marked_keys: Sequence[str]) -> plan.Status:
        """Leave the snapshot's keys and the marked values on the first member, and return its status."""
        machines = self._machines
        work = self._work
        first = self._members[0]
        with self.progress.phase("Reading the snapshot in a temporary member"):
            for member in self._members:
                machines.bring(Path(self.snapshot), member.machine, work)
            machines.carry_out({first.machine: [plan.status_call(work)]})
            status = machines.status(first.machine, work)
            script = plan.scratch_script(first, work, status.revision, keys_into=plan.THEN, values_of=marked_keys)
            machines.carry_out({first.machine: script})
            machines.clean([first.machine], plan.scratch_folder(work))
        self.keys = machines.sum(first.machine, work, plan.SCRATCH).keys
        return status

    def _decide(self, snapshot: Marks, serving: Sequence[Member], namespace_key: str) -> Origin:
        machines = self._machines
        uid = ""
        if serving:
            member = serving[0]
            machines.carry_out({member.machine: plan.value_calls(member, self._work, plan.NOW, [namespace_key])})
            uid = marks.of_etcd(machines.values(member.machine, self._work, plan.NOW, [namespace_key])).uid
        own = marks.of_machines(self.cluster_dir, machines.cluster, uid)
        return origin.decide(snapshot, own)

    def _present_keys(self, member: Member) -> Revisions:
        self._machines.carry_out({member.machine: plan.now_script(member, self._work)})
        return loss.revisions(self._machines.read(member.machine, self._work, plan.NOW))

    def _reached_revision(self, now: Revisions) -> int:
        """Return the highest revision that the present keys and the records of earlier restores show."""
        records = [self._machines.disk(member.machine).text(plan.RESTORED_REVISION).strip() for member in self._members]
        restored = [int(record) for record in records if record.isdecimal()]
        return max([*restored, *(modified for _, modified in now.values())], default=0)

    def _stop(self) -> None:
        open_pages.interrupt(self.cluster_dir, "restore", goes_back=True)
        self._carry_out("stop-apiserver")
        self._carry_out("stop-etcd")

    def _switch(self) -> None:
        if self.is_resumed:  # A boot since the interruption has started the units again.
            self._stop()
        self._carry_out("switch")

    def _start(self) -> None:
        kept = ", ".join(f"{m.machine}:{path}" for m in self._members for path in plan.old(m, self.identity))
        etcd = self._step("start-etcd")
        with self._tolerated(), self.progress.phase(etcd.title):
            self._machines.wait_for("etcd", etcd.scripts)
        # By a later time, leases have expired and API servers may have written.
        if not self.is_resumed and self.failure is None:
            self._carry_out("check")
        servers = self._step("start-apiserver")
        with self._tolerated(), self.progress.phase(servers.title):
            self._machines.carry_out(servers.scripts)
            if self.failure is None:
                self._machines.wait_for("kube-apiserver", self._until_ready())
        shell.remove_work(self.cluster_dir, self.identity)
        say = self.progress.say if self.is_resumed else print
        say(f"Restored {self.keys} keys of {self.snapshot}. The previous data is in {kept}.")
        if self.failure is not None and self.is_resumed:
            self.progress.warn(f'{self.failure}; try "kubette doctor"')

    @contextlib.contextmanager
    def _tolerated(self) -> Iterator[None]:
        try:
            yield
        except PhaseError as error:
            self.failure = error

    def _until_ready(self) -> dict[str, list[str]]:
        return {machine.name: [plan.until_ready(machine.found.api_port)] for machine in self._servers}

    def _release(self) -> None:
        machines = self._machines
        machines.carry_out({m.machine: plan.release_script(m.starter) for m in self._members})
        machines.carry_out({name: plan.release_script(starter) for name, starter in self._starters.items()})
        if self.was_serving and not machines.succeed(self._until_ready(), RETURN_TIMEOUT_S):
            self.progress.say('warning: the API does not respond yet; try "kubette doctor"')


def run(cluster_dir: layout.Layout, request: Request, progress: Progress) -> bool:
    """Restore a snapshot, after dealing with an interrupted restore. Return false if it was not confirmed.

    Raises NotReadyError if the data was restored and the API has not come back.
    """
    with session.locked(cluster_dir, progress) as current:
        _running_members(shell.Machines(cluster_dir))
        snapshot = _snapshot(cluster_dir, request.file, current.interrupted)
        if request.dry_run and current.interrupted:
            print_out(f"A restore would first finish or roll back {current.interrupted[-1]}, which was interrupted.")
            return True
        current.recover()
        restore = Restore(cluster_dir, progress, str(snapshot), request)
        try:
            current.run(restore)
        except _NotWanted:
            return request.dry_run
    if restore.failure is not None:
        raise NotReadyError(cluster_dir.root.name, restore.failure)
    return True


def _running_members(machines: shell.Machines) -> list[Member]:
    members = machines.members()
    if reason := plan.refusal(members, machines.states):
        raise CommandError(reason)
    return members


def _snapshot(cluster_dir: layout.Layout, file: str | None, interrupted: Sequence[journal.Entry]) -> Path:
    """Without a file, choose the newest backup, or the snapshot of a restore that was interrupted after it."""
    if file is not None:
        chosen = Path(file).absolute()
        if not chosen.is_file():
            raise CommandError(f"cannot restore {chosen}: {'it is no file' if chosen.exists() else 'no such file'}")
        return chosen
    dated = [(path.stat().st_mtime, path) for path in backup.folder(cluster_dir).glob("*.db")]
    dated += [(entry.started, Path(entry.arguments["snapshot"])) for entry in interrupted if entry.kind == "restore"]
    if not dated:
        raise CommandError("there is no backup; kubette backup makes one, or name a file: kubette restore FILE")
    return max(dated)[1]
