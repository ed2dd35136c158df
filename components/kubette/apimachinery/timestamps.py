"""Pure: RFC 3339 times as the API writes them, and ages as kubectl prints them.

Times are passed as seconds since the epoch.
"""

import functools
from datetime import UTC, datetime

from kubette.stdx import go_time

# The years 0 to 9999 in UTC; an offset may lead out of them.
_FIRST = -62167219200
_YEAR_ONE = -62135596800  # This is Go's zero time, which stands for no time.
_LAST = 253402300799
_WHOLE_LENGTH = len("2026-01-02T03:04:05Z")


def format_time(seconds: float) -> str:
    """Format a metav1.Time, which has whole seconds: `2026-01-02T03:04:05Z`."""
    return _format_whole(int(seconds // 1))


@functools.lru_cache(maxsize=512)  # Objects that change together share a few timestamps.
def _format_whole(seconds: int) -> str:
    if _FIRST <= seconds < _YEAR_ONE:
        return "0000" + _format_whole(seconds + go_time.CYCLE_DAYS * 86400)[4:]
    return datetime.fromtimestamp(seconds, UTC).isoformat().replace("+00:00", "Z")


def format_micro_time(seconds: float) -> str:
    """Format a metav1.MicroTime, which always has six decimals: `2026-01-02T03:04:05.000006Z`."""
    whole = int(seconds // 1)
    carry, microseconds = divmod(round((seconds - whole) * 1e6), 1_000_000)
    return f"{_format_whole(whole + carry)[:-1]}.{microseconds:06}Z"


def parse_time(text: str) -> float:
    """Parse a Time or MicroTime with any offset. Raises ValueError with a message like that of Go's `time.Parse`."""
    return _parse(text) if len(text) == _WHOLE_LENGTH else _parse.__wrapped__(text)


@functools.lru_cache(maxsize=512)
def _parse(text: str) -> float:
    seconds, fraction = _parse_exactly(text, is_micro=False)
    return seconds + float("0." + fraction)


def _parse_exactly(text: str, is_micro: bool) -> tuple[int, str]:
    seconds, fraction = go_time.parse(text, is_micro)
    if not _FIRST <= seconds <= _LAST:
        # Upstream stores such a time, and then no client can read the object.
        raise ValueError(f'parsing time "{text}": year outside of range [0,9999]')
    return seconds, fraction


def canonical(text: str, is_micro: bool) -> str:
    """Return a Time or MicroTime as the API writes it, or an empty string for no time. Raises ValueError."""
    return _canonical(text, is_micro) if len(text) == _WHOLE_LENGTH else _canonical.__wrapped__(text, is_micro)


@functools.lru_cache(maxsize=512)
def _canonical(text: str, is_micro: bool) -> str:
    seconds, fraction = _parse_exactly(text, is_micro)
    if seconds == _YEAR_ONE and not (is_micro and int(fraction)):
        return ""
    whole = _format_whole(seconds)
    return f"{whole[:-1]}.{fraction}Z" if is_micro else whole


def human_duration(seconds: float) -> str:
    """Format a duration with two or three significant figures (kubectl's AGE, duration.HumanDuration)."""
    whole = int(seconds)
    if whole < -1:
        return "<invalid>"
    if whole < 0:
        return "0s"
    if whole < 120:
        return f"{whole}s"
    minutes = whole // 60
    if minutes < 10:
        return f"{minutes}m{whole % 60}s" if whole % 60 else f"{minutes}m"
    if minutes < 180:
        return f"{minutes}m"
    hours = whole // 3600
    if hours < 8:
        return f"{hours}h{minutes % 60}m" if minutes % 60 else f"{hours}h"
    if hours < 48:
        return f"{hours}h"
    days = hours // 24
    if hours < 192:
        return f"{days}d{hours % 24}h" if hours % 24 else f"{days}d"
    if days < 730:
        return f"{days}d"
    if days < 2920:
        return f"{days // 365}y{days % 365}d" if days % 365 else f"{days // 365}y"
    return f"{days // 365}y"


def age(timestamp: str | None, now: float) -> str:
    """Return the AGE column of an object made at `timestamp`."""
    if not timestamp:
        return "<unknown>"
    try:
        return human_duration(now - parse_time(timestamp))
    except ValueError:
        return "<unknown>"
