"""Pure: groups pods into workloads, and counts the ready ones while a wave goes on.

A workload is named like `deployment/shop/web`. A pod without a controller is a workload of its own.
"""

from collections import Counter, defaultdict
from collections.abc import Collection
from enum import Enum, auto

from kubette.api import volumes
from kubette.api.copies.record import Original
from kubette.apimachinery import k8s, meta
from kubette.importer import conduct
from kubette.importer.survey import Survey
from kubette.kubelet.hollow.adopted import behaviour
from kubette.kubelet.pods import pod_spec
from kubette.stdx.mappings import get_in

# The pods of these serve only their own node, or nobody.
_NOT_SERVING = ("cronjob", "daemonset", "job", "node")


class State(Enum):
    UNSCHEDULED = auto()
    UNREADY = auto()
    READY = auto()
    STOPPING = auto()
    LOST = auto()  # Its node has failed, whatever its status says.


def kind_of(workload: str) -> str:
    return workload.partition("/")[0]


def is_serving(workload: str) -> bool:
    """Return whether it is an outage if a workload has no ready pod."""
    return kind_of(workload) not in _NOT_SERVING


class Tally:
    """The unfinished pods of each workload. `before` and `lowest` have those that the current wave has touched."""

    def __init__(self, survey: Survey, original: Original) -> None:
        self._original = original
        self._owners = {meta.uid(one): meta.controller_of(one) for one in survey.objects("replicasets.apps")}
        for job in survey.objects("jobs.batch"):
            if (owner := meta.controller_of(job)) and owner["kind"] == "CronJob":
                self._owners[meta.uid(job)] = owner
        tied = [one["spec"] for one in survey.objects("persistentvolumes") if one["spec"].get("nodeAffinity")]
        self._tied = {(get_in(one, "claimRef", "namespace"), get_in(one, "claimRef", "name")) for one in tied}
        self._pods: dict[str, dict[str, tuple[k8s.Pod, State]]] = defaultdict(dict)
        self._counts: dict[str, Counter[State]] = defaultdict(Counter)
        self._lost_nodes: Collection[str] = ()
        self._met: set[tuple[object, ...]] = set()
        self.before: dict[str, int] = {}
        self.lowest: dict[str, int] = {}

    def workload_of(self, pod: k8s.Pod) -> str:
        owner = meta.controller_of(pod)
        if pod_spec.is_mirror(pod):
            return f"node/{meta.key(pod)}"
        if owner is None:
            return f"pod/{meta.key(pod)}"
        return self.workload_of_owner(meta.namespace(pod), owner)

    def workload_of_owner(self, namespace: str, owner: k8s.OwnerReference | k8s.ObjectReference) -> str:
        top = self._owners.get(owner["uid"]) or owner
        return f"{top['kind'].lower()}/{namespace}/{top['name']}"

    def has_tied_volume(self, pod: k8s.Pod) -> bool:
        """Return whether a pod has a volume that only some nodes can reach."""
        return any((meta.namespace(pod), claim) in self._tied for claim in volumes.claims_of(pod))

    def workloads(self) -> list[str]:
        return sorted(self._pods)

    def pods(self, workload: str, *states: State) -> list[k8s.Pod]:
        return [pod for pod, state in self._pods[workload].values() if state in states]

    def count(self, workload: str, state: State = State.READY) -> int:
        return self._counts[workload][state]

    def begin_wave(self) -> None:
        self.before = {}
        self.lowest = {}
        self._met = set()

    def forget_progress(self) -> None:
        self._met = set()

    def lose(self, nodes: Collection[str]) -> None:
        """Count the pods of these nodes as lost from now on. The cluster needs a while to notice that."""
        self._lost_nodes = nodes
        for pods in list(self._pods.values()):
            for pod, _ in list(pods.values()):
                if pod["spec"].get("nodeName") in nodes:
                    self.note(pod, is_gone=False)

    def note(self, pod: k8s.Pod, is_gone: bool) -> bool:
        """Take in a change. Return whether it is progress, and not a loop that comes round again."""
        workload = self.workload_of(pod)
        counts = self._counts[workload]
        _, old = self._pods[workload].pop(meta.uid(pod), (None, None))
        new = None if is_gone else self._state(pod)
        if new:
            self._pods[workload][meta.uid(pod)] = (pod, new)
        if new == old:
            return False
        self.before.setdefault(workload, counts[State.READY])
        counts.subtract([old] if old else [])
        counts.update([new] if new else [])
        self.lowest[workload] = min(self.lowest.get(workload, self.before[workload]), counts[State.READY])
        situation = (workload, *(counts[state] for state in State))
        is_new = situation not in self._met
        self._met.add(situation)
        return is_new

    def _state(self, pod: k8s.Pod) -> State | None:
        node = pod["spec"].get("nodeName")
        if meta.is_being_deleted(pod):
            return State.STOPPING
        if conduct.is_finished(pod):
            return None
        if not node:
            return State.UNSCHEDULED
        if node in self._lost_nodes:
            return State.LOST
        return State.READY if meta.is_condition_true(pod, "Ready") and not self._crashes(pod) else State.UNREADY

    def _crashes(self, pod: k8s.Pod) -> bool:
        """A pod in a crash loop is ready for moments, but serves nobody."""
        troubles = behaviour.conduct_of(self._original, pod).get("troubles", {})
        return any("exitCode" in one for one in troubles.values())
