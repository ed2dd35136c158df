"""Pure: ValidatingAdmissionPolicy: conditions in CEL that requests must meet."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from kubette.api.validation.rules import QUALIFIED_NAME, each, optional, required, struct, word
from kubette.api.validation.walk import Field
from kubette.apimachinery import jsonpath_syntax, k8s, meta
from kubette.apimachinery.field_errors import Errors, FieldError, Struct
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.admissionregistration.policies import PolicyStrategy
from kubette.kube_apiserver.kinds.shared.conditions import condition_list
from kubette.kube_apiserver.kinds.strategy import USER_METADATA

if TYPE_CHECKING:
    from kubette.api.cel.admission import Compiler

_ANNOTATIONS_MAX = 20
_ANNOTATION_BYTES_MAX = 5 * 1024
_REASON = struct(reason=optional(word("Forbidden", "Invalid", "RequestEntityTooLarge")))


def _field_reference(given: str | None, path: str) -> Errors:
    reference = Field((given or "").strip(), path)
    if not reference:
        return reference.required()
    return reference.invalid(f"invalid JSONPath: {why}") if (why := jsonpath_syntax.fault(reference.value)) else []


_TYPE_CHECKING = struct(expressionWarnings=each(struct(warning=required(), fieldRef=_field_reference)))


class ValidatingAdmissionPolicyStrategy(PolicyStrategy[k8s.ValidatingAdmissionPolicy]):
    initial_status: Object = {}
    status_keeps = USER_METADATA
    printer_columns = cells.columns("Name", "Validations#", "ParamKind", "Age")
    counted = "validations"

    def validate_effects(self, policy: Field, compiler: "Compiler") -> Iterator[FieldError]:
        validations = policy["spec"]["validations"]
        annotations = policy["spec"]["auditAnnotations"].otherwise([])
        if not validations and not annotations:
            for one in (validations, annotations):
                yield from one.required("validations or auditAnnotations must contain at least one item")
        for validation in validations:
            yield from _validation(validation, compiler)
        if len(annotations.value) > _ANNOTATIONS_MAX:
            shown = [
                Struct(Key=one.get("key", ""), ValueExpression=one.get("valueExpression", ""))
                for one in annotations.value
            ]
            yield from annotations.showing(shown).invalid(
                f"must not have more than {_ANNOTATIONS_MAX} auditAnnotations"
            )
        seen = set()
        for annotation in annotations:
            key = annotation["key"].otherwise("")
            yield from _annotation_key(meta.name(policy.value), key)
            yield from _annotation_value(annotation["valueExpression"].otherwise(""), compiler)
            if key.value in seen:
                yield from key.duplicate()
            seen.add(key.value)

    def validate_status(self, obj: k8s.ValidatingAdmissionPolicy, old: k8s.ValidatingAdmissionPolicy) -> Errors:
        return Field(obj)["status"].check(struct(typeChecking=_TYPE_CHECKING, conditions=condition_list(self.minor)))


def _validation(validation: Field, compiler: "Compiler") -> Iterator[FieldError]:
    expression = validation["expression"].otherwise("")
    computed = validation["messageExpression"].otherwise("")
    message = validation["message"].otherwise("")
    if expression.value.strip():
        yield from compiler.condition(expression.value).errors(expression.path)
    else:
        yield from expression.required("expression is not specified")
    if computed.value.isspace():
        yield from computed.invalid("must be non-empty if specified")
    elif computed:
        yield from compiler.message(computed.value).errors(computed.path)
    if message.value.isspace():
        yield from message.invalid("must be non-empty if specified")
    elif {"\n", "\r"} & set(message.value.strip()):
        yield from message.invalid("must not contain line breaks")
    yield from validation.check(_REASON)


def _annotation_key(policy: str, key: Field) -> Errors:
    return (
        key.showing(f"{policy}/{key.value}").check(QUALIFIED_NAME)
        if policy
        else key.invalid("requires metadata.name be non-empty")
    )


def _annotation_value(expression: Field, compiler: "Compiler") -> Errors:
    text = expression.value.strip()
    if not text:
        return expression.required("valueExpression is not specified")
    if len(text.encode()) > _ANNOTATION_BYTES_MAX:
        return expression.required(f"must not exceed {_ANNOTATION_BYTES_MAX} bytes in length")
    return compiler.annotation(text).errors(expression.path)
