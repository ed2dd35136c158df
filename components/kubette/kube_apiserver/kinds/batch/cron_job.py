"""Pure: cron jobs."""

from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, meta, names
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.batch import cron_schedule, job
from kubette.kube_apiserver.kinds.shared import delegation, workload
from kubette.stdx.mappings import get_in

# The length of the suffix in each job's name.
_SUFFIX_LENGTH = 11


class CronJobStrategy(workload.TemplateStrategy[k8s.CronJob]):
    rechecks_name = False
    initial_status = {}
    gated = job.gated_fields_of("spec.jobTemplate.spec")
    printer_columns = cells.columns(
        "Name",
        "Schedule",
        "Timezone",
        "Suspend?",
        "Active#",
        "Last Schedule",
        "Age",
        "Containers*",
        "Images*",
        "Selector*",
    )

    def default(self, obj: k8s.CronJob) -> None:
        spec = obj.setdefault("spec", {})
        jobs = spec.setdefault("jobTemplate", {}).setdefault("spec", {})
        workload.default_template(jobs)
        job.default_failure_policy(jobs)
        if not spec.get("concurrencyPolicy"):
            spec["concurrencyPolicy"] = "Allow"
        spec.setdefault("suspend", False)
        spec.setdefault("successfulJobsHistoryLimit", 3)
        spec.setdefault("failedJobsHistoryLimit", 1)

    def template(self, obj: k8s.CronJob) -> Field:
        return Field(obj)["spec"]["jobTemplate"]["spec"]["template"]

    def validate(self, obj: k8s.CronJob) -> Errors:
        is_too_long = len(meta.name(obj)) > names.LABEL_LENGTH_MAX - _SUFFIX_LENGTH
        return super().validate(obj) + (
            Field(obj)["metadata"]["name"].invalid("must be no more than 52 characters") if is_too_long else []
        )

    def validate_spec(self, obj: k8s.CronJob) -> Errors:
        spec = Field(obj)["spec"]
        schedule = spec["schedule"]
        zone = spec["timeZone"]
        jobs = spec["jobTemplate"]["spec"]
        errors = schedule.text(cron_schedule.problems) if schedule else schedule.required()
        errors += spec["startingDeadlineSeconds"].not_negative() + (
            zone.text(cron_schedule.zone_problems) if zone.is_set else []
        )
        errors += spec["concurrencyPolicy"].one_of("Allow", "Forbid", "Replace") + jobs.check_struct(job.job_spec)
        errors += delegation.incomplete(spec["jobTemplate"], self.minor)
        if jobs["selector"].is_set:
            errors += jobs["selector"].invalid("`selector` will be auto-generated")
        if jobs["manualSelector"]:
            errors += jobs["manualSelector"].not_supported(("nil", "false"))
        return (
            errors + spec["successfulJobsHistoryLimit"].not_negative() + spec["failedJobsHistoryLimit"].not_negative()
        )

    def _spec_warnings(self, obj: k8s.CronJob) -> list[str]:
        return job.size_warnings(Field(obj)["spec"]["jobTemplate"]["spec"])

    def cells(self, obj: k8s.CronJob, now: float) -> list[object]:
        spec = obj.get("spec") or {}
        status = obj.get("status") or {}
        last = status.get("lastScheduleTime")
        job_spec = get_in(spec, "jobTemplate", "spec") or {}
        return [
            cells.name(obj),
            spec.get("schedule") or "",
            spec.get("timeZone") or "<none>",
            cells.boolean(spec.get("suspend")),
            len(status.get("active") or []),
            cells.since(last, now) if last else "<none>",
            cells.age(obj, now),
            *cells.containers(job_spec.get("template") or {}),
            cells.selector(job_spec.get("selector")) if job_spec.get("selector") else "<none>",
        ]
