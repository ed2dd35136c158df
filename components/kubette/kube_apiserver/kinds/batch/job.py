"""Pure: jobs, and the job templates of cron jobs."""

from kubette.api.changes import Change
from kubette.api.kinds import Kind
from kubette.api.pod_spec import pod_validation
from kubette.api.validation.field_checks import INT32_MAX, not_negative
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, meta, names, object_meta, prefixed_paths, timestamps
from kubette.apimachinery.field_errors import OMITTED, Errors, child
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.batch import indexes, job_status, job_template
from kubette.kube_apiserver.kinds.shared import delegation, workload
from kubette.kube_apiserver.kinds.shared.gated_fields import Gated
from kubette.kube_apiserver.kinds.strategy import Context
from kubette.stdx.mappings import get_in

_LIGHTER_UPDATES = Change(37)  # An update no longer checks the name and the generated selector again.
_CONTROLLER_UID = "batch.kubernetes.io/controller-uid"
_JOB_NAME = "batch.kubernetes.io/job-name"
_LEGACY_CONTROLLER_UID = "controller-uid"
_LEGACY_JOB_NAME = "job-name"

_SUCCESS_CRITERIA_SHOWN_SINCE_MINOR = 34

_INDEXED = "Indexed"
_MANAGED_BY_LENGTH_MAX = 63
_INDEXED_PARALLELISM_MAX = 100_000
_FAILED_INDEXES_MAX = 100_000
# Above this many completions, the next two limits apply to jobs with a limit per index.
_COMPLETIONS_SOFT_LIMIT = 100_000
_HIGH_COMPLETIONS_PARALLELISM_MAX = 10_000
_HIGH_COMPLETIONS_FAILED_INDEXES_MAX = 10_000
_RULES_MAX = 20
_CONDITION_PATTERNS_MAX = 20
_EXIT_CODES_MAX = 255
_SUCCEEDED_INDEXES_LENGTH_MAX = 64 * 1024
_ACTIONS = ("Count", "FailIndex", "FailJob", "Ignore")


def default_failure_policy(spec: k8s.JobSpec) -> None:
    for rule in get_in(spec, "podFailurePolicy", "rules") or []:
        for condition in rule.get("onPodConditions") or []:
            condition["status"] = condition.get("status") or "True"


def gated_fields_of(spec: str) -> Gated:
    """Return the fields of a Job's spec that each feature gate controls. `spec` is the path of that spec."""
    return {
        "PodFailurePolicyName": (f"{spec}.podFailurePolicy.rules.name",),
        "WorkloadWithJob": (f"{spec}.scheduling",),
    }


