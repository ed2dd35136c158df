"""Pure: MatchResources: which requests a policy or its binding is about."""

from kubette.apimachinery import field_errors, names
from kubette.apimachinery.object_meta import label_selector
from kubette.kube_apiserver.admission import rules
from kubette.kube_apiserver.kinds.shared.rules import Errors, all_of, each, struct, text, unique, word
from kubette.kube_apiserver.kinds.strategy import Object

_RULES = each(all_of(struct(resourceNames=each(text(names.path_segment), unique())), rules.validate))
_MUTABLE = ("*", "CONNECT", "CREATE", "UPDATE")

VALID = struct(
    matchPolicy=word("Equivalent", "Exact"),
    namespaceSelector=label_selector,
    objectSelector=label_selector,
    resourceRules=_RULES,
    excludeResourceRules=_RULES,
)


def default(match: Object | None) -> None:
    if match is None:
        return
    match.setdefault("matchPolicy", "Equivalent")
    match.setdefault("namespaceSelector", {})
    match.setdefault("objectSelector", {})
    for rule in (*match.get("resourceRules", ()), *match.get("excludeResourceRules", ())):
        rules.default(rule)


def only_mutable(match: Object | None, path: str) -> Errors:
    """A DELETE has no object that could be changed."""
    operations = [one for rule in (match or {}).get("resourceRules", ()) for one in rule.get("operations", ())]
    return [field_errors.not_supported(f"{path}.resourceRules.operations", one, _MUTABLE) for one in operations if one not in _MUTABLE]
