"""Holds the strategy that mutating and validating webhook configurations share."""

import itertools
from typing import cast

from kubette.api import admission_rules
from kubette.api.validation.rules import each
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, names, object_meta
from kubette.apimachinery.field_errors import Errors
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.admission import rules
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.admissionregistration.reserved_names import ReservedNamesStrategy
from kubette.kube_apiserver.kinds.shared import client_config

_SELECTORS = ("namespaceSelector", "objectSelector")
_SIDE_EFFECTS = ("None", "NoneOnDryRun")


class WebhookConfigurationStrategy(ReservedNamesStrategy[k8s.ValidatingWebhookConfiguration]):
    has_generation = True
    qualified_finalizers = False
    allow_unconditional_update = False
    printer_columns = cells.columns("Name", "Webhooks#", "Age")
    webhook_defaults: Object = {"failurePolicy": "Fail", "matchPolicy": "Equivalent", "timeoutSeconds": 10}

    def default(self, obj: k8s.ValidatingWebhookConfiguration) -> None:
        for hook in obj.get("webhooks") or ():
            for name, value in self.webhook_defaults.items():
                cast(Object, hook).setdefault(name, value)  # A mutating webhook has one more field.
            hook.setdefault("namespaceSelector", {})
            hook.setdefault("objectSelector", {})
            client_config.default(hook.setdefault("clientConfig", {}))
            for rule in hook.get("rules") or ():
                rules.default(rule)

    def generation_changes(
        self, obj: k8s.ValidatingWebhookConfiguration, old: k8s.ValidatingWebhookConfiguration
    ) -> bool:
        return obj.get("webhooks") != old.get("webhooks")

    def warnings(
        self, obj: k8s.ValidatingWebhookConfiguration, old: k8s.ValidatingWebhookConfiguration | None = None
    ) -> list[str]:
        texts = super().warnings(obj, old)
        if self.has_feature("ExcludeAdmissionWebhookVirtualResources"):
            for hook in Field(obj)["webhooks"]:
                for rule in hook["rules"]:
                    texts += _about_reviews(rule)
        return texts

    def validate(self, obj: k8s.ValidatingWebhookConfiguration) -> Errors:
        return self.validate_metadata(obj) + self.validate_transition(obj, {})

    def validate_transition(
        self, obj: k8s.ValidatingWebhookConfiguration, old: k8s.ValidatingWebhookConfiguration
    ) -> Errors:
        """Validate the webhooks. Match conditions that are already stored may use a newer release's features."""
        stored = {one["expression"] for hook in old.get("webhooks") or () for one in hook.get("matchConditions") or ()}
        errors: Errors = []
        seen: set[str] = set()
        for hook in Field(obj)["webhooks"]:
            name = hook["name"]
            errors += _webhook(hook, stored, self.minor)
            if name and name.value in seen:
                errors += name.duplicate()
            seen.add(name.value)
        return errors

    def cells(self, obj: k8s.ValidatingWebhookConfiguration, now: float) -> list[object]:
        return [cells.name(obj), len(obj.get("webhooks") or ()), cells.age(obj, now)]


def _webhook(hook: Field, stored: set[str], minor: int) -> Errors:
    errors = _name(hook["name"]) + hook["rules"].check(each(rules.validate))
    errors += hook["failurePolicy"].if_set_one_of("Fail", "Ignore") + hook["matchPolicy"].if_set_one_of(
        "Equivalent", "Exact"
    )
    effects = hook["sideEffects"]
    errors += (
        effects.one_of(*_SIDE_EFFECTS)
        if effects.is_set
        else effects.required(f"must specify one of {', '.join(_SIDE_EFFECTS)}")
    )
    if not 1 <= hook["timeoutSeconds"].value <= 30:
        errors += hook["timeoutSeconds"].invalid("the timeout value must be between 1 and 30 seconds")
    for name in _SELECTORS:
        errors += hook[name].check(object_meta.label_selector)
    errors += hook["reinvocationPolicy"].if_set_one_of("IfNeeded", "Never") + hook["clientConfig"].check(
        client_config.validate
    )
    if hook["matchConditions"]:
        from kubette.kube_apiserver.expressions.match_conditions import check_match_conditions

        errors += hook["matchConditions"].check(check_match_conditions, stored=stored, minor=minor)
    versions = hook["admissionReviewVersions"]
    if not versions:
        return errors + versions.required(f"must specify one of {', '.join(client_config.REVIEW_VERSIONS)}")
    return errors + client_config.review_versions(versions)


def _name(name: Field) -> Errors:
    if not name:
        return name.required()
    if texts := names.dns1123_subdomain(name.value):
        return name.invalid(",".join(texts))
    return (
        []
        if name.value.count(".") >= 2
        else name.invalid("should be a domain with at least three segments separated by dots")
    )


def _about_reviews(rule: Field) -> list[str]:
    """Warn about each review that a rule names, because no webhook is asked about it."""
    texts: list[str] = []
    for group, resource in itertools.product(rule["apiGroups"].value or (), rule["resources"].value or ()):
        if admission_rules.is_review(group, resource):
            texts += rule.warning(
                f"{resource}.{group} is excluded from admission webhooks; this rule will have no effect"
            )
    return texts
