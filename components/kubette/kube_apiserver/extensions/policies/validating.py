"""Runs ValidatingAdmissionPolicies. All run, for their warnings and the audit; the first denial is the response."""

import orjson

from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, forbidden
from kubette.kube_apiserver.auth.interfaces import Authorizer
from kubette.kube_apiserver.catalogue.live import Catalogue
from kubette.kube_apiserver.extensions.policies.check_metrics import CheckMetrics
from kubette.kube_apiserver.extensions.policies.invocations import Denial, Invocation, Invocations
from kubette.kube_apiserver.extensions.policies.verdict import Failure, Verdict, compute_verdict
from kubette.kube_apiserver.lister import Lister
from kubette.stdx.clock import SYSTEM_CLOCK

_CODES = {"Unauthorized": 401, "Forbidden": 403, "RequestEntityTooLarge": 413}
_AUDIT_KEY = "validation.policy.admission.k8s.io/validation_failure"
_AUDITED_MAX = 50
_ALL_AUDITED_SINCE = 37  # Earlier releases audit only the first failure.


class Validator:
    def __init__(self, catalogue: Catalogue, lister: Lister, authorizer: Authorizer, registry: Registry) -> None:
        self._invocations = Invocations(catalogue, lister, authorizer)
        self._metrics = CheckMetrics(registry, "validating", "enforcement_action")
        self._audited_max = _AUDITED_MAX if catalogue.current.table.minor >= _ALL_AUDITED_SINCE else 1

    async def validate(self, attrs: AdmissionAttributes, policies: list[Object], bindings: list[Object]) -> None:
        invocations, denials = await self._invocations.of(attrs, policies, bindings)
        audited: list[Object] = []
        annotations: dict[str, list[str]] = {}
        for invocation in invocations:
            policy = invocation.policy.name
            binding = meta.name(invocation.binding)
            began = SYSTEM_CLOCK.monotonic()
            verdict = await compute_verdict(invocation.policy, await self._invocations.inputs(attrs, invocation))
            for action, (position, message, reason, _) in _consequences(invocation, verdict):
                self._metrics.observe(SYSTEM_CLOCK.monotonic() - began, policy, binding, message, action.lower())
                if action == "Deny":
                    denials.append(Denial(policy, binding, message, reason))
                elif action == "Warn":
                    attrs.warn(
                        f"Validation failed for ValidatingAdmissionPolicy '{policy}' with binding "
                        f"'{binding}': {message}"
                    )
                elif action == "Audit":
                    actions = invocation.binding["spec"]["validationActions"]
                    audited.append(
                        {
                            "message": message,
                            "policy": policy,
                            "binding": binding,
                            "expressionIndex": position,
                            "validationActions": actions,
                        }
                    )
            for key, value in verdict.annotations.items():
                annotations.setdefault(f"{policy}/{key}", []).append(value)
        for key, values in annotations.items():
            attrs.annotate(key, ", ".join(dict.fromkeys(values)))
        if audited:
            attrs.annotate(_AUDIT_KEY, orjson.dumps(audited[: self._audited_max]).decode())
        if denials:
            raise _refusal(attrs, denials[0])


def _consequences(invocation: Invocation, verdict: Verdict) -> list[tuple[str, Failure]]:
    """Pair each failure with its actions. An annotation that cannot be computed denies, whatever the binding says."""
    ignores = invocation.policy.ignores_failures
    actions = invocation.binding["spec"]["validationActions"]
    found = [
        (action, one) for one in verdict.failures for action in (["Allow"] if one.is_error and ignores else actions)
    ]
    return found if ignores else found + [("Deny", Failure(0, error)) for error in verdict.annotation_errors]


def _refusal(attrs: AdmissionAttributes, denial: Denial) -> ApiError:
    bound = f" with binding '{denial.binding}'" if denial.binding else ""
    message = f"ValidatingAdmissionPolicy '{denial.policy}'{bound} denied request: {denial.message}"
    worded = forbidden(attrs, message)
    return ApiError(
        _CODES.get(denial.reason, 422),
        denial.reason or "Invalid",
        worded.message,
        {**worded.details, "causes": [{"message": message}]},
    )
