"""Go programs that were started as `spawn` starts them follow the clock, and are otherwise left as they are."""

import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from harness.processes.eventually import eventually
from harness.samples import timekeeper
from harness.samples.timekeeper import DAY_S, times
from kubette.cluster.clock.api import Clock
from kubette.component_base import version
from kubette.library import followed_process
from kubette.machines import layout, spec
from kubette.machines.disk import clocks

pytestmark = pytest.mark.needs("go")


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    return timekeeper.build(tmp_path_factory.mktemp("go"))


class Host:
    """A cluster that is off, which has a clock all the same, and the programs that were started for it."""

    def __init__(self, directory):
        self.cluster_dir = layout.Layout(directory / "kubette")
        self.cluster_dir.root.mkdir()
        self.cluster_dir.save(spec.plan("kubette", 1, 1, version.DEFAULT_VERSION))
        self.clock = Clock(self.cluster_dir)
        self.log = directory / "log"
        self.processes = []

    def start(self, *command):
        with open(self.log, "ab") as out:
            options = {"stdout": out, "stdin": subprocess.PIPE, "process_group": 0}
            self.processes.append(followed_process.start(self.cluster_dir, [str(each) for each in command], **options))
        return self.processes[-1]

    def said(self, word, count=1):
        return eventually(lambda: times(self.log.read_text(), word), lambda found: len(found) >= count)


@pytest.fixture
def host(tmp_path):
    made = Host(tmp_path)
    yield made
    for process in made.processes:
        process.end()
        process.communicate()
    eventually(lambda: not list(made.cluster_dir.root.glob("clock/followers/*")))


def days_ahead(unix_time):
    return round((unix_time - time.time()) / DAY_S)


def is_traced(pid):
    return "TracerPid:\t0\n" not in Path(f"/proc/{pid}/status").read_text()


@pytest.mark.parametrize(
    "flags",
    [pytest.param((), id="static"), pytest.param(("-buildmode=pie",), id="relocated", marks=pytest.mark.long)],
)
def test_a_timer_of_60_days_fires_after_two_steps_that_make_61(host, program, tmp_path, flags):
    if flags:
        program = timekeeper.build(tmp_path, *flags)
    process = host.start(program, "wait")
    assert days_ahead(host.said("began")[0]) == 0
    assert not is_traced(process.pid)
    host.clock.step("59d")
    assert "called" not in host.log.read_text()
    host.clock.step("2d")
    assert days_ahead(host.said("called")[0]) == 61
    host.start(program)
    assert days_ahead(host.said("began", 2)[1]) == 61


def test_a_program_has_the_time_from_its_start_whoever_starts_it(host, program):
    script = host.start("sh", "-c", f"echo ready 0; read _; {program} child; {program}; date '+date %s'")
    host.said("ready")
    host.clock.step("1y")
    script.communicate(b"\n")
    assert script.returncode == 0
    assert [days_ahead(each) for each in host.said("began", 3)] == [365] * 3
    assert days_ahead(host.said("date")[0]) == 0


def test_a_fast_clock_moves_the_time_of_day_and_no_timer(host, program):
    host.start(program, "tick")
    host.said("tick")
    host.clock.set_speed(1000)
    eventually(lambda: host.said("tick")[-1] > time.time() + 1000)
    assert int(host.log.read_text().splitlines()[-2].split()[2]) < 100


def test_waits_signals_and_exit_codes_of_traced_programs_are_as_before(host):
    host.clock.step("1y")
    assert host.start(sys.executable, "-c", "import time; time.sleep(0.1); exit(7)").wait(30) == 7
    assert host.start(sys.executable, "-c", "import ctypes; ctypes.string_at(0)").wait(30) == -signal.SIGSEGV
    with pytest.raises(FileNotFoundError):
        host.start("no-such-program")
    reader = host.start("cat")
    assert is_traced(reader.pid)
    reader.send_signal(signal.SIGSTOP)
    with pytest.raises(subprocess.TimeoutExpired):
        reader.communicate(b"heard 1\n", timeout=0.3)
    assert "heard" not in host.log.read_text()
    reader.send_signal(signal.SIGCONT)
    assert host.said("heard") == [1]
    assert reader.wait(30) == 0


@pytest.mark.needs("strace")
def test_a_debugger_can_trace_and_the_follower_comes_back_after_it(host, program):
    host.clock.step("1y")
    script = host.start("sh", "-c", f"strace -o /dev/null true && echo traced 0; read _; {program}")
    host.said("traced")
    eventually(lambda: is_traced(script.pid))
    script.communicate(b"\n")
    assert days_ahead(host.said("began")[0]) == 365


@pytest.mark.needs("strace")
def test_a_program_gets_a_step_while_a_debugger_runs_beside_it(host, program):
    host.clock.step("1d")
    host.start("sh", "-c", f"{program} wait & read _; strace -o /dev/null sh -c 'echo traced 0; read _'")
    host.said("began")
    host.processes[0].stdin.write(b"\n")
    host.processes[0].stdin.flush()
    host.said("traced")
    host.clock.step("61d")
    assert days_ahead(host.said("called")[0]) == 62


def test_a_stopped_program_gets_a_step(host, program):
    process = host.start(program, "wait")
    host.said("began")
    process.send_signal(signal.SIGSTOP)
    host.clock.step("30d")
    host.clock.step("31d")
    process.send_signal(signal.SIGCONT)
    assert days_ahead(host.said("called")[0]) == 61


def test_the_tracer_says_why_a_go_program_does_not_follow(host, program, tmp_path):
    left_alone = host.start(shutil.copy(program, tmp_path / "runc"), "wait")
    follower = host.start(program, "wait")
    host.said("began", 2)
    host.clock.step("1h")
    told = clocks.ask_tracers(host.cluster_dir)
    assert told.following == {follower.pid}
    assert told.reasons == {left_alone.pid: "the kubelet expects the host's time from it"}
