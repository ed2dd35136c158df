"""No descendant of a user's program is left behind, and no other process is ended."""

import os
import signal
import subprocess
import sys

import psutil
import pytest

import kubette
from harness.processes import escaping
from harness.processes.eventually import eventually
from kubette.library.process_tree import ProcessTree
from kubette.tools.chaos.targets import with_descendants

# The owner's fork keeps all its descriptors open.
OWNER = """
import os, pathlib, sys, kubette
program = kubette.Started(sys.argv[1:], {}, pathlib.Path(os.devnull))
if os.fork():
    print(flush=True)
sys.stdin.read()
"""


@pytest.fixture
def pids(tmp_path):
    return tmp_path / "pids"


def started(command, pids):
    return kubette.Started(command, {}, pids.with_name("log"))


def test_a_restart_and_a_stop_end_the_descendants_of_one_program_only(pids):
    with started(escaping.command(pids), pids):
        others = escaping.descendants(pids)
        with started(escaping.command(pids), pids) as program:
            for end in (program.restart, program.stop):
                own = escaping.descendants(pids)
                end()
                assert escaping.living(own + others) == others


@pytest.mark.parametrize(("end", "code"), [("exit 3", 3), ("kill -KILL 0", -signal.SIGKILL)])
def test_a_daemon_outlasts_its_program_until_the_stop(pids, end, code):
    with started(escaping.command(pids, end), pids) as program:
        own = escaping.descendants(pids)
        assert program.process.wait() == code
        assert escaping.living(own)
    assert not escaping.living(own)


def test_the_descendants_end_when_their_owner_is_killed(pids):
    command = [sys.executable, "-c", OWNER, *escaping.command(pids, "kill -STOP 0")]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as owner:
        owner.stdout.readline()
        own = escaping.descendants(pids)
        owner.kill()
        eventually(lambda: not escaping.living(own))


def test_a_program_that_is_run_to_its_end_leaves_nothing(pids):
    assert kubette.Program("sh", escaping.command(pids, "cat"), {})(stdin="heard") == "heard"
    assert not escaping.living(escaping.descendants(pids))


def test_a_killed_reaper_takes_the_program_and_its_group_along():
    with ProcessTree(["sh", "-c", "sleep 600 & echo; wait"], stdout=subprocess.PIPE, process_group=0) as process:
        process.stdout.readline()
        psutil.Process(process.pid).parent().kill()
        assert process.wait() == -signal.SIGKILL
        process.end()
        assert process.stdout.read() == b""


def test_a_daemon_of_kubette_does_not_belong_to_the_program_that_has_started_it():
    script = "(exec -a 'kubette: chaos a' bash -c 'echo $$; read') <&0 & wait"
    with ProcessTree(["bash", "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        daemon = psutil.Process(int(process.stdout.readline()))
        assert list(with_descendants([process.pid])) == [process.pid]
        process.end()
        assert daemon.status() != psutil.STATUS_ZOMBIE


@pytest.mark.parametrize("command", ["env", "ls /proc/self/fd", "grep ^Sig[BI] /proc/self/status"])
def test_a_program_inherits_nothing_from_its_reaper(command):
    environment = {"PATH": os.defpath, "ODD": "\udcff\n", "LARGE": "x" * 100_000}
    with ProcessTree(command.split(), env=environment, stdout=subprocess.PIPE) as process:
        assert process.communicate()[0] == subprocess.check_output(command.split(), env=environment)
