"""RBAC's default roles and bindings, from `default_roles.txt`, and how a start reconciles them.

Reconciliation adds what is missing and leaves what an administrator added; an object with the annotation
`rbac.authorization.kubernetes.io/autoupdate: "false"` is left alone (upstream: the "Auto-reconciliation" part of the
RBAC reference).
"""

from collections.abc import Iterator
from importlib import resources

from kubette.api import backports, policy_rules, releases
from kubette.apimachinery.objects import Object
from kubette.component_base.feature_gates import FeatureGates
from kubette.stdx.mappings import get_in

_GROUP = "rbac.authorization.k8s.io"
AUTOUPDATE = "rbac.authorization.kubernetes.io/autoupdate"
_BOOTSTRAPPING = {"kubernetes.io/bootstrapping": "rbac-defaults"}
_VERBS = {
    "READ": "get,list,watch",
    "WRITE": "create,delete,deletecollection,patch,update",
    "ALL": "create,delete,deletecollection,get,list,patch,update,watch",
}
_EVENTS = {"apiGroups": ["", "events.k8s.io"], "resources": ["events"], "verbs": ["create", "patch", "update"]}


def load(minor: int = 34) -> list[Object]:
    """Return the default objects of the newest patch release of 1.`minor`, with its default feature gates."""
    known = min(max(minor, releases.OLDEST_MINOR), releases.NEWEST_MINOR)
    release = releases.latest(f"v1.{known}")
    return of_release(release, FeatureGates(str(release)))


def of_release(release: releases.Release, features: FeatureGates) -> list[Object]:
    """Return the default objects of a server, with roles before the bindings that name them."""
    text = resources.files("kubette.api").joinpath("default_roles.txt").read_text()
    lines = []
    has_role = True
    for line in text.splitlines():
        if line.startswith("#"):
            continue
        content, *conditions = line.split(" @")
        is_wanted = all(_holds(condition, release, features) for condition in conditions)
        if not line.startswith(" "):
            has_role = is_wanted
        if is_wanted and has_role:
            lines.append(content)
    return list(parse("\n".join(lines)))


def _holds(condition: str, release: releases.Release, features: FeatureGates) -> bool:
    if condition.startswith("<"):
        return not backports.has_change(release, condition.removeprefix("<"))
    if condition[0].isdigit():
        return backports.has_change(release, condition)
    return features[condition]


def parse(text: str) -> Iterator[Object]:
    """Pure: the objects of a table in the format that the head of `default_roles.txt` describes."""
    role: Object | None = None
    bindings: list[Object] = []
    for line in text.splitlines():
        if not line or line.startswith("#"):
            continue
        if line.startswith(" "):
            assert role is not None, f"a rule without a role: {line}"
            role["rules"].append(_rule(line.strip()))
            continue
        if role is not None:
            yield role
            role = None
        if "Binding " in line:
            bindings.append(_binding(line))
            continue
        role = _role(line)
        name = role["metadata"]["name"]
        if role["kind"] == "ClusterRole" and name.startswith("system:controller:"):
            account = name.removeprefix("system:controller:")
            bindings.append(_binding(f"ClusterRoleBinding {name} = C:{name} <- ServiceAccount:kube-system/{account}"))
    if role is not None:
        yield role
    yield from bindings


def _metadata(qualified: str) -> Object:
    namespace, slash, name = qualified.rpartition("/")
    metadata: Object = {"name": name, "labels": dict(_BOOTSTRAPPING), "annotations": {AUTOUPDATE: "true"}}
    return metadata | {"namespace": namespace} if slash else metadata


def _role(line: str) -> Object:
    kind, name, *rest = line.split()
    role: Object = {"apiVersion": f"{_GROUP}/v1", "kind": kind, "metadata": _metadata(name), "rules": []}
    options = dict(zip(rest[::2], rest[1::2], strict=True))
    if "labels" in options:
        role["metadata"]["labels"][f"{_GROUP}/aggregate-to-{options['labels']}"] = "true"
    if "aggregates" in options:
        role["aggregationRule"] = {
            "clusterRoleSelectors": [{"matchLabels": {f"{_GROUP}/aggregate-to-{options['aggregates']}": "true"}}]
        }
    return role


def _rule(line: str) -> Object:
    if line == "EVENTS":
        return _EVENTS
    verbs, groups, what, *names = (part.strip() for part in line.split("|"))
    rule: Object = {"verbs": [verb for word in verbs.split(",") for verb in _VERBS.get(word, word).split(",")]}
    if groups == "url":
        return rule | {"nonResourceURLs": what.split(",")}
    rule |= {"apiGroups": ["" if g == "core" else g for g in groups.split(",")], "resources": what.split(",")}
    return rule | {"resourceNames": names[0].split(",")} if names else rule


def _binding(line: str) -> Object:
    head, _, tail = line.partition(" = ")
    kind, name = head.split()
    reference, _, subjects = tail.partition(" <-")
    role_kind, _, role = reference.partition(":")
    binding: Object = {
        "apiVersion": f"{_GROUP}/v1",
        "kind": kind,
        "metadata": _metadata(name),
        "roleRef": {"apiGroup": _GROUP, "kind": {"C": "ClusterRole", "R": "Role"}[role_kind], "name": role},
        "subjects": [_subject(text) for text in subjects.strip().split(",") if text],
    }
    if not binding["subjects"]:
        del binding["subjects"]
    return binding


def _subject(text: str) -> Object:
    kind, _, name = text.partition(":")
    if kind == "ServiceAccount":
        namespace, _, account = name.partition("/")
        return {"kind": kind, "name": account, "namespace": namespace}
    return {"apiGroup": _GROUP, "kind": kind, "name": name}


def reconciled(wanted: Object, current: Object | None) -> Object | None:
    """Pure: return what to write so that `current` grants at least `wanted`, or None if it needs no change.

    A binding to another role is replaced whole, because its subjects were not meant to get the default role.
    """
    if current is None:
        return wanted
    if get_in(current["metadata"], "annotations", AUTOUPDATE) == "false":
        return None
    if wanted.get("roleRef") != current.get("roleRef"):
        return wanted
    changed = {**current, "metadata": dict(current["metadata"])}
    for field in ("labels", "annotations"):
        changed["metadata"][field] = wanted["metadata"][field] | (current["metadata"].get(field) or {})
    if "subjects" in wanted:
        changed["subjects"] = _united(current, wanted, "subjects")
    rules = current.get("rules") or []
    absent = [rule for rule in wanted.get("rules", ()) if rule not in rules]
    if missing := policy_rules.uncovered(rules, absent):
        changed["rules"] = [*rules, *missing]
    if "aggregationRule" in wanted:
        selectors = _united(current.get("aggregationRule") or {}, wanted["aggregationRule"], "clusterRoleSelectors")
        changed["aggregationRule"] = {"clusterRoleSelectors": selectors}
    else:
        changed.pop("aggregationRule", None)  # The aggregation controller would overwrite the repaired rules.
    return None if changed == current else changed


def _united(current: Object, wanted: Object, field: str) -> list[Object]:
    present = current.get(field) or []
    return [*present, *(one for one in wanted[field] if one not in present)]
