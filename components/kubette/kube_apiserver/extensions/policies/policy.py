"""Pure: a stored policy, with its expressions compiled when a request first needs them."""

from functools import cached_property
from typing import Any

from kubette.api.cel.admission import Compiler, Expression
from kubette.api.cel.types import DYN
from kubette.kube_apiserver.kinds.admissionregistration.mutating_admission_policy import PATCH_FIELDS


class Policy:
    def __init__(self, name: str, spec: dict[str, Any]) -> None:
        self.name = name
        self.spec = spec
        self.ignores_failures = spec.get("failurePolicy") == "Ignore"

    @cached_property
    def _compiler(self) -> Compiler:
        compiler = Compiler(DYN if "paramKind" in self.spec else None, has_variables=True)
        for variable in self.spec.get("variables", ()):
            compiler.define(variable["name"], variable["expression"])
        return compiler

    @property
    def variables(self) -> dict[str, Expression]:
        return self._compiler.variables

    @cached_property
    def validations(self) -> list[Expression]:
        return [self._compiler.condition(one["expression"]) for one in self.spec.get("validations", ())]

    @cached_property
    def messages(self) -> dict[int, Expression]:
        """Return the compiled message expressions, by the index of their validation."""
        return {
            at: self._compiler.message(text)
            for at, one in enumerate(self.spec.get("validations", ()))
            if (text := one.get("messageExpression"))
        }

    @cached_property
    def annotations(self) -> dict[str, Expression]:
        return {
            one["key"]: self._compiler.annotation(one["valueExpression"])
            for one in self.spec.get("auditAnnotations", ())
        }

    @cached_property
    def mutations(self) -> list[tuple[str, Expression]]:
        """Return the patchType and the compiled expression of each mutation."""
        texts = [
            (one["patchType"], one[PATCH_FIELDS[one["patchType"]]]["expression"]) for one in self.spec["mutations"]
        ]
        return [(patch_type, self._compiler.patch(patch_type, text)) for patch_type, text in texts]