class JobStrategy(workload.TemplateStrategy[k8s.Job]):
    """Jobs select their pods by the job's own uid, unless `manualSelector`."""

    initial_status = {}
    selectable = ("status.successful",)
    gated = gated_fields_of("spec")
    introduced = {31: ("spec.successPolicy",), job_status.STRICT_SINCE_MINOR: ("spec.managedBy",)}
    printer_columns = cells.columns(
        "Name", "Status", "Completions", "Duration", "Age", "Containers*", "Images*", "Selector*"
    )

    def __init__(self, kind: Kind, minor: int, features: FeatureGates | None = None) -> None:
        super().__init__(kind, minor, features)
        self.rechecks_name = not _LIGHTER_UPDATES.is_in(minor)

    def default(self, obj: k8s.Job) -> None:
        spec = obj.setdefault("spec", {})
        workload.default_template(spec)
        if spec.get("completions") is None and spec.get("parallelism") is None:
            spec["completions"] = 1
            spec["parallelism"] = 1
        spec.setdefault("parallelism", 1)
        spec.setdefault("backoffLimit", INT32_MAX if spec.get("backoffLimitPerIndex") is not None else 6)
        spec.setdefault("completionMode", "NonIndexed")
        spec.setdefault("suspend", False)
        spec.setdefault("manualSelector", False)
        spec.setdefault(
            "podReplacementPolicy", "Failed" if spec.get("podFailurePolicy") is not None else "TerminatingOrFailed"
        )
        default_failure_policy(spec)
        labels = get_in(spec, "template", "metadata", "labels")
        if labels and not meta.labels(obj):
            # As upstream, both share one map, so labels added to the template later appear on the job too.
            meta.metadata(obj)["labels"] = labels

    def prepare_for_create(self, obj: k8s.Job, context: Context) -> None:
        super().prepare_for_create(obj, context)
        spec = obj.setdefault("spec", {})
        if not spec.get("manualSelector"):
            labels = spec.setdefault("template", {}).setdefault("metadata", {}).setdefault("labels", {})
            for name, value in _generated_labels(obj).items():
                labels.setdefault(name, value)
            selector = spec.setdefault("selector", {})
            selector.setdefault("matchLabels", {}).setdefault(_CONTROLLER_UID, meta.uid(obj))
            if not meta.labels(obj):
                # Upstream's defaulting runs again when the object is read, so a job shows the labels of its template.
                meta.metadata(obj)["labels"] = dict(labels)

    def prepare_for_status_update(self, obj: k8s.Job, old: k8s.Job) -> None:
        super().prepare_for_status_update(obj, old)
        if not meta.labels(obj) and (labels := get_in(obj, "spec", "template", "metadata", "labels")):
            meta.metadata(obj)["labels"] = dict(labels)

    def validate(self, obj: k8s.Job) -> Errors:
        errors = self.validate_metadata(obj)
        errors += _generated_selector(obj) + self.validate_spec(obj) + self.validate_ratcheted(obj)
        return errors + delegation.incomplete(Field(obj), self.minor) + _last_hostname(obj)

    def validate_metadata_update(self, obj: k8s.Job, old: k8s.Job) -> Errors:
        return super().validate_metadata_update(obj, old) + delegation.changed(obj, old, self.minor, has_parent=True)

    def validate_spec(self, obj: k8s.Job) -> Errors:
        spec = Field(obj)["spec"]
        selector = spec["selector"]
        wrong = selector.check(object_meta.label_selector) if selector.is_set else selector.required()
        if not selector.is_set or not wrong:
            wrong += workload.unmatched(spec["template"], selector.value)
        return spec.check_struct(job_spec) + wrong

    def validate_change(self, obj: k8s.Job, old: k8s.Job) -> Errors:
        if _LIGHTER_UPDATES.is_in(self.minor):
            return super().validate_change(obj, old) + _last_hostname(obj)
        return (
            _generated_selector(obj)
            + self.validate_spec(obj)
            + _last_hostname(obj)
            + self.validate_transition(obj, old)
        )

    def validate_transition(self, obj: k8s.Job, old: k8s.Job) -> Errors:
        spec = Field(obj)["spec"]
        before = Field(old)["spec"]
        errors = _completions_transition(spec, before) + spec["selector"].same_as(before["selector"])
        errors += job_template.validate_change(spec["template"], old, self.minor)
        for name in ("completionMode", "podFailurePolicy", "backoffLimitPerIndex", "managedBy", "successPolicy"):
            errors += spec[name].same_as(before[name])
        return errors

    def validate_status(self, obj: k8s.Job, old: k8s.Job) -> Errors:
        return job_status.validate(obj, old, self.minor)

    def _spec_warnings(self, obj: k8s.Job) -> list[str]:
        return size_warnings(Field(obj)["spec"])

    def selectable_fields(self, obj: k8s.Job) -> dict[str, str]:
        return super().selectable_fields(obj) | {"status.successful": str(get_in(obj, "status", "succeeded") or 0)}

    def cells(self, obj: k8s.Job, now: float) -> list[object]:
        spec = obj.get("spec") or {}
        status = obj.get("status") or {}
        succeeded = status.get("succeeded") or 0
        wanted = spec.get("completions")
        parallelism = spec.get("parallelism")
        if wanted is not None:
            completions = f"{succeeded}/{wanted}"
        else:
            completions = (
                f"{succeeded}/1 of {parallelism}" if parallelism is not None and parallelism > 1 else f"{succeeded}/1"
            )
        started = status.get("startTime")
        finished = status.get("completionTime")
        duration = ""
        if started:
            end = timestamps.parse_time(finished) if finished else now
            duration = timestamps.human_duration(end - timestamps.parse_time(started))
        first = [cells.name(obj), _job_status(obj, self.minor), completions, duration, cells.age(obj, now)]
        return [*first, *cells.containers(cells.template(obj)), cells.selector(spec.get("selector"))]


def size_warnings(spec: Field) -> list[str]:
    """Warn of an indexed job that is so large that its status may not hold all indexes."""
    if (
        spec["completionMode"].value == _INDEXED
        and (spec["completions"].value or 0) > _COMPLETIONS_SOFT_LIMIT
        and (spec["parallelism"].value or 0) > _HIGH_COMPLETIONS_PARALLELISM_MAX
    ):
        return spec.warning(
            "In Indexed Jobs with a number of completions higher than 10^5 and a parallelism higher than 10^4, "
            "Kubernetes might not be able to track completedIndexes when a big number of indexes fail"
        )
    return []


