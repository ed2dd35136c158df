"""Disks that are full, slow, read-only or failing to sync, and files that are truncated or have a flipped bit.

A machine's tracer carries out the first four (`machines/tracing/`).
"""

import contextlib
import json
import os
import posixpath
import random
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from kubette.component_base.cli.flags import format_duration
from kubette.machines.disk import damage
from kubette.machines.disk.outside_view import Disk
from kubette.machines.tracing import disk_calls
from kubette.stdx import system_errors
from kubette.tools.chaos import disk_probe, names
from kubette.tools.chaos.fault import Fault
from kubette.tools.chaos.tracer_link import TracerLink

SLOW_S = 0.5
PROBE_TIMEOUT_S = 60.0
CHUNK_BYTES = 1 << 20
CUT_BYTES_MAX = 256 << 20  # The removed bytes are kept so that they can be restored.


class DiskFault(Fault):
    def aim(self) -> None:
        self.machines = names.machines(self.site.cluster, self.request.machines)

    @property
    def root(self) -> Path:
        return self.site.cluster_dir.machine_root(self.machines[0]).resolve()

    def on_host(self, path: str) -> Path:
        found = Path(os.path.realpath(self.root / posixpath.normpath(path).lstrip("/")))
        if not found.is_relative_to(self.root):
            raise names.ChaosError(f"{path} is a link that leads off the disk of {self.machines[0]}")
        return found


class BadDisk(DiskFault):
    """A disk fault. It lasts as long as its connection to the tracer, so it ends with the daemon or the machine."""

    _tracer: TracerLink | None = None  # The daemon that heals its predecessor's fault has none.

    def aim(self) -> None:
        super().aim()
        self._tracer = TracerLink(self.site, self.machines[0])
        self._folder = posixpath.normpath(self.request.path or "/")

    def hit(self) -> str:
        machine = self.machines[0]
        mode = self.request.mode
        delay_s = self.request.delay or SLOW_S
        assert self._tracer is not None
        self.mark_time()
        self._tracer.begin(mode, self._folder, delay_s)
        probe = self._probe(self._tracer.init.pid)
        if probe["error"]:
            outcome = f"failed: {system_errors.of_number(probe['error'])}"
        else:
            outcome = f"took {format_duration(round(probe['seconds'], 3))}"
        told = f"{probe['doing']} a file in {self._folder} on {machine} {outcome}"
        if probe["error"] != disk_calls.ERRORS[mode] or (mode == "slow" and probe["seconds"] < delay_s):
            raise names.ChaosError(f"{told}, which is not the effect of this fault")
        return told

    def _probe(self, init_pid: int) -> dict[str, Any]:
        command = [sys.executable, "-P", "-m", disk_probe.__name__, str(init_pid), self._folder]
        try:
            done = subprocess.run(command, capture_output=True, text=True, timeout=PROBE_TIMEOUT_S, check=False)
        except subprocess.TimeoutExpired:
            raise names.ChaosError(f"a test write on {self.machines[0]} did not finish") from None
        if done.returncode:
            cause = done.stderr.strip().rpartition("\n")[2] or f"it ended with status {done.returncode}"
            raise names.ChaosError(f"cannot run a test write on {self.machines[0]}: {cause}")
        return dict(json.loads(done.stdout))

    def undo(self) -> str:
        hits = self._tracer.end() if self._tracer else None
        if hits is None:
            return "the disk works again"
        hits.pop(disk_probe.NAME, None)
        effect = "delayed" if self.request.mode == "slow" else "failed"
        if not hits:
            return f"the disk works again; the fault has {effect} no call of any program"
        counted = ", ".join(f"{count} of {name}" for name, count in hits.items())
        return f"the disk works again; the fault has {effect} these calls: {counted}"

    def ended(self) -> str:
        return "it ended when the machine lost power" if self._tracer and self._tracer.is_machine_off() else ""

    def lapse(self) -> str:
        return self.ended() or (self._tracer.lapse("the disk works again") if self._tracer else "")


def written_bytes(fd: int) -> int:
    """Return the file's size without the zeros at its end, because a log reserves its space in advance."""
    end = os.fstat(fd).st_size
    while end > 0:
        start = max(0, end - CHUNK_BYTES)
        if kept := len(os.pread(fd, end - start, start).rstrip(b"\0")):
            return start + kept
        end = start
    return 0


