"""Pure: reads the schedule of a CronJob, and finds its next start (upstream: robfig/cron).

The API server and the controller share this module, so every schedule that is accepted also runs.

The search moves through real time and looks at the local clock. So a time that daylight saving skips has no start, and
a time that it repeats has two. The search takes the same strides as upstream's, because they decide what happens in the
zones that change their clocks at midnight or by half an hour.
"""

import datetime
import re
from dataclasses import dataclass

from kubette.stdx import go_durations, go_integers

_MONTHS = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
_WEEKDAYS = ("sun", "mon", "tue", "wed", "thu", "fri", "sat")
# These are the minute, the hour, the day of the month, the month and the weekday. Sunday is 0 and never 7.
_BOUNDS = ((0, 59, ()), (0, 23, ()), (1, 31, ()), (1, 12, _MONTHS), (0, 6, _WEEKDAYS))
_ANY = -1  # A field has this value too if it was written with a star and no step.
_SHORTHANDS = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@hourly": "0 * * * *",
}
_EVERY = "@every "
_WORD = r"[\S\x1c-\x1f]+"  # Unlike Python, Go does not count these four characters as white space.
_YEARS_AHEAD = 5
_STRIDES_MAX = 20_000  # Five years need far fewer. A zone that has skipped a whole day would hold the search for ever.
_HOUR_S = 3600
_MONTH, _DAY, _HOUR = range(3)  # These are the first of the units that the search goes through.


