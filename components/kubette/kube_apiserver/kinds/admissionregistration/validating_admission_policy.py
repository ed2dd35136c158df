"""Pure: ValidatingAdmissionPolicy: conditions in CEL that requests must meet."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from kubette.apimachinery import field_errors, meta
from kubette.apimachinery.field_errors import FieldError, Struct, invalid
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.admissionregistration.policies import PolicyStrategy
from kubette.kube_apiserver.kinds.shared.conditions import CONDITIONS
from kubette.kube_apiserver.kinds.shared.rules import QUALIFIED_NAME, Errors, each, optional, required, struct, word
from kubette.kube_apiserver.kinds.strategy import Object

if TYPE_CHECKING:
    from kubette.api.cel.admission import Compiler

_ANNOTATIONS_MAX = 20
_ANNOTATION_BYTES_MAX = 5 * 1024
_REASON = struct(reason=optional(word("Forbidden", "Invalid", "RequestEntityTooLarge")))
_STATUS = struct(typeChecking=struct(expressionWarnings=each(struct(warning=required(), fieldRef=required()))), conditions=CONDITIONS)


class ValidatingAdmissionPolicyStrategy(PolicyStrategy):
    initial_status: Object = {}
    status_keeps_labels = True
    printer_columns = cells.columns("Name", "Validations#", "ParamKind", "Age")
    counted = "validations"

    def validate_effects(self, obj: Object, compiler: "Compiler") -> Iterator[FieldError]:
        validations, annotations = obj["spec"].get("validations", ()), obj["spec"].get("auditAnnotations", ())
        if not validations and not annotations:
            for path in ("spec.validations", "spec.auditAnnotations"):
                yield field_errors.required(path, "validations or auditAnnotations must contain at least one item")
        for at, validation in enumerate(validations):
            yield from _validation(validation, f"spec.validations[{at}]", compiler)
        if len(annotations) > _ANNOTATIONS_MAX:
            shown = [Struct(Key=one.get("key", ""), ValueExpression=one.get("valueExpression", "")) for one in annotations]
            yield invalid("spec.auditAnnotations", shown, f"must not have more than {_ANNOTATIONS_MAX} auditAnnotations")
        seen = set()
        for at, annotation in enumerate(annotations):
            key, path = annotation.get("key", ""), f"spec.auditAnnotations[{at}]"
            yield from _annotation_key(meta.name(obj), key, f"{path}.key")
            yield from _annotation_value(annotation.get("valueExpression", "").strip(), f"{path}.valueExpression", compiler)
            if key in seen:
                yield field_errors.duplicate(f"{path}.key", key)
            seen.add(key)

    def validate_status(self, obj: Object, old: Object) -> Errors:
        return _STATUS(obj.get("status"), "status")


def _validation(validation: Object, path: str, compiler: "Compiler") -> Iterator[FieldError]:
    text, computed, message = (validation.get(name, "") for name in ("expression", "messageExpression", "message"))
    if text.strip():
        yield from compiler.condition(text).errors(f"{path}.expression")
    else:
        yield field_errors.required(f"{path}.expression", "expression is not specified")
    if computed.isspace():
        yield invalid(f"{path}.messageExpression", computed, "must be non-empty if specified")
    elif computed:
        yield from compiler.message(computed).errors(f"{path}.messageExpression")
    if message.isspace():
        yield invalid(f"{path}.message", message, "must be non-empty if specified")
    elif {"\n", "\r"} & set(message.strip()):
        yield invalid(f"{path}.message", message, "must not contain line breaks")
    yield from _REASON(validation, path)


def _annotation_key(policy: str, key: str, path: str) -> Errors:
    return QUALIFIED_NAME(f"{policy}/{key}", path) if policy else [invalid(path, key, "requires metadata.name be non-empty")]


def _annotation_value(text: str, path: str, compiler: "Compiler") -> Errors:
    if not text:
        return [field_errors.required(path, "valueExpression is not specified")]
    if len(text.encode()) > _ANNOTATION_BYTES_MAX:
        return [field_errors.required(path, f"must not exceed {_ANNOTATION_BYTES_MAX} bytes in length")]
    return compiler.annotation(text).errors(path)
