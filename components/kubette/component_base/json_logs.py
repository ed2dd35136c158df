"""`--logging-format=json`: one JSON object a line, with the keys that upstream's components write."""

import contextlib
import json
import sys
from typing import Any

from kubette.stdx.clock import SYSTEM_CLOCK


class JsonSink:
    """A `logs.Sink` that writes to standard error."""

    def write(self, severity: str, name: str, message: str, pairs: dict[str, object], depth: int) -> None:
        line: dict[str, Any] = {
            "ts": SYSTEM_CLOCK.wall() * 1000,
            "caller": "/".join(name.split(".")[-2:]) + ".py",
            "msg": message,
        }
        if severity != "E":  # Upstream tells an error by the absence of a level.
            line["v"] = 1 if severity == "D" else 0
        with contextlib.suppress(OSError, TypeError, ValueError):
            sys.stderr.write(json.dumps(line | pairs, default=str, separators=(",", ":")) + "\n")
            sys.stderr.flush()
