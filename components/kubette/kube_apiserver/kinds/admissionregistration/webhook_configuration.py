"""What the two kinds of webhook configuration share."""

from typing import Any

from kubette.apimachinery import field_errors, names, object_meta
from kubette.apimachinery.field_errors import FieldError, child
from kubette.kube_apiserver.admission import rules
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.shared import client_config
from kubette.kube_apiserver.kinds.strategy import Object, Strategy

Errors = list[FieldError]

_SELECTORS = ("namespaceSelector", "objectSelector")
_SIDE_EFFECTS = ("None", "NoneOnDryRun")


class WebhookConfigurationStrategy(Strategy):
    has_generation = True
    qualified_finalizers = False
    allow_unconditional_update = False
    printer_columns = cells.columns("Name", "Webhooks#", "Age")
    webhook_defaults: Object = {"failurePolicy": "Fail", "matchPolicy": "Equivalent", "timeoutSeconds": 10}

    def default(self, obj: Object) -> None:
        for hook in obj.get("webhooks") or ():
            for name, value in self.webhook_defaults.items():
                hook.setdefault(name, value)
            for name in _SELECTORS:
                hook.setdefault(name, {})
            client_config.default(hook.setdefault("clientConfig", {}))
            for rule in hook.get("rules") or ():
                rules.default(rule)

    def generation_changes(self, obj: Object, old: Object) -> bool:
        return obj.get("webhooks") != old.get("webhooks")

    def validate(self, obj: Object) -> Errors:
        return self.validate_metadata(obj) + self.validate_transition(obj, {})

    def validate_transition(self, obj: Object, old: Object) -> Errors:
        """Conditions that are stored already may use what a newer release had."""
        stored = {one["expression"] for hook in old.get("webhooks") or () for one in hook.get("matchConditions") or ()}
        errors: Errors = []
        seen: set[str] = set()
        for index, hook in enumerate(obj.get("webhooks") or ()):
            path, name = child("webhooks", index), hook.get("name") or ""
            errors += _webhook(hook, path, stored, self.minor)
            if name and name in seen:
                errors.append(field_errors.duplicate(child(path, "name"), name))
            seen.add(name)
        return errors

    def cells(self, obj: Object, now: float) -> list[Any]:
        return [cells.name(obj), len(obj.get("webhooks") or ()), cells.age(obj, now)]


def _webhook(hook: Object, path: str, stored: set[str], minor: int) -> Errors:
    def one_of(name: str, *supported: str) -> Errors:
        return [field_errors.not_supported(child(path, name), hook[name], supported)] if hook.get(name) not in (None, *supported) else []

    errors = _name(hook.get("name") or "", child(path, "name"))
    for index, rule in enumerate(hook.get("rules") or ()):
        errors += rules.validate(rule, child(child(path, "rules"), index))
    errors += one_of("failurePolicy", "Fail", "Ignore") + one_of("matchPolicy", "Equivalent", "Exact") + one_of("sideEffects", *_SIDE_EFFECTS)
    if hook.get("sideEffects") is None:
        errors.append(field_errors.required(child(path, "sideEffects"), f"must specify one of {', '.join(_SIDE_EFFECTS)}"))
    if not 1 <= (seconds := hook["timeoutSeconds"]) <= 30:
        errors.append(field_errors.invalid(child(path, "timeoutSeconds"), seconds, "the timeout value must be between 1 and 30 seconds"))
    for name in _SELECTORS:
        errors += object_meta.label_selector(hook[name], child(path, name))
    errors += one_of("reinvocationPolicy", "IfNeeded", "Never") + client_config.validate(hook["clientConfig"], child(path, "clientConfig"))
    if hook.get("matchConditions"):
        from kubette.kube_apiserver.expressions.match_conditions import check_match_conditions

        errors += check_match_conditions(hook["matchConditions"], child(path, "matchConditions"), stored=stored, minor=minor)
    return errors + _review_versions(hook.get("admissionReviewVersions") or [], child(path, "admissionReviewVersions"))


def _name(name: str, path: str) -> Errors:
    if not name:
        return [field_errors.required(path)]
    if texts := names.dns1123_subdomain(name):
        return [field_errors.invalid(path, name, ",".join(texts))]
    return [] if name.count(".") >= 2 else [field_errors.invalid(path, name, "should be a domain with at least three segments separated by dots")]


def _review_versions(given: list[str], path: str) -> Errors:
    if not given:
        return [field_errors.required(path, f"must specify one of {', '.join(client_config.REVIEW_VERSIONS)}")]
    errors: Errors = []
    for index, one in enumerate(given):
        texts = ["duplicate version"] if one in given[:index] else names.dns1035_label(one)
        errors += [field_errors.invalid(child(path, index), one, text) for text in texts]
    if set(given).isdisjoint(client_config.REVIEW_VERSIONS):
        errors.append(field_errors.invalid(path, given, f"must include at least one of {', '.join(client_config.REVIEW_VERSIONS)}"))
    return errors
