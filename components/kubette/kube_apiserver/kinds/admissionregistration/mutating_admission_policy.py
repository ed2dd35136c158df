"""Pure: MutatingAdmissionPolicy: changes to objects, computed in CEL."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from kubette.apimachinery import field_errors
from kubette.apimachinery.field_errors import FieldError
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.admissionregistration import match_resources
from kubette.kube_apiserver.kinds.admissionregistration.policies import PolicyStrategy
from kubette.kube_apiserver.kinds.shared.rules import Errors, required, struct, word
from kubette.kube_apiserver.kinds.strategy import Object

if TYPE_CHECKING:
    from kubette.api.cel.admission import Compiler

PATCH_FIELDS = {"ApplyConfiguration": "applyConfiguration", "JSONPatch": "jsonPatch"}
_PATCH_TYPE = struct(patchType=required(word(*PATCH_FIELDS)))
_REINVOCATION = struct(reinvocationPolicy=required(word("IfNeeded", "Never")))


class MutatingAdmissionPolicyStrategy(PolicyStrategy):
    printer_columns = cells.columns("Name", "Mutations#", "ParamKind", "Age")
    counted = "mutations"

    def validate_constraints(self, constraints: Object | None, path: str) -> Errors:
        return match_resources.only_mutable(constraints, path)

    def validate_effects(self, obj: Object, compiler: "Compiler") -> Iterator[FieldError]:
        spec = obj["spec"]
        if not spec.get("mutations"):
            yield field_errors.required("spec.mutations", "mutations must contain at least one item")
        for at, mutation in enumerate(spec.get("mutations", ())):
            path = f"spec.mutations[{at}]"
            yield from _PATCH_TYPE(mutation, path) or _mutation(mutation, path, compiler)
        yield from _REINVOCATION(spec, "spec")


def _mutation(mutation: Object, path: str, compiler: "Compiler") -> Iterator[FieldError]:
    patch_type = mutation["patchType"]
    own = PATCH_FIELDS[patch_type]
    if own not in mutation:
        yield field_errors.required(f"{path}.{own}", f"must be specified when patchType is {patch_type}")
    elif text := mutation[own].get("expression", "").strip():
        yield from compiler.patch(patch_type, text).errors(f"{path}.{own}.expression")
    else:
        yield field_errors.required(f"{path}.{own}.expression")
    for other in mutation.keys() - {"patchType", own}:
        yield field_errors.invalid(f"{path}.{other}", f"{{{other}}}", f"must not be specified when patchType is {patch_type}")
