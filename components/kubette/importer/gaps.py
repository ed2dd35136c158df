"""Pure: finds what a dump lacks. A database lacks only what could not be read.

A dump that has no object of a resource may have left the resource out, or the original may have none. So the resource
counts as lacking, unless the dump shows that it was asked for (`Contents.listed`).
"""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

from kubette.api.copies import record
from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.importer.survey import Survey

# A copy treats the absence of one of these objects as a fact, unless its resource is lacking.
_DECISIVE = ("configmaps", "secrets", "services", record.BUDGETS)
_IN_EVERY_CLUSTER = ("namespaces", "nodes", "serviceaccounts", "clusterroles.rbac.authorization.k8s.io")


@dataclass(frozen=True, slots=True)
class Gaps:
    """What an input lacks. `owners` counts by kind, and the last three name the missing objects that pods use."""

    resources: list[str]  # The copy must not take the absence of such an object for a fact.
    absent: list[str]  # The input has no trace of these resources.
    namespaces: list[str]  # They exist in the original, but the input has nothing in them.
    owners: Counter[str]
    nodes: list[str]
    claims: list[str]
    volumes: list[str]


def find(survey: Survey) -> Gaps:
    contents = survey.contents
    unread = {one.resource for one in contents.left_out}
    absent = []
    if not contents.is_whole:
        seen = {*survey.resources(), *unread, *contents.listed}
        absent = [one for one in (*_DECISIVE, "pods", *_IN_EVERY_CLUSTER) if one not in seen]
    is_any_hidden = any(flaw.hides_objects for flaw in contents.flaws)
    resources = sorted(one for one in _DECISIVE if is_any_hidden or one in unread or one in absent)
    if "pods" in absent:
        resources.append("pods")
    if contents.is_whole and not unread:  # A real cluster collects its orphans too.
        return Gaps(resources, absent, [], Counter(), [], [], [])
    owners = _missing_owners(survey)
    if contents.is_whole:
        kinds = {resource.partition(".")[0] for resource in unread}
        owners = Counter({kind: count for kind, count in owners.items() if _may_be_among(kind, kinds)})
        if not unread & {"nodes", "persistentvolumeclaims", "persistentvolumes"}:
            return Gaps(resources, absent, [], owners, [], [], [])
    nodes = sorted(survey.node_names - {entry.name for entry in survey.entries("nodes")})
    namespaces = _missing_namespaces(survey)
    return Gaps(resources, absent, namespaces, owners, nodes, _missing_claims(survey), _missing_volumes(survey))


def _missing_namespaces(survey: Survey) -> list[str]:
    """Return the namespaces that show that a dump was made with `--namespace`."""
    if survey.contents.is_whole or not survey.entries("pods"):
        return []
    expected = {"kube-system"}
    if survey.entries("serviceaccounts"):  # Every namespace has one, unless it is being deleted.
        expected |= {meta.name(one) for one in survey.objects("namespaces") if not meta.is_being_deleted(one)}
    return sorted(expected - _used_namespaces(survey))


def _used_namespaces(survey: Survey) -> set[str]:
    return {entry.namespace for entry in survey.contents.entries.values() if entry.namespace}


def _may_be_among(kind: str, plurals: set[str]) -> bool:
    return any(plural.startswith(kind.lower()[:-1]) for plural in plurals)


def _missing_owners(survey: Survey) -> Counter[str]:
    references = dict(survey.owners)
    for resource in survey.resources():
        for entry in survey.entries(resource):
            # A pod's controller is known already, and it seldom has another owner.
            if entry.value.count(b'"uid":') > (2 if resource == "pods" else 1):
                references |= {one["uid"]: (entry.namespace, one) for one in meta.owner_references(entry.object())}
    return Counter(owner["kind"] for namespace, owner in references.values() if not survey.find_owner(namespace, owner))


def _missing_claims(survey: Survey) -> list[str]:
    present = {f"{entry.namespace}/{entry.name}" for entry in survey.entries("persistentvolumeclaims")}
    return sorted(survey.claims - present)


def _missing_volumes(survey: Survey) -> list[str]:
    bound = {claim["spec"].get("volumeName") for claim in survey.objects("persistentvolumeclaims")}
    return sorted(filter(None, bound - {entry.name for entry in survey.entries("persistentvolumes")}))


def made_up(survey: Survey) -> Iterator[Object]:
    """Yield the objects that a dump's pods prove to exist, and without which admission would refuse new ones."""
    if survey.contents.is_whole:
        return
    for name in sorted(_used_namespaces(survey) - _names(survey, "namespaces")):
        yield {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}
    # If a dump has some objects of a kind, then one that is missing has really been deleted.
    if not survey.entries("serviceaccounts"):
        for namespace, name in sorted(survey.accounts):
            yield {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": name, "namespace": namespace}}
    if not survey.entries("priorityclasses.scheduling.k8s.io"):
        yield from _priority_classes(survey)
    if not survey.entries("runtimeclasses.node.k8s.io"):
        for name, overhead in survey.runtime_classes.items():
            fields = {"handler": "unknown", "overhead": {"podFixed": overhead}} if overhead else {"handler": "unknown"}
            yield {"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": name}, **fields}


def _names(survey: Survey, resource: str) -> set[str]:
    return {entry.name for entry in survey.entries(resource)}


def _priority_classes(survey: Survey) -> Iterator[Object]:
    for name, (value, policy) in survey.priorities.items():
        if not name.startswith("system-"):  # The API server creates those.
            fields = {"value": value, "preemptionPolicy": policy or "PreemptLowerPriority"}
            yield {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": name}, **fields}
