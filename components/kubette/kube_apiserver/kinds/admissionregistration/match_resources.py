"""Pure: MatchResources: which requests a policy or its binding is about."""

from kubette.api.validation.rules import all_of, each, struct, text, unique, word
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, names
from kubette.apimachinery.field_errors import Errors
from kubette.apimachinery.object_meta import label_selector
from kubette.kube_apiserver.admission import rules

_RULES = each(all_of(struct(resourceNames=each(text(names.path_segment), unique())), rules.validate))
_MUTABLE = ("*", "CONNECT", "CREATE", "UPDATE")

VALID = struct(
    matchPolicy=word("Equivalent", "Exact"),
    namespaceSelector=label_selector,
    objectSelector=label_selector,
    resourceRules=_RULES,
    excludeResourceRules=_RULES,
)


def default(match: k8s.MatchResources | None) -> None:
    if match is None:
        return
    match.setdefault("matchPolicy", "Equivalent")
    match.setdefault("namespaceSelector", {})
    match.setdefault("objectSelector", {})
    for rule in (*match.get("resourceRules", ()), *match.get("excludeResourceRules", ())):
        rules.default(rule)


def only_mutable(match: Field) -> Errors:
    """Check that the rules name only mutable operations. A DELETE has no object that could be changed."""
    # Upstream tells neither which rule it is nor which of its operations.
    unnumbered = match["resourceRules"].showing(None)["operations"]
    operations = [one.named_as(unnumbered) for rule in match["resourceRules"] for one in rule["operations"]]
    return [error for one in operations for error in one.one_of(*_MUTABLE)]
