"""Calls our programs inside this process, because starting etcdctl takes ten times as long as its request."""

import contextlib
import functools
import importlib
import os
import subprocess
import sys
from collections.abc import Mapping, Sequence

from kubette.component_base.installation import programs
from kubette.kernel import process_title
from kubette.machines.isolation import enter


class Programs:
    """Calls our programs in a process that has entered a machine."""

    def __init__(self, entry_points: Mapping[str, str] | None = None) -> None:
        self._entry_points = programs.PROGRAMS if entry_points is None else entry_points

    def command(self, words: Sequence[str]) -> enter.Command:
        """Return a function that runs one of our programs without new imports, or the words for any other program."""
        return functools.partial(self._be, words) if os.path.basename(words[0]) in self._entry_points else words

    def _be(self, words: Sequence[str]) -> int:
        process_title.set_command_line(words, os.environ, os.path.basename(words[0]))
        return self.call(words)

    def call(self, words: Sequence[str], into: str = "", silent: bool = False) -> int:
        """Run a program and return its exit code. `into` names a file for its output, and `silent` drops errors."""
        with contextlib.ExitStack() as stack:
            if into:
                stack.enter_context(contextlib.redirect_stdout(stack.enter_context(open(into, "w"))))
            if silent:
                stack.enter_context(contextlib.redirect_stderr(stack.enter_context(open(os.devnull, "w"))))
            return self._run(words)

    def _run(self, words: Sequence[str]) -> int:
        if not os.path.exists(__file__):  # Another installation has started the machine, which sees only that one.
            return subprocess.run(words, stdout=sys.stdout, stderr=sys.stderr, check=False).returncode
        module, _, function = self._entry_points[os.path.basename(words[0])].partition(":")
        main = getattr(importlib.import_module(module), function)
        sys.argv = list(words)  # A program finds its release by its own name.
        return int(main(words[1:]))
