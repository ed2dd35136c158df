"""Saves a snapshot of etcd on the host, and verifies it by restoring it into a scratch member."""

import dataclasses
import hashlib
import mmap
from pathlib import Path

from kubette.cluster.errors import CommandError
from kubette.cluster.operations import session
from kubette.cluster.operations.operation import TRANSIENT, Operation, Steps
from kubette.cluster.progress import Progress
from kubette.machines import layout
from kubette.machines.host import ownership
from kubette.stdx import shell_quoting
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.snapshots import plan, shell
from kubette.tools.snapshots.member import Member

_COMPACTED = "required revision has been compacted"
_CHECKSUM_BYTES = 32  # A snapshot ends with its SHA-256.


def folder(cluster_dir: layout.Layout) -> Path:
    """Return where backups without a name are."""
    return cluster_dir.root / "backups"


@dataclasses.dataclass
class Backup(Operation):
    target: str
    identity: str = dataclasses.field(default_factory=shell.new_identity)
    summary: str = dataclasses.field(default="", metadata=TRANSIENT)

    def command(self) -> str:
        return shell_quoting.command("backup", self.target)

    def steps(self) -> Steps:
        return {"snapshot": self._take_snapshot, "publish": self._publish}

    def undo(self) -> None:
        """Remove the work files and the draft. A published file is a complete backup, so it stays."""
        shell.remove_work(self.cluster_dir, self.identity)
        ownership.remove(self._draft)

    @property
    def _draft(self) -> Path:
        return ownership.draft_of(Path(self.target), self.identity)

    def _take_snapshot(self) -> None:
        ownership.claim(self._draft)
        self.summary = take(self.cluster_dir, self.identity, self._draft / "snapshot.db", self.progress)

    def _publish(self) -> None:
        ownership.publish(self._draft / "snapshot.db", Path(self.target), may_replace=_is_replaceable)
        ownership.remove(self._draft)


def save(cluster_dir: layout.Layout, file: str | None, progress: Progress) -> str:
    """Save a snapshot to `file`, or among the cluster's files. Return a line that describes it."""
    with session.recovered(cluster_dir, progress) as current:
        target = _unnamed_target(cluster_dir) if file is None else Path(file).absolute()
        if reason := _refusal(target):
            raise CommandError(f"cannot save a snapshot as {target}: {reason}")
        backup = Backup(cluster_dir, progress, str(target.resolve()))
        current.run(backup)
    return f"{target}: {backup.summary}"


def _unnamed_target(cluster_dir: layout.Layout) -> Path:
    folder(cluster_dir).mkdir(mode=0o700, exist_ok=True)
    second = round(SYSTEM_CLOCK.wall())
    while (target := folder(cluster_dir) / f"{second}.db").exists():
        second += 1
    return target


def _refusal(target: Path) -> str:
    if target.is_dir():
        return "it is a directory"
    if not target.parent.is_dir():
        return f"{target.parent} is not a directory"
    if target.exists() and not _is_replaceable(target):
        return "the file exists, and is not a snapshot of a kubette cluster; move it away, or choose another name"
    return ""


def _is_replaceable(path: Path) -> bool:
    """Return whether this is an earlier backup, or an empty file as `mktemp` makes it."""
    if not path.is_file():
        return False
    if path.stat().st_size == 0:
        return True
    with path.open("rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
        is_snapshot = hashlib.sha256(memoryview(content)[:-_CHECKSUM_BYTES]).digest() == content[-_CHECKSUM_BYTES:]
        return is_snapshot and content.find(b"kubette") >= 0


def take(cluster_dir: layout.Layout, identity: str, file: Path, progress: Progress) -> str:
    """Write a verified snapshot to a file in a draft, and describe it. After a failure, call `shell.remove_work`."""
    machines = shell.Machines(cluster_dir)
    members = machines.members()
    chosen = plan.chosen(members, machines.healthy(members))
    disk = machines.disk(chosen.machine)
    database = f"{disk.etcd_directories()[0]}/db"
    size = disk.path(database).stat().st_size if disk.has(database) else 0  # Only etcd's pod may have it.
    shell.check_room(cluster_dir.root, plan.scratch_bytes(size, copies=1), "save a snapshot")
    work = plan.folder(identity)
    with progress.phase(f"Saving a snapshot of etcd on {chosen.machine}"):
        machines.carry_out({chosen.machine: plan.save_script(chosen, work)})
        status = machines.status(chosen.machine, work)
        live = _live_sum(machines, chosen, work, status.revision)
    with progress.phase("Restoring it into a temporary member, and comparing"):
        scratch = _scratch_sum(machines, chosen, work, status.revision, compact_to=0)
        if live and live.compacted > scratch.compacted:  # The hash covers only the history since the last compaction.
            scratch = _scratch_sum(machines, chosen, work, status.revision, live.compacted)
        if reason := plan.difference(status, live, scratch):
            raise CommandError(f"the snapshot is not what etcd has: {reason}")
    shell.copy_whole(machines.path(chosen.machine, work) / "snapshot.db", file)
    machines.clean([chosen.machine], work)
    proof = f"hash of the keys {live.hash:x}" if live else "only by restoring it, because etcd has been compacted since"
    return (
        f"revision {status.revision}, {scratch.keys} keys, hash {status.hash:x}, {status.size} bytes; "
        f"verified ({proof})"
    )


def _live_sum(machines: shell.Machines, member: Member, work: str, revision: int) -> plan.Sum | None:
    """Return what the member has at the snapshot's revision, or None if a compaction has just removed that."""
    try:
        machines.carry_out({member.machine: plan.sum_calls(member, work, plan.LIVE, revision)})
    except CommandError as error:
        if _COMPACTED not in str(error):
            raise
        return None
    return machines.sum(member.machine, work, plan.LIVE)


def _scratch_sum(machines: shell.Machines, member: Member, work: str, revision: int, compact_to: int) -> plan.Sum:
    machines.carry_out({member.machine: plan.scratch_script(member, work, revision, compact_to=compact_to)})
    return machines.sum(member.machine, work, plan.SCRATCH)
