"""A typed command that does not end fails its test, and does not outlive it."""

import os

import psutil
import pytest

from harness.documents.shell import Shell
from harness.processes.eventually import eventually


def has_ended(pid):
    try:
        return psutil.Process(pid).status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


def test_commands_share_one_shell_and_have_their_own_results():
    with Shell(os.environ) as shell:
        assert shell.run("word=grün; printf first") == (0, "first\n")
        assert shell.run("printf $word >&2; (exit 3)") == (3, "grün\n")


@pytest.mark.parametrize("command", ["sleep 600", "while sleep 0.01; do echo waiting; done", "echo 'no end of quote"])
def test_a_command_that_hangs_fails_the_test_and_all_commands_are_ended(command):
    with Shell(os.environ) as shell:
        _, pids = shell.run("echo $$; setsid sleep 600 & echo $!; (sleep 600 & echo $!)")
        shell.timeout_s = 0.1
        with pytest.raises(pytest.fail.Exception, match="did not end within 0.1 s"):
            shell.run(command)
    for pid in pids.split():
        eventually(lambda: has_ended(int(pid)))


def test_a_command_that_ends_the_shell_fails_the_test_with_its_output():
    with Shell(os.environ) as shell, pytest.raises(pytest.fail.Exception, match="the shell ended in: .*\nbye"):
        shell.run("echo bye; exit")