def _last_hostname(obj: k8s.Job) -> Errors:
    """Check that the pod with the highest index gets a valid host name."""
    spec = obj.get("spec") or {}
    if spec.get("completionMode") != _INDEXED or (spec.get("completions") or 0) <= 0:
        return []
    hostname = f"{meta.name(obj)}-{spec['completions'] - 1}"
    if not names.dns1123_label(hostname):
        return []
    name = Field(obj)["metadata"]["name"].otherwise("")
    return name.invalid(f"will not able to create pod with invalid DNS label: {hostname}")


def _generated_labels(obj: k8s.Job) -> dict[str, str]:
    uid = meta.uid(obj)
    name = meta.name(obj)
    return {_LEGACY_CONTROLLER_UID: uid, _LEGACY_JOB_NAME: name, _CONTROLLER_UID: uid, _JOB_NAME: name}


def _generated_selector(obj: k8s.Job) -> Errors:
    """Check the generated selector and labels. Other values would make the job count foreign pods."""
    spec = Field(obj)["spec"]
    selector = spec["selector"]
    labels = spec["template"]["metadata"]["labels"].otherwise({})
    expected = _generated_labels(obj)
    if spec["manualSelector"] or not selector.is_set:
        return []
    errors: Errors = []
    for name, value in expected.items():
        label = labels.entry(name)
        why = f"must be '{value}'"
        if label.value != value:
            errors += label.showing(labels.value).invalid(why) if label.is_set else label.required(why)
    if not selector.check(object_meta.label_selector) and workload.unmatched(
        Field({"metadata": {"labels": expected}}), selector.value
    ):
        errors += selector.invalid("`selector` not auto-generated")
    return errors


def _completions_transition(spec: Field, before: Field) -> Errors:
    """Check a change of completions. An indexed job may change them together with its parallelism."""
    completions = spec["completions"]
    parallelism = spec["parallelism"]
    if spec["completionMode"].value != _INDEXED:
        return completions.same_as(before["completions"])
    if completions.value in (None, before["completions"].value, parallelism.value):
        return []
    return completions.invalid(f"can only be modified in tandem with {parallelism.path}")


def job_spec(spec: k8s.JobSpec, path: str) -> Errors:
    errors: Errors = []
    for name in (
        "parallelism",
        "completions",
        "activeDeadlineSeconds",
        "backoffLimit",
        "ttlSecondsAfterFinished",
        "backoffLimitPerIndex",
    ):
        errors += not_negative(spec.get(name), child(path, name))
    if spec.get("maxFailedIndexes") is not None:
        errors += not_negative(spec["maxFailedIndexes"], child(path, "maxFailedIndexes"))
        if spec.get("backoffLimitPerIndex") is None:
            errors.append(
                field_errors.required(child(path, "backoffLimitPerIndex"), "when maxFailedIndexes is specified")
            )
    if spec.get("managedBy") is not None:
        errors += prefixed_paths.domain_prefixed_path(spec["managedBy"], child(path, "managedBy"))
        if len(spec["managedBy"]) > _MANAGED_BY_LENGTH_MAX:
            errors.append(field_errors.too_long(child(path, "managedBy"), _MANAGED_BY_LENGTH_MAX))
    errors += _completion_mode(spec, path)
    if spec.get("podFailurePolicy") is not None:
        errors += _failure_policy(spec, child(path, "podFailurePolicy"))
    if spec.get("successPolicy") is not None:
        errors += _success_policy(spec, child(path, "successPolicy"))
    errors += _replacement_policy(spec, child(path, "podReplacementPolicy"))
    return errors + _template(spec, child(path, "template"))


def _template(spec: k8s.JobSpec, path: str) -> Errors:
    template = spec.get("template") or {}
    errors = pod_validation.pod_template(template, path)
    policy = get_in(template, "spec", "restartPolicy")
    where = child(child(path, "spec"), "restartPolicy")
    # Always is the pod's default, so it counts as unset. Jobs have no default, as upstream's error says.
    if policy in ("", "Always", None):
        errors.append(field_errors.required(where, 'valid values: "OnFailure", "Never"'))
    elif policy not in ("OnFailure", "Never"):
        errors.append(field_errors.not_supported(where, policy, ("OnFailure", "Never")))
    elif spec.get("podFailurePolicy") is not None and policy != "Never":
        errors.append(
            field_errors.invalid(where, policy, 'only "Never" is supported when podFailurePolicy is specified')
        )
    return errors


