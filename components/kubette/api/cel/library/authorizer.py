"""Pure: `authorizer.group('').resource('pods').check('create').allowed()`.

An expression cannot wait. A question without an answer ends its run with `Unanswered`; the caller asks the authorizer,
notes the answer, and runs it again. The price of a check lets an expression ask two questions.
"""

import math
from dataclasses import dataclass, field, replace
from typing import Any, ClassVar, TypeVar

from kubette.api.cel.library.overload import LIST_COST, OBJECT_COST, by_size, overload, scan
from kubette.api.cel.values import EvaluationError
from kubette.apimachinery import names


@dataclass(frozen=True, slots=True)
class Question:
    group: str = ""
    resource: str = ""
    subresource: str = ""
    namespace: str = ""
    name: str = ""
    path: str = ""
    verb: str = ""
    service_account: tuple[str, str] | None = None  # in place of the request's user
    field_selector: str = ""
    label_selector: str = ""


@dataclass(frozen=True, slots=True)
class Answer:
    cel_type: ClassVar[str] = "kubernetes.authorization.Decision"
    is_allowed: bool
    reason: str
    error: str = ""


Answers = dict[Question, Answer]


class Unanswered(Exception):
    def __init__(self, question: Question) -> None:
        self.question = question


@dataclass(frozen=True, slots=True)
class Asking:
    """An authorization check that an expression is still building."""

    cel_type: ClassVar[str] = "kubernetes.authorization.Authorizer"
    question: Question
    answers: Answers = field(compare=False)


class PathCheck(Asking):
    cel_type = "kubernetes.authorization.PathCheck"


class GroupCheck(Asking):
    cel_type = "kubernetes.authorization.GroupCheck"


class ResourceCheck(Asking):
    cel_type = "kubernetes.authorization.ResourceCheck"


Stage = TypeVar("Stage", bound=Asking)


def _further(stage: type[Stage], asking: Asking, **parts: Any) -> Stage:
    for needed in ("path", "resource"):
        if needed in parts and not parts[needed].strip():
            raise EvaluationError(f"{needed} must not be empty")
    return stage(replace(asking.question, **parts), asking.answers)


def _service_account(asking: Asking, namespace: str, name: str) -> Asking:
    if names.dns1123_subdomain(name):
        raise EvaluationError("Invalid service account name")
    if names.dns1123_label(namespace):
        raise EvaluationError("Invalid service account namespace")
    return _further(Asking, asking, service_account=(namespace, name))


def _check(asking: Asking, verb: str) -> Answer:
    question = replace(asking.question, verb=verb)
    if question not in asking.answers:
        raise Unanswered(question)
    return asking.answers[question]


_ROOT = Asking.cel_type
_PATH = PathCheck.cel_type
_GROUP = GroupCheck.cel_type
_RESOURCE = ResourceCheck.cel_type
_ANSWER = Answer.cel_type
OVERLOADS = [
    overload(f".serviceAccount({_ROOT}, string, string) {_ROOT}", _service_account),
    overload(f".path({_ROOT}, string) {_PATH}", lambda asking, path: _further(PathCheck, asking, path=path)),
    overload(f".group({_ROOT}, string) {_GROUP}", lambda asking, group: _further(GroupCheck, asking, group=group)),
    overload(
        f".resource({_GROUP}, string) {_RESOURCE}", lambda asking, name: _further(ResourceCheck, asking, resource=name)
    ),
    overload(
        f".subresource({_RESOURCE}, string) {_RESOURCE}",
        lambda asking, name: _further(ResourceCheck, asking, subresource=name),
    ),
    overload(
        f".namespace({_RESOURCE}, string) {_RESOURCE}",
        lambda asking, name: _further(ResourceCheck, asking, namespace=name),
    ),
    overload(
        f".name({_RESOURCE}, string) {_RESOURCE}", lambda asking, name: _further(ResourceCheck, asking, name=name)
    ),
    *(
        overload(f".check({stage}, string) {_ANSWER}", _check, by_size(lambda *_: 350_000))
        for stage in (_PATH, _RESOURCE)
    ),
    overload(f".allowed({_ANSWER}) bool", lambda answer: answer.is_allowed),
    overload(f".reason({_ANSWER}) string", lambda answer: answer.reason),
    overload(f".errored({_ANSWER}) bool", lambda answer: bool(answer.error)),
    overload(f".error({_ANSWER}) string", lambda answer: answer.error),
]
_SELECTOR = by_size(lambda _, size: LIST_COST + scan(size) + math.ceil(size / 2) * (LIST_COST + OBJECT_COST))
SELECTORS = [
    overload(
        f".fieldSelector({_RESOURCE}, string) {_RESOURCE}",
        lambda asking, text: _further(ResourceCheck, asking, field_selector=text),
        _SELECTOR,
    ),
    overload(
        f".labelSelector({_RESOURCE}, string) {_RESOURCE}",
        lambda asking, text: _further(ResourceCheck, asking, label_selector=text),
        _SELECTOR,
    ),
]
