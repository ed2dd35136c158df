"""Pure: when a CronJob is due, and what its concurrency policy and history limits mean (cronjob_controllerv2.go)."""

import datetime
from collections.abc import Sequence
from dataclasses import dataclass

from kubette.api import cron
from kubette.apimachinery import k8s, meta, timestamps
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.objects import spec, status

# More missed starts point to a wrong clock or a stopped controller. That is reported, and one Job is started.
MISSED_STARTS_MAX = 100
SCHEDULED_TIMESTAMP = "batch.kubernetes.io/cronjob-scheduled-timestamp"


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
        return cron.zone_named(name)
    except ValueError as error:
        raise ScheduleError(f'invalid timeZone: "{name}": {error}', "UnknownTimeZone") from error


def due(cron_job: k8s.CronJob, now: float) -> Due:
    """Compute the last and the next start of the schedule. Raises ScheduleError."""
    text = spec(cron_job)["schedule"]
    zone = zone_of(cron_job)
    try:
        schedule = cron.parse(text, zone)
    except ValueError as error:
        raise ScheduleError(f'unparseable schedule: "{text}" : {error}') from error
    earliest = timestamps.parse_time(status(cron_job).get("lastScheduleTime") or meta.creation_timestamp(cron_job))
    deadline = spec(cron_job).get("startingDeadlineSeconds")
    if deadline is not None:
        earliest = max(earliest, now - float(deadline))
    first = schedule.next_start(earliest)
    if first is not None and now < first:
        return Due(None, 0, first)
    second = None if first is None else schedule.next_start(first)
    if first is None or second is None or second <= first:
        # A date such as 31 February is accepted, and never comes.
        cause = "time difference between two schedules is less than 1 second"
        raise ScheduleError(f"invalid schedule: {text} : {cause}", "InvalidSchedule")
    if now < second:
        return Due(first, 1, second)
    return _due_after_misses(schedule, first, second - first, now)


def _due_after_misses(schedule: cron.Schedule, first: int, gap_s: int, now: float) -> Due:
    """Estimate the missed starts from the gap between the first two, and search only the last two such gaps.

    As upstream, an uneven schedule may have no start there. Its missed starts are then not made up for.
    """
    missed = int(now - first) // gap_s + 1
    at = None
    upcoming = schedule.next_start(first + (missed - 2) * gap_s)
    while upcoming is not None and upcoming <= now and (at is None or at < upcoming):
        at = upcoming
        upcoming = schedule.next_start(at)
    return Due(at, missed, upcoming)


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
