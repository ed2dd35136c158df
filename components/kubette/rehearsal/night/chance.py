"""Pure: finds where a wave has gone well only by luck. A simulation plays each race in one of its ways."""

from collections.abc import Iterable, Iterator, Mapping

from kubette.api import caveats, drains
from kubette.apimachinery import k8s, meta
from kubette.importer import operated
from kubette.rehearsal.findings import Finding, Severity
from kubette.rehearsal.night.outcome import Shortage
from kubette.rehearsal.night.workloads import State, Tally
from kubette.stdx.mappings import get_in


def of_room(tally: Tally, short: Mapping[str, Shortage], delayed: Mapping[str, k8s.Pod]) -> Iterator[Finding]:
    """Yield a doubt if the last room has gone to one of the `delayed`, which had to wait for their replacements."""
    losers = {}
    for workload, shortage in short.items():
        if shortage.cause.label == drains.NO_ROOM:
            losers[workload] = max(map(_priority, tally.pods(workload, State.UNSCHEDULED)))
    winners = []
    for workload, pod in delayed.items():
        if any(name != workload and priority >= _priority(pod) for name, priority in losers.items()):
            winners.append(workload)
    if winners:
        text = (
            f"The last room goes to {caveats.abridged(winners)}, but could go to {caveats.abridged(losers)}. "
            "A budget would then hold the drain."
        )
        yield Finding(Severity.UNDECIDED, "race-for-room", "nodes", text, "Add a node first.")


def _priority(pod: k8s.Pod) -> int:
    return pod["spec"].get("priority", 0)


def of_placement(tally: Tally, unprotected: Iterable[tuple[str, k8s.Pod]]) -> Iterator[Finding]:
    """Yield the workloads whose replacements could as well have joined their siblings, before a further wave.

    The scheduler spreads the pods of Kubernetes' own controllers. Among equally good nodes, it draws lots.
    """
    for workload, pod in unprotected:
        owner = meta.controller_of(pod)
        is_spread = get_in(pod, "spec", "affinity", "podAntiAffinity") or pod["spec"].get("topologySpreadConstraints")
        if owner and not operated.has_controller(owner) and not is_spread and tally.count(workload) > 1:
            text = "Nothing keeps its pods apart, and no budget keeps one ready, so a later wave may evict them all."
            yield Finding(
                Severity.UNDECIDED, "left-to-chance", workload, text, "Give it a budget with minAvailable: 1."
            )
