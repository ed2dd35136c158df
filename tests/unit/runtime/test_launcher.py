"""A container's words reach its program as they are, or it does not start:
no shell reads them, and none is cut short.
"""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from kubette.runtime import launcher
from kubette.stdx import forking

PATH = {"PATH": "/usr/bin:/bin"}


@pytest.mark.slow
def test_no_shell_reads_command_or_environment(tmp_path: Path) -> None:
    words = ["a; touch made", "$(touch made)", "`touch made`", "> made", "$PATH", "*", "'\"\\", "a\ntouch made"]
    show = "import json, os, sys; print(json.dumps([sys.argv[1:], os.environ['A;B']]))"
    process = {"argv": [sys.executable, "-c", show, *words], "env": {**PATH, "A;B": " ".join(words)}}
    become = "import json, sys; from kubette.runtime import launcher; launcher.run(json.load(sys.stdin), {}, print)"
    done = subprocess.run(
        [sys.executable, "-c", become],
        input=json.dumps(process),
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=True,
    )
    assert json.loads(done.stdout) == [words, " ".join(words)]
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize(
    ("argv", "environment", "is_ours", "words"),
    [
        (["false; false"], {}, False, "executable file not found in $PATH"),
        (["/bin/false", "a\0b"], {}, False, "exec /bin/false: invalid argument"),
        (["/bin/false\0"], {}, False, "invalid argument"),
        (["/bin/false"], {"A": "a\0b"}, False, 'invalid environment variable "A": value contains nul byte'),
        (["/bin/false"], {"A": "a\0b"}, True, 'invalid environment variable "A": value contains nul byte'),
        (["/bin/false"], {"A": "x" * (10 << 20)}, False, "exec /bin/false: argument list too long"),
    ],
)
def test_what_no_process_can_be_given_is_a_failure_to_start(
    argv: list[str], environment: dict[str, str], is_ours: bool, words: str
) -> None:
    # In a child: should one of them be executed after all, it is not pytest that it replaces.
    child = forking.fork()
    if not child:
        try:
            launcher.run(
                {"argv": argv, "env": PATH | environment}, {"/bin/false": "no:where"} if is_ours else {}, lambda: None
            )
        except launcher.LaunchError as error:
            os._exit(0 if words in str(error) else 2)
        finally:
            os._exit(3)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0
