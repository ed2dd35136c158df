"""Pure: what is wrong with a cron schedule or a time zone, in the words of robfig/cron and of Go."""

import re

from kubette.api import cron


def problems(schedule: str) -> list[str]:
    """Validate a new schedule. It may not name a time zone, which has its own field."""
    found = []
    try:
        cron.parse(schedule)
    except ValueError as error:
        found.append(str(error))
    if "TZ" in schedule:
        found.append("cannot use TZ or CRON_TZ in schedule, use timeZone field instead")
    return found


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
    try:
        cron.zone_named(zone)
    except ValueError:
        return False
    return True
