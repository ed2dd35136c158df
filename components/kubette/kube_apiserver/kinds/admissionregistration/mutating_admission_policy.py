"""Pure: MutatingAdmissionPolicy: changes to objects, computed in CEL."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from kubette.api.validation.rules import required, struct, word
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s
from kubette.apimachinery.field_errors import Errors, FieldError
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.admissionregistration import match_resources
from kubette.kube_apiserver.kinds.admissionregistration.policies import PolicyStrategy

if TYPE_CHECKING:
    from kubette.api.cel.admission import Compiler

PATCH_FIELDS = {"ApplyConfiguration": "applyConfiguration", "JSONPatch": "jsonPatch"}
_PATCH_TYPE = struct(patchType=required(word(*PATCH_FIELDS)))
_REINVOCATION = struct(reinvocationPolicy=required(word("IfNeeded", "Never")))


class MutatingAdmissionPolicyStrategy(PolicyStrategy[k8s.MutatingAdmissionPolicy]):
    printer_columns = cells.columns("Name", "Mutations#", "ParamKind", "Age")
    counted = "mutations"

    def validate_constraints(self, constraints: Field) -> Errors:
        return match_resources.only_mutable(constraints)

    def validate_effects(self, policy: Field, compiler: "Compiler") -> Iterator[FieldError]:
        spec = policy["spec"]
        if not spec["mutations"]:
            yield from spec["mutations"].required("mutations must contain at least one item")
        for mutation in spec["mutations"]:
            yield from mutation.check(_PATCH_TYPE) or _mutation(mutation, compiler)
        yield from spec.check(_REINVOCATION)


def _mutation(mutation: Field, compiler: "Compiler") -> Iterator[FieldError]:
    patch_type = mutation["patchType"].value
    own = PATCH_FIELDS[patch_type]
    expression = mutation[own]["expression"].otherwise("")
    if not mutation[own].is_set:
        yield from mutation[own].required(f"must be specified when patchType is {patch_type}")
    elif text := expression.value.strip():
        yield from compiler.patch(patch_type, text).errors(expression.path)
    else:
        yield from expression.required()
    for other in mutation.value.keys() - {"patchType", own}:
        yield from (
            mutation[other].showing(f"{{{other}}}").invalid(f"must not be specified when patchType is {patch_type}")
        )
