"""Pure: node selector terms (core/v1 NodeSelector), used by node affinity and by topology spreading."""

from collections.abc import Mapping

from kubette.apimachinery import k8s
from kubette.stdx import go_integers
from kubette.stdx.mappings import get_in


def required_matches(pod: k8s.Pod, labels: Mapping[str, str], name: str) -> bool:
    """Return whether a node satisfies the pod's nodeSelector and required node affinity."""
    spec = pod["spec"]
    selector = spec.get("nodeSelector") or {}
    if any(labels.get(k) != v for k, v in selector.items()):
        return False
    affinity = get_in(spec, "affinity", "nodeAffinity") or {}
    required = affinity.get("requiredDuringSchedulingIgnoredDuringExecution")
    if required is None:
        return True
    return any(term_matches(term, labels, name) for term in required.get("nodeSelectorTerms") or ())


def term_matches(term: k8s.NodeSelectorTerm, labels: Mapping[str, str], name: str) -> bool:
    """Return whether all requirements of a term hold. An empty term matches nothing."""
    expressions = term.get("matchExpressions") or ()
    fields = term.get("matchFields") or ()
    if not expressions and not fields:
        return False
    return all(_matches(e, labels) for e in expressions) and all(_matches(f, {"metadata.name": name}) for f in fields)


def _matches(requirement: k8s.NodeSelectorRequirement, values: Mapping[str, str]) -> bool:
    key = requirement["key"]
    operator = requirement["operator"]
    wanted: list[str] = requirement.get("values") or []
    value = values.get(key)
    match operator:
        case "In":
            return value is not None and value in wanted
        case "NotIn":
            return value is None or value not in wanted
        case "Exists":
            return value is not None
        case "DoesNotExist":
            return value is None
        case "Gt" | "Lt":
            left = go_integers.int_or_none(value or "")
            right = go_integers.int_or_none(wanted[0]) if wanted else None
            if left is None or right is None:
                return False
            return left > right if operator == "Gt" else left < right
    return False
