"""Pure: what PolicyRules cover (upstream: component-helpers/auth/rbac/validation)."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import product
from typing import Any

from kubette.apimachinery.go_values import quoted_list

Rule = dict[str, Any]
EVERYTHING: list[Rule] = [
    {"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]},
    {"verbs": ["*"], "nonResourceURLs": ["*"]},
]


def path_matches(pattern: str, path: str) -> bool:
    return pattern in ("*", path) or (pattern.endswith("*") and path.startswith(pattern.rstrip("*")))


def broken_down(rules: Iterable[Rule]) -> Iterator[Rule]:
    """Split the rules into equivalent rules that have a single value in each field."""
    for rule in rules:
        verbs = rule.get("verbs") or ()
        for group, resource, verb in product(rule.get("apiGroups") or (), rule.get("resources") or (), verbs):
            single: Rule = {"verbs": [verb], "apiGroups": [group], "resources": [resource]}
            names = rule.get("resourceNames") or ()
            if not names:
                yield single
            for name in names:
                yield {**single, "resourceNames": [name]}
        for url, verb in product(rule.get("nonResourceURLs") or (), verbs):
            yield {"verbs": [verb], "nonResourceURLs": [url]}


def uncovered(owned: Sequence[Rule], wanted: Iterable[Rule]) -> list[Rule]:
    """Return the parts of `wanted` that `owned` does not cover. Granting them would be an escalation."""
    missing = []
    for single in broken_down(wanted):
        if not any(_covers(rule, single) for rule in owned):
            missing.append(single)
    return missing


def _covers(owner: Rule, single: Rule) -> bool:
    verbs = owner.get("verbs") or ()
    if "*" not in verbs and single["verbs"][0] not in verbs:
        return False
    if "nonResourceURLs" in single:
        url = single["nonResourceURLs"][0]
        return any(path_matches(pattern, url) for pattern in owner.get("nonResourceURLs") or ())
    groups = owner.get("apiGroups") or ()
    if "*" not in groups and single["apiGroups"][0] not in groups:
        return False
    resources = owner.get("resources") or ()
    resource = single["resources"][0]
    _, slash, subresource = resource.partition("/")
    if not ("*" in resources or resource in resources or (slash and f"*/{subresource}" in resources)):
        return False
    names = owner.get("resourceNames")
    return not names or bool(single.get("resourceNames") and single["resourceNames"][0] in names)


def compacted(singles: Iterable[Rule]) -> list[Rule]:
    """Join the single-valued resource rules that differ only in their verb (upstream: CompactRules)."""
    of_urls = []
    by_target: dict[tuple[str, ...], Rule] = {}
    for single in singles:
        if "nonResourceURLs" in single:
            of_urls.append(single)
            continue
        target = (*single["apiGroups"], *single["resources"], *single.get("resourceNames", ()))
        joined = by_target.setdefault(target, single | {"verbs": []})
        joined["verbs"] += single["verbs"]
    return [*of_urls, *by_target.values()]


def describe(rule: Rule) -> str:
    """Format a rule as upstream's messages do: `{APIGroups:[""], Resources:["pods"], Verbs:["get"]}`."""
    fields = (
        ("APIGroups", "apiGroups"),
        ("Resources", "resources"),
        ("ResourceNames", "resourceNames"),
        ("NonResourceURLs", "nonResourceURLs"),
        ("Verbs", "verbs"),
    )
    return "{" + ", ".join(f"{title}:{quoted_list(rule[key])}" for title, key in fields if rule.get(key)) + "}"
