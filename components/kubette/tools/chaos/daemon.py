"""The daemon that injects a cluster's faults (`ps` shows `kubette: chaos NAME`): started by the first fault, gone with
the cluster.

It is inside the cluster's user namespace, where an ordinary user is root of the machines, and outside of every machine:
no component knows of faults, and none has a switch for them. On its socket a client sends one JSON object
`{"method", "params"}` and reads `{"result"}` or `{"error"}`.

If the daemon is killed, its guard (`kubette: chaos-guard NAME`) starts another, which undoes the faults at once. If
both are killed, the next chaos command undoes them.
"""

import contextlib
import fcntl
import os
import select
import shlex
import socket
import sys
import threading
import traceback
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, NoReturn

from kubette.cluster import causes, fault_journal
from kubette.cluster.errors import CommandError
from kubette.cluster.fault_journal import Record
from kubette.component_base.cli.flags import FlagError
from kubette.kernel import descriptors, process_title
from kubette.machines import errors, layout, os_errors, spec
from kubette.machines.disk import lost_writes
from kubette.machines.isolation import namespaces
from kubette.machines.supervision import daemon_log
from kubette.stdx import forking, json_lines, polling, system_errors, unix_sockets
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.terminal import print_err
from kubette.tools import host_view
from kubette.tools.chaos import (
    aiming,
    client_faults,
    clock_faults,
    disk_faults,
    dns_faults,
    limit_faults,
    loss_faults,
    names,
    network_faults,
    node_sockets,
    process_faults,
    questions,
    recovery,
    request,
)
from kubette.tools.chaos.clients import redirect
from kubette.tools.chaos.fault import Abandoned, Fault
from kubette.tools.chaos.targets import Site

if TYPE_CHECKING:
    from kubette.tools.chaos.clients.service import Service

REQUEST_BYTES_MAX = 64 << 10
LOOK_S = 0.5  # how often a fault is asked whether it has ended by itself
JOURNAL_RETRY_S = 2.0
WENT_DOWN = "the cluster went down"
_TOLD = (CommandError, FlagError, spec.SpecError, errors.ControlError, OSError)
KINDS: dict[str, type[Fault]] = {
    "kill": process_faults.Kill,
    "pause": process_faults.Pause,
    "restart": process_faults.Restart,
    "partition": network_faults.Partition,
    "link": network_faults.Link,
    "dns": dns_faults.BrokenLookups,
    "disk": disk_faults.BadDisk,
    "flip": disk_faults.Flip,
    "cut": disk_faults.Cut,
    "clock": clock_faults.WrongClock,
    "limit": limit_faults.Limit,
}


@dataclass(frozen=True, slots=True)
class InForce:
    fault: Fault
    record: Record
    healing: threading.Lock  # The fault may expire just when a user heals it.


