"""Pure: reads a time in RFC 3339 as Go's time.Parse does, with the same errors and without rounding."""

import re
from datetime import UTC, date, datetime, timedelta

from kubette.stdx.go_quoting import as_bytes

# The calendar repeats after this many years and days. That lets us reach the year 0, which Python lacks.
CYCLE_YEARS = 400
CYCLE_DAYS = 146097
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_EPOCH_DAY = _EPOCH.toordinal()

# The parts of Go's layouts, each with the text that it takes.
_DATE_AND_TIME = (
    ("2006", r"(?P<year>\d{4})"),
    ("-", "-"),
    ("01", r"(?P<month>\d\d)"),
    ("-", "-"),
    ("02", r"(?P<day>\d\d)"),
    ("T", "T"),
    ("15", r"(?P<hour>\d\d?)"),
    (":", ":"),
    ("04", r"(?P<minute>\d\d)"),
    (":", ":"),
    ("05", r"(?P<second>\d\d)"),
)
_ZONE = ("Z07:00", r"(?:Z|(?P<sign>[+-])(?P<time_zone_offset_hour>\d\d):(?P<time_zone_offset_minute>\d\d))")
_LAYOUT = (*_DATE_AND_TIME, ("", r"(?:[.,](?P<fraction>\d+))?"), _ZONE)
# Go reads the six places as a number, so they may begin with a sign.
_MICRO_LAYOUT = (*_DATE_AND_TIME, (".000000", r"[.,](?P<fraction>[\d+]\d{5}|-00000)"), _ZONE)
_TIME = re.compile("".join(pattern for _, pattern in _LAYOUT), re.ASCII)
_MICRO_TIME = re.compile("".join(pattern for _, pattern in _MICRO_LAYOUT), re.ASCII)
_PLAINLY_IN_RANGE = re.compile(r"....-(0[1-9]|1[012])-..T([01].|2[0-3]):[0-5].:[0-5].*Z")  # a shortcut for most times
_RANGES = {
    "month": range(1, 13),
    "hour": range(24),
    "minute": range(60),
    "second": range(60),
    "fractional_second": range(0),
    "time_zone_offset_minute": range(61),
    "time_zone_offset_hour": range(25),
}
# Go checks these ranges before the form of their part, so each pattern takes more than the layout does.
_RANGES_FIRST = {
    ".000000": rb"[.,]-(?!00000)(?P<fractional_second>\d{5})",
    "Z07:00": rb"[^Z](?P<time_zone_offset_hour>\d\d):(?:(?P<time_zone_offset_minute>\d\d)|..)",
}


def parse(text: str, is_micro: bool = False) -> tuple[int, str]:
    """Return the whole seconds since the epoch, and the digits of the fraction. Raises ValueError.

    A MicroTime must have exactly six of those.
    """
    found = (_MICRO_TIME if is_micro else _TIME).fullmatch(text)
    if found is None or not _is_in_range(found):
        raise ValueError(f"parsing time {_quoted(text)}{_fault(text, _MICRO_LAYOUT if is_micro else _LAYOUT)}")
    year, month, day, hour, minute, second = map(int, found.groups()[:6])
    try:
        days = date(year or CYCLE_YEARS, month, day).toordinal() - _EPOCH_DAY - (0 if year else CYCLE_DAYS)
    except ValueError:
        raise ValueError(f"parsing time {_quoted(text)}: day out of range") from None
    if found["sign"]:
        second -= offset_s(text)
    fraction = found["fraction"] or ""
    if is_micro and fraction[0] in "+-":
        fraction = "0" + fraction[1:]
    return days * 86400 + hour * 3600 + minute * 60 + second, fraction


def offset_s(text: str) -> int:
    """Return the offset from UTC of a time that `parse` takes."""
    if text.endswith("Z"):
        return 0
    seconds = int(text[-5:-3]) * 3600 + int(text[-2:]) * 60
    return seconds if text[-6] == "+" else -seconds


def parse_datetime(text: str) -> datetime:
    """Read a time like `parse`. One outside Python's years becomes its first or last moment. Raises ValueError."""
    seconds, fraction = parse(text)
    try:
        return _EPOCH + timedelta(seconds=seconds, microseconds=int(fraction[:6].ljust(6, "0")))
    except OverflowError:
        return (datetime.min if seconds < 0 else datetime.max).replace(tzinfo=UTC)


def _is_in_range(found: re.Match[str]) -> bool:
    return _PLAINLY_IN_RANGE.fullmatch(found[0]) is not None or not _out_of_range(found)


def _out_of_range(found: re.Match[str] | re.Match[bytes]) -> str:
    numbers = found.groupdict()
    for name, allowed in _RANGES.items():
        if (digits := numbers.get(name)) and int(digits) not in allowed:
            return name.replace("_", " ")
    return ""


def _fault(text: str, layout: tuple[tuple[str, str], ...]) -> str:
    for part, pattern in layout:
        found = re.match(pattern, text, re.ASCII)
        ranged = re.match(_RANGES_FIRST[part], as_bytes(text), re.DOTALL) if part in _RANGES_FIRST else found
        if ranged is not None and (name := _out_of_range(ranged)):
            return f": {name} out of range"
        if found is None:
            whole = "".join(name for name, _ in layout)
            return f' as "{whole}": cannot parse {_quoted(text)} as "{part}"'
        text = text[found.end() :]
    return f": extra text: {_quoted(text)}"


def _quoted(text: str) -> str:
    """Quote a text as Go's package `time` does. It writes line ends and all bytes outside ASCII in hexadecimal."""
    escaped = re.sub(rb'["\\]', rb"\\\g<0>", as_bytes(text))
    printable = re.sub(rb"[^\x20-\x7f]", lambda found: b"\\x%02x" % found[0][0], escaped)
    return f'"{printable.decode()}"'
