"""Pure: what the controllers that make pods from a template have in common."""

import re
from typing import TypedDict

from kubette.api.pod_spec import pod_defaults, pod_validation, release_rules
from kubette.api.validation import rules
from kubette.api.validation.field_checks import not_negative
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, meta, names, object_meta, selectors
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds.pod_spec import feature_fields, pod_warnings
from kubette.kube_apiserver.kinds.strategy import Context, Strategy
from kubette.kube_apiserver.object_type import Stored

_NAMED_LIKE_THEIR_PODS = ("Deployment", "ReplicaSet", "ReplicationController", "Job", "CronJob")


class _WithTemplate(TypedDict, total=False):
    template: k8s.PodTemplateSpec


def default_template(spec: _WithTemplate) -> None:
    """Fill in the defaults of the pod template, creating the template if it is missing."""
    pod_defaults.default_pod_spec(spec.setdefault("template", {}).setdefault("spec", {}))


def int_or_percent(value: int | str | None, path: str) -> Errors:
    if isinstance(value, int):
        return not_negative(value, path)
    return [field_errors.invalid(path, value, text) for text in names.percent(str(value))]


def at_most_all(value: int | str | None, path: str) -> Errors:
    return (
        [field_errors.invalid(path, value, "must not be greater than 100%")] if (_percent_of(value) or 0) > 100 else []
    )


def _percent_of(value: int | str | None) -> float | None:
    # Unlike `int`, `float` takes any number of digits.
    return float(value[:-1]) if isinstance(value, str) and re.fullmatch("[0-9]+%", value) else None


def is_zero(value: int | str | None) -> bool:
    """Return whether the value is zero or malformed. A malformed value is reported separately."""
    if isinstance(value, str):
        return not (_percent_of(value) if value.endswith("%") else re.fullmatch("[+-]?0*[1-9][0-9]*", value))
    return not value


def selected_template(
    spec: Field, kind: str, *, template: k8s.PodTemplateSpec | None = None, no_selector: str = "invalid label selector"
) -> Errors:
    """Validate the selector, which is required and may not be empty, and the pod template that it must match.

    `kind` is the name in upstream's messages (`deployment`, `ReplicaSet`). Pass `template` if pods get more than the
    object's own template says.
    """
    selector = spec["selector"]
    if not selector.is_set:
        errors = selector.required()
    else:
        errors = selector.check(object_meta.label_selector)
        is_valid = not errors
        if not selector["matchLabels"] and not selector["matchExpressions"]:
            errors += selector.invalid(f"empty selector is invalid for {kind}")
        if not is_valid:
            return errors + selector.invalid(no_selector)
    pods = spec["template"] if template is None else spec["template"].showing(template)
    return errors + unmatched(pods, selector.value) + pods.check_struct(pod_validation.pod_template)


def unmatched(template: Field, selector: k8s.LabelSelector | None) -> Errors:
    """Check that a valid selector matches the labels of the template."""
    labels = template["metadata"]["labels"]
    return (
        []
        if selectors.from_label_selector(selector).matches(labels.value)
        else labels.invalid("`selector` does not match template `labels`")
    )


def runs_for_ever(template: Field, kind: str) -> Errors:
    """Check that a template's pods always restart and have no deadline, since they are replaced when they end."""
    deadline = template["spec"]["activeDeadlineSeconds"]
    errors = template["spec"]["restartPolicy"].otherwise("").one_of("Always")
    return errors + (deadline.forbidden(f"activeDeadlineSeconds in {kind} is not Supported") if deadline.is_set else [])


class TemplateStrategy(Strategy[Stored]):
    """The behaviour of every kind that holds a pod template."""

    has_generation = True

    def template(self, obj: Stored) -> Field:
        return Field(obj)["spec"]["template"]

    def _pod_spec(self, obj: Stored) -> k8s.PodSpec:
        return self.template(obj)["spec"].value or k8s.PodSpec()

    def prepare_for_create(self, obj: Stored, context: Context) -> None:
        super().prepare_for_create(obj, context)
        feature_fields.drop_unsupported(obj, self._pod_spec(obj), None, self.minor, context.features)

    def prepare_for_update(
        self, obj: Stored, old: Stored, subresource: str = "", context: Context | None = None
    ) -> None:
        if context is not None and not subresource:
            feature_fields.drop_unsupported(obj, self._pod_spec(obj), self._pod_spec(old), self.minor, context.features)
        super().prepare_for_update(obj, old, subresource, context)

    def warnings(self, obj: Stored, old: Stored | None = None) -> list[str]:
        if old is not None and meta.generation(old) == meta.generation(obj):
            return []
        texts = pod_warnings.of_name(obj) if old is None and self.kind.kind in _NAMED_LIKE_THEIR_PODS else []
        return texts + self._spec_warnings(obj) + pod_warnings.of_template(self.template(obj), self.minor)

    def _spec_warnings(self, obj: Stored) -> list[str]:
        """Return the warnings about a new or changed spec, apart from its template."""
        return []

    def validate_ratcheted(self, obj: Stored) -> Errors:
        return release_rules.validate(obj, self.template(obj)["spec"], self.minor)


class WorkloadStrategy(TemplateStrategy[Stored]):
    """The behaviour that Deployment, ReplicaSet, DaemonSet and StatefulSet share."""

    rechecks_name = False
    # The rule for the pod counts in the status.
    status_rule: rules.Rule

    def validate_transition(self, obj: Stored, old: Stored) -> Errors:
        spec = Field(obj)["spec"]
        before = Field(old)["spec"]
        return spec["selector"].same_as(before["selector"])

    def validate_status(self, obj: Stored, old: Stored) -> Errors:
        status = Field(obj)["status"]
        before = Field(old)["status"]["collisionCount"]
        errors = status.check(self.status_rule)
        count = status["collisionCount"]
        # A lower count would make the controller retry revision names that are taken.
        if before.is_set and (not count.is_set or count.value < before.value):
            errors += count.otherwise(0).invalid("cannot be decremented")
        return errors
