"""Pure: an expression that is ready to run."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from kubette.api.cel import checker, evaluation, literals
from kubette.api.cel.nodes import CompileError
from kubette.api.cel.values import CostExceeded, EvaluationError
from kubette.apimachinery.field_errors import FieldError, invalid

BUDGET = 10_000_000  # The cost limit for all rules of one object, or for one policy with one binding and parameter.
OUT_OF_BUDGET = "validation failed due to running out of cost budget, no further validation rules will be run"
_MESSAGE_BYTES_MAX = 5 * 1024


class Unusable(Exception):
    """An expression cannot be run; the text is the detail of a field's error."""


class Outcome(NamedTuple):
    value: Any
    error: Exception | None
    cost: int


class Program:
    def __init__(self, text: str, environment: checker.Environment) -> None:
        """Compile an expression. Raises Unusable."""
        try:
            self.checked = checker.check(text, environment)
            if issues := list(literals.issues(self.checked, self.checked.tree)):
                raise CompileError(text, issues)
            self._step = evaluation.build(self.checked)
        except CompileError as error:
            raise Unusable(f"compilation failed: {error}") from error
        except EvaluationError as error:
            raise Unusable(f"program instantiation failed: {error}") from error
        self.type = self.checked.type
        self.variables = frozenset(self.checked.variables.values())

    def run(self, variables: Mapping[str, object]) -> Outcome:
        frame = evaluation.Frame(dict(variables), self._step.cost)
        try:
            value = self._step.run(frame)
            if frame.cost > evaluation.COST_MAX:
                raise CostExceeded
        except (EvaluationError, CostExceeded) as error:
            return Outcome(None, error, frame.cost)
        except RecursionError:  # hundreds of variables, each made of the one before
            return Outcome(None, EvaluationError("recursion limit exceeded"), frame.cost)
        return Outcome(value, None, frame.cost)


def field_error(path: str, text: str, problem: str) -> FieldError:
    """Turn an `Unusable` message into a field error. As upstream, an uncomputable constant is an internal error."""
    return (
        FieldError("Internal error", path, None, problem)
        if problem.startswith("program instantiation")
        else invalid(path, text, problem)
    )


def as_message(value: object) -> str:
    """Return the result of a messageExpression if it is one line within the size limit, or else an empty string."""
    text = value.strip() if isinstance(value, str) else ""
    return "" if "\n" in text or len(text.encode()) > _MESSAGE_BYTES_MAX else text
