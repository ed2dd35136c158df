"""The Webhook authorizer: it sends a SubjectAccessReview for each request that meets its match conditions."""

from collections.abc import Sequence

import orjson

from kubette.apimachinery.objects import Object
from kubette.component_base import logs
from kubette.component_base.configuration.versioned_config import ConfigError
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_apiserver.auth import match_conditions, webhook_client
from kubette.kube_apiserver.auth.interfaces import NO_OPINION, AuthzAttributes, Decision, SelectorRequirement, Verdict
from kubette.kube_apiserver.auth.match_conditions import ConditionError
from kubette.kube_apiserver.auth.mode_settings import WebhookSettings
from kubette.kube_apiserver.auth.webhook_client import Webhook, WebhookError
from kubette.kube_apiserver.connections import Connections
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.expiring_cache import ExpiringCache

log = logs.logger(__name__)

_CACHE_SIZE = 8192
_CACHED_BYTES_MAX = 10_000  # a client chooses most of a request, and must not fill the memory with it
_STATUS_FIELDS = {"allowed": bool, "denied": bool, "reason": str}


class WebhookMetrics:
    """Shared by all webhooks of a server."""

    def __init__(self, registry: Registry) -> None:
        prefix = "apiserver_authorization"
        by_result = ("name", "result")
        by_type = ("name", "type")
        self.evaluations = registry.counter(
            f"{prefix}_webhook_evaluations_total",
            "[ALPHA] Calls of each authorization webhook, by their result.",
            by_result,
        )
        self.seconds = registry.histogram(
            f"{prefix}_webhook_duration_seconds",
            "[ALPHA] Seconds that an authorization webhook took to respond.",
            by_result,
        )
        self.fail_open = registry.counter(
            f"{prefix}_webhook_evaluations_fail_open_total",
            "[ALPHA] Failed calls of a webhook after which the next authorizer was asked.",
            by_result,
        )
        self.condition_errors = registry.counter(
            f"{prefix}_match_condition_evaluation_errors_total", "[ALPHA] Match conditions that failed.", by_type
        )
        self.exclusions = registry.counter(
            f"{prefix}_match_condition_exclusions_total", "[ALPHA] Requests that match conditions excluded.", by_type
        )
        self.condition_seconds = registry.histogram(
            f"{prefix}_match_condition_evaluation_seconds",
            "[ALPHA] The time that match conditions took.",
            by_type,
            (0.001, 0.005, 0.01, 0.025, 0.1, 0.2, 0.25),
        )


class WebhookAuthorizer:
    """Authorizes requests through one webhook. The constructor raises ConfigError."""

    def __init__(
        self,
        name: str,
        settings: WebhookSettings,
        connections: Connections,
        metrics: WebhookMetrics,
        has_selectors: bool,
    ) -> None:
        self._webhook = Webhook(settings.kubeconfig, connections, settings.timeout_s)
        if settings.version not in ("v1", "v1beta1"):
            raise ConfigError(
                f'unsupported webhook authorizer version "{settings.version}", supported versions are "v1", "v1beta1"'
            )
        self._name = name
        self._settings = settings
        self._metrics = metrics
        self._has_selectors = has_selectors
        self._verdict_on_error = Verdict.deny if settings.denies_on_error else Verdict.no_opinion
        self._cache: ExpiringCache[Decision] = ExpiringCache(_CACHE_SIZE)

    async def authorize(self, attrs: AuthzAttributes) -> Decision:
        spec = _review_spec(attrs, self._has_selectors)
        try:
            if self._settings.conditions and not self._matches(spec):
                return NO_OPINION
            return await self._cached_decision(spec)
        except ConditionError as error:
            self._metrics.condition_errors.inc(self._name, "Webhook")
            return Decision(self._verdict_on_error, error=str(error))
        except WebhookError as error:
            log.error(f"Failed to make webhook authorizer request: {error}")
            if not self._settings.denies_on_error:
                self._metrics.fail_open.inc(self._name, _result(error))
            return Decision(self._verdict_on_error, error=str(error))

    def _matches(self, spec: Object) -> bool:
        started = SYSTEM_CLOCK.monotonic()
        try:
            is_match = match_conditions.matches(self._settings.conditions, spec)
        finally:
            self._metrics.condition_seconds.observe(SYSTEM_CLOCK.monotonic() - started, self._name, "Webhook")
        if not is_match:
            self._metrics.exclusions.inc(self._name, "Webhook")
        return is_match

    async def _cached_decision(self, spec: Object) -> Decision:
        body = _review(spec, self._settings.version)
        decision = self._cache.get(body, SYSTEM_CLOCK.wall())
        if decision is None:
            reply = await self._webhook.send(body, observe=self._observe)
            decision = _decision(webhook_client.review_status(reply, _STATUS_FIELDS))
            if len(body) < _CACHED_BYTES_MAX:
                ttl_s = self._settings.authorized_ttl_s if decision.allowed else self._settings.unauthorized_ttl_s
                self._cache.put(body, decision, SYSTEM_CLOCK.wall(), ttl_s)
        return decision

    def _observe(self, error: WebhookError | None, seconds: float) -> None:
        self._metrics.evaluations.inc(self._name, _result(error))
        self._metrics.seconds.observe(seconds, self._name, _result(error))


def _result(error: WebhookError | None) -> str:
    if error is None:
        return "success"
    return "timeout" if error.is_timeout else "error"


def _decision(status: Object) -> Decision:
    reason = status.get("reason", "")
    if status.get("denied") and status.get("allowed"):
        return Decision(Verdict.deny, reason, "webhook subject access review returned both allow and deny response")
    if status.get("denied"):
        return Decision(Verdict.deny, reason)
    return Decision(Verdict.allow if status.get("allowed") else Verdict.no_opinion, reason)


def _review(spec: Object, version: str) -> bytes:
    if version == "v1beta1":  # this version calls the list of groups `group`
        spec = {"group" if name == "groups" else name: value for name, value in spec.items()}
    review = {
        "kind": "SubjectAccessReview",
        "apiVersion": f"authorization.k8s.io/{version}",
        "metadata": {},
        "spec": spec,
        "status": {"allowed": False},
    }
    return orjson.dumps(review)


def _review_spec(attrs: AuthzAttributes, has_selectors: bool) -> Object:
    user = attrs.user
    extra = {key: list(values) for key, values in sorted(user.extra.items())}
    subject = _without_empty({"user": user.name, "groups": list(user.groups), "extra": extra, "uid": user.uid})
    if not attrs.is_resource:
        return {"nonResourceAttributes": _without_empty({"path": attrs.path, "verb": attrs.verb}), **subject}
    resource: Object = {
        "namespace": attrs.namespace,
        "verb": attrs.verb,
        "group": attrs.group,
        "version": attrs.version,
        "resource": attrs.resource,
        "subresource": attrs.subresource,
        "name": attrs.name,
    }
    if has_selectors:
        resource["fieldSelector"] = _selector(attrs.field_selector)
        resource["labelSelector"] = _selector(attrs.label_selector)
    return {"resourceAttributes": _without_empty(resource), **subject}


def _selector(requirements: Sequence[SelectorRequirement]) -> Object:
    listed = [
        _without_empty({"key": one.key, "operator": one.operator, "values": list(one.values)}) for one in requirements
    ]
    return {"requirements": listed} if listed else {}


def _without_empty(fields: Object) -> Object:
    return {name: value for name, value in fields.items() if value}
