"""Pure: timestamps and durations, exact to the nanosecond."""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from decimal import Decimal
from typing import ClassVar
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from kubette.api.cel.library.overload import Overload, overload
from kubette.api.cel.library.standard import unconvertible
from kubette.api.cel.values import Duration, EvaluationError, checked_int
from kubette.stdx import go_durations, go_time
from kubette.stdx.go_durations import SECOND, UNITS

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_FIRST_S = -62135596800
_LAST_S = 253402300799


@dataclass(frozen=True, slots=True, order=True)
class Timestamp:
    cel_type: ClassVar[str] = "timestamp"
    nanos: int
    # The time is printed in the zone that it was written in.
    zone: tzinfo = field(default=UTC, compare=False, repr=False)

    def __post_init__(self) -> None:
        if not _FIRST_S <= self.nanos // SECOND <= _LAST_S:
            raise EvaluationError("timestamp overflow")

    def __bool__(self) -> bool:
        return self.nanos != _FIRST_S * SECOND

    def __str__(self) -> str:
        text = self.within(self.zone).isoformat(timespec="seconds")
        return text[:19] + f".{self.nanos % SECOND:09d}".rstrip("0").rstrip(".") + text[19:].replace("+00:00", "Z")

    def within(self, zone: tzinfo) -> datetime:
        try:
            return (_EPOCH + timedelta(microseconds=self.nanos // 1000)).astimezone(zone)
        except OverflowError:
            raise EvaluationError("timestamp overflow") from None


def parse_timestamp(text: str) -> Timestamp:
    try:
        seconds, fraction = go_time.parse(text)
    except ValueError:
        raise unconvertible("google.protobuf.Timestamp") from None
    offset = timedelta(seconds=go_time.offset_s(text))
    zone = UTC if abs(offset).days else timezone(offset)  # Go takes an offset of a whole day, and Python does not.
    return Timestamp(seconds * SECOND + int(fraction[:9].ljust(9, "0")), zone)


def parse_duration(text: str) -> Duration:
    try:
        return Duration(go_durations.parse(text))
    except ValueError:
        raise unconvertible("google.protobuf.Duration") from None


def _no_duration(_: int) -> Duration:
    """Fail like upstream, which declares this conversion but cannot perform it."""
    raise EvaluationError("type conversion error from 'int' to 'google.protobuf.Duration'")


def duration_text(duration: Duration) -> str:
    return f"{Decimal(repr(duration.nanos / SECOND)).normalize():f}s"


def _zone(name: str) -> tzinfo:
    try:
        if offset := re.fullmatch(r"([+-]?)([0-9]{1,2}):([0-9]{1,2})", name):
            return timezone(timedelta(hours=int(offset[2]), minutes=int(offset[3])) * (-1 if offset[1] == "-" else 1))
        return UTC if name in ("", "UTC") else ZoneInfo(name)
    except (ValueError, OSError, ZoneInfoNotFoundError):
        raise EvaluationError(f"unknown time zone {name}") from None


_PARTS: dict[str, Callable[[datetime], int]] = {
    "getFullYear": lambda moment: moment.year,
    "getMonth": lambda moment: moment.month - 1,
    "getDayOfYear": lambda moment: moment.timetuple().tm_yday - 1,
    "getDayOfMonth": lambda moment: moment.day - 1,
    "getDate": lambda moment: moment.day,
    "getDayOfWeek": lambda moment: moment.isoweekday() % 7,
    "getHours": lambda moment: moment.hour,
    "getMinutes": lambda moment: moment.minute,
    "getSeconds": lambda moment: moment.second,
    "getMilliseconds": lambda moment: moment.microsecond // 1000,
}


def _parts() -> Iterator[Overload]:
    for name, part in _PARTS.items():
        yield overload(f".{name}(timestamp) int", lambda moment, part=part: part(moment.within(UTC)))
        yield overload(
            f".{name}(timestamp, string) int", lambda moment, zone, part=part: part(moment.within(_zone(zone)))
        )
    for name, unit in (("getHours", "h"), ("getMinutes", "m"), ("getSeconds", "s"), ("getMilliseconds", "ms")):
        yield overload(f".{name}(duration) int", lambda span, unit=unit: int(Decimal(span.nanos) / UNITS[unit]))


OVERLOADS = [
    overload("timestamp(string) timestamp", parse_timestamp),
    overload("timestamp(int) timestamp", lambda seconds: Timestamp(seconds * SECOND)),
    overload("duration(string) duration", parse_duration),
    overload("duration(int) duration", _no_duration),
    overload("int(timestamp) int", lambda moment: moment.nanos // SECOND),
    overload("int(duration) int", lambda span: span.nanos),
    overload("string(timestamp) string", str),
    overload("string(duration) string", duration_text),
    overload("_+_(duration, duration) duration", lambda one, other: Duration(checked_int(one.nanos + other.nanos))),
    overload(
        "_+_(timestamp, duration) timestamp", lambda moment, span: Timestamp(moment.nanos + span.nanos, moment.zone)
    ),
    overload(
        "_+_(duration, timestamp) timestamp", lambda span, moment: Timestamp(moment.nanos + span.nanos, moment.zone)
    ),
    overload("_-_(duration, duration) duration", lambda one, other: Duration(checked_int(one.nanos - other.nanos))),
    overload("_-_(timestamp, timestamp) duration", lambda one, other: Duration(checked_int(one.nanos - other.nanos))),
    overload(
        "_-_(timestamp, duration) timestamp", lambda moment, span: Timestamp(moment.nanos - span.nanos, moment.zone)
    ),
    *_parts(),
]
