"""Runs the programs that build a host, and keeps their output for the case that one fails."""

import os
import shlex
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

OUTPUT_LINES_SHOWN = 20


class BuildError(Exception):
    """A host could not be built."""


def run(command: Sequence[str | Path], variables: Mapping[str, str] | None = None) -> str:
    words = [str(word) for word in command]
    environment = {**os.environ, "LC_ALL": "C.UTF-8", **(variables or {})}
    done = subprocess.run(words, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    if done.returncode:
        last_lines = (done.stdout + done.stderr).splitlines()[-OUTPUT_LINES_SHOWN:]
        raise BuildError("\n".join([f"`{shlex.join(words)}` failed with exit code {done.returncode}:", *last_lines]))
    return done.stdout
