"""A fork survives a closed connection, executes programs with default signals, and ends with its caller."""

import signal
import subprocess
import sys
from pathlib import Path

import pytest

PROGRAM = """
import os, subprocess

def main(argv):
    reader, writer = os.pipe()
    os.close(reader)
    try:
        os.write(writer, b"anyone?")
    except BrokenPipeError:
        print("survived", subprocess.run(["/bin/sh", "-c", "kill -PIPE $$"]).returncode)
"""
STARTS = {
    "supervisor": """
from kubette.stdx import forking
forking.reset(set())
main([])
""",
    "container": """
from kubette.runtime import launcher
from kubette.stdx import forking
forking.reset_signals()
launcher.run({"argv": ["/bin/true"], "env": {}}, {"/bin/true": "__main__:main"}, lambda: None)
""",
    "unit": """
from kubette.init.execution import spawn
spawn.spawn(spawn.Request(("ours",), "ours", {}, 0, 1, 2, entry_point="__main__:main", ignore_sigpipe=False))
os.wait()
""",
}


@pytest.mark.slow
@pytest.mark.parametrize("start", STARTS)
def test_a_write_to_a_closed_pipe_is_only_an_error(start: str) -> None:
    done = subprocess.run([sys.executable, "-c", PROGRAM + STARTS[start]], capture_output=True, text=True, timeout=60)
    assert done.stdout == "survived -13\n", done.stderr


@pytest.mark.slow
def test_the_hosts_date_is_executed_with_default_signals(tmp_path: Path) -> None:
    real = tmp_path / "date"
    real.write_text("#!/bin/sh\nkill -PIPE $$\n")
    real.chmod(0o755)
    done = subprocess.run([sys.executable, "-m", "kubette.machines.commands.date", real], timeout=60)
    assert done.returncode == -signal.SIGPIPE


def test_a_command_is_not_started_on_a_machine_if_its_caller_dies_right_after_the_fork():
    program = """
import os, time
from kubette.machines.isolation import enter

def outlive_the_caller():
    while os.getppid() == caller:
        time.sleep(0.01)

caller = os.getpid()
os.setsid = outlive_the_caller
enter.run = lambda *_: os.write(1, b"started")
enter.spawn(caller, ["true"], 0, 1, 2)
"""
    done = subprocess.run([sys.executable, "-c", program], input=b"", capture_output=True, timeout=60, check=True)
    assert done.stdout + done.stderr == b""
