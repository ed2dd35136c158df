"""Retired code from the time when a sync kept only the names that were related to its file."""

import json
from collections.abc import Mapping, Sequence
from pathlib import Path

from kubette.machines import layout
from kubette.machines.disk import lost_writes, power_cut_reports
from kubette.machines.disk.lost_writes import Loss
from kubette.machines.tracing.unsynced import changes
from kubette.stdx import files


def write_report(path: Path, init_pid: int, losses: Sequence[Loss], caveats: Sequence[str]) -> None:
    """Record the losses of the boot that had this PID 1, with the largest first. Raises OSError."""
    ordered = sorted(losses, key=lambda loss: (-loss.bytes, loss.path))
    report = {"pid": init_pid, "lost": [loss._asdict() for loss in ordered], "caveats": list(caveats)}
    files.write_atomic(path, json.dumps(report, indent=1) + "\n")
    of_boot = power_cut_reports.path_of(lost_writes.Paths(path.parent, path.parent, path), init_pid)
    power_cut_reports.write(of_boot, losses, dict.fromkeys(caveats, ()))


def proofs(cluster_dir: layout.Layout, init_pids: Mapping[str, int]) -> list[str]:
    """Return a sentence for each machine whose boot with this PID 1 has ended in a power cut under the fault."""
    reports = power_cut_reports.read(cluster_dir, init_pids)
    return [power_cut_reports.proof([report]) for report in reports if not report.has_lapsed]


def replacing_file(change: changes.Change) -> changes.Entry | None:
    """Return the file that this change has renamed over another one, if any."""
    target = change.steps[-1]
    return target.after if len(change.steps) > 1 and changes.is_present(target.before) else None


def take_synced(self: changes.Pending, path: str, inode: int) -> list[changes.Change]:
    """Take the changes of this file or directory, and those of the directories above it."""
    keys: list[changes.Key] = [("inode", inode), ("in", path), ("at", path)]
    keys += [("at", folder) for folder in changes.folders_above(path)]
    return self._take_with_earlier(keys)
