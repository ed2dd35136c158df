"""Prints log lines on standard error, in the formats of upstream's zap logger."""

import json
import sys
from datetime import datetime
from pathlib import Path

from kubette.etcdctl import own_release
from kubette.stdx.clock import SYSTEM_CLOCK


def log_line(message: str, level: str = "info", **values: object) -> None:
    """Print a log line as JSON."""
    logger = {"logger": values.pop("logger")} if "logger" in values else {}
    fields = {"level": level, "ts": _stamp("microseconds"), **logger, "caller": _caller("etcdctl"), "msg": message}
    # One write keeps the lines of several threads apart.
    sys.stderr.write(json.dumps(fields | values, separators=(",", ":")) + "\n")


def log_offline(message: str, level: str = "info", **values: object) -> None:
    """Print a log line of a command that works on files. Since etcdutl exists, these have zap's console format."""
    if is_before_zap():
        log_line(message, level, **values)
        return
    columns = [_stamp("seconds"), level, _caller("etcdutl"), message]
    if values:
        columns.append(json.dumps(values))
    print("\t".join(columns), file=sys.stderr)


def is_before_zap() -> bool:
    """Return whether this is release 3.4, in which only some packages log with zap."""
    return not own_release.since("3.5")


def _stamp(precision: str) -> str:
    return datetime.fromtimestamp(SYSTEM_CLOCK.wall()).astimezone().isoformat("T", precision).replace("+00:00", "Z")


def _caller(program: str) -> str:
    frame = sys._getframe(2)  # noqa: SLF001
    return f"{program}/{Path(frame.f_code.co_filename).name}:{frame.f_lineno}"
