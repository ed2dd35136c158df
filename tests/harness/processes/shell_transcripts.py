"""Checks commands against a transcript of what they should print.

A line that begins with `$ ` is a command, and the following lines are its output and errors. `[exit N]` follows them
unless the exit code is 0. A command after `? ` is repeated until it matches. `…` stands for any text within a line, and
a line with nothing else for any number of lines. The amount of white space within a line does not count.
"""

import functools
import re
import textwrap
from collections.abc import Callable

from harness.processes.eventually import eventually

Run = Callable[[str], tuple[int, str]]


def check(run: Run, transcript: str) -> None:
    """Give each command to `run`, which returns its exit code and output. Report all mismatches together."""
    mismatches = []
    _, *steps = re.split(r"^(?=[$?] )", textwrap.dedent(transcript), flags=re.MULTILINE)
    assert steps, transcript
    for step in steps:
        command, _, expected = step.partition("\n")
        pattern = _pattern(expected)
        look = functools.partial(_outcome, run, command[2:])
        if command.startswith("?"):
            assert not mismatches, "\n".join(mismatches)  # The wait would probably be in vain.
            eventually(look, pattern.fullmatch, what=step)
        elif not pattern.fullmatch(seen := look()):
            mismatches.append(f"{step}but it printed:\n{seen}")
    assert not mismatches, "\n".join(mismatches)


def _outcome(run: Run, command: str) -> str:
    code, output = run(command)
    return "".join([*_lines(output), f"[exit {code}]\n" if code else ""])


def _lines(text: str) -> list[str]:
    return [" ".join(line.split()) + "\n" for line in text.splitlines()]


def _pattern(expected: str) -> re.Pattern[str]:
    any_lines = r"(?:(?!\[exit ).*\n)*"
    parts = [any_lines if line == "…\n" else re.escape(line).replace("…", ".*") for line in _lines(expected)]
    return re.compile("".join(parts))
