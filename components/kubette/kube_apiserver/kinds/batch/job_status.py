"""Pure: how the status of a job may change. Another controller may manage a job (`managedBy`), and its readers rely on
the same sequence of states.

Most rules are checked only when their fields change, because an old fault must not keep the controller from writing
anything else.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Literal

from kubette.api.validation import rules
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s
from kubette.apimachinery.field_errors import OMITTED, FieldError, child
from kubette.kube_apiserver.kinds.batch import indexes

Errors = Iterator[FieldError]

STRICT_SINCE_MINOR = 32  # JobManagedBy is on
_IMMUTABLE_START_TIME_SINCE_MINOR = 36  # only the wording changed
COMPLETE = "Complete"
FAILED = "Failed"
SUCCEEDING = "SuccessCriteriaMet"
FAILING = "FailureTarget"


@dataclass(frozen=True, slots=True)
class _Change:
    spec: k8s.JobSpec
    new: k8s.JobStatus
    old: k8s.JobStatus
    path: str
    minor: int

    def has(self, condition: str) -> bool:
        return _has_status(self.new, condition, "True")

    def had(self, condition: str) -> bool:
        return _has_status(self.old, condition, "True")

    def touches(self, *names: str) -> bool:
        """Return whether the update changes any of these fields or conditions."""
        return any(self.has(name) != self.had(name) or self.new.get(name) != self.old.get(name) for name in names)

    def finishes(self, name: str) -> bool:
        """Return whether the job is finished, and the update either finishes it or changes this field."""
        return (self.has(COMPLETE) or self.has(FAILED)) and (
            self.touches(name) or not (self.had(COMPLETE) or self.had(FAILED))
        )

    def invalid(self, name: str, why: str, absent: object = None) -> FieldError:
        return field_errors.invalid(
            child(self.path, name), OMITTED if name == "conditions" else self.new.get(name, absent), why
        )

    def required(self, name: str, why: str) -> FieldError:
        return field_errors.required(child(self.path, name), why)


def _has_status(status: k8s.JobStatus, condition: str, value: str) -> bool:
    return any(one.get("type") == condition and one.get("status") == value for one in status.get("conditions", ()))


def validate(job: k8s.Job, old: k8s.Job, minor: int) -> list[FieldError]:
    status = Field(job)["status"]
    change = _Change(old.get("spec") or {}, job.get("status") or {}, old.get("status") or {}, status.path, minor)
    errors = rules.counts("active", "succeeded", "failed", "ready", "terminating")(change.new, change.path)
    errors += rules.struct(uncountedTerminatedPods=_uncounted)(change.new, change.path)
    if minor >= STRICT_SINCE_MINOR:
        errors += [
            error for rule in (_outcome, _finished, _indexes, _pods, _success, _no_way_back) for error in rule(change)
        ]
    return errors


def _uncounted(pods: Mapping[str, Any] | None, path: str) -> list[FieldError]:
    errors = []
    seen = set()
    for name in ("succeeded", "failed"):
        for index, uid in enumerate((pods or {}).get(name, ())):
            where = child(child(path, name), index)
            if not uid:
                errors.append(field_errors.invalid(where, uid, "must not be empty"))
            elif uid in seen:
                errors.append(field_errors.duplicate(where, uid))
            seen.add(uid)
    return errors


def _outcome(change: _Change) -> Errors:
    began = change.new.get("startTime")
    ended = change.new.get("completionTime")
    for other in (FAILED, FAILING):
        if change.touches(COMPLETE, other) and change.has(COMPLETE) and change.has(other):
            yield change.invalid("conditions", f"cannot set Complete=True and {other}=true conditions")
    if change.touches(COMPLETE, "completionTime"):
        if ended and not change.has(COMPLETE):
            yield change.invalid("completionTime", "cannot set completionTime when there is no Complete=True condition")
        if not ended and change.has(COMPLETE):
            yield change.required("completionTime", "completionTime is required for Complete jobs")
    if change.touches("startTime", "completionTime") and began and ended and ended < began:
        yield change.invalid("completionTime", "must be equal to or after `startTime`")
    for end, omen, beside in ((FAILED, FAILING, "failedIndexes"), (COMPLETE, SUCCEEDING, SUCCEEDING)):
        if change.touches(end, beside) and change.has(end) and not change.has(omen):
            yield change.invalid("conditions", f"cannot set {end}=True condition without the {omen}=true condition")


def _finished(change: _Change) -> Errors:
    if change.finishes("active") and change.new.get("active", 0) > 0:
        yield change.invalid("active", "active>0 is invalid for finished job")
    had_nothing_to_do = change.spec.get("suspend") and change.spec.get("completions") == 0
    if change.finishes("startTime") and not change.new.get("startTime") and not had_nothing_to_do:
        yield change.required("startTime", "startTime is required for finished job")
    if change.finishes("uncountedTerminatedPods") and any(change.new.get("uncountedTerminatedPods", {}).values()):
        yield change.invalid("uncountedTerminatedPods", "must be empty for finished job")


def _indexes(change: _Change) -> Errors:
    completions = change.spec.get("completions")
    is_per_index = "backoffLimitPerIndex" in change.spec
    sets: dict[Literal["completedIndexes", "failedIndexes"], list[range]] = {
        "completedIndexes": [],
        "failedIndexes": [],
    }
    for name in sets if completions is not None else ():
        try:
            sets[name] = indexes.intervals(change.new.get(name, ""), completions or 0)
        except ValueError as error:
            if change.touches(name) and (is_per_index or name == "completedIndexes"):
                yield change.invalid(name, f"error parsing {name}: {error}")
    if (
        change.touches("completedIndexes")
        and change.new.get("completedIndexes")
        and change.spec.get("completionMode") != "Indexed"
    ):
        yield change.invalid(
            "completedIndexes", "cannot set non-empty completedIndexes when non-indexed completion mode"
        )
    if change.touches("failedIndexes") and "failedIndexes" in change.new and not is_per_index:
        yield change.invalid("failedIndexes", "cannot set non-null failedIndexes when backoffLimitPerIndex is null")
    if change.touches(*sets) and (shared := indexes.first_in_both(*sets.values())) is not None:
        yield change.invalid("failedIndexes", f"failedIndexes and completedIndexes overlap at index: {shared}")


def _pods(change: _Change) -> Errors:
    if change.finishes("terminating") and change.new.get("terminating", 0) > 0:
        yield change.invalid("terminating", "terminating>0 is invalid for finished job")
    if (
        change.touches("ready", "active")
        and "ready" in change.new
        and change.new["ready"] > change.new.get("active", 0)
    ):
        yield change.invalid("ready", "cannot set more ready pods than active")


def _success(change: _Change) -> Errors:
    for other in (FAILED, FAILING):
        if change.has(SUCCEEDING) and change.has(other):
            yield change.invalid("conditions", f"cannot set SuccessCriteriaMet=True and {other}=true conditions")
    if "successPolicy" in change.spec and change.has(COMPLETE) and not change.has(SUCCEEDING):
        yield change.invalid(
            "conditions", "cannot set Complete=True for Job with SuccessPolicy unless SuccessCriteriaMet=True"
        )


def _no_way_back(change: _Change) -> Errors:
    new = change.new
    old = change.old
    spec = change.spec
    for condition in (FAILED, COMPLETE, FAILING):
        if change.had(condition) and not change.has(condition):
            yield change.invalid("conditions", f"cannot disable the terminal {condition}=True condition")
    may_shrink = spec.get("completionMode") == "Indexed" and spec.get("completions") == spec.get("parallelism")
    if new.get("failed", 0) < old.get("failed", 0):
        yield change.invalid("failed", "cannot decrease the failed counter", 0)
    if not may_shrink and new.get("succeeded", 0) < old.get("succeeded", 0):
        yield change.invalid("succeeded", "cannot decrease the succeeded counter", 0)
    if "completionTime" in new and "completionTime" in old and change.touches("completionTime"):
        yield change.invalid("completionTime", field_errors.IMMUTABLE)
    is_resumed = change.had("Suspended") and _has_status(new, "Suspended", "False")
    if "startTime" in old and change.touches("startTime") and not spec.get("suspend") and not is_resumed:
        if change.minor >= _IMMUTABLE_START_TIME_SINCE_MINOR:
            yield change.invalid("startTime", "field is immutable for unsuspended job once set")
        else:
            yield change.required("startTime", "startTime cannot be removed for unsuspended job")
    if change.had(SUCCEEDING) and not change.has(SUCCEEDING):
        yield change.invalid("conditions", "cannot disable the SuccessCriteriaMet=True condition")
    if change.had(COMPLETE) and not change.had(SUCCEEDING) and change.has(SUCCEEDING):
        yield change.invalid(
            "conditions", "cannot set SuccessCriteriaMet=True for Job already has Complete=true conditions"
        )
