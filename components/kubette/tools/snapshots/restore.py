"""Takes etcd of a running cluster back to a snapshot, on all its members.

It first prints what would be lost. A restore that is under way is recorded in `restore.json` in the cluster's
directory, so that an interrupted one can be finished from any step. The earlier data stays on the machines.
"""

import json
import os
from collections.abc import Callable
from dataclasses import asdict, dataclass, field
from pathlib import Path

from kubette.cluster.errors import CommandError
from kubette.cluster.progress import Progress
from kubette.machines import layout
from kubette.stdx import files
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.snapshots import backup, loss, plan, shell
from kubette.tools.snapshots.member import Member


@dataclass(slots=True)
class Journal:
    """A restore that is under way: the snapshot, how many keys it has, and the steps that are done."""

    identity: str
    snapshot: str
    keys: int
    done: list[str] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class Request:
    """`file` is None for the newest backup. `confirm` is called after the losses have been printed."""

    file: str | None
    dry_run: bool
    confirm: Callable[[], bool]


def run(cluster_dir: layout.Layout, request: Request, progress: Progress) -> bool:
    """Begin a restore or finish the one under way. Return false if it was not confirmed."""
    machines = shell.Machines(cluster_dir)
    members = machines.members()
    if reason := plan.refusal(members, machines.states):
        raise CommandError(reason)
    journal = _under_way(cluster_dir)
    if journal is None:
        journal = _begin(cluster_dir, machines, members, request, progress)
        if journal is None:
            return request.dry_run
    elif request.file is not None and str(Path(request.file).absolute()) != journal.snapshot:
        raise CommandError(f"a restore of {journal.snapshot} is under way; kubette restore finishes it first")
    else:
        progress.say(f"Going on with the restore of {journal.snapshot} ...")
        if request.dry_run:
            _say_steps([step for step in _steps(machines, members, journal) if step.name not in journal.done])
            return True
    _carry_out(cluster_dir, machines, members, journal, progress)
    return True


def _file(cluster_dir: layout.Layout) -> Path:
    return cluster_dir.root / "restore.json"


def _under_way(cluster_dir: layout.Layout) -> Journal | None:
    try:
        return Journal(**json.loads(_file(cluster_dir).read_text()))
    except FileNotFoundError:
        return None


def _save(cluster_dir: layout.Layout, journal: Journal) -> None:
    files.write_atomic(_file(cluster_dir), json.dumps(asdict(journal)) + "\n", durable=True)


def _snapshot(cluster_dir: layout.Layout, file: str | None) -> Path:
    if file is not None:
        chosen = Path(file).absolute()
        if not chosen.is_file():
            raise CommandError(f"cannot restore {chosen}: {'it is no file' if chosen.exists() else 'no such file'}")
        return chosen
    kept = sorted(backup.folder(cluster_dir).glob("*.db"), key=lambda path: path.stat().st_mtime)
    if not kept:
        raise CommandError("there is no backup; kubette backup makes one, or name a file: kubette restore FILE")
    return kept[-1]


def _begin(
    cluster_dir: layout.Layout, machines: shell.Machines, members: list[Member], request: Request, progress: Progress
) -> Journal | None:
    """Look at the snapshot and at what there is now, say so, ask. None when it is not to be done."""
    snapshot = _snapshot(cluster_dir, request.file)
    journal = Journal(f"{SYSTEM_CLOCK.wall():.0f}-{os.getpid()}", str(snapshot), 0)
    work = plan.folder(journal.identity)
    first = members[0]
    names = [member.machine for member in members]
    goes_on = False
    try:
        with progress.phase("Reading the snapshot in a temporary member"):
            for name in names:
                machines.bring(snapshot, name, work)
            machines.carry_out({first.machine: [plan.status_call(work)]})
            status = machines.status(first.machine, work)
            machines.carry_out({first.machine: plan.scratch_script(first, work, status.revision, keys_into=plan.THEN)})
        scratch = machines.sum(first.machine, work, plan.SCRATCH)
        journal.keys = scratch.keys
        print(f"{snapshot}: revision {status.revision}, {scratch.keys} keys, hash {status.hash:x}")
        print(_lost(machines, members, work), flush=True)
        if request.dry_run:
            _say_steps(_steps(machines, members, journal))
            return None
        goes_on = request.confirm()
        if not goes_on:
            print("aborted: nothing was changed")
            return None
        _save(cluster_dir, journal)
        return journal
    except OSError as error:
        raise CommandError(f"cannot copy {snapshot} to the machines: {error.strerror or error}") from error
    finally:
        if not goes_on:
            machines.clean(names, work)


def _lost(machines: shell.Machines, members: list[Member], work: str) -> str:
    """What the cluster has and the snapshot has not, and the reverse."""
    answering = [member for member in members if machines.healthy(members).get(member.machine)]
    if not answering:
        return "etcd does not respond, so kubette cannot list what would be lost."
    machines.carry_out({answering[0].machine: plan.now_script(answering[0], work)})
    now = loss.revisions(machines.read(answering[0].machine, work, plan.NOW))
    then = loss.revisions(machines.read(members[0].machine, work, plan.THEN))
    return loss.text(loss.compare(now, then))


def _steps(machines: shell.Machines, members: list[Member], journal: Journal) -> list[plan.Step]:
    cluster = machines.cluster
    servers = [machine.name for machine in cluster.servers]
    return plan.restore(members, servers, cluster.style == "systemd", journal.identity, journal.keys)


def _say_steps(steps: list[plan.Step]) -> None:
    print("What would be done:", *(f"  {step.title} ({', '.join(step.scripts)})" for step in steps), sep="\n")


def _carry_out(
    cluster_dir: layout.Layout, machines: shell.Machines, members: list[Member], journal: Journal, progress: Progress
) -> None:
    for step in _steps(machines, members, journal):
        if step.name in journal.done:
            continue
        try:
            with progress.phase(step.title):
                machines.carry_out(step.scripts)
        except CommandError as error:
            raise CommandError(
                f"cannot finish the restore, {step.title.lower()}: {error}\nkubette restore goes on from here"
            ) from error
        journal.done.append(step.name)
        _save(cluster_dir, journal)
    _file(cluster_dir).unlink()
    machines.clean([member.machine for member in members], plan.folder(journal.identity))
    kept = ", ".join(f"{member.machine}:{plan.old(member, journal.identity)}" for member in members)
    print(f"Restored {journal.keys} keys of {journal.snapshot}. The previous data is in {kept}.")
