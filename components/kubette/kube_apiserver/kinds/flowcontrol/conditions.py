"""Pure: the status of flow schemas and priority levels, which is conditions alone."""

from kubette.api.validation import rules
from kubette.apimachinery import field_errors, k8s
from kubette.apimachinery.field_errors import FieldError, child


def _conditions(found: list[k8s.FlowSchemaCondition] | None, path: str) -> list[FieldError]:
    errors = []
    seen = set()
    for index, condition in enumerate(found or ()):
        kind = condition.get("type", "")
        where = child(child(path, index), "type")
        if kind in seen:
            errors.append(field_errors.duplicate(where, kind))
        seen.add(kind)
        if not kind:
            errors.append(field_errors.required(where))
    return errors


STATUS = rules.struct(conditions=_conditions)
