"""One tracer fails a process's system calls, moves its clock and switches its user, all at once."""

import contextlib
import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from harness.processes.eventually import eventually
from harness.samples import disk_user
from kubette.cluster.clock.api import Clock
from kubette.component_base import version
from kubette.library import followed_process
from kubette.machines import layout, spec
from kubette.stdx import tracer_client, unix_sockets

WRITES = {"write", "writev", "deleted", "child", "chroot", "sendfile", "copy_file_range", "splice", "fallocate"}
SYNCED_WRITES = {"O_SYNC", "O_DSYNC", "RWF_DSYNC", "msync"}
SYNCS = {"fsync", "fdatasync", "sync_file_range"}
NEW_NAMES = {"mkdir", "mkdir-by-link"}
FULL = dict.fromkeys(WRITES | SYNCED_WRITES | NEW_NAMES | {"statfs"}, "ENOSPC")
EFFECTS = {
    "full": FULL,
    "read-only": dict.fromkeys(WRITES | SYNCED_WRITES | NEW_NAMES | {"open", "rename", "chmod"}, "EROFS"),
    "fsync-fails": dict.fromkeys(SYNCED_WRITES | SYNCS, "EIO"),
}
NEVER_SLOW_S = 1000


class Machine:
    """A process in namespaces of its own, with a /run as a machine has it, and its tracer."""

    def __init__(self, directory):
        self.data = directory / "data"
        self.data.mkdir()
        (directory / "other").mkdir()
        self.cluster_dir = layout.Layout(directory / "kubette")
        self.cluster_dir.root.mkdir()
        self.cluster_dir.save(spec.plan("kubette", 1, 1, version.DEFAULT_VERSION))
        script = 'mount -t tmpfs run /run && mkdir /run/kubette && exec "$@"'
        command = ["unshare", "--map-root-user", "--mount", "sh", "-c", script, "sh"]
        command += [sys.executable, disk_user.__file__, str(self.data), "/run"]
        self.process = followed_process.start(self.cluster_dir, command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def troubles(self, slow_s=NEVER_SLOW_S):
        self.process.stdin.write(f"{slow_s}\n".encode())
        self.process.stdin.flush()
        return json.loads(self.process.stdout.readline())

    def connect(self):
        (path,) = self.cluster_dir.root.glob("clock/followers/*")
        with unix_sockets.in_directory_of(path) as name:
            return tracer_client.connect(name)

    @contextlib.contextmanager
    def bad_disk(self, mode, folder="", delay_s=0.0):
        with self.connect() as tracer:
            request = {"mode": mode, "folder": folder or str(self.data), "delay_s": delay_s}
            tracer_client.ask(tracer, tracer_client.BREAK_DISK, request)
            yield tracer
            tracer_client.ask(tracer, tracer_client.HEAL_DISK)

    def is_traced(self):
        statuses = Path(f"/proc/{self.process.pid}/task").glob("*/status")
        return any("TracerPid:\t0\n" not in status.read_text() for status in statuses)


@pytest.fixture
def machine(tmp_path):
    made = Machine(tmp_path)
    assert made.troubles() == {}
    yield made
    made.process.kill()
    made.process.communicate()


@pytest.mark.parametrize("mode", EFFECTS)
def test_a_bad_disk_fails_every_way_to_use_a_file_that_was_open_before(machine, mode):
    with machine.bad_disk(mode):
        assert machine.troubles() == EFFECTS[mode]
    assert machine.troubles() == {}
    with machine.bad_disk(mode, str(machine.data.with_name("other"))):
        assert machine.troubles() == {}
    eventually(lambda: not machine.is_traced())


def test_a_slow_disk_delays_every_way_to_sync(machine):
    with machine.bad_disk("slow", delay_s=0.2):
        assert machine.troubles(slow_s=0.2).keys() >= SYNCED_WRITES | SYNCS


def test_healing_ends_the_wait_of_a_call(machine):
    with machine.bad_disk("slow", delay_s=NEVER_SLOW_S):
        machine.process.stdin.write(f"{NEVER_SLOW_S}\n".encode())
        machine.process.stdin.flush()
        eventually(lambda: (machine.data / "plain").stat().st_size == 1 << 14)
    assert json.loads(machine.process.stdout.readline()) == {}


def test_a_fault_ends_when_its_client_dies(machine):
    with machine.connect() as tracer:
        tracer_client.ask(tracer, tracer_client.BREAK_DISK, {"mode": "full", "folder": "/", "delay_s": 0})
        assert machine.troubles() == FULL
    eventually(lambda: machine.troubles() == {})


def test_a_stopped_process_stays_stopped_and_meets_the_fault_afterwards(machine):
    def is_stopped():
        return Path(f"/proc/{machine.process.pid}/stat").read_text().rpartition(") ")[2][0] in "Tt"

    machine.process.send_signal(signal.SIGSTOP)
    eventually(is_stopped)
    with machine.bad_disk("read-only"):
        pass
    eventually(lambda: is_stopped() and not machine.is_traced())
    with machine.bad_disk("full"):
        machine.process.send_signal(signal.SIGCONT)
        assert machine.troubles() == FULL


@pytest.mark.parametrize(
    ("folder", "reason"),
    [("/run", "not on the machine's disk, but on a tmpfs"), ("/no/such", "has no directory /no/such")],
)
def test_a_directory_that_is_not_on_the_disk_is_refused(machine, folder, reason):
    with pytest.raises(OSError, match=reason), machine.bad_disk("full", folder):
        pass
    assert not machine.is_traced()


def test_a_second_fault_is_refused_and_leaves_the_first(machine):
    with machine.bad_disk("full"):
        with pytest.raises(OSError, match="already has a fault"), machine.bad_disk("slow"):
            pass
        assert machine.troubles() == FULL


@pytest.mark.needs("strace")
def test_a_process_with_a_debugger_makes_the_fault_fail_with_that_reason(machine):
    with subprocess.Popen(["strace", "-qq", "-o", os.devnull, "-p", str(machine.process.pid)]) as debugger:
        try:
            eventually(machine.is_traced)
            with pytest.raises(OSError, match="it has a debugger"), machine.bad_disk("full"):
                pass
            assert machine.troubles() == {}
        finally:
            debugger.terminate()


def test_a_step_of_the_clock_and_a_fault_leave_each_other_alone(machine):
    with machine.bad_disk("full"):
        Clock(machine.cluster_dir).step("1h")
        assert machine.troubles() == FULL
    assert machine.troubles() == {}
    assert machine.is_traced()
    with machine.bad_disk("full"):
        assert machine.troubles() == FULL
