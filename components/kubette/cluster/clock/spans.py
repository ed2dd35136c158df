"""Pure: spans of time as people write them: Go's durations, with years and days before them (`1y`, `2d12h`, `5m`)."""

import re

from kubette.component_base.cli import flags

DAY_S = 86400
YEAR_S = 365 * DAY_S  # as kubeadm counts
_SPAN = re.compile(r"([+-]?)(?:(\d{1,9}(?:\.\d+)?)y)?(?:(\d{1,9}(?:\.\d+)?)d)?([\d.].*)?")


def parse(text: str) -> float:
    """Return a span in seconds. Raises ValueError."""
    found = _SPAN.fullmatch(text)
    try:
        if found is None or not any(found.groups()[1:]):
            raise ValueError(text)
        seconds = float(found[2] or 0) * YEAR_S + float(found[3] or 0) * DAY_S + flags.parse_duration(found[4] or "0")
    except ValueError:
        raise ValueError(f'invalid duration "{text}": expected one like 90s, 5m, 1h30m, 7d or 1y') from None
    return -seconds if found[1] == "-" else seconds


def text(seconds: float) -> str:
    """Format a span with its sign and in whole seconds, as in `+1y2d5m`."""
    left = round(abs(seconds))
    parts = ""
    for unit, size in (("y", YEAR_S), ("d", DAY_S), ("h", 3600), ("m", 60), ("s", 1)):
        count, left = divmod(left, size)
        parts += f"{count}{unit}" if count else ""
    return ("-" if seconds < 0 and parts else "+") + (parts or "0s")
