"""Pure: what is wrong with a cron schedule or a time zone, in the words of robfig/cron and of Go."""

import re

from kubette.stdx import go_durations

_MONTHS = {
    name: number
    for number, name in enumerate(
        ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"], 1
    )
}
_DAYS = {name: number for number, name in enumerate(["sun", "mon", "tue", "wed", "thu", "fri", "sat"])}
# Minute, hour, day of the month, month, day of the week. Sunday is 0 and never 7.
_FIELDS: tuple[tuple[int, int, dict[str, int]], ...] = (
    (0, 59, {}),
    (0, 23, {}),
    (1, 31, {}),
    (1, 12, _MONTHS),
    (0, 6, _DAYS),
)
_MACROS = frozenset(["@yearly", "@annually", "@monthly", "@weekly", "@daily", "@midnight", "@hourly"])
_EVERY = "@every "


class _ScheduleError(ValueError):
    pass


def problems(schedule: str) -> list[str]:
    """Validate a new schedule. It may not name a time zone, which has its own field."""
    found = []
    try:
        _parse(schedule)
    except _ScheduleError as error:
        found.append(str(error))
    if "TZ" in schedule:
        found.append("cannot use TZ or CRON_TZ in schedule, use timeZone field instead")
    return found


def _parse(schedule: str) -> None:
    if schedule.startswith(("TZ=", "CRON_TZ=")):
        zone, _, schedule = schedule.partition("=")[2].partition(" ")
        if not is_zone(zone):
            raise _ScheduleError(f"provided bad location {zone}: unknown time zone {zone}")
        schedule = schedule.strip()
    if schedule.startswith("@"):
        _parse_macro(schedule)
        return
    fields = schedule.split()
    if len(fields) != len(_FIELDS):
        raise _ScheduleError(f"expected exactly 5 fields, found {len(fields)}: [{' '.join(fields)}]")
    for field, (low, high, names) in zip(fields, _FIELDS, strict=True):
        for part in filter(None, field.split(",")):
            _parse_range(part, low, high, names)


def _parse_macro(schedule: str) -> None:
    if schedule in _MACROS:
        return
    if not schedule.startswith(_EVERY):
        raise _ScheduleError(f"unrecognized descriptor: {schedule}")
    try:
        go_durations.parse(schedule.removeprefix(_EVERY))
    except ValueError as error:
        raise _ScheduleError(f"failed to parse duration {schedule}: {error}") from None


def _parse_range(part: str, low: int, high: int, names: dict[str, int]) -> None:
    span, *steps = part.split("/")
    ends = span.split("-")
    if ends[0] in ("*", "?"):
        start = low
        end = high
    else:
        start = _number(ends[0], names)
        if len(ends) > 2:
            raise _ScheduleError(f"too many hyphens: {part}")
        end = _number(ends[1], names) if len(ends) == 2 else start
    step = 1
    if len(steps) == 1:
        step = _number(steps[0], {})
        end = high if len(ends) == 1 else end  # `5/10` goes on to the end
    elif steps:
        raise _ScheduleError(f"too many slashes: {part}")
    if start < low:
        raise _ScheduleError(f"beginning of range ({start}) below minimum ({low}): {part}")
    if end > high:
        raise _ScheduleError(f"end of range ({end}) above maximum ({high}): {part}")
    if start > end:
        raise _ScheduleError(f"beginning of range ({start}) beyond end of range ({end}): {part}")
    if not step:
        raise _ScheduleError(f"step of range should be a positive number: {part}")


def _number(text: str, names: dict[str, int]) -> int:
    named = names.get(text.lower())
    if named is not None:
        return named
    if not re.fullmatch(r"[-+]?[0-9]+", text):
        raise _ScheduleError(f'failed to parse int from {text}: strconv.Atoi: parsing "{text}": invalid syntax')
    number = int(text)
    if number < 0:
        raise _ScheduleError(f"negative number ({number}) not allowed: {text}")
    return number


_ZONE_PART = re.compile(r"[A-Za-z._0-9+][-A-Za-z._0-9+]{0,13}")


def zone_problems(zone: str) -> list[str]:
    if not zone:
        return ["timeZone must be nil or non-empty string"]
    if any(part in (".", "..") or not _ZONE_PART.fullmatch(part) for part in zone.split("/")):
        return [f"unknown time zone {zone}"]
    if zone.lower() == "local":
        return ["timeZone must be an explicit time zone as defined in https://www.iana.org/time-zones"]
    return [] if is_zone(zone) else [f"unknown time zone {zone}"]


def is_zone(zone: str) -> bool:
    import zoneinfo

    try:
        zoneinfo.ZoneInfo(zone)
    except (zoneinfo.ZoneInfoNotFoundError, ValueError, OSError):
        return False
    return True