class Damage(DiskFault):
    """Damages a file, even if its machine is off. Healing restores the bytes unless they were overwritten since."""

    def aim(self) -> None:
        super().aim()
        self.memo["path"] = self.request.path or self._log_of_etcd()
        if not self.on_host(self.memo["path"]).is_file():
            raise names.ChaosError(f"{self.machines[0]} has no file {self.memo['path']} on its disk")

    def _log_of_etcd(self) -> str:
        disk = Disk(self.root)
        _, folder = disk.etcd_directories()
        if not folder:
            raise names.ChaosError(f"{self.machines[0]} has no log of etcd on its disk; name a file with --path")
        folder = disk.real_path(folder)
        if not (segments := sorted(self.on_host(folder).glob("*.wal"))):
            raise names.ChaosError(
                f"etcd's log is in {folder}, but the machine's own disk has none there; name a file with --path"
            )
        return f"{folder}/{segments[-1].name}"

    @contextlib.contextmanager
    def opened(self) -> Iterator[int]:
        fd = os.open(self.on_host(self.memo["path"]), os.O_RDWR | os.O_NOFOLLOW | os.O_CLOEXEC)
        try:
            yield fd
        finally:
            os.close(fd)

    def context(self, fd: int, end: int) -> str:
        return damage.context_of(fd, end).hex()

    def note(self, fd: int, at: int, size: int, left: bytes) -> None:
        """Record that `size` bytes are about to be replaced by `left`."""
        path = f"/{self.on_host(self.memo['path']).relative_to(self.root)}"
        context = damage.context_of(fd, at)
        noted = damage.Damage(self.machines[0], path, at, os.fstat(fd).st_size, context, left, os.pread(fd, size, at))
        self.memo["note"] = damage.note(self.site.cluster_dir, noted)
        self.mark_time()

    def lapse(self) -> str:
        with contextlib.suppress(FileNotFoundError), self.opened() as fd:
            if damage.is_still_there(fd, self._noted()):
                return ""
        return f"the damaged part of {self.memo['path']} has been overwritten or removed"

    def undo(self) -> str:
        said = f"{self.memo['path']} was written since, and is left as it is"
        with contextlib.suppress(FileNotFoundError), self.opened() as fd:
            if self.memo.keys() & {"note", "at"} and self.maybe_repair(fd):
                said = f"{self.memo['path']} is whole again"
        if name := self.memo.get("note") or self.memo.get("kept"):
            damage.discard(self.site.cluster_dir, name)
        return said

    def maybe_repair(self, fd: int) -> bool:
        return damage.maybe_repair(fd, self._noted())

    def _noted(self) -> damage.Damage:
        return damage.read(self.site.cluster_dir, self.memo["note"])


class Flip(Damage):
    def hit(self) -> str:
        dice = random.Random(self.request.seed)
        with self.opened() as fd:
            size = written_bytes(fd) if self.request.offset is None else os.fstat(fd).st_size
            if (self.request.offset or 0) >= size:
                raise names.ChaosError(f"{self.memo['path']} has {size} bytes")
            at = dice.randrange(size) if self.request.offset is None else self.request.offset
            (before,) = os.pread(fd, 1, at)
            after = before ^ 1 << dice.randrange(8)
            self.note(fd, at, 1, bytes([after]))
            os.pwrite(fd, bytes([after]), at)
            if os.pread(fd, 1, at) != bytes([after]):
                raise names.ChaosError("the byte was overwritten at once")
        return f"byte {at} of {self.memo['path']} on {self.machines[0]} was {before:#04x} and is {after:#04x}"


class Cut(Damage):
    def hit(self) -> str:
        with self.opened() as fd:
            written = written_bytes(fd)
            if self.request.bytes > min(written, CUT_BYTES_MAX):
                raise names.ChaosError(
                    f"{self.memo['path']} has {written} bytes, and at most {CUT_BYTES_MAX} can be cut"
                )
            at = written - self.request.bytes
            self.note(fd, at, self.request.bytes, b"")
            os.ftruncate(fd, at)
            if os.pread(fd, self.request.bytes, at).strip(b"\0"):
                raise names.ChaosError("the end was written again at once")
        return f"{self.memo['path']} on {self.machines[0]} had {written} bytes and has {at}"
