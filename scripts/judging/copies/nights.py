"""Pure: what a whole night has done to the workloads, and whether a rehearsal has predicted that."""

import collections
import dataclasses
from collections.abc import Collection, Iterable, Mapping

from judging.copies.manifests import Fault
from judging.copies.outcomes import holds
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in

# It has one pod, so nearly every night would fail by it alone. The rehearsal accepts that, as its user would.
KNOWN = "deployment/platform/operator"
AGREES = "agrees"
DIFFERENT = "DIFFERENT"
FALSE_PASS = "FALSE PASS"
UNDECIDED = "UNDECIDED"
_NOT_SERVING = ("DaemonSet", "Job", "Node")


@dataclasses.dataclass(frozen=True, slots=True)
class Night:
    """`drained` has the nodes in their order, and is empty if a zone was lost."""

    drained: list[str]
    hanging: list[str]
    reaching_zero: list[str]
    failed_jobs: list[str]

    @property
    def works(self) -> bool:
        return not (self.hanging or self.failed_jobs or set(self.reaching_zero) - {KNOWN})


def reaching_zero(
    before: Iterable[Object], events: Iterable[Object], lost: Collection[str], faults: Mapping[str, str]
) -> set[str]:
    """Return the workloads that had a ready pod in `before`, and none at some moment of a watch of the pods."""
    ready = collections.defaultdict(set)
    for pod in before:
        if _is_serving(pod, faults):
            ready[_workload(pod)].add((pod["metadata"]["uid"], pod["spec"]["nodeName"]))
    serving = {name: {uid for uid, node in pods if node not in lost} for name, pods in ready.items()}
    found = {name for name, uids in serving.items() if not uids}
    for event in events:
        pod = event["object"]
        uids = serving.get(_workload(pod))
        if uids is None:
            continue
        if event["type"] != "DELETED" and _is_serving(pod, faults) and pod["spec"]["nodeName"] not in lost:
            uids.add(pod["metadata"]["uid"])
        else:
            uids.discard(pod["metadata"]["uid"])
        if not uids:
            found.add(_workload(pod))
    return found


def _is_serving(pod: Object, faults: Mapping[str, str]) -> bool:
    """A pod in a crash loop is ready for moments, but serves nobody."""
    crashes = faults.get(get_in(pod, "metadata", "labels", "app")) == Fault.CRASHES
    is_live = holds(pod, "Ready") and "deletionTimestamp" not in pod["metadata"]
    return is_live and not crashes and _owner(pod)["kind"] not in _NOT_SERVING


def _owner(pod: Object) -> Object:
    return next(iter(pod["metadata"].get("ownerReferences", [])), {"kind": "Pod", "name": pod["metadata"]["name"]})


def _workload(pod: Object) -> str:
    owner = _owner(pod)
    namespace = pod["metadata"]["namespace"]
    if owner["kind"] == "ReplicaSet":
        return f"deployment/{namespace}/{owner['name'].rpartition('-')[0]}"
    return f"{owner['kind'].lower()}/{namespace}/{owner['name']}"


def mark(real: Night, verdict: str, predicted_zero: Collection[str]) -> str:
    if verdict == "undecided":
        return UNDECIDED
    if verdict == "works" and not real.works:
        return FALSE_PASS
    is_same = (verdict == "works") == real.works and set(predicted_zero) == set(real.reaching_zero)
    return AGREES if is_same else DIFFERENT
