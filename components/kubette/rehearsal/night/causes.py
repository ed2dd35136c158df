"""Pure: says why a workload lacks ready pods, and what to change."""

from collections.abc import Sequence

from kubette.api import drains
from kubette.api.drains import Cause
from kubette.apimachinery import k8s, meta
from kubette.rehearsal.night.workloads import State, Tally, kind_of
from kubette.stdx.mappings import get_in

_NOT_REPLACED = Cause("not replaced", "Its controller creates no replacement.", "Look at the controller's status.")
_STUCK = Cause(
    "stuck on a lost node",
    "Its pods keep their names, and stay Terminating while their node is away, so they are not replaced.",
    "When you are sure that the node is off, give it the taint node.kubernetes.io/out-of-service.",
)
_NOT_EVICTED = Cause(
    "not evicted",
    "Its pods are not evicted, because they tolerate a lost node or because too many nodes are lost at once.",
    "Give them tolerationSeconds, or delete them by hand.",
)


def of_shortage(tally: Tally, workload: str, refusal: str) -> Cause:
    """Return why a workload has fewer ready pods than it had, now that nothing changes any more."""
    if kind_of(workload) == "pod":
        return drains.BARE
    if tally.count(workload, State.LOST):
        return _NOT_EVICTED
    cause = of_trouble(tally, workload, refusal)
    return cause or (_STUCK if tally.count(workload, State.STOPPING) else _NOT_REPLACED)


def of_trouble(tally: Tally, workload: str, refusal: str) -> Cause | None:
    """Return what keeps pods of a workload from becoming ready, if anything does."""
    if unscheduled := tally.pods(workload, State.UNSCHEDULED):
        pod = _newest(unscheduled)
        message = (meta.condition(pod, "PodScheduled") or {}).get("message", "")
        return drains.of_unscheduled(message, tally.has_tied_volume(pod))
    if refusal:
        return _refused(refusal.rpartition("rror creating: ")[2])
    if unready := tally.pods(workload, State.UNREADY):
        return drains.of_unready(_symptom(_newest(unready)))
    return None


def _newest(pods: Sequence[k8s.Pod]) -> k8s.Pod:
    return max(pods, key=meta.creation_timestamp)


def _refused(message: str) -> Cause:
    text = f"The API server refuses a replacement ({message})."
    if "failed calling webhook" in message:
        change = "Run the webhook on several nodes with a budget, and exempt its own namespace from it."
        return Cause("a webhook", text, change)
    if "exceeded quota" in message:
        return Cause("a quota", text, "Raise the quota.")
    return Cause("admission", text, "Change the pods' template or the rule that refuses it.")


def _symptom(pod: k8s.Pod) -> str:
    statuses = [*pod["status"].get("initContainerStatuses", ()), *pod["status"].get("containerStatuses", ())]
    for shown in statuses:
        waiting = get_in(shown, "state", "waiting") or {}
        if shown.get("restartCount"):
            return f"the container {shown['name']} crashes"
        if waiting.get("reason") == "ContainerCreating":
            return "a volume cannot be attached or mounted"
        if waiting.get("reason") not in (None, "PodInitializing"):
            return ": ".join(filter(None, (waiting["reason"], waiting.get("message"))))
    return "a probe, a readiness gate or an init container does not pass"
