"""Programs that use the tracers of earlier releases still work, under the names of that time."""

import os
import socket
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from harness.processes.eventually import eventually
from kubette.kernel import ptrace
from kubette.library import followed_process
from kubette.machines.go_clock import exec_tracer, follower, program
from kubette.machines.tracing.tracees import status_of
from kubette.stdx import clock, clock_followers, unix_sockets
from kubette.stdx.clock_setting import UNSET
from kubette.tools.chaos import disk_calls

MOUNTS = """\
1 0 8:1 /machines/node01 / rw - ext4 /dev/sda1 rw
2 1 8:1 /machines/node01/srv/my\\040data /data rw - ext4 /dev/sda1 rw
3 1 0:40 / /app rw - overlay overlay rw,upperdir=/var/lib/upper
4 1 0:41 / /run rw - tmpfs run rw
"""


@pytest.fixture
def shell():
    with followed_process.Process(["sh"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as process:
        assert typed(process, "echo ready") == "ready"
        yield process
        process.kill()


def typed(shell, command):
    shell.stdin.write(f"{command}\n".encode())
    return shell.stdout.readline().decode().strip()


def is_traced(process):
    return status_of(process.pid)["TracerPid"] != "0"


def test_the_follower_traces_once_the_clock_has_moved_and_stands_aside_on_request(shell, tmp_path):
    path = Path(f"{tmp_path}{clock_followers.ON_MACHINE}")
    setting = Path(f"{tmp_path}{clock.FOLDER}/{clock.SETTING}")
    for file in (path, setting):
        file.parent.mkdir(parents=True, exist_ok=True)
    setting.touch()
    moved = UNSET._replace(speed=2.0)
    with (
        unix_sockets.listen(path, socket.SOCK_SEQPACKET) as listener,
        unix_sockets.in_directory_of(tmp_path / "run") as short,
    ):
        root = os.path.dirname(short)
        serving = follower.Follower(listener, lambda: moved, lambda pid: [pid], shell.pid)
        thread = threading.Thread(target=serving.serve, daemon=True)
        thread.start()
        assert clock_followers.ask(root + clock_followers.ON_MACHINE, f"{clock_followers.MOVED} 0") == []
        assert is_traced(shell)
        with clock_followers.standing_aside(root):
            eventually(lambda: not is_traced(shell))
        eventually(lambda: is_traced(shell))
        listener.shutdown(socket.SHUT_RDWR)
        thread.join()
    assert serving.executed(shell.pid) is None
    assert program.find(shell.pid) is None


def test_an_observer_sees_each_new_program_and_as_many_calls_as_it_wants(shell):
    programs = []
    answers = [False, False, True]

    class Observer:
        def executed(self, pid):
            programs.append(status_of(pid)["Name"])
            return (lambda: answers.pop(0)) if answers else None

    tracer = exec_tracer.ExecTracer(shell.pid, lambda: [shell.pid], Observer())
    assert typed(shell, "env uname") == "Linux"
    assert shell.poll() is None
    tracer.end()
    assert (programs, answers) == (["env", "uname"], [])
    assert not is_traced(shell)


def test_a_tracee_makes_a_call_for_us_and_then_its_own():
    # The tracer must have no other children, so it is a process of its own.
    script = """
import os, subprocess
from kubette.kernel.ptrace import Tracee

umask = {"x86_64": 95, "aarch64": 166}[os.uname().machine]
shell = subprocess.Popen(["sh", "-c", "read word; echo $word $(umask)"], stdin=subprocess.PIPE)
with Tracee(shell.pid) as tracee:
    tracee.stop()
    assert tracee.call(umask, 0o135)
shell.communicate(b"hello\\n")
"""
    assert subprocess.check_output([sys.executable, "-c", script], text=True) == "hello 0135\n"


def test_a_seized_process_stops_at_its_system_calls(shell):
    ptrace.seize(shell.pid)
    os.waitpid(shell.pid, ptrace.WAIT_ALL)
    ptrace.go_on(shell.pid)
    _, status = os.waitpid(shell.pid, ptrace.WAIT_ALL)
    assert ptrace.is_at_call(status)


def test_paths_and_calls_are_judged_as_they_were():
    disk, bound, overlay, memory = disk_calls.parse_mounts(MOUNTS).values()
    assert disk_calls.on_machine(disk, bound, "/data/db") == "/srv/my data/db"
    assert disk_calls.on_machine(disk, overlay, "/app/db") == "/var/lib/upper/db"
    assert disk_calls.on_machine(disk, memory, "/run/db") == ""
    assert disk_calls.is_hit("/var/lib/etcd", "/var")
    assert not disk_calls.is_hit("/var/log/pods", "/var")
    openat = disk_calls.concerned("read-only", "x86_64")[257]
    assert openat.following == 2
    assert disk_calls.only_reads(openat, os.O_RDONLY)
    assert disk_calls.reaches_disk(openat, os.O_WRONLY, exists=True)
    assert not disk_calls.reaches_disk(openat, os.O_WRONLY, exists=False)