class Daemon:
    """Injects and heals faults, with one thread for each client and one for each fault."""

    def __init__(self, cluster_dir: layout.Layout, supervisor_pid: int) -> None:
        self._site = Site(cluster_dir)
        self._boot = fault_journal.boot_of(supervisor_pid)
        self._lock = threading.Lock()
        self._in_force: dict[int, InForce] = {}
        self._last_id = max((record["id"] for record in fault_journal.read(cluster_dir)), default=0)
        self._before: set[recovery.Post] = set()  # what ran before the faults that are in force
        self._unwritten: list[Record] = []  # records for which the disk had no room
        self._service: Service | None = None
        self._service_lock = threading.Lock()
        self._methods: dict[str, Callable[..., Any]] = {
            "Inject": self._inject,
            "Heal": self._heal_on_request,
            "Lapses": self._lapses,
            "Leader": lambda component: questions.leader(self._site, component),
            "Socket": lambda **params: node_sockets.hand_over(self._site, **params),
            "Listen": lambda client: self._clients().listen(client),
            "ListenForSuite": lambda **params: self._clients().listen_for_suite(**params),
            "Record": lambda **params: self._clients().record(**params),
            "Fetch": lambda: self._clients().fetch(),
            "Resume": lambda: self._clients().resume(),
            "EndRecording": lambda: self._clients().end_recording(),
        }

    def _clients(self) -> "Service":
        """Return the proxy for clients, which starts when it is first needed."""
        from kubette.tools.chaos.clients.service import Service

        with self._service_lock:
            self._service = self._service or Service(self._site)
            return self._service

    def _note_hits(self) -> None:
        """Write the journal's line for each armed fault that has hit."""
        with self._lock:
            for held in self._in_force.values():
                fault = held.fault
                if fault.proof and _is_armed(held):
                    held.record.update(
                        event=fault_journal.HIT, time=fault.time, proof=fault.proof, machines=fault.machines
                    )
                    held.record.update(_power_cuts_of(fault))
                    self._unwritten.append(dict(held.record))
        self.write_healings()

    def answer(self, connection: socket.socket) -> None:
        with connection:
            undo = {"Inject": self._heal_unclaimed}
            json_lines.serve_call(connection, REQUEST_BYTES_MAX, self._methods, self._explain, undo)

    def _explain(self, error: Exception) -> str:
        if isinstance(error, _TOLD):
            return _explained(error, self._site.cluster_dir.root)
        with contextlib.suppress(OSError):  # The log may be on a full disk.
            traceback.print_exception(error)
        return f"the chaos daemon failed: {error!r}; see {log_of(self._site.cluster_dir)}"

    def _heal_unclaimed(self, records: list[dict[str, Any]]) -> None:
        with contextlib.suppress(*_TOLD):  # The fault stays listed, and the user's own healing reports the error.
            self._heal([record["id"] for record in records])

    def _make(self, asked: request.Request) -> Fault:
        if asked.is_on_requests:
            return client_faults.ClientFault(self._site, asked, self._clients, self._note_hits)
        if asked.mode == lost_writes.MODE:
            return loss_faults.LoseUnsynced(self._site, asked, self._note_hits)
        is_power = asked.verb in process_faults.Power.SWITCHES and aiming.is_machine(self._site, asked)
        return (process_faults.Power if is_power else KINDS.get(asked.mode) or KINDS[asked.verb])(self._site, asked)

    def _inject(self, words: Sequence[str]) -> list[Record]:
        """Inject a fault, and return the records that this adds to the journal."""
        asked = request.parse(words)
        if asked.verb == "resume":
            return self._heal(self._paused(asked))
        for earlier in list(self._in_force.values()):
            if how := earlier.fault.ended():
                self._undo(earlier, how)
        fault = self._make(asked)
        try:
            try:
                fault.aim()
            except BaseException:
                fault.over.set()  # It may have begun to watch the cluster.
                raise
            if not asked.is_armed_first and not self._disturbs_components():
                self._before = recovery.census(self._site)
            try:
                proof = fault.hit()
            except BaseException:
                _take_back(fault)
                raise
        except _TOLD as error:
            raise names.ChaosError(f"{asked.verb} did not hit: {_cause(error)}") from error
        with self._lock:
            self._last_id += 1
            record: Record = {
                "id": self._last_id,
                "time": fault.time,
                "event": fault_journal.ARMED if asked.is_armed_first else fault_journal.HIT,
                "fault": asked.verb,
                "machines": fault.machines,
                "component": fault.component,
                "peers": fault.peers,
                "command": shlex.join(["kubette", "chaos", *words]),
                "proof": proof,
                "boot": self._boot,
                "memo": fault.memo,
                **_power_cuts_of(fault),
            }
            try:
                if not self._in_force:
                    fault_journal.shorten(self._site.cluster_dir)
                fault_journal.append(self._site.cluster_dir, record)
            except OSError:
                _take_back(fault)  # Nobody could list or heal a fault that the journal lacks.
                raise
            self._in_force[self._last_id] = held = InForce(fault, dict(record), threading.Lock())
        if asked.verb == "restart":
            return [record, *self._heal([record["id"]])]
        self._note_hits()
        threading.Thread(target=self._attend, args=(held,), daemon=True).start()
        return [record]

    def _lapses(self) -> dict[str, str]:
        """Return why each fault that has stopped holding has done so, by its number."""
        found = {}
        for number, held in list(self._in_force.items()):
            try:
                reason = held.fault.lapse()
            except _TOLD as error:
                reason = f"cannot tell whether it holds: {_cause(error)}"
            if reason and not held.fault.over.is_set():
                found[str(number)] = reason
        return found

    def _disturbs_components(self) -> bool:
        return any(not held.fault.request.is_armed_first for held in list(self._in_force.values()))

    def _paused(self, asked: request.Request) -> list[int]:
        is_machine = aiming.is_machine(self._site, asked)
        named = [*asked.machines, *(asked.target.split(",") if is_machine and asked.target != names.MACHINE else ())]
        machines = set(names.machines(self._site.cluster, named))
        found = [
            number
            for number, held in list(self._in_force.items())
            if (held.fault.request.verb, held.fault.component)
            == ("pause", names.MACHINE if is_machine else asked.target)
            and (not machines or machines & set(held.fault.machines))
            and (held.fault.request.leader or not asked.leader)
            and held.fault.request.namespace == asked.namespace
        ]
        if not found:
            raise names.ChaosError(
                f"no fault has paused {' on '.join([asked.target, *asked.machines[:1]])}; kubette chaos list "
                "shows those in force"
            )
        return found

    def _attend(self, held: InForce) -> None:
        fault = held.fault
        polling.wait_for(lambda: not _is_armed(held) or fault.ended(), float("inf"))  # `--for` counts from the hit.
        deadline = SYSTEM_CLOCK.monotonic() + (fault.request.for_s or float("inf"))
        try:
            while not fault.over.wait(min(LOOK_S, max(0.0, deadline - SYSTEM_CLOCK.monotonic()))):
                if SYSTEM_CLOCK.monotonic() >= deadline:
                    self._heal([held.record["id"]])
                elif how := fault.ended():
                    self._undo(held, how)
        except _TOLD as error:
            with contextlib.suppress(OSError):
                print_err(f"fault {held.record['id']}: {_cause(error)}")

    def _heal_on_request(self, ids: Iterable[int]) -> list[Record]:
        records = self._heal(ids)
        if error := self.write_healings():
            cause = os_errors.describe(error, self._site.cluster_dir.root)
            raise names.ChaosError(f"the faults are healed, but they are still listed: {cause}")
        return records

    def _heal(self, ids: Iterable[int]) -> list[Record]:
        """Heal the faults. When none is left, everything that ran before the first fault serves again."""
        wanted = sorted(ids, reverse=True)
        if unknown := [number for number in wanted if not 0 < number <= self._last_id]:
            raise names.ChaosError(f"there is no fault {unknown[0]}; kubette chaos list shows those in force")
        chosen = [held for number in wanted if (held := self._in_force.get(number))]
        # Kills come last: a process cannot come back while its kubelet is paused or its disk is full.
        kills = [held for held in chosen if process_faults.posts_of(held.fault)]
        records = [self._undo(held) for held in chosen if held not in kills]
        for held in list(kills):
            if other := next(
                (each for each in list(self._in_force.values()) if process_faults.keeps_away(each.fault, held.fault)),
                None,
            ):
                kills.remove(held)
                self._before.update(process_faults.posts_of(held.fault))
                records.append(
                    self._undo(
                        held, held.fault.ended() or f"it is waited for when fault {other.record['id']} is healed"
                    )
                )
        try:
            recovery.bring_back(
                self._site,
                {post for held in kills for post in process_faults.posts_of(held.fault)},
                until_serving=False,
            )
        except names.ChaosError as error:
            for held in kills:
                self._undo(held, str(error))
            raise
        records += [self._undo(held) for held in kills]
        if not self._in_force:
            # Do not wait twice for a process that does not come back.
            before = self._before
            self._before = set()
            recovery.check_nothing_held_back(self._site)
            recovery.bring_back(self._site, before, until_serving=True, is_in_vain=lambda: bool(self._in_force))
            self._before |= before
        return records

    def _undo(self, held: InForce, how: str = "") -> Record:
        with held.healing:
            if held.record["id"] in self._in_force:
                held.fault.over.set()
                done = held.fault.undo()
                self._note_healed(held, how or done)
            return held.record

    def _note_healed(self, held: InForce, proof: str) -> None:
        with self._lock:
            if self._in_force.pop(held.record["id"], None):
                held.record.update(time=SYSTEM_CLOCK.wall(), event=fault_journal.HEALED, proof=proof, memo={})
                self._unwritten.append(held.record)
        self.write_healings()

    def write_healings(self) -> OSError | None:
        """Bring the journal up to date, or return why that must wait. A full disk must not keep a fault in force."""
        with self._lock:
            while self._unwritten:
                try:
                    fault_journal.append(self._site.cluster_dir, self._unwritten[0])
                except OSError as error:
                    return error
                del self._unwritten[0]
        return None

    def heal_leftovers(self) -> None:
        """Undo the faults that a killed daemon has left. They stay listed as lapsed until the next fault or healing."""
        with contextlib.suppress(*_TOLD):
            redirect.remove(self._site)
        for record in reversed(fault_journal.in_force(self._site.cluster_dir)):
            asked = request.parse(shlex.split(record["command"])[2:])
            fault = self._make(asked)
            fault.machines = record["machines"]
            fault.peers = record["peers"]
            fault.component = record["component"]
            fault.memo = record["memo"]
            if record["event"] != fault_journal.LAPSED:
                fault.over.set()
                try:
                    fault.undo()
                except _TOLD:  # Healing tries again, and then reports the error.
                    self._in_force[record["id"]] = InForce(fault, record, threading.Lock())
                    continue
                record.update(time=SYSTEM_CLOCK.wall(), event=fault_journal.LAPSED, proof=Abandoned.REASON, memo={})
                self._unwritten.append(dict(record))
            self._in_force[record["id"]] = InForce(Abandoned(self._site, asked), record, threading.Lock())
        self.write_healings()

    def close(self) -> None:
        """Undo clock faults and file damage, which would survive a power-off.

        The other faults end when the machines stop.
        """
        for held in reversed(list(self._in_force.values())):
            with contextlib.suppress(*_TOLD):
                self._undo(held, WENT_DOWN)
            self._note_healed(held, WENT_DOWN)


