"""Pure: the matchConditions of webhooks and policies: whether they are well made, and whether a request meets them."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import lru_cache

from kubette.api.cel.admission import Compiler, Expression
from kubette.api.cel.types import DYN
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import field_errors, k8s, names
from kubette.apimachinery.field_errors import FieldError, duplicate, invalid, required, too_many
from kubette.kube_apiserver.auth.match_conditions import ConditionError
from kubette.kube_apiserver.expressions.admission import Inputs, OutOfBudget, evaluate

_COUNT_MAX = 64
_BUDGET = 2_500_000


def check_match_conditions(
    conditions: Sequence[k8s.MatchCondition],
    path: str,
    has_params: bool = False,
    stored: Collection[str] = (),
    minor: int = NEWEST_MINOR,
) -> list[FieldError]:
    """Validate match conditions. In an update, `stored` are the expressions of the stored object."""
    compiler = Compiler(DYN if has_params else None, minor=minor, stored=stored)
    errors = [too_many(path, len(conditions), _COUNT_MAX)] if len(conditions) > _COUNT_MAX else []
    seen = set()
    for index, condition in enumerate(conditions):
        at = f"{path}[{index}]"
        name = condition.get("name")
        text = (condition.get("expression") or "").strip()
        errors += compiler.condition(text).errors(f"{at}.expression") if text else [required(f"{at}.expression")]
        errors += (
            [invalid(f"{at}.name", name, problem) for problem in names.qualified_name(name)]
            if name
            else [required(f"{at}.name")]
        )
        if name and name in seen:
            errors.append(duplicate(f"{at}.name", name))
        seen.add(name)
    return errors


@lru_cache(maxsize=1024)
def _compiled(text: str) -> Expression:
    return Compiler(DYN).condition(text)


async def matches(conditions: Sequence[k8s.MatchCondition], inputs: Inputs) -> bool:
    """Return whether all conditions hold. They cannot read the namespace object. Raises ConditionError."""
    if not conditions:
        return True
    try:
        results, _ = await evaluate(
            [_compiled(one["expression"]) for one in conditions], replace(inputs, namespace=None), {}, _BUDGET
        )
    except OutOfBudget as error:
        raise ConditionError(str(error)) from None
    if any(result.value is False for result in results):
        return False
    if errors := list(dict.fromkeys(result.error for result in results if result.error)):
        raise ConditionError(field_errors.joined(errors))
    return True
