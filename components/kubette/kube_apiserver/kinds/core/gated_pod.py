"""Pure: while a pod has scheduling gates, an update may narrow its choice of nodes, but not widen it."""

from typing import Final

from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds.strategy import restore
from kubette.stdx.mappings import get_in

_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"


def validate_update(spec: Field, old: k8s.PodSpec) -> Errors:
    errors: Errors = []
    selector = spec["nodeSelector"]
    if not old.get("nodeSelector", {}).items() <= (selector.value or {}).items():
        errors += selector.invalid("only additions to spec.nodeSelector are allowed (no mutations or deletions)")
    old_terms = get_in(old, "affinity", "nodeAffinity", _REQUIRED, "nodeSelectorTerms")
    if not old_terms:
        return errors
    terms = spec["affinity"]["nodeAffinity"][_REQUIRED]["nodeSelectorTerms"]
    if len(terms.value or ()) != len(old_terms):
        return errors + terms.invalid("no additions/deletions to non-empty NodeSelectorTerms list are allowed")
    for term, before in zip(terms, old_terms, strict=True):
        if not _narrows(term.value, before):
            errors += term.invalid("only additions are allowed (no mutations or deletions)")
    return errors


def _narrows(term: k8s.NodeSelectorTerm, old: k8s.NodeSelectorTerm) -> bool:
    if not any(old.values()):
        return not any(term.values())  # An empty term matches no node.
    expressions = old.get("matchExpressions", [])
    fields = old.get("matchFields", [])
    keeps_expressions = term.get("matchExpressions", [])[: len(expressions)] == expressions
    return keeps_expressions and term.get("matchFields", [])[: len(fields)] == fields


def restore_choice_of_nodes(spec: k8s.PodSpec, old: k8s.PodSpec) -> None:
    """Undo the changes that `validate_update` judges. The affinity to other pods is not among them."""
    restore(spec, old, "nodeSelector")
    if get_in(spec, "affinity", "nodeAffinity") == get_in(old, "affinity", "nodeAffinity"):
        return
    restore(spec.setdefault("affinity", {}), old.get("affinity", {}), "nodeAffinity")
    if not spec["affinity"] and "affinity" not in old:
        del spec["affinity"]
