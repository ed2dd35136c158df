"""Pure: when a CronJob is due, and what its concurrency policy and history limits mean (cronjob_controllerv2.go).

cronsim reads the schedule; this module adds upstream's shorthands, time zones and missed starts.
"""

import datetime
import re
import zoneinfo
from collections.abc import Sequence
from dataclasses import dataclass

import cronsim

from kubette.apimachinery import k8s, meta, timestamps
from kubette.component_base.cli import flags
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.objects import spec, status

# More missed starts point to a wrong clock or a stopped controller. That is reported, and one Job is started.
MISSED_STARTS_MAX = 100
SCHEDULED_TIMESTAMP = "batch.kubernetes.io/cronjob-scheduled-timestamp"

_SHORTHANDS = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@hourly": "0 * * * *",
}


class ScheduleError(ValueError):
    """The schedule or time zone cannot be read. `reason` is that of upstream's event."""

    def __init__(self, message: str, reason: str = "UnparseableSchedule") -> None:
        super().__init__(message)
        self.reason = reason


@dataclass(frozen=True, slots=True)
class Due:
    """The latest start that is due (if any), the number of missed starts, and the time of the next one."""

    at: float | None
    missed: int
    next_at: float | None


def zone_of(cron_job: k8s.CronJob) -> datetime.tzinfo:
    name = spec(cron_job).get("timeZone") or ""
    try:
        return zoneinfo.ZoneInfo(name) if name else datetime.UTC
    except (zoneinfo.ZoneInfoNotFoundError, ValueError) as error:
        raise ScheduleError(f'invalid timeZone: "{name}": unknown time zone {name}', "UnknownTimeZone") from error


def _without_zone_prefix(cron_job: k8s.CronJob) -> k8s.CronJob:
    """Move the `TZ=` or `CRON_TZ=` prefix of an older CronJob's schedule into `timeZone`, which it overrides."""
    prefixed = re.fullmatch(r"(?:CRON_)?TZ=(\S+)\s+(.*)", spec(cron_job)["schedule"])
    if prefixed is None:
        return cron_job
    return {**cron_job, "spec": {**spec(cron_job), "timeZone": prefixed[1], "schedule": prefixed[2]}}


def _period_s(schedule: str) -> int | None:
    """Return the period of a schedule such as `@every 1h30m`, in whole seconds and at least one."""
    word, _, duration = schedule.strip().partition(" ")
    if word != "@every":
        return None
    try:
        return max(1, int(flags.parse_duration(duration.strip())))
    except ValueError as error:
        raise ScheduleError(f'unparseable schedule: "{schedule}" : {error}') from error


def _times(schedule: str, after: datetime.datetime) -> "cronsim.CronSim":
    expression = _SHORTHANDS.get(schedule.strip(), schedule.strip())
    # robfig/cron, which upstream uses, writes "any" also as a question mark.
    expression = re.sub(r"(^|\s)\?(?=\s|$)", r"\1*", expression)
    try:
        return cronsim.CronSim(expression, after)
    except cronsim.CronSimError as error:
        if _is_readable_in_any_month(expression, after):
            # Upstream parses a date such as 31 February, and fails only when it compares two starts.
            cause = "time difference between two schedules is less than 1 second"
            raise ScheduleError(f"invalid schedule: {schedule} : {cause}", "InvalidSchedule") from error
        raise ScheduleError(f'unparseable schedule: "{schedule}" : {error}') from error


def _is_readable_in_any_month(expression: str, after: datetime.datetime) -> bool:
    """Return whether the only fault is a day that none of the chosen months has."""
    fields = expression.split()
    if len(fields) != 5:
        return False
    minute, hour, day, month, weekday = fields
    try:
        cronsim.CronSim(f"{minute} {hour} {day} * {weekday}", after)
        cronsim.CronSim(f"{minute} {hour} * {month} {weekday}", after)
    except cronsim.CronSimError:
        return False
    return True


