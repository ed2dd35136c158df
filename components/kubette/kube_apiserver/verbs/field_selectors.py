"""Pure: a resource's selectable fields, and the errors for other fields (upstream's field label conversions)."""

from kubette.api.kinds import Kind
from kubette.apimachinery import status
from kubette.apimachinery.selectors import FieldSelector

NAME = "metadata.name"
NAMESPACE = "metadata.namespace"


def stored(fields: FieldSelector, kind: Kind, own: tuple[str, ...]) -> FieldSelector:
    """Translate a selector to the stored version's field names. Raises BadRequest for an unknown field.

    `own` are the fields besides name and namespace. A kind without any accepts both, even if it is cluster-scoped.
    """
    known = {NAME, *own, *((NAMESPACE,) if kind.namespaced or not (own or kind.is_custom) else ())}
    is_event = kind.group == "events.k8s.io"
    if is_event:
        known = {_of_event(field) for field in known}
    for term in fields.terms:
        if term.field in known:
            continue
        if not own and not kind.is_custom:
            raise status.bad_request(f'"{term.field}" is not a known field selector: only "{NAME}", "{NAMESPACE}"')
        if kind.group_kind == "Job.batch":
            raise status.bad_request(f'field label "{term.field}" not supported for Job')
        raise status.bad_request(f"field label not supported: {term.field}")
    return fields.renamed(_of_core_event) if is_event else fields


def _of_event(field: str) -> str:
    """Return the name in events.k8s.io for a field of the core group's Event."""
    return "reportingController" if field == "reportingComponent" else field.replace("involvedObject.", "regarding.")


def _of_core_event(field: str) -> str:
    return "reportingComponent" if field == "reportingController" else field.replace("regarding.", "involvedObject.")
