"""Log lines as etcd writes them (`--log-format=json` and `console`), to the outputs of `--log-outputs`.

Counterpart of upstream's zap configuration: one line per event, `level`, `ts`, `caller` and `msg` first, then the
pairs.
"""

import contextlib
import json
import sys
import time
from collections.abc import Mapping
from typing import TextIO

from kubette.component_base import logs
from kubette.component_base.run import StartupError
from kubette.etcd.options.config import Logging
from kubette.stdx import system_errors
from kubette.stdx.clock import SYSTEM_CLOCK

_LEVELS = {"debug": 0, "info": 1, "warn": 2, "error": 3, "panic": 4, "fatal": 5}
_NAMES = {"D": "debug", "I": "info", "W": "warn", "E": "error", "F": "fatal"}
DEBUG_VERBOSITY = 4


class ZapSink:
    """Writes lines of a level and above; never raises."""

    def __init__(self, level: str, form: str, outputs: list[TextIO]) -> None:
        self._threshold = _LEVELS[level]
        self._form = form
        self._outputs = outputs

    def write(self, severity: str, name: str, message: str, pairs: Mapping[str, object], depth: int) -> None:
        level = _NAMES[severity]
        if _LEVELS[level] < self._threshold:
            return
        caller = "/".join(name.split(".")[-2:]) + f".py:{sys._getframe(depth).f_lineno}"  # noqa: SLF001
        fields = {("error" if key == "err" else key.replace("_", "-")): _value(value) for key, value in pairs.items()}
        if self._form == "json":
            line = json.dumps(
                {"level": level, "ts": _stamp(), "caller": caller, "msg": message, **fields},
                separators=(",", ":"),
                ensure_ascii=False,
            )
        else:
            rest = "\t" + json.dumps(fields, ensure_ascii=False) if fields else ""
            line = f"{_stamp()}\t{level}\t{caller}\t{message}{rest}"
        for output in self._outputs:
            with contextlib.suppress(OSError, ValueError):
                output.write(line + "\n")
                output.flush()


def _value(value: object) -> object:
    return value if isinstance(value, (bool, int, float, str, list, tuple)) else str(value)


def _stamp() -> str:
    now = SYSTEM_CLOCK.wall()
    zone = time.strftime("%z", time.localtime(now))
    return (
        time.strftime("%Y-%m-%dT%H:%M:%S", time.localtime(now))
        + f".{int(now % 1 * 1e6):06d}"
        + ("Z" if zone == "+0000" else zone)
    )


def install(config: Logging) -> None:
    """Make this process log in zap's format. Raises StartupError if a file cannot be opened."""
    outputs: dict[str, TextIO] = {}
    for name in config.outputs:
        if name == "/dev/null":
            outputs = {}
            break
        try:
            if name in ("default", "stderr"):
                outputs[name] = sys.stderr
            elif name == "stdout":
                outputs[name] = sys.stdout
            else:
                outputs[name] = open(name, "a")  # noqa: SIM115
        except OSError as error:
            raise StartupError(f'couldn\'t open sink "{name}": open {name}: {system_errors.cause(error)}') from error
    logs.set_verbosity(DEBUG_VERBOSITY if config.level == "debug" else 0)
    logs.set_sink(ZapSink(config.level, config.format, list(outputs.values())))
