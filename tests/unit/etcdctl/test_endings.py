"""How a command ends, and how it tells that one of the user's has."""

import os
import signal
import socket
import subprocess
import sys

import pytest

from kubette.etcdctl import exec_command

ENVIRONMENT = {**os.environ, "PYTHONPATH": ":".join(sys.path)}
_INTERRUPTED = """
from kubette.etcdctl import endings

def wait():
    print("told")
    raise KeyboardInterrupt

endings.run(wait)
"""
_TELLS = """
import sys
from kubette.etcdctl import endings

def tell():
    print("warned", file=sys.stderr)
    print("told")
    return 0

sys.exit(endings.run(tell))
"""


def test_who_is_interrupted_dies_of_the_signal() -> None:
    """A shell goes on with its script after a program that exits, whatever the code."""
    done = subprocess.run([sys.executable, "-c", _INTERRUPTED], capture_output=True, env=ENVIRONMENT)
    assert (done.returncode, done.stdout, done.stderr) == (-signal.SIGINT, b"told\n", b"")


@pytest.mark.parametrize(
    ("words", "code"),
    [(["set", "a", "b"], -signal.SIGINT), (["watch", "a"], 0), (["exec-watch", "a", "--", "true"], 0)],
)
@pytest.mark.more
def test_only_a_watch_of_the_old_api_ends_well_when_it_is_interrupted(words: list[str], code: int) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        url = f"http://127.0.0.1:{server.getsockname()[1]}"
        command = [sys.executable, "-m", "kubette.etcdctl", "--no-sync", "--endpoints", url, *words]
        variables = {**ENVIRONMENT, "ETCDCTL_API": "2", "KUBETTE_ETCD_VERSION": "3.5.21"}
        with subprocess.Popen(command, stderr=subprocess.PIPE, env=variables) as process:
            with server.accept()[0] as connection:
                connection.recv(1)  # it has asked, and waits
                process.send_signal(signal.SIGINT)
                assert process.communicate(timeout=60)[1] == b""
    assert process.returncode == code


@pytest.mark.parametrize(
    ("redirection", "ending"),
    [
        (">/dev/full", (6, b"", b"warned\nError: no space left on device\n")),
        (">&-", (0, b"", b"warned\n")),
        ("2>&-", (0, b"told\n", b"")),
    ],
)
def test_output_that_nobody_takes_is_an_error_or_none(redirection: str, ending: tuple[int, bytes, bytes]) -> None:
    done = subprocess.run(
        ["sh", "-c", f'"$0" -c "$1" {redirection}', sys.executable, _TELLS], capture_output=True, env=ENVIRONMENT
    )
    assert (done.returncode, done.stdout, done.stderr) == ending


@pytest.mark.parametrize(
    ("words", "ending"),
    [
        (["true"], (0, "")),
        (["sh", "-c", "exit 7"], (7, "exit status 7")),
        (["sh", "-c", "kill -9 $$"], (255, "signal: killed")),
        (["no-such"], (1, 'exec: "no-such": executable file not found in $PATH')),
        (["/no/such"], (1, "fork/exec /no/such: no such file or directory")),
    ],
)
def test_the_end_of_a_command_is_told_in_the_words_of_go(words: list[str], ending: tuple[int, str]) -> None:
    assert exec_command.run(words, os.environ) == ending


def test_a_command_that_was_found_but_not_begun_is_not_called_missing() -> None:
    """As with the value of a large key, which a watch hands over in the environment."""
    code, problem = exec_command.run(["sh"], {**os.environ, "ETCD_WATCH_VALUE": "x" * 200_000})
    assert (code, problem.endswith("/sh: argument list too long")) == (1, True)


def test_a_command_reads_nothing_that_is_typed() -> None:
    script = "import os; from kubette.etcdctl import exec_command; exec_command.run(['cat'], os.environ)"
    done = subprocess.run([sys.executable, "-c", script], input=b"typed", capture_output=True, env=ENVIRONMENT)
    assert (done.returncode, done.stdout) == (0, b"")