def _completion_mode(spec: k8s.JobSpec, path: str) -> Errors:
    mode = spec.get("completionMode")
    errors: Errors = []
    if mode not in (None, "NonIndexed", _INDEXED):
        errors.append(field_errors.not_supported(child(path, "completionMode"), mode, ("NonIndexed", _INDEXED)))
    elif mode == _INDEXED:
        errors += _indexed(spec, path)
    else:
        text = "requires indexed completion mode"
        given = [name for name in ("backoffLimitPerIndex", "maxFailedIndexes") if spec.get(name) is not None]
        errors += [field_errors.invalid(child(path, name), spec.get(name), text) for name in given]
    return errors


def _indexed(spec: k8s.JobSpec, path: str) -> Errors:
    completions = spec.get("completions")
    parallelism = spec.get("parallelism") or 0
    failed = spec.get("maxFailedIndexes")
    errors: Errors = []

    def at_most(name: str, value: int, limit: int, why: str = "") -> None:
        if value > limit:
            errors.append(field_errors.invalid(child(path, name), value, f"must be less than or equal to {limit}{why}"))

    if completions is None:
        errors.append(field_errors.required(child(path, "completions"), f"when completion mode is {_INDEXED}"))
    at_most("parallelism", parallelism, _INDEXED_PARALLELISM_MAX, f" when completion mode is {_INDEXED}")
    if failed is not None:
        if completions is not None and failed > completions:
            errors.append(
                field_errors.invalid(
                    child(path, "maxFailedIndexes"), failed, "must be less than or equal to completions"
                )
            )
        at_most("maxFailedIndexes", failed, _FAILED_INDEXES_MAX)
    if (completions or 0) > _COMPLETIONS_SOFT_LIMIT and spec.get("backoffLimitPerIndex") is not None:
        why = f" when completions are above {_COMPLETIONS_SOFT_LIMIT} and used with backoff limit per index"
        if failed is None:
            text = f"must be specified when completions is above {_COMPLETIONS_SOFT_LIMIT}"
            errors.append(field_errors.required(child(path, "maxFailedIndexes"), text))
        at_most("parallelism", parallelism, _HIGH_COMPLETIONS_PARALLELISM_MAX, why)
        at_most("maxFailedIndexes", failed or 0, _HIGH_COMPLETIONS_FAILED_INDEXES_MAX, why)
    return errors


def _replacement_policy(spec: k8s.JobSpec, path: str) -> Errors:
    policy = spec.get("podReplacementPolicy")
    supported = ("Failed",) if spec.get("podFailurePolicy") is not None else ("Failed", "TerminatingOrFailed")
    return [] if policy in (None, *supported) else [field_errors.not_supported(path, policy, supported)]


def _values(supported: tuple[str, ...]) -> str:
    """List the valid values as Go prints a slice of strings."""
    return "valid values: [" + " ".join(f'"{one}"' for one in supported) + "]"


def _required_word(value: str | None, path: str, supported: tuple[str, ...]) -> Errors:
    if not value:
        return [field_errors.required(path, _values(supported))]
    return [] if value in supported else [field_errors.not_supported(path, value, supported)]


def _failure_policy(spec: k8s.JobSpec, path: str) -> Errors:
    rules = spec["podFailurePolicy"].get("rules") or []
    where = child(path, "rules")
    errors = [field_errors.too_many(where, len(rules), _RULES_MAX)] if len(rules) > _RULES_MAX else []
    pod = get_in(spec, "template", "spec") or {}
    containers = {one.get("name") for one in [*(pod.get("containers") or []), *(pod.get("initContainers") or [])]}
    for index, rule in enumerate(rules):
        errors += _failure_rule(spec, rule, child(where, index), containers)
    return errors