def _is_armed(held: InForce) -> bool:
    return bool(held.record["event"] == fault_journal.ARMED)


def _power_cuts_of(fault: Fault) -> Record:
    """Return where the losses of a fault can be found. The journal has no room for them."""
    return {"power_cuts": fault.power_cuts} if fault.power_cuts else {}


def _take_back(fault: Fault) -> None:
    fault.over.set()
    with contextlib.suppress(*_TOLD):
        fault.undo()


def _explained(error: Exception, directory: Path) -> str:
    return str(error if isinstance(error, FlagError) else causes.explain(error, directory))


def _cause(error: Exception) -> str:
    return (
        f"{system_errors.cause(error)}{f' ({error.filename})' if error.filename else ''}"
        if isinstance(error, OSError) and error.strerror
        else str(error)
    )


def log_of(cluster_dir: layout.Layout) -> Path:
    return cluster_dir.supervisor_log.with_name("chaos.log")


@dataclass(frozen=True, slots=True)
class _Post:
    """The lock and the socket, which only one daemon of a cluster has."""

    lock: int
    listener: socket.socket

    def close(self) -> None:
        os.close(self.lock)
        self.listener.close()


def _take_post(cluster_dir: layout.Layout) -> _Post | None:
    """Take the daemon's lock and socket. Return None if another daemon runs."""
    lock = os.open(fault_journal.daemon_lock(cluster_dir), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(lock)
        return None
    return _Post(lock, unix_sockets.listen(fault_journal.daemon_socket(cluster_dir)))


def _serve(cluster_dir: layout.Layout, supervisor_pid: int, supervisor: int, listener: socket.socket) -> NoReturn:
    process_title.set_command_line([f"kubette: chaos {cluster_dir.root.name}"], os.environ, "kubette")
    daemon = Daemon(cluster_dir, supervisor_pid)
    daemon.heal_leftovers()
    while supervisor not in (ready := select.select([supervisor, listener.fileno()], [], [], JOURNAL_RETRY_S)[0]):
        daemon.write_healings()
        if ready:
            threading.Thread(target=daemon.answer, args=(listener.accept()[0],), daemon=True).start()
    daemon.close()
    os._exit(0)  # Do not join the threads, which may be waiting for the cluster.


def _guard(cluster_dir: layout.Layout, supervisor_pid: int, supervisor: int, post: _Post | None) -> NoReturn:
    """Start the daemon, and a successor whenever it is killed.

    Without its daemon, a fault turns into a worse one: a slow link loses every packet, and a throttled process stays
    stopped. The successor undoes such faults at once.
    """
    process_title.set_command_line([f"kubette: chaos-guard {cluster_dir.root.name}"], os.environ, "kubette")
    while post is not None:
        pid = forking.fork()
        if not pid:
            _serve(cluster_dir, supervisor_pid, supervisor, post.listener)
        post.close()
        daemon = descriptors.pidfd_open(pid)
        if supervisor in select.select([supervisor, daemon], [], [])[0]:
            break
        os.close(daemon)
        was_killed = forking.wait(pid) > forking.SIGNALLED
        post = _take_post(cluster_dir) if was_killed else None
    os._exit(0)


def main(cluster_dir: layout.Layout) -> int:
    """Start the daemon as a detached process. Return once it listens, or if another daemon does."""
    supervisor_pid = host_view.status(cluster_dir)["pid"]
    supervisor = descriptors.pidfd_open(supervisor_pid)
    fault_journal.folder(cluster_dir).mkdir(mode=0o700, exist_ok=True)
    namespaces.join_user_namespace(supervisor_pid)
    post = _take_post(cluster_dir)
    if post is None or forking.fork():
        return 0
    os.chdir("/")
    daemon_log.redirect(log_of(cluster_dir))
    _guard(cluster_dir, supervisor_pid, supervisor, post)


if __name__ == "__main__":
    try:
        sys.exit(main(layout.Layout(Path(sys.argv[1]))))
    except _TOLD as refusal:
        sys.exit(_explained(refusal, Path(sys.argv[1])))
