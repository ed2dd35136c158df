"""Pure: expressions about a request that is being admitted: what they may name, and their run within a budget (admission/plugin/cel)."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery.field_errors import FieldError, invalid
from kubette.kube_apiserver.auth.interfaces import Authorizer, AuthzAttributes, UserInfo
from kubette.kube_apiserver.extensions.cel.checker import Environment, usable_minor
from kubette.kube_apiserver.extensions.cel.library.authorizer import Answers, Asking, ResourceCheck, Unanswered
from kubette.kube_apiserver.extensions.cel.program import OUT_OF_BUDGET, Outcome, Program, Unusable
from kubette.kube_apiserver.extensions.cel.types import BOOL, DYN, INT, OPTIONAL, STRING, TIMESTAMP, Type, list_of, map_of, object_of
from kubette.kube_apiserver.extensions.cel.values import EvaluationError

Object = dict[str, Any]


def _declared(type_name: str, strings: str = "", /, **others: Type) -> Type:
    return object_of(f"kubernetes.{type_name}", {**dict.fromkeys(strings.split(), STRING), **others})


_STRINGS, _LABELS = list_of(STRING), map_of(STRING, STRING)
_KIND, _RESOURCE = _declared("GroupVersionKind", "group version kind"), _declared("GroupVersionResource", "group version resource")
_REQUEST = _declared(
    "AdmissionRequest",
    "subResource requestSubResource name namespace operation",
    kind=_KIND,
    requestKind=_KIND,
    resource=_RESOURCE,
    requestResource=_RESOURCE,
    userInfo=_declared("UserInfo", "username uid", groups=_STRINGS, extra=map_of(STRING, _STRINGS)),
    dryRun=BOOL,
    options=DYN,
)
_NAMESPACE = _declared(
    "Namespace",
    metadata=_declared(
        "NamespaceMetadata",
        "name generateName namespace UID resourceVersion",
        labels=_LABELS,
        annotations=_LABELS,
        creationTimestamp=TIMESTAMP,
        deletionTimestamp=TIMESTAMP,
        deletionGracePeriodSeconds=INT,
        generation=INT,
        finalizers=_STRINGS,
    ),
    spec=_declared("NamespaceSpec", finalizers=_STRINGS),
    status=_declared(
        "NamespaceStatus", "phase", conditions=list_of(_declared("NamespaceCondition", "status type message reason", lastTransitionTime=TIMESTAMP))
    ),
)
_AUTHORIZER = {"authorizer": Type(Asking.cel_type), "authorizer.requestResource": Type(ResourceCheck.cel_type)}


class Expression(NamedTuple):
    """Compiled, or with the reason why not."""

    text: str
    program: Program | None
    problem: str = ""

    def errors(self, path: str) -> list[FieldError]:
        if self.problem.startswith("program instantiation"):
            return [FieldError("Internal error", path, None, self.problem)]
        return [invalid(path, self.text, self.problem)] if self.problem else []


def _of_variable(found: Type) -> Type:
    """A variable keeps what JSON could say of its type."""
    if found.name in ("list", "map"):
        return Type(found.name, tuple(map(_of_variable, found.params)))
    return DYN if found.find_field or "." in found.name or found.name in (OPTIONAL, "type") else found


@dataclass(slots=True)
class Compiler:
    """For the expressions of one webhook or policy."""

    params: Type | None = None
    has_variables: bool = False
    object: Type = DYN
    minor: int | None = None  # the release that validates them; None for what is stored
    stored: Collection[str] = ()
    variables: dict[str, Expression] = field(default_factory=dict)

    def compile(self, text: str, *results: Type, has_authorizer: bool = True, has_patches: bool = False) -> Expression:
        """`results` are the types that it may have; none means any."""
        names = {"object": self.object, "oldObject": self.object, "request": _REQUEST, "namespaceObject": _NAMESPACE}
        if self.params:
            names["params"] = self.params
        if has_authorizer:
            names |= _AUTHORIZER
        if self.has_variables:
            known = {name: _of_variable(one.program.type) if one.program else DYN for name, one in self.variables.items()}
            names["variables"] = object_of(_Variables.cel_type, known)
        minor = NEWEST_MINOR if self.minor is None else usable_minor(self.minor, text in self.stored)
        try:
            program = Program(text, Environment(names, minor, has_patches))
        except Unusable as error:
            return Expression(text, None, str(error))
        if results and program.type not in results:
            wanted = " ".join(one.full_name for one in results)
            return Expression(text, None, f"must evaluate to {f'one of [{wanted}]' if results[1:] else wanted} but got {program.type.full_name}")
        return Expression(text, program)

    def define(self, name: str, text: str) -> Expression:
        """A variable, for all that is compiled after it."""
        self.variables[name] = self.compile(text)
        return self.variables[name]


@dataclass(slots=True)
class Inputs:
    object: Object | None
    old_object: Object | None
    request: Mapping[str, Any]  # an AdmissionRequest
    user: UserInfo
    authorizer: Authorizer | None
    params: Object | None = None
    namespace: Object | None = None
    answers: Answers = field(default_factory=list)


class OutOfBudget(Exception):
    def __init__(self) -> None:
        super().__init__(OUT_OF_BUDGET)


class Result(NamedTuple):
    value: Any
    error: str = ""


class _Variables(dict[str, Any]):
    """`variables`: each is computed when it is first read, and once."""

    cel_type = "kubernetes.variables"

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
        subresource, namespace, name = (request.get(key, "") for key in ("requestSubResource", "namespace", "name"))
        asked = AuthzAttributes(inputs.user, "", resource["group"], "*", resource["resource"], subresource, namespace, name)
        names["authorizer"] = Asking(AuthzAttributes(inputs.user, ""), inputs.answers)
        names["authorizer.requestResource"] = ResourceCheck(asked, inputs.answers)
    return names


async def evaluate(expressions: Iterable[Expression], inputs: Inputs, variables: Mapping[str, Expression], budget: int) -> tuple[list[Result], int]:
    """The results, and what is left of the budget. Raises OutOfBudget."""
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
            inputs.answers.append((unanswered.question, await inputs.authorizer.authorize(unanswered.question)))
