"""Pure: `matchLabelKeys` and `mismatchLabelKeys`.

A new pod's own values for these labels are merged into the selector beside them.
"""

from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s
from kubette.apimachinery.field_errors import FieldError

AFFINITY_SINCE_MINOR = 31  # MatchLabelKeysInPodAffinity is on
_SPREAD_MERGE_SINCE_MINOR = 34  # MatchLabelKeysInPodTopologySpreadSelectorMerge is on
_OPERATORS = {"matchLabelKeys": "In", "mismatchLabelKeys": "NotIn"}
_IN_BOTH = "exists in both matchLabelKeys and labelSelector"


def affinity_terms(spec: Field) -> list[Field]:
    """Return the terms of the pod's affinity and anti-affinity to other pods."""
    terms: list[Field] = []
    if not spec.has_any("affinity"):
        return terms
    for affinity in (spec["affinity"]["podAffinity"], spec["affinity"]["podAntiAffinity"]):
        terms += affinity["requiredDuringSchedulingIgnoredDuringExecution"]
        terms += (
            weighted["podAffinityTerm"] for weighted in affinity["preferredDuringSchedulingIgnoredDuringExecution"]
        )
    return terms


def merge(spec: k8s.PodSpec, labels: dict[str, str], minor: int) -> None:
    for term in _merged_terms(Field(spec), minor):
        selector = term["labelSelector"].value
        if selector is None:
            continue
        for name, operator in _OPERATORS.items():
            for key in term[name].value or ():
                if key in labels:
                    requirement = {"key": key, "operator": operator, "values": [labels[key]]}
                    selector.setdefault("matchExpressions", []).append(requirement)


def _merged_terms(spec: Field, minor: int) -> list[Field]:
    if not spec.has_any("affinity", "topologySpreadConstraints"):
        return []
    terms = affinity_terms(spec) if minor >= AFFINITY_SINCE_MINOR else []
    if minor >= _SPREAD_MERGE_SINCE_MINOR:
        terms += spec["topologySpreadConstraints"]
    return terms


def validate(spec: Field, minor: int) -> list[FieldError]:
    """Refuse a key that the selector names itself. After the merge, such a key is in the selector twice."""
    errors: list[FieldError] = []
    for term in _merged_terms(spec, minor):
        for index, key in enumerate(term["matchLabelKeys"]):
            if _selected_keys(term).count(key.value) > 1:
                # Upstream appends the key's index to the term's path.
                errors += Field(key.value, f"{term.path}[{index}]").invalid(_IN_BOTH)
    if minor < _SPREAD_MERGE_SINCE_MINOR:
        for constraint in spec["topologySpreadConstraints"]:
            for key in constraint["matchLabelKeys"]:
                if key.value in _selected_keys(constraint):
                    errors += key.invalid(_IN_BOTH)
    return errors


def _selected_keys(term: Field) -> list[str]:
    selector = term["labelSelector"]
    keys = list(selector["matchLabels"].value or ())
    return keys + [requirement["key"].value for requirement in selector["matchExpressions"]]
