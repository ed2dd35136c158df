"""Pure: the warnings of `status.typeChecking`.

When a policy is written, `object` may have any type. Here it is checked as each kind that the rules name.
"""

from collections.abc import Mapping
from itertools import product
from typing import Literal

from kubette.api.cel import schemas
from kubette.api.cel.admission import Compiler
from kubette.api.cel.types import Type
from kubette.apimachinery import k8s
from kubette.apimachinery.gvk import GroupVersionKind, GroupVersionResource
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in

_EXPRESSIONS: tuple[Literal["expression", "messageExpression"], ...] = ("expression", "messageExpression")


def named_resources(spec: k8s.ValidatingAdmissionPolicySpec) -> list[GroupVersionResource]:
    """Return the resources that the policy's rules name. Wildcards and subresources are not checked."""
    rules = spec["matchConstraints"]["resourceRules"]
    named = {parts for rule in rules for parts in product(rule["apiGroups"], rule["apiVersions"], rule["resources"])}
    return [GroupVersionResource(*parts) for parts in sorted(named) if not {"*", "/"} & set("".join(parts))]


def type_in(document: Object, kind: GroupVersionKind) -> Type | None:
    """Return the CEL type of a kind from the OpenAPI v3 document of its group and version."""
    definitions = get_in(document, "components", "schemas") or {}
    for schema in definitions.values():
        if kind._asdict() in schema.get("x-kubernetes-group-version-kind", ()):
            return schemas.type_of(_without_references(schema, definitions, ()), f"{kind.kind}0", is_resource=True)
    return None


def _without_references(schema: Object, definitions: Object, within: tuple[str, ...]) -> Object:
    if reference := next((one["$ref"] for one in (schema, *schema.get("allOf", ())) if "$ref" in one), ""):
        name = reference.rpartition("/")[2]
        return (
            {"type": "object"}
            if name in within
            else _without_references(definitions.get(name, {}), definitions, (*within, name))
        )
    if schema.get("format") == "int-or-string":
        return {"x-kubernetes-int-or-string": True}
    below = {
        key: _without_references(schema[key], definitions, within)
        for key in ("items", "additionalProperties")
        if isinstance(schema.get(key), dict)
    }
    fields = {name: _without_references(one, definitions, within) for name, one in schema.get("properties", {}).items()}
    return {**schema, **below, "properties": fields}


def compute_warnings(
    spec: k8s.ValidatingAdmissionPolicySpec, kinds: Mapping[GroupVersionKind, Type], params: Type | None
) -> list[k8s.ExpressionWarning]:
    compilers = {kind: Compiler(params, has_variables=True, object=kinds[kind]) for kind in sorted(kinds)}
    for compiler, variable in product(compilers.values(), spec.get("variables", ())):
        compiler.define(variable["name"], variable["expression"])
    warnings: list[k8s.ExpressionWarning] = []
    for (at, validation), name in product(enumerate(spec.get("validations", ())), _EXPRESSIONS):
        if name not in validation:
            continue
        problems = {kind: compiler.compile(validation[name]).problem for kind, compiler in compilers.items()}
        texts = [
            "{}/{}, Kind={}: {}\n".format(*kind, problem.removeprefix("compilation failed: "))
            for kind, problem in problems.items()
            if problem
        ]
        if texts:
            warnings.append({"fieldRef": f"spec.validations[{at}].{name}", "warning": "\n".join(texts)})
    return warnings