def due(cron_job: k8s.CronJob, now: float) -> Due:
    """Compute the last and the next start of the schedule. Raises ScheduleError."""
    cron_job = _without_zone_prefix(cron_job)
    zone = zone_of(cron_job)
    earliest = timestamps.parse_time(status(cron_job).get("lastScheduleTime") or meta.creation_timestamp(cron_job))
    deadline = spec(cron_job).get("startingDeadlineSeconds")
    if deadline is not None:
        earliest = max(earliest, now - float(deadline))
    period_s = _period_s(spec(cron_job)["schedule"])
    if period_s is not None:
        return _due_every(period_s, earliest, now)
    at = None
    missed = 0
    for moment in _times(spec(cron_job)["schedule"], datetime.datetime.fromtimestamp(earliest, zone)):
        stamp = moment.timestamp()
        if stamp > now:
            return Due(at, missed, stamp)
        at = stamp
        missed = missed + 1
        if missed > MISSED_STARTS_MAX:
            return Due(_latest(cron_job, zone, now) or at, missed, _next(cron_job, zone, now))
    return Due(at, missed, None)


def _due_every(period_s: int, earliest: float, now: float) -> Due:
    missed = int((now - earliest) // period_s)
    at = earliest + missed * period_s if missed > 0 else None
    return Due(at, max(0, missed), earliest + (max(0, missed) + 1) * period_s)


def _latest(cron_job: k8s.CronJob, zone: datetime.tzinfo, now: float) -> float | None:
    """Find the last start before now without walking through every missed one."""
    for back_s in (3600, 86400, 31 * 86400, 366 * 86400):
        latest = None
        for count, moment in enumerate(
            _times(spec(cron_job)["schedule"], datetime.datetime.fromtimestamp(now - back_s, zone))
        ):
            if moment.timestamp() > now or count > 4000:
                break
            latest = moment.timestamp()
        if latest is not None:
            return latest
    return None


def _next(cron_job: k8s.CronJob, zone: datetime.tzinfo, now: float) -> float | None:
    found = next(_times(spec(cron_job)["schedule"], datetime.datetime.fromtimestamp(now, zone)), None)
    return found.timestamp() if found is not None else None


def is_too_late(cron_job: k8s.CronJob, at: float, now: float) -> bool:
    deadline = spec(cron_job).get("startingDeadlineSeconds")
    return deadline is not None and at + float(deadline) < now


def new_job(cron_job: k8s.CronJob, at: float) -> k8s.Job:
    """Return the job for one start. It is named by its minute, so that two controllers cannot both start it."""
    template = objects.copy(spec(cron_job)["jobTemplate"])
    metadata = template.get("metadata") or {}
    annotations = {**(metadata.get("annotations") or {}), SCHEDULED_TIMESTAMP: _rfc3339(at, zone_of(cron_job))}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {
            "name": f"{meta.name(cron_job)}-{int(at) // 60}",
            "namespace": meta.namespace(cron_job),
            "labels": metadata.get("labels") or {},
            "annotations": annotations,
            "ownerReferences": [meta.controller_reference(cron_job, "batch/v1", "CronJob")],
        },
        "spec": template.get("spec") or {},
    }


def _rfc3339(at: float, zone: datetime.tzinfo) -> str:
    text = datetime.datetime.fromtimestamp(int(at), zone).isoformat(timespec="seconds")
    return text.replace("+00:00", "Z")


def finished_kind(job: k8s.Job) -> str:
    """Return "Complete" or "Failed", or "" for a job that has not finished."""
    true = [one["type"] for one in status(job).get("conditions") or () if one["status"] == "True"]
    return next((kind for kind in true if kind in ("Complete", "Failed")), "")


def _start_order(job: k8s.Job) -> tuple[bool, str, str]:
    """Return a key that sorts Jobs by start time. A Job that never started comes last."""
    started = status(job).get("startTime") or ""
    return not started, started, meta.name(job)


def last_success(cron_job: k8s.CronJob, jobs: Sequence[k8s.Job]) -> str | None:
    """Return when a job last completed. Jobs that were started by hand count too."""
    stamps = [status(job).get("completionTime") for job in jobs if finished_kind(job) == "Complete"]
    stamps.append(status(cron_job).get("lastSuccessfulTime"))
    return max(filter(None, stamps), key=timestamps.parse_time, default=None)


def surplus(cron_job: k8s.CronJob, jobs: Sequence[k8s.Job]) -> list[k8s.Job]:
    """Return the oldest finished jobs beyond the history limits."""
    found: list[k8s.Job] = []
    for kind, limit, default in (
        ("Complete", spec(cron_job).get("successfulJobsHistoryLimit"), 3),
        ("Failed", spec(cron_job).get("failedJobsHistoryLimit"), 1),
    ):
        finished = [j for j in jobs if finished_kind(j) == kind]
        finished.sort(key=_start_order)
        found += finished[: max(0, len(finished) - (default if limit is None else limit))]
    return found
