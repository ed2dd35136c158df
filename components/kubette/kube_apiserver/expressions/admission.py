"""Pure: evaluates expressions about a request that is being admitted, within a budget (admission/plugin/cel)."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from kubette.api.cel.admission import VARIABLES_TYPE, Expression
from kubette.api.cel.library.authorizer import Answer, Answers, Asking, Question, ResourceCheck, Unanswered
from kubette.api.cel.program import OUT_OF_BUDGET, Outcome, Program
from kubette.api.cel.values import EvaluationError
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.auth import request_selectors
from kubette.kube_apiserver.auth.interfaces import Authorizer, AuthzAttributes, UserInfo


@dataclass(slots=True)
class Inputs:
    object: Object | None
    old_object: Object | None
    request: Mapping[str, Any]  # an AdmissionRequest
    user: UserInfo
    authorizer: Authorizer | None
    params: Object | None = None
    namespace: Object | None = None
    answers: Answers = field(default_factory=dict)


class OutOfBudget(Exception):
    def __init__(self) -> None:
        super().__init__(OUT_OF_BUDGET)


class Result(NamedTuple):
    value: Any
    error: str = ""


class _Variables(dict[str, Any]):
    """The value of `variables` in an expression. Each is computed once, when it is first read."""

    cel_type = VARIABLES_TYPE

    def __init__(self, expressions: Mapping[str, Expression], names: Mapping[str, Any]) -> None:
        self.cost = 0
        self._expressions = expressions
        self._names = names
        self._outcomes: dict[str, Outcome] = {}
        self._under_way: set[str] = set()

    def __contains__(self, name: object) -> bool:
        return name in self._expressions

    def __missing__(self, name: str) -> Any:
        expression = self._expressions[name]
        if expression.program is None:
            raise EvaluationError(f'composited variable "{name}" fails to compile: {expression.problem}')
        if name in self._under_way:
            raise EvaluationError(f'composited variable "{name}" refers to itself')
        if name not in self._outcomes:
            self._under_way.add(name)
            try:
                self._outcomes[name] = expression.program.run({**self._names, "variables": self})
            finally:
                self._under_way.remove(name)
            self.cost += self._outcomes[name].cost
        if error := self._outcomes[name].error:
            raise EvaluationError(f'composited variable "{name}" fails to evaluate: {error}')
        return self._outcomes[name].value


def _names(inputs: Inputs) -> dict[str, Any]:
    request = inputs.request
    names: dict[str, Any] = {
        "object": inputs.object,
        "oldObject": inputs.old_object,
        "params": inputs.params,
        "namespaceObject": inputs.namespace,
        "request": request,
    }
    if inputs.authorizer:
        resource = request["requestResource"]
        subresource = request.get("requestSubResource", "")
        namespace = request.get("namespace", "")
        name = request.get("name", "")
        asked = Question(resource["group"], resource["resource"], subresource, namespace, name)
        names["authorizer"] = Asking(Question(), inputs.answers)
        names["authorizer.requestResource"] = ResourceCheck(asked, inputs.answers)
    return names


async def evaluate(
    expressions: Iterable[Expression], inputs: Inputs, variables: Mapping[str, Expression], budget: int
) -> tuple[list[Result], int]:
    """Evaluate the expressions, and return their results and the remaining budget. Raises OutOfBudget."""
    names = _names(inputs)
    lazy = _Variables(variables, names)
    results = []
    for text, program, problem in expressions:
        if program is None:
            results.append(Result(None, f"compilation error: {problem}"))
            continue
        value, error, cost = await _answered(program, {**names, "variables": lazy}, inputs)
        budget -= cost
        if budget < lazy.cost:
            raise OutOfBudget
        results.append(Result(value, f"expression '{text}' resulted in error: {error}" if error else ""))
    return results, budget - lazy.cost


async def _answered(program: Program, names: Mapping[str, Any], inputs: Inputs) -> Outcome:
    while True:
        try:
            return program.run(names)
        except Unanswered as unanswered:
            assert inputs.authorizer, "only `authorizer` asks"
            decision = await inputs.authorizer.authorize(_attributes(unanswered.question, inputs.user))
            inputs.answers[unanswered.question] = Answer(decision.allowed, decision.reason, decision.error)


def _attributes(asked: Question, user: UserInfo) -> AuthzAttributes:
    if asked.service_account:
        namespace, name = asked.service_account
        user = UserInfo(
            f"system:serviceaccount:{namespace}:{name}",
            groups=("system:serviceaccounts", f"system:serviceaccounts:{namespace}"),
        )
    if asked.path:
        return AuthzAttributes(user, asked.verb, path=asked.path, is_resource=False)
    return AuthzAttributes(
        user,
        asked.verb,
        asked.group,
        "*",
        asked.resource,
        asked.subresource,
        asked.namespace,
        asked.name,
        field_selector=request_selectors.of_fields(asked.field_selector),
        label_selector=request_selectors.of_labels(asked.label_selector),
    )
