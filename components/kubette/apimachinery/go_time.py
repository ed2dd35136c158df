"""Pure: reads a time in RFC 3339 as Go's time.Parse does, with the same errors and without rounding."""

import re
from datetime import date

from kubette.stdx._go_quoting import quoted

# The calendar repeats after this many years and days. That lets us reach the year 0, which Python lacks.
CYCLE_YEARS = 400
CYCLE_DAYS = 146097
_EPOCH_DAY = date(1970, 1, 1).toordinal()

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
_MICRO_LAYOUT = (*_DATE_AND_TIME, (".000000", r"[.,](?P<fraction>\d{6})"), _ZONE)
_TIME = re.compile("".join(pattern for _, pattern in _LAYOUT), re.ASCII)
_MICRO_TIME = re.compile("".join(pattern for _, pattern in _MICRO_LAYOUT), re.ASCII)
_PLAINLY_IN_RANGE = re.compile(r"....-(0[1-9]|1[012])-..T([01].|2[0-3]):[0-5].:[0-5].*Z")  # a shortcut for most times
_RANGES = {
    "month": range(1, 13),
    "hour": range(24),
    "minute": range(60),
    "second": range(60),
    "time_zone_offset_hour": range(25),
    "time_zone_offset_minute": range(61),
}


def parse(text: str, is_micro: bool = False) -> tuple[int, str]:
    """Return the whole seconds since the epoch, and the digits of the fraction. Raises ValueError.

    A MicroTime must have exactly six of those.
    """
    found = (_MICRO_TIME if is_micro else _TIME).fullmatch(text)
    if found is None or not _is_in_range(found):
        raise ValueError(f"parsing time {quoted(text)}{_fault(text, _MICRO_LAYOUT if is_micro else _LAYOUT)}")
    year, month, day, hour, minute, second = map(int, found.groups()[:6])
    try:
        days = date(year or CYCLE_YEARS, month, day).toordinal() - _EPOCH_DAY - (0 if year else CYCLE_DAYS)
    except ValueError:
        raise ValueError(f"parsing time {quoted(text)}: day out of range") from None
    if found["sign"]:
        offset = int(found["time_zone_offset_hour"]) * 60 + int(found["time_zone_offset_minute"])
        minute -= offset if found["sign"] == "+" else -offset
    return days * 86400 + hour * 3600 + minute * 60 + second, found["fraction"] or ""


def _is_in_range(found: re.Match[str]) -> bool:
    return _PLAINLY_IN_RANGE.fullmatch(found[0]) is not None or not _out_of_range(found)


def _out_of_range(found: re.Match[str]) -> str:
    for name, digits in found.groupdict().items():
        if digits and name in _RANGES and int(digits) not in _RANGES[name]:
            return name.replace("_", " ")
    return ""


def _fault(text: str, layout: tuple[tuple[str, str], ...]) -> str:
    for part, pattern in layout:
        found = re.match(pattern, text, re.ASCII)
        if found is None:
            whole = "".join(name for name, _ in layout)
            return f' as "{whole}": cannot parse {quoted(text)} as "{part}"'
        if name := _out_of_range(found):
            return f": {name} out of range"
        text = text[found.end() :]
    return f": extra text: {quoted(text)}"
