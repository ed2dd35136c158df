"""Pure: the field and label selectors of a request, as authorizers see them.

A selector can only narrow a request. So whatever cannot be read or expressed is left out.
"""

from kubette.apimachinery import k8s, selectors
from kubette.kube_apiserver.auth.interfaces import SelectorRequirement

_OPERATORS = {
    "=": "In",
    "==": "In",
    "in": "In",
    "!=": "NotIn",
    "notin": "NotIn",
    "exists": "Exists",
    "!": "DoesNotExist",
}


def of_fields(text: str) -> tuple[SelectorRequirement, ...]:
    if not text:
        return ()
    try:
        terms = selectors.parse_field_selector(text).terms
    except ValueError:
        return ()
    return tuple(SelectorRequirement(term.field, _OPERATORS[term.operator], (term.value,)) for term in terms)


def of_labels(text: str) -> tuple[SelectorRequirement, ...]:
    if not text:
        return ()
    try:
        requirements = selectors.parse_label_selector(text).requirements
    except ValueError:
        return ()
    return tuple(
        SelectorRequirement(one.key, _OPERATORS[one.operator], one.values)
        for one in requirements
        if one.operator in _OPERATORS
    )


def of_review(
    selector: k8s.FieldSelectorAttributes | k8s.LabelSelectorAttributes, *, is_of_fields: bool
) -> tuple[SelectorRequirement, ...]:
    """Read the `fieldSelector` or `labelSelector` of a SubjectAccessReview."""
    if raw := selector.get("rawSelector"):
        return of_fields(raw) if is_of_fields else of_labels(raw)
    found = [
        SelectorRequirement(one.get("key", ""), one.get("operator", ""), tuple(one.get("values") or ()))
        for one in selector.get("requirements") or ()
    ]
    if is_of_fields:
        return tuple(one for one in found if one.operator in ("In", "NotIn") and len(one.values) == 1)
    return tuple(one for one in found if one.operator in _OPERATORS.values())
