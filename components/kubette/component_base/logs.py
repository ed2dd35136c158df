"""Structured logs in klog's text format.

    log = logs.logger(__name__)
    log.info("Started pod worker", pod="default/web", restarts=1)

The message is constant, past tense, no full stop; what varies are key=value pairs. `-v` sets how much is written.
"""

import os
import sys
import time
import traceback
from typing import Protocol

from kubette.stdx.clock import SYSTEM_CLOCK

_threshold = 0
_sink: "Sink | None" = None


class Sink(Protocol):
    """Writes logs in a format other than klog's, or to a place other than standard error.

    `severity` is D, I, W, E or F. The code that logs is `depth` frames up the stack.
    """

    def write(self, severity: str, name: str, message: str, pairs: dict[str, object], depth: int) -> None: ...


def set_sink(sink: Sink | None) -> None:
    """Send this process's logs to a sink. None restores klog's text on standard error."""
    global _sink
    _sink = sink


def set_format(name: str) -> None:
    """Apply `--logging-format`. Raises ValueError for a format that does not exist."""
    if name == "json":
        from kubette.component_base.json_logs import JsonSink

        set_sink(JsonSink())
    elif problem := format_problem(name):
        raise ValueError(problem)


def format_problem(name: str) -> str:
    return "" if name in ("text", "json") else f'format: Invalid value: "{name}": Unsupported log format'


def set_verbosity(level: int) -> None:
    """Apply `-v`, so that `log.v(n, ...)` is written when n <= level."""
    global _threshold
    _threshold = level


def is_verbose(level: int) -> bool:
    """Return whether `log.v(level, ...)` is written."""
    return level <= _threshold


def _in_words(pairs: dict[str, object]) -> dict[str, object]:
    """Replace each exception by its text. That of a bug also gets the key `exception`, which the doctor looks for."""
    if not any(key == "err" or isinstance(value, BaseException) for key, value in pairs.items()):
        return pairs
    from kubette.component_base import error_text  # It imports asyncio and ssl, which small programs do without.

    shown = dict(pairs)
    for key, value in pairs.items():
        if isinstance(value, BaseException):
            shown[key] = error_text.describe(value)
        elif key == "err" and isinstance(value, str):
            shown[key] = error_text.without_numbers(value)
        if error_text.is_bug(value):
            shown["exception"] = type(value).__name__
    return shown


def _quote(value: object) -> str:
    if isinstance(value, str):
        return '"' + value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n") + '"'
    if isinstance(value, bool):
        return "true" if value else "false"
    return str(value)


class Logger:
    """Writes one line to standard error per call; never raises."""

    __slots__ = ("_bound", "_name")

    def __init__(self, name: str, bound: dict[str, object] | None = None) -> None:
        self._name = name
        self._bound = bound or {}

    def bind(self, **pairs: object) -> "Logger":
        """Return a logger that adds these pairs to every line."""
        return Logger(self._name, {**self._bound, **pairs})

    def info(self, message: str, **pairs: object) -> None:
        self._write("I", message, pairs)

    def v(self, level: int, message: str, **pairs: object) -> None:
        if level <= _threshold:
            self._write("D", message, pairs)

    def warning(self, message: str, **pairs: object) -> None:
        self._write("W", message, pairs)

    def error(self, message: str, err: BaseException | str | None = None, **pairs: object) -> None:
        """Log an error as klog does. From -v=6 on, the traceback of `err` follows."""
        self._write("E", message, {"err": err, **pairs} if err is not None else pairs)
        if isinstance(err, BaseException) and _threshold >= 6:
            traceback.print_exception(err, file=sys.stderr)

    def fatal(self, message: str, err: BaseException) -> None:
        """Log at zap's level of that name. The caller ends the program."""
        self._write("F", message, {"err": err})

    def last_words(self, message: str, err: BaseException) -> None:
        """Log the error with which the program ends. As in klog, each of several lines is indented."""
        if _sink is not None or "\n" not in str(err):
            self.error(message, err=err)
        else:
            indented = "".join(f"\t{line}\n" for line in str(err).splitlines())
            self.line("E", f'"{message}" err=<\n{indented} >')

    def unstructured(self, severity: str, text: str) -> None:
        """Log a line that upstream writes without pairs, in the format that the program has chosen."""
        if _sink is not None:
            _sink.write(severity.replace("F", "E"), self._name, text, {}, 2)
        else:
            self.line(severity, text)

    def _write(self, severity: str, message: str, pairs: dict[str, object]) -> None:
        if self._bound:
            pairs = {**self._bound, **pairs}
        pairs = _in_words(pairs)
        if _sink is not None:
            _sink.write(severity, self._name, message, pairs, 3)
            return
        text = "".join(f" {k}={_quote(v)}" for k, v in pairs.items())
        self.line("I" if severity == "D" else severity, f'"{message}"{text}')

    def line(self, severity: str, text: str, level: int = 0) -> None:
        """Log plain text after klog's header if `-v` is at least `level`, as upstream's commands do."""
        if level > _threshold:
            return
        now = SYSTEM_CLOCK.wall()
        stamp = time.strftime("%m%d %H:%M:%S", time.localtime(now)) + f".{int(now % 1 * 1e6):06d}"
        source = self._name.rsplit(".", 1)[-1]
        try:
            sys.stderr.write(f"{severity}{stamp} {os.getpid():7d} {source}.py] {text}\n")
            sys.stderr.flush()
        except (OSError, ValueError):
            return


def logger(name: str) -> Logger:
    """Return the logger of the module whose `__name__` this is."""
    return Logger(name)
