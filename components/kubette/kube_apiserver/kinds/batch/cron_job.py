"""Pure: cron jobs."""

from typing import Any

from kubette.apimachinery import field_errors, meta, names
from kubette.apimachinery.field_errors import FieldError
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.batch import cron_schedule, job
from kubette.kube_apiserver.kinds.pod_spec import feature_fields, pod_warnings
from kubette.kube_apiserver.kinds.shared import workload
from kubette.kube_apiserver.kinds.shared.field_checks import not_negative
from kubette.kube_apiserver.kinds.strategy import Context, Object, Strategy

Errors = list[FieldError]

# Appended to the name for each job.
_SUFFIX_LENGTH = 11


class CronJobStrategy(Strategy):
    rechecks_name = False
    has_generation = True
    initial_status = {}
    printer_columns = cells.columns(
        "Name", "Schedule", "Timezone", "Suspend?", "Active#", "Last Schedule", "Age", "Containers*", "Images*", "Selector*"
    )

    def default(self, obj: Object) -> None:
        spec = workload.spec_of(obj)
        jobs = spec.setdefault("jobTemplate", {}).setdefault("spec", {})
        workload.default_template(jobs)
        job.default_failure_policy(jobs)
        if not spec.get("concurrencyPolicy"):
            spec["concurrencyPolicy"] = "Allow"
        spec.setdefault("suspend", False)
        spec.setdefault("successfulJobsHistoryLimit", 3)
        spec.setdefault("failedJobsHistoryLimit", 1)

    def prepare_for_create(self, obj: Object, context: Context) -> None:
        super().prepare_for_create(obj, context)
        feature_fields.drop_disabled(workload.pod_of(obj["spec"]["jobTemplate"]), None, context.features)

    def prepare_for_update(self, obj: Object, old: Object, subresource: str = "", context: Context | None = None) -> None:
        if context is not None and not subresource:
            before = (old.get("spec") or {}).get("jobTemplate") or {}
            feature_fields.drop_disabled(workload.pod_of(obj["spec"]["jobTemplate"]), workload.pod_of(before), context.features)
        super().prepare_for_update(obj, old, subresource, context)

    def warnings(self, obj: Object, old: Object | None = None) -> list[str]:
        if old is not None and meta.generation(old) == meta.generation(obj):
            return []
        template = (((obj.get("spec") or {}).get("jobTemplate") or {}).get("spec") or {}).get("template") or {}
        annotations = (template.get("metadata") or {}).get("annotations")
        return pod_warnings.template_warnings(template.get("spec") or {}, "spec.jobTemplate.spec.template.spec", annotations)

    def validate(self, obj: Object) -> Errors:
        errors = super().validate(obj)
        if len(meta.name(obj)) > names.LABEL_LENGTH_MAX - _SUFFIX_LENGTH:
            errors.append(field_errors.invalid("metadata.name", meta.name(obj), "must be no more than 52 characters"))
        return errors

    def validate_spec(self, obj: Object) -> Errors:
        spec = obj.get("spec") or {}
        errors: Errors = []
        schedule = spec.get("schedule") or ""
        if not schedule:
            errors.append(field_errors.required("spec.schedule"))
        else:
            errors += [field_errors.invalid("spec.schedule", schedule, text) for text in cron_schedule.problems(schedule)]
        errors += not_negative(spec.get("startingDeadlineSeconds"), "spec.startingDeadlineSeconds")
        zone = spec.get("timeZone")
        if zone is not None:
            errors += [field_errors.invalid("spec.timeZone", zone, text) for text in cron_schedule.zone_problems(zone)]
        policy = spec.get("concurrencyPolicy")
        if policy not in ("Allow", "Forbid", "Replace"):
            errors.append(field_errors.not_supported("spec.concurrencyPolicy", policy, ("Allow", "Forbid", "Replace")))
        jobs = (spec.get("jobTemplate") or {}).get("spec") or {}
        errors += job.job_spec(jobs, "spec.jobTemplate.spec")
        if jobs.get("selector") is not None:
            errors.append(field_errors.invalid("spec.jobTemplate.spec.selector", jobs["selector"], "`selector` will be auto-generated"))
        if jobs.get("manualSelector"):
            errors.append(field_errors.not_supported("spec.jobTemplate.spec.manualSelector", True, ("nil", "false")))
        for name in ("successfulJobsHistoryLimit", "failedJobsHistoryLimit"):
            errors += not_negative(spec.get(name), f"spec.{name}")
        return errors

    def cells(self, obj: Object, now: float) -> list[Any]:
        spec, status = cells.spec(obj), cells.status(obj)
        last = status.get("lastScheduleTime")
        job_spec = (spec.get("jobTemplate") or {}).get("spec") or {}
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
