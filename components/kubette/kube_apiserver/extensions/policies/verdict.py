"""Pure: what one validating policy says of one request. What follows from that is up to the binding."""

from dataclasses import dataclass, field, replace
from typing import NamedTuple

from kubette.api.cel.program import BUDGET, as_message
from kubette.kube_apiserver.auth.match_conditions import ConditionError
from kubette.kube_apiserver.expressions.admission import Inputs, OutOfBudget, evaluate
from kubette.kube_apiserver.expressions.match_conditions import matches
from kubette.kube_apiserver.extensions.policies.policy import Policy

_ANNOTATION_LENGTH_MAX = 10 * 1024


class Failure(NamedTuple):
    position: int  # of the validation
    message: str
    reason: str = ""
    is_error: bool = False  # The expression could not be evaluated.


@dataclass(slots=True)
class Verdict:
    failures: list[Failure] = field(default_factory=list)
    annotations: dict[str, str] = field(default_factory=dict)
    annotation_errors: list[str] = field(default_factory=list)


async def compute_verdict(policy: Policy, inputs: Inputs) -> Verdict:
    try:
        if not await matches(policy.spec.get("matchConditions", ()), inputs):
            return Verdict()
        verdict = Verdict(await _failures(policy, inputs))
        if policy.annotations:
            results, _ = await evaluate(
                policy.annotations.values(), replace(inputs, authorizer=None), policy.variables, BUDGET
            )
            for key, (value, error) in zip(policy.annotations, results, strict=True):
                if error:
                    verdict.annotation_errors.append(error)
                elif isinstance(value, str) and value.strip():
                    verdict.annotations[key] = value.strip()[:_ANNOTATION_LENGTH_MAX]
    except (ConditionError, OutOfBudget) as error:
        return Verdict([Failure(0, str(error), is_error=True)])
    return verdict


async def _failures(policy: Policy, inputs: Inputs) -> list[Failure]:
    results, budget = await evaluate(policy.validations, inputs, policy.variables, BUDGET)
    failures = []
    for at, (holds, error) in enumerate(results):
        if error:
            failures.append(Failure(at, error, is_error=True))
        elif holds is not True:
            validation = policy.spec["validations"][at]
            message = ""
            if at in policy.messages:
                try:
                    (computed,), budget = await evaluate(
                        [policy.messages[at]], replace(inputs, authorizer=None), policy.variables, budget
                    )
                except OutOfBudget as spent:
                    return [*failures, Failure(at, f"failed messageExpression: {spent}", is_error=True)]
                message = as_message(computed.value)
            message = (
                message
                or validation.get("message", "").strip()
                or f"failed expression: {validation['expression'].strip()}"
            )
            failures.append(Failure(at, message, validation.get("reason", "")))
    return failures
