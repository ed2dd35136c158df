"""Starts jobs on schedule, and keeps their number and history within the CronJob's limits."""

import contextlib
import datetime
import email.utils

from kubette.apimachinery import k8s, meta, status, timestamps
from kubette.client import events, resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler
from kubette.client.store import by_controller_uid
from kubette.component_base.monitoring.metrics import exponential
from kubette.kube_controller_manager import objects, owners
from kubette.kube_controller_manager.absence import get_if_present
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.kube_controller_manager.cronjob import plan
from kubette.kube_controller_manager.own_writes import OwnWrites

OWNER = "controller-uid"
CRON_JOB_DOCS = "https://kubernetes.io/docs/concepts/workloads/controllers/cron-jobs/"
LATE_S = 0.1  # wake a moment after the full minute, not a moment before


class CronJobController(QueueController):
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("cronjob-controller")
        self._recorder = context.recorder("cronjob-controller", self._client)
        self._clock = context.clock
        self._skews = context.registry.histogram(
            "cronjob_controller_job_creation_skew_duration_seconds",
            "[STABLE] Seconds by which a CronJob's Job was created later than its schedule said.",
            buckets=exponential(1, 2, 10),
        )
        self._own_writes = OwnWrites()
        self._cron_jobs = context.informer(resources.CRONJOBS)
        self._jobs = context.informer(resources.JOBS, {OWNER: by_controller_uid})
        caches = (self._cron_jobs, self._jobs)
        self._controller = context.controller(
            "cronjob", self.reconcile, caches, context.options.concurrent_cron_job_syncs
        )
        self._cron_jobs.add_handler(Handler(self._controller.enqueue, self._updated, self._controller.enqueue))
        self._jobs.add_handler(owners.child_handler(self._job_changed))

    def _updated(self, old: k8s.CronJob, new: k8s.CronJob) -> None:
        """Queue the CronJob. A new schedule waits for its next time, so that an edit does not start a past run."""
        if all(objects.spec(old).get(name) == objects.spec(new).get(name) for name in ("schedule", "timeZone")):
            self._controller.enqueue(new)
            return
        now = self._clock.wall()
        try:
            next_at = plan.due(new, now).next_at
        except plan.ScheduleError:
            next_at = now  # The sync reports it.
        if next_at is not None:
            self._controller.enqueue_after(meta.key(new), next_at - now + LATE_S)

    def _job_changed(self, job: k8s.Job) -> None:
        cron_job = owners.controller_of(self._cron_jobs, job)
        if cron_job is not None:
            self._controller.enqueue(cron_job)

    async def reconcile(self, key: str) -> Result:
        cron_job = self._cron_jobs.get(key)
        if cron_job is None:
            self._own_writes.forget(key)
            return DONE
        if self._own_writes.is_stale(cron_job):
            return DONE  # The job that was just started would look unexpected. The new status brings the next sync.
        cron_job = {"apiVersion": "batch/v1", "kind": "CronJob", **cron_job}
        jobs = self._jobs.store.by_index(OWNER, meta.uid(cron_job))
        new_status = await self._settle(cron_job, jobs)
        for job in plan.surplus(cron_job, jobs):
            # A job that cannot be deleted must not keep the next one from starting.
            with contextlib.suppress(status.ApiError):
                await self._delete(cron_job, job)
        result = DONE
        try:
            if not meta.is_being_deleted(cron_job) and not objects.spec(cron_job).get("suspend"):
                result = await self._start_if_due(cron_job, new_status)
        finally:
            shown = objects.without_zeros(new_status, "active", "lastSuccessfulTime")
            if shown != objects.status(cron_job):
                self._own_writes.note(
                    await self._client.update(resources.CRONJOBS, objects.with_status(cron_job, shown), "status")
                )
        return result

    async def _settle(self, cron_job: k8s.CronJob, jobs: list[k8s.Job]) -> k8s.CronJobStatus:
        """Return the status without the active jobs that have finished or are gone."""
        listed = objects.status(cron_job).get("active") or []
        unlisted = {meta.uid(job): job for job in jobs}
        active = []
        for ref in listed:
            job = unlisted.pop(ref.get("uid", ""), None)
            if job is None and await self._get_job(cron_job, ref) is None:
                self._recorder.event(cron_job, events.NORMAL, "MissingJob", f"Active job went missing: {ref['name']}")
            elif job is not None and (kind := plan.finished_kind(job)):
                self._recorder.event(
                    cron_job,
                    events.NORMAL,
                    "SawCompletedJob",
                    f"Saw completed job: {meta.name(job)}, condition: {kind}",
                )
            else:
                active.append(ref)
        for job in unlisted.values():
            if not plan.finished_kind(job):
                # It is not made active: `kubectl create job --from` does not count against the concurrency policy.
                message = f"Saw a job that the controller did not create or forgot: {meta.name(job)}"
                self._recorder.event(cron_job, events.WARNING, "UnexpectedJob", message)
        succeeded_at = plan.last_success(cron_job, jobs) or ""
        return {**objects.status(cron_job), "active": active, "lastSuccessfulTime": succeeded_at}

    async def _get_job(self, cron_job: k8s.CronJob, ref: k8s.ObjectReference) -> k8s.Job | None:
        """Ask the API server, because a new job may not be in the cache yet."""
        return await get_if_present(self._client, resources.JOBS, meta.namespace(cron_job), ref["name"])

    async def _start_if_due(self, cron_job: k8s.CronJob, new_status: k8s.CronJobStatus) -> Result:
        now = self._clock.wall()
        schedule = objects.spec(cron_job)["schedule"]
        if "TZ" in schedule:
            message = (
                f'CRON_TZ or TZ used in schedule "{schedule}" is not officially supported, see {CRON_JOB_DOCS} '
                "for more details"
            )
            self._recorder.event(cron_job, events.WARNING, "UnsupportedSchedule", message)
        try:
            due = plan.due(cron_job, now)
        except plan.ScheduleError as error:
            self._recorder.event(cron_job, events.WARNING, error.reason, str(error))
            return DONE  # A retry cannot help until the CronJob is changed.
        again = Result(due.next_at - now + LATE_S) if due.next_at is not None else DONE
        if due.at is None:
            return again
        if due.missed > plan.MISSED_STARTS_MAX:
            message = "too many missed start times. Set or decrease .spec.startingDeadlineSeconds or check clock skew"
            self._recorder.event(cron_job, events.WARNING, "TooManyMissedTimes", message)
        if plan.is_too_late(cron_job, due.at, now):
            missed = email.utils.format_datetime(datetime.datetime.fromtimestamp(due.at, datetime.UTC))
            self._recorder.event(
                cron_job, events.WARNING, "MissSchedule", f"Missed scheduled time to start a job: {missed}"
            )
            return again
        name = meta.name(plan.new_job(cron_job, due.at))
        if any(ref["name"] == name for ref in new_status["active"]):
            return again
        policy = objects.spec(cron_job).get("concurrencyPolicy", "Allow")
        if policy == "Forbid" and new_status.get("active"):
            self._recorder.event(
                cron_job,
                events.NORMAL,
                "JobAlreadyActive",
                "Not starting job because prior execution is running and concurrency policy is Forbid",
            )
            return again
        if policy == "Replace":
            for ref in list(new_status["active"]):
                running = await self._get_job(cron_job, ref)
                if running is not None:
                    await self._delete(cron_job, running)
                new_status["active"].remove(ref)
        await self._start(cron_job, due.at, new_status)
        return again

    async def _start(self, cron_job: k8s.CronJob, at: float, new_status: k8s.CronJobStatus) -> None:
        wanted = plan.new_job(cron_job, at)
        try:
            job = await self._client.create(resources.JOBS, meta.namespace(cron_job), wanted)
        except status.ApiError as error:
            if status.is_namespace_terminating(error):
                raise
            if not status.is_already_exists(error):
                self._recorder.event(cron_job, events.WARNING, "FailedCreate", f"Error creating job: {error}")
                raise
            # An earlier sync created the Job, but did not get to write the status.
            job = await self._client.get(resources.JOBS, meta.namespace(cron_job), meta.name(wanted))
            if not meta.is_controlled_by(job, cron_job):
                return  # An unrelated Job has this name, so this run is skipped.
        else:
            self._skews.observe(timestamps.parse_time(job["metadata"]["creationTimestamp"]) - at)
            self._recorder.event(cron_job, events.NORMAL, "SuccessfulCreate", f"Created job {meta.name(job)}")
        new_status["active"].append(events.reference({**job, "apiVersion": "batch/v1", "kind": "Job"}))
        new_status["lastScheduleTime"] = timestamps.format_time(at)

    async def _delete(self, cron_job: k8s.CronJob, job: k8s.Job) -> None:
        try:
            await self._client.delete(
                resources.JOBS, meta.namespace(job), meta.name(job), uid=meta.uid(job), propagation_policy="Background"
            )
        except status.ApiError as error:
            if status.is_not_found(error):
                return
            self._recorder.event(cron_job, events.WARNING, "FailedDelete", f"Deleted job: {error}")
            raise
        self._recorder.event(cron_job, events.NORMAL, "SuccessfulDelete", f"Deleted job {meta.name(job)}")
