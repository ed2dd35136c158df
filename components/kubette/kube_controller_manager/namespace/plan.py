"""Pure: the conditions of a terminating namespace, and the order in which it is emptied (namespace/deletion)."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from kubette.apimachinery import k8s, timestamps
from kubette.client.resources import Discovered
from kubette.kube_controller_manager import objects

FINALIZER = "kubernetes"


@dataclass(slots=True)
class Remains:
    """Describes what is left after an attempt to delete everything in a namespace."""

    discovery_failed: Mapping[str, str] = field(default_factory=dict)
    errors: list[str] = field(default_factory=list)
    counts: dict[str, int] = field(default_factory=dict)  # group-resource -> objects still there
    finalizers: dict[str, int] = field(default_factory=dict)  # finalizer -> objects that wait for it

    @property
    def nothing(self) -> bool:
        return not (self.counts or self.errors or self.discovery_failed)


def hindrances(failed: Mapping[str, str]) -> dict[str, str]:
    """Return the failed group-versions that may hold objects. Upstream also waits for the metrics, which hold none."""
    return {
        group_version: why for group_version, why in failed.items() if not group_version.startswith("metrics.k8s.io/")
    }


def order(found: Sequence[Discovered], pods_first: bool = True) -> list[list[Discovered]]:
    """Group the kinds to delete. Pods go first, so that running pods do not lose their policies or secrets."""
    deletable = [
        d
        for d in found
        if d.resource.namespaced and "delete" in d.verbs and ("list" in d.verbs or "deletecollection" in d.verbs)
    ]
    if not pods_first:
        return [deletable]
    pods = [d for d in deletable if d.resource.group == "" and d.resource.resource == "pods"]
    return [pods, [d for d in deletable if d not in pods]]


def _listed(pairs: Mapping[str, object], joint: str, ending: str = "") -> str:
    return ", ".join(f"{key}{joint}{value}{ending}" for key, value in sorted(pairs.items()))


def _problems(remains: Remains) -> list[tuple[str, str, str, str, str]]:
    """Return each condition's type, its reason and text on failure (empty if none), and those on success."""
    failed = remains.discovery_failed
    errors = remains.errors
    incomplete = f"unable to retrieve the complete list of server APIs: {_listed(failed, ': ')}"
    discovery = f"Discovery failed for some groups, {len(failed)} failing: {incomplete}" if failed else ""
    content = (
        f"Failed to delete all resource types, {len(errors)} remaining: {', '.join(sorted(errors))}" if errors else ""
    )
    remaining = (
        f"Some resources are remaining: {_listed(remains.counts, ' has ', ' resource instances')}"
        if remains.counts
        else ""
    )
    held = (
        "Some content in the namespace has finalizers remaining: "
        f"{_listed(remains.finalizers, ' in ', ' resource instances')}"
    )
    return [
        (
            "NamespaceDeletionDiscoveryFailure",
            "DiscoveryFailed",
            discovery,
            "ResourcesDiscovered",
            "All resources successfully discovered",
        ),
        (
            "NamespaceDeletionGroupVersionParsingFailure",
            "GroupVersionParsingFailed",
            "",
            "ParsedGroupVersions",
            "All legacy kube types successfully parsed",
        ),
        (
            "NamespaceDeletionContentFailure",
            "ContentDeletionFailed",
            content,
            "ContentDeleted",
            "All content successfully deleted, may be waiting on finalization",
        ),
        (
            "NamespaceContentRemaining",
            "SomeResourcesRemain",
            remaining,
            "ContentRemoved",
            "All content successfully removed",
        ),
        (
            "NamespaceFinalizersRemaining",
            "SomeFinalizersRemain",
            held if remains.finalizers else "",
            "ContentHasNoFinalizers",
            "All content-preserving finalizers finished",
        ),
    ]


def conditions(current: list[k8s.NamespaceCondition], remains: Remains, now: float) -> list[k8s.NamespaceCondition]:
    """Return the five conditions of a terminating namespace."""
    stamp = timestamps.format_time(now)
    found = list(current)
    for name, reason, problem, fine_reason, fine in _problems(remains):
        condition: k8s.NamespaceCondition = {
            "type": name,
            "status": "True" if problem else "False",
            "reason": reason if problem else fine_reason,
            "message": problem or fine,
            "lastTransitionTime": stamp,
        }
        found = objects.replace_condition(found, condition)
    return found
