"""Pure: cron jobs."""

from typing import Any

from kubette.apimachinery import meta, names
from kubette.apimachinery.field_errors import FieldError
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.batch import cron_schedule, job
from kubette.kube_apiserver.kinds.pod_spec import feature_fields, pod_warnings, release_rules
from kubette.kube_apiserver.kinds.shared import workload
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import Context, Strategy
from kubette.stdx.mappings import get_in

Errors = list[FieldError]

# Appended to the name for each job.
_SUFFIX_LENGTH = 11


class CronJobStrategy(Strategy):
    rechecks_name = False
    has_generation = True
    initial_status = {}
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
        feature_fields.drop_newer(obj, workload.pod_of(obj["spec"]["jobTemplate"]), None, self.minor, context.features)

    def prepare_for_update(
        self, obj: Object, old: Object, subresource: str = "", context: Context | None = None
    ) -> None:
        if context is not None and not subresource:
            before = get_in(old, "spec", "jobTemplate") or {}
            feature_fields.drop_disabled(
                workload.pod_of(obj["spec"]["jobTemplate"]), workload.pod_of(before), context.features
            )
            feature_fields.drop_newer(
                obj, workload.pod_of(obj["spec"]["jobTemplate"]), workload.pod_of(before), self.minor, context.features
            )
        super().prepare_for_update(obj, old, subresource, context)

    def warnings(self, obj: Object, old: Object | None = None) -> list[str]:
        if old is not None and meta.generation(old) == meta.generation(obj):
            return []
        texts = pod_warnings.of_name(obj) if old is None else []
        return texts + pod_warnings.of_template(Field(obj)["spec"]["jobTemplate"]["spec"]["template"], self.minor)

    def validate_ratcheted(self, obj: Object) -> list[FieldError]:
        return release_rules.validate(obj, Field(obj)["spec"]["jobTemplate"]["spec"]["template"]["spec"], self.minor)

    def validate(self, obj: Object) -> Errors:
        is_too_long = len(meta.name(obj)) > names.LABEL_LENGTH_MAX - _SUFFIX_LENGTH
        return super().validate(obj) + (
            Field(obj)["metadata"]["name"].invalid("must be no more than 52 characters") if is_too_long else []
        )

    def validate_spec(self, obj: Object) -> Errors:
        spec = Field(obj)["spec"]
        schedule = spec["schedule"]
        zone = spec["timeZone"]
        jobs = spec["jobTemplate"]["spec"]
        errors = schedule.text(cron_schedule.problems) if schedule else schedule.required()
        errors += spec["startingDeadlineSeconds"].not_negative() + (
            zone.text(cron_schedule.zone_problems) if zone.is_set else []
        )
        errors += spec["concurrencyPolicy"].one_of("Allow", "Forbid", "Replace") + jobs.check_struct(job.job_spec)
        if jobs["selector"].is_set:
            errors += jobs["selector"].invalid("`selector` will be auto-generated")
        if jobs["manualSelector"]:
            errors += jobs["manualSelector"].not_supported(("nil", "false"))
        return (
            errors + spec["successfulJobsHistoryLimit"].not_negative() + spec["failedJobsHistoryLimit"].not_negative()
        )

    def cells(self, obj: Object, now: float) -> list[Any]:
        spec = cells.spec(obj)
        status = cells.status(obj)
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
