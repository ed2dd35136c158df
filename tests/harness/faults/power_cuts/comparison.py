"""Plays the same operations under our fault and on ext4, and decides whether ext4 can be left as we left the files.

One run shows only one of the states that ext4 can reach. If ours differs, we look for a run that explains it, with
only such events as a real server has:

- The disk's cache loses what was written after the last flush. So that run ends there.
- The kernel writes a file's data early, at one of the flushes. It does so for each file on its own.
- The journal's timer causes a commit, at one of the flushes or at a few rare calls.

No run keeps anything from after those moments, so a fault that keeps everything does not pass.
"""

import contextlib
import enum
import os
import shutil
import tempfile
from pathlib import Path

from harness.faults.power_cuts import bare_machine, ext4, operations
from kubette.kernel import syscalls
from kubette.machines import layout

_FOLDER = "files"


class Verdict(enum.StrEnum):
    EQUAL = "equal to ext4"
    DISK_CACHE = "equal to ext4 at its last flush"
    EARLY = "equal to ext4 with earlier writing or one more commit"
    UNREACHABLE = "not reached by ext4"


@contextlib.contextmanager
def bench():
    """Make the disks in memory. The calling process gets a mount namespace of its own, so it must have one thread."""
    syscalls.unshare(syscalls.CLONE_NEWNS)
    syscalls.mount("", "/", flags=syscalls.MS_REC | syscalls.MS_PRIVATE)
    with tempfile.TemporaryDirectory() as directory:
        syscalls.mount("disks", directory, "tmpfs")
        try:
            yield Bench(Path(directory))
        finally:
            syscalls.umount(directory)


class Bench:
    """Two disks in `directory`: one for the reference, and one for a machine."""

    def __init__(self, directory: Path):
        self.reference = ext4.Disk(directory / "reference")
        self._own = ext4.Disk(directory / "own")
        self.cluster_dir = layout.Layout(self._own.folder)
        self.folder = bare_machine.root_of(self.cluster_dir) / _FOLDER

    def cut_ours(self, prepare, play):
        """Return the result of `play` and the report. The files are left in `self.folder`."""
        shutil.rmtree(self.folder, ignore_errors=True)
        prepare(self.folder)
        return bare_machine.play_and_cut(self.cluster_dir, f"/{_FOLDER}", play)

    @contextlib.contextmanager
    def on_ext4(self, prepare):
        """Work in a prepared directory. The block must cut the power, and then close its files."""
        folder = self.reference.folder / _FOLDER
        shutil.rmtree(folder, ignore_errors=True)
        prepare(folder)
        self.reference.sync()
        with contextlib.chdir(folder):
            yield folder
        self.reference.recover()

    def judge(self, sequence):
        """Return the verdict, and the entries that differ from the run that ended at the last flush."""
        ours = _Ours(self, sequence)
        state, flushes = self._run(sequence)
        if not ours.differences(state):
            return Verdict.EQUAL, {}
        differences = ours.differences(self._run(_until(sequence, flushes))[0])
        if not differences:
            return Verdict.DISK_CACHE, {}
        moments = sorted([*flushes, *_own_commits(sequence, ours.failures)], reverse=True)
        for commit_at in (None, *moments):
            shorter = _until(sequence, [*flushes, commit_at or 0])
            unexplained = set(ours.state)
            earlier = [moment for moment in moments if moment < len(shorter)]
            writings = [{}, *({"write_after": each} for each in earlier), *({"write_before": each} for each in earlier)]
            for writing in writings:
                state = self._run(shorter, commit_at, **writing)[0]
                if state.keys() == ours.state.keys():
                    unexplained &= ours.differences(state).keys()
                    if not unexplained:
                        return Verdict.EARLY, differences
        return Verdict.UNREACHABLE, differences

    def _run(self, sequence, commit_at=None, write_after=None, write_before=None):
        """Return what ext4 is left with, and the numbers of the operations that have flushed the disk's cache."""
        flushes = []
        player = operations.Player()
        with self.on_ext4(operations.prepare) as folder:
            for number, operation in enumerate(sequence):
                if number == write_before:
                    player.write_back()
                before = self.reference.flushes()
                player.play(operation)
                if self.reference.flushes() > before:
                    flushes.append(number)
                if number == write_after:
                    player.write_back()
                if number in (write_after, commit_at):
                    self.reference.commit()
            self.reference.cut_power()
            player.finish()
        return operations.state(folder), flushes


def _until(sequence, numbers):
    return sequence[: max(numbers, default=-1) + 1]


def _own_commits(sequence, failures):
    """Return the numbers of the operations at which the fault may commit although ext4 need not.

    The fault cannot undo a new mode of a deleted file, or a truncation of one that io_uring has written. It does not
    ask whether a synced write or allocation has succeeded, or whether a removed file with `chattr +S` is still open.
    """
    numbers = []
    has_flag = False
    has_ring = False
    for number, (name, file, *more) in enumerate(sequence):
        has_flag |= (name == "set" and more == ["sync"]) or (name in ("link", "rename") and "sync" in str(file))
        has_ring |= name == "write" and "ring" in more
        is_truncation = name == "truncate" or (name == "open" and more[-1] & os.O_TRUNC)
        reasons = [
            name == "allocate",
            name == "set" and isinstance(file, int),
            name == "write" and number in failures,
            has_flag and name in ("remove", "rename"),
            has_ring and is_truncation,
        ]
        if any(reasons):
            numbers.append(number)
    return numbers


class _Ours:
    """What our fault leaves, and what its proof excuses."""

    def __init__(self, bench, sequence):
        def play():
            player = operations.Player()
            for operation in sequence:
                player.play(operation)
            return list(player.in_rings), player.failures

        (in_rings, self.failures), report = bench.cut_ours(operations.prepare, play)
        self.state = operations.state(bench.folder)
        self._excuses_mmap = any("mmap" in reason for reason in report.untested)
        self._in_rings = set()
        if any("io_uring" in reason for reason in report.untested):
            self._in_rings = {name for name in self.state if os.lstat(bench.folder / name).st_ino in in_rings}
        others = [reason for reason in report.untested if "mmap" not in reason and "through io_uring" not in reason]
        assert not others, others

    def differences(self, state):
        names = self.state.keys() | state.keys()
        return {name: (self.state.get(name), state.get(name)) for name in names if not self._agrees(name, state)}

    def _agrees(self, name, state):
        if name not in self.state or name not in state:
            return False
        attributes, data = self.state[name]
        other_attributes, other_data = state[name]
        if name in self._in_rings:
            return attributes == other_attributes
        if self._excuses_mmap and operations.MAPPED in data and len(data) == len(other_data):
            attributes = [each for each in attributes if each != operations.OLD]
            other_attributes = [each for each in other_attributes if each != operations.OLD]
            data = bytes(
                other if own == operations.MAPPED else own for own, other in zip(data, other_data, strict=True)
            )
        return (attributes, data) == (other_attributes, other_data)
