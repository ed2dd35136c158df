"""Pure: finds where a wave has gone well only by luck. A simulation plays each race in one of its ways."""

from collections.abc import Iterable, Iterator, Mapping

from kubette.apimachinery import k8s, meta
from kubette.importer import operated
from kubette.rehearsal.findings import Finding, Severity
from kubette.rehearsal.night import causes
from kubette.rehearsal.night.outcome import Shortage
from kubette.rehearsal.night.workloads import State, Tally
from kubette.stdx.mappings import get_in


def of_room(tally: Tally, short: Mapping[str, Shortage], delayed: Mapping[str, k8s.Pod]) -> Iterator[Finding]:
    """Yield the workloads that have won the last room. `delayed` have had to wait for their own replacements."""
    losers = {}
    for workload, shortage in short.items():
        if shortage.cause.label == causes.NO_ROOM:
            losers[workload] = max(map(_priority, tally.pods(workload, State.UNSCHEDULED)))
    for workload, pod in delayed.items():
        if rivals := [name for name in losers if name != workload and losers[name] >= _priority(pod)]:
            text = f"It competes with {rivals[0]} for the last room. If it loses, its budget holds the drain."
            yield Finding(Severity.UNDECIDED, "race-for-room", workload, text, "Add a node first.")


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
