"""Ends a program as shells expect, after a signal or when its output is closed."""

import os
import signal
import sys
from collections.abc import Callable, Sequence
from typing import TextIO

from kubette.etcdctl import signal_relay
from kubette.etcdctl.errors import Exit
from kubette.stdx import system_errors, unusable_text


def run(program: Callable[[], int], words: Sequence[str] = ()) -> int:
    """Run `program` and return its exit code. It does its slow imports itself, so they can be interrupted too.

    `words` are its arguments.
    """
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # `etcdctl get ... | head` ends quietly
    # The shell may have closed them, as with `>&-`.
    sys.stdout = sys.stdout or _nowhere()
    sys.stderr = sys.stderr or _nowhere()
    try:
        try:
            with signal_relay.running():
                return program()
        finally:
            sys.stdout.flush()
    except KeyboardInterrupt:
        # A shell ends the script that it runs only if it sees that a program has died of the signal.
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        signal.raise_signal(signal.SIGINT)
        raise
    except OSError as error:
        sys.stdout = _nowhere()  # Otherwise the interpreter would flush again, and print its own error.
        print(f"Error: {system_errors.cause(error)}", file=sys.stderr)
        return int(Exit.IO)
    except UnicodeError as error:
        if not (problem := unusable_text.encoding_problem(error, words, os.environ)):
            raise
        print(f"Error: {problem}", file=sys.stderr)
        return int(Exit.ERROR)


def _nowhere() -> TextIO:
    return open(os.devnull, "w")