@dataclass(frozen=True, slots=True)
class Interval:
    """A schedule such as `@every 1h30m`."""

    period_s: int

    def next_start(self, after: float) -> int | None:
        return int(after // 1) + self.period_s


@dataclass(frozen=True, slots=True)
class Calendar:
    """A schedule of five fields."""

    zone: datetime.tzinfo
    minutes: frozenset[int]
    hours: frozenset[int]
    days: frozenset[int]
    months: frozenset[int]
    weekdays: frozenset[int]

    def next_start(self, after: float) -> int | None:
        """Return the first start after a Unix time, or None if the next five years have none."""
        try:
            return self._search(int(after // 1) + 1)
        except (OverflowError, ValueError):  # Python's calendar ends with the year 9999.
            return None

    def _search(self, moment: int) -> int | None:
        """Advance the month, the day, the hour, the minute and the second in turn, until each of them fits."""
        last_year = self._local(moment).year + _YEARS_AHEAD
        unit = 0
        for stride in range(_STRIDES_MAX):
            local = self._local(moment)
            if local.year > last_year:
                break
            fits = self._fits(local)
            if all(fits[unit:]):
                return moment
            unit = fits.index(False, unit)
            moment = self._advanced(moment if stride else self._rounded_down(moment, unit), unit)
            local = self._local(moment)
            if (local.month - 1, local.day - 1, local.hour, local.minute, local.second)[unit] == 0:
                unit = 0  # The unit has begun anew, so the larger ones have changed.
        return None

    def _fits(self, local: datetime.datetime) -> tuple[bool, ...]:
        of_day = (local.day in self.days, local.isoweekday() % 7 in self.weekdays)
        # If a schedule restricts both the day of the month and the weekday, either one is enough.
        is_day = all(of_day) if _ANY in self.days or _ANY in self.weekdays else any(of_day)
        is_month = local.month in self.months
        return is_month, is_day, local.hour in self.hours, local.minute in self.minutes, local.second == 0

    def _rounded_down(self, moment: int, unit: int) -> int:
        hour = self._local(moment).replace(minute=0, second=0)
        if unit == _MONTH:
            return self._moment(hour.replace(day=1, hour=0))
        if unit == _DAY:
            return self._moment(hour.replace(hour=0))
        return self._moment(hour) if unit == _HOUR else moment - moment % 60

    def _advanced(self, moment: int, unit: int) -> int:
        local = self._local(moment)
        if unit == _MONTH:
            first = local.replace(year=local.year + local.month // 12, month=local.month % 12 + 1, day=1)
            return self._moment(first + datetime.timedelta(days=local.day - 1))
        if unit == _DAY:
            moment = self._moment(local + datetime.timedelta(days=1))
            hour = self._local(moment).hour  # It is not 0 where daylight saving skips midnight.
            return moment + (24 - hour if hour > 12 else -hour) * _HOUR_S
        return moment + (_HOUR_S if unit == _HOUR else 60 - local.second)

    def _local(self, moment: int) -> datetime.datetime:
        return datetime.datetime.fromtimestamp(moment, self.zone)

    def _moment(self, local: datetime.datetime) -> int:
        """Return the Unix time of a local time. A skipped or repeated time is resolved as by Go's time.Date."""
        as_utc = int(local.replace(tzinfo=datetime.UTC).timestamp())
        return as_utc - self._offset_s(as_utc - self._offset_s(as_utc))

    def _offset_s(self, moment: int) -> int:
        return int(self._local(moment).replace(tzinfo=datetime.UTC).timestamp()) - moment


Schedule = Interval | Calendar


def zone_named(name: str) -> datetime.tzinfo:
    """Return a time zone. The local one is UTC, as in upstream's images. Raises ValueError with Go's words."""
    import zoneinfo

    if name in ("", "Local"):
        return datetime.UTC
    if ".." in name or name.startswith(("/", "\\")):
        raise ValueError("time: invalid location name")
    try:
        return zoneinfo.ZoneInfo(name)
    except (zoneinfo.ZoneInfoNotFoundError, ValueError, OSError):
        raise ValueError(f"unknown time zone {name}") from None


def parse(text: str, zone: datetime.tzinfo = datetime.UTC) -> Schedule:
    """Read a schedule. A prefix `TZ=` or `CRON_TZ=` overrides `zone`. Raises ValueError with upstream's words."""
    if not text:
        raise ValueError("empty spec string")
    if text.startswith(("TZ=", "CRON_TZ=")):
        zone, text = _split_zone(text)
    if text.startswith(_EVERY):
        return _interval(text)
    if text.startswith("@") and text not in _SHORTHANDS:
        raise ValueError(f"unrecognized descriptor: {text}")
    fields = re.findall(_WORD, _SHORTHANDS.get(text, text))
    if len(fields) != len(_BOUNDS):
        raise ValueError(f"expected exactly 5 fields, found {len(fields)}: [{' '.join(fields)}]")
    return Calendar(zone, *(_field(field, *bounds) for field, bounds in zip(fields, _BOUNDS, strict=True)))


def _split_zone(text: str) -> tuple[datetime.tzinfo, str]:
    name, space, rest = text.partition("=")[2].partition(" ")
    if not space:  # Upstream's parser panics here, and its caller reports that.
        raise ValueError("invalid schedule format: runtime error: slice bounds out of range [:-1]")
    try:
        return zone_named(name), rest.strip()
    except ValueError as error:
        raise ValueError(f"provided bad location {name}: {error}") from None


def _interval(text: str) -> Interval:
    try:
        nanoseconds = go_durations.parse(text.removeprefix(_EVERY))
    except ValueError as error:
        raise ValueError(f"failed to parse duration {text}: {error}") from None
    return Interval(max(1, nanoseconds // go_durations.SECOND))


def _field(text: str, low: int, high: int, names: tuple[str, ...]) -> frozenset[int]:
    numbers = {name: number for number, name in enumerate(names, low)}
    values: set[int] = set()
    for part in filter(None, text.split(",")):
        values.update(_range(part, low, high, numbers))
    return frozenset(values)


def _range(part: str, low: int, high: int, names: dict[str, int]) -> list[int]:
    span, *steps = part.split("/")
    ends = span.split("-")
    is_star = ends[0] in ("*", "?")
    if is_star:
        start = low
        end = high
    else:
        start = _number(ends[0], names)
        if len(ends) > 2:
            raise ValueError(f"too many hyphens: {part}")
        end = _number(ends[1], names) if len(ends) == 2 else start
    step = 1
    if len(steps) == 1:
        step = _number(steps[0], {})
        end = high if len(ends) == 1 else end  # `5/10` goes on to the end
    elif steps:
        raise ValueError(f"too many slashes: {part}")
    if start < low:
        raise ValueError(f"beginning of range ({start}) below minimum ({low}): {part}")
    if end > high:
        raise ValueError(f"end of range ({end}) above maximum ({high}): {part}")
    if start > end:
        raise ValueError(f"beginning of range ({start}) beyond end of range ({end}): {part}")
    if not step:
        raise ValueError(f"step of range should be a positive number: {part}")
    values = list(range(start, end + 1, step))
    return [*values, _ANY] if is_star and step == 1 else values


def _number(text: str, names: dict[str, int]) -> int:
    if text.lower() in names:
        return names[text.lower()]
    try:
        number = go_integers.atoi(text)
    except ValueError as error:
        raise ValueError(f"failed to parse int from {text}: {error}") from None
    if number < 0:
        raise ValueError(f"negative number ({number}) not allowed: {text}")
    return number