def _failure_rule(spec: k8s.JobSpec, rule: k8s.PodFailurePolicyRule, path: str, containers: set[str | None]) -> Errors:
    if rule.get("action") == "FailIndex" and spec.get("backoffLimitPerIndex") is None:
        errors = [
            field_errors.invalid(child(path, "action"), "FailIndex", "requires the backoffLimitPerIndex to be set")
        ]
    else:
        errors = _required_word(rule.get("action"), child(path, "action"), _ACTIONS)
    codes = rule.get("onExitCodes")
    conditions = rule.get("onPodConditions") or []
    if codes is not None:
        errors += _exit_codes(codes, child(path, "onExitCodes"), containers)
    where = child(path, "onPodConditions")
    if len(conditions) > _CONDITION_PATTERNS_MAX:
        errors.append(field_errors.too_many(where, len(conditions), _CONDITION_PATTERNS_MAX))
    for index, condition in enumerate(conditions):
        kind = condition.get("type") or ""
        at = child(where, index)
        errors += field_errors.malformed(child(at, "type"), kind, names.qualified_name)
        errors += _required_word(condition.get("status"), child(at, "status"), ("False", "True", "Unknown"))
    if codes is not None and conditions:
        errors.append(
            field_errors.invalid(path, OMITTED, "specifying both OnExitCodes and OnPodConditions is not supported")
        )
    elif codes is None and not conditions:
        errors.append(
            field_errors.invalid(path, OMITTED, "specifying one of OnExitCodes and OnPodConditions is required")
        )
    return errors


def _exit_codes(
    requirement: k8s.PodFailurePolicyOnExitCodesRequirement, path: str, containers: set[str | None]
) -> Errors:
    errors = _required_word(requirement.get("operator"), child(path, "operator"), ("In", "NotIn"))
    name = requirement.get("containerName")
    if name is not None and name not in containers:
        text = "must be one of the container or initContainer names in the pod template"
        errors.append(field_errors.invalid(child(path, "containerName"), name, text))
    values = requirement.get("values") or []
    where = child(path, "values")
    if not values:
        errors.append(field_errors.invalid(where, requirement.get("values"), "at least one value is required"))
    elif len(values) > _EXIT_CODES_MAX:
        errors.append(field_errors.too_many(where, len(values), _EXIT_CODES_MAX))
    for index, value in enumerate(values):
        if value == 0 and requirement.get("operator") == "In":
            errors.append(field_errors.invalid(child(where, index), value, "must not be 0 for the In operator"))
        if value in values[:index]:
            errors.append(field_errors.duplicate(child(where, index), value))
    if values != sorted(values):
        errors.append(field_errors.invalid(where, values, "must be ordered"))
    return errors


def _success_policy(spec: k8s.JobSpec, path: str) -> Errors:
    rules = spec["successPolicy"].get("rules") or []
    where = child(path, "rules")
    if spec.get("completionMode") != _INDEXED:
        return [field_errors.invalid(path, spec["successPolicy"], "requires indexed completion mode")]
    errors: Errors = []
    if not rules:
        errors.append(
            field_errors.required(where, "at least one rules must be specified when the successPolicy is specified")
        )
    if len(rules) > _RULES_MAX:
        errors.append(field_errors.too_many(where, len(rules), _RULES_MAX))
    for index, rule in enumerate(rules):
        errors += _success_rule(rule, spec.get("completions") or 0, child(where, index))
    return errors


def _success_rule(rule: k8s.SuccessPolicyRule, completions: int, path: str) -> Errors:
    count = rule.get("succeededCount")
    listed = rule.get("succeededIndexes")
    if count is None and listed is None:
        return [field_errors.required(path, "at least one of succeededCount or succeededIndexes must be specified")]
    errors: Errors = []
    total = 0
    if listed is not None:
        where = child(path, "succeededIndexes")
        if len(listed) > _SUCCEEDED_INDEXES_LENGTH_MAX:
            errors.append(field_errors.too_long(where, _SUCCEEDED_INDEXES_LENGTH_MAX))
        try:
            total = indexes.count(listed, completions)
        except ValueError as error:
            errors.append(field_errors.invalid(where, listed, f"error parsing succeededIndexes: {error}"))
    if count is not None:
        where = child(path, "succeededCount")
        errors += not_negative(count, where)
        if count > completions:
            text = f"must be less than or equal to {completions} (the number of specified completions)"
            errors.append(field_errors.invalid(where, count, text))
        if listed is not None and count > total:
            text = (
                f"must be less than or equal to {total} (the number of indexes in the specified succeededIndexes field)"
            )
            errors.append(field_errors.invalid(where, count, text))
    return errors


def _job_status(obj: k8s.Job, minor: int) -> str:
    for condition in ("Complete", "Failed"):
        if meta.is_condition_true(obj, condition):
            return condition
    if meta.is_being_deleted(obj):
        return "Terminating"
    for condition in ("Suspended", "FailureTarget"):
        if meta.is_condition_true(obj, condition):
            return condition
    if minor >= _SUCCESS_CRITERIA_SHOWN_SINCE_MINOR and meta.is_condition_true(obj, "SuccessCriteriaMet"):
        return "SuccessCriteriaMet"
    return "Running"
