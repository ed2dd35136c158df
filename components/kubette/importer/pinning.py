"""Pure: tells whether a pod's creator has chosen its node, so that the pod cannot move in a drain.

The managed fields say so for certain, because a scheduler's binding leaves none. kubectl omits them from a dump unless
it is asked for them, and then there are only hints.
"""

from collections.abc import Iterator

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.importer import conduct, operated
from kubette.importer.survey import Survey
from kubette.stdx.mappings import get_in


class Evidence:
    """What the input tells of how its pods came to their nodes."""

    def __init__(self, survey: Survey) -> None:
        events = (entry.object() for entry in survey.entries("events") if b'"Scheduled"' in entry.value)
        self._scheduled = {get_in(one, "involvedObject", "uid") for one in events if one.get("reason") == "Scheduled"}

    def is_certain(self, pod: k8s.Pod) -> bool:
        if pod["metadata"].get("managedFields"):
            return True
        return not pod["spec"].get("nodeName") or meta.uid(pod) in self._scheduled

    def is_pinned(self, pod: k8s.Pod, owner: Object | None) -> bool:
        if not self.is_certain(pod):
            return _is_made_for_its_node(pod, owner)
        entries = pod["metadata"].get("managedFields") or ()
        return any("f:nodeName" in get_in(entry, "fieldsV1", "f:spec", default={}) for entry in entries)


def doubtful_owners(survey: Survey) -> Iterator[str]:
    """Name the owners that make pods themselves, and of which the input does not tell whether they choose nodes."""
    evidence = Evidence(survey)
    for uid, (namespace, owner) in survey.owners.items():
        if owner["kind"] == "Node" or operated.has_controller(owner):
            continue
        if not all(evidence.is_certain(pod) or conduct.is_finished(pod) for pod in survey.pods_of(uid)):
            yield f"{owner['kind']} {namespace}/{owner['name']}"


def _is_made_for_its_node(pod: k8s.Pod, owner: Object | None) -> bool:
    """Return whether the pod's name or labels, or its owner's spec, name the node."""
    node = pod["spec"]["nodeName"]
    is_in_name = f"-{node}-" in f"-{meta.name(pod)}-"
    return is_in_name or node in meta.labels(pod).values() or node in _values((owner or {}).get("spec"))


def _values(document: object) -> Iterator[object]:
    """Yield the values of nested fields. Lists are left out, because a list of nodes leaves a choice."""
    if isinstance(document, dict):
        for value in document.values():
            yield from _values(value)
    else:
        yield document
