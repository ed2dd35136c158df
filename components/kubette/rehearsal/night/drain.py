"""Plays a night of drains: cordon, evict, wait, uncordon and wait again, wave by wave."""

from collections.abc import Iterator, Sequence

from kubette.api import drains
from kubette.apimachinery import k8s, meta, selectors
from kubette.client import resources
from kubette.importer import operated
from kubette.kubelet.hollow.adopted import behaviour
from kubette.rehearsal.findings import Finding, Severity
from kubette.rehearsal.night import causes, chance, kubectl_drain, outcome
from kubette.rehearsal.night.kubectl_drain import Eviction
from kubette.rehearsal.night.stage import Played, Stage
from kubette.rehearsal.report import Wave
from kubette.stdx.mappings import get_in
from kubette.stdx.tasks import Scope

SILENCE_S = 10**8  # No node is lost, so none needs to send heartbeats.


async def play(stage: Stage, nodes: Sequence[str], is_last: bool) -> Played:
    """Play one wave. If it hangs, give it up as an operator would, so that the night can go on."""
    witness = stage.witness
    # Whoever has cordoned a node before the night wants it to stay so.
    open_nodes = [name for name in nodes if not get_in(witness.nodes.get(name), "spec", "unschedulable")]
    await _cordon(stage, open_nodes, True)
    evictions = await _evict(stage, nodes)
    await witness.wait_until(witness.is_whole)
    held = [finding for one in evictions if not one.has_succeeded for finding in _why_held(stage, one)]
    short = outcome.shortages(witness.tally, witness.refusals)
    delayed = stage.by_workload(one.pod for one in evictions if one.was_refused)
    lucky = [] if held else list(chance.of_room(witness.tally, short, delayed))
    await _cordon(stage, open_nodes, False)
    await witness.wait_until(witness.is_whole)
    dips = outcome.dips(witness.tally, short, witness.preempted, is_drain=True)
    findings = [*held, *outcome.findings(dips, short, is_drain=True), *outcome.of_jobs(witness.failed_jobs)]
    moved = stage.by_workload(one.pod for one in evictions)
    if not is_last:
        unprotected = [(name, pod) for name, pod in moved.items() if not _is_protected(stage, pod)]
        lucky += chance.of_placement(witness.tally, unprotected)
    holders = sorted({one.subject for one in held})
    wave = Wave(", ".join(nodes), list(nodes), not held, round(witness.busy_s), dips, held=holders)
    return Played(wave, [*findings, *lucky, *stage.bugs()], moved)


async def _cordon(stage: Stage, nodes: Sequence[str], is_cordoned: bool) -> None:
    for name in nodes:
        await stage.client.patch(resources.NODES, "", name, {"spec": {"unschedulable": is_cordoned or None}})


async def _evict(stage: Stage, nodes: Sequence[str]) -> list[Eviction]:
    witness = stage.witness
    daemon_sets = {f"{one.namespace}/{one.name}" for one in stage.survey.entries("daemonsets.apps")}
    pods = [pod for name in nodes for pod in witness.pods.store.by_index("node", name)]
    pods = [pod for pod in sorted(pods, key=meta.key) if kubectl_drain.is_evicted(pod, daemon_sets)]
    evictions = [Eviction(stage.client, witness, pod) for pod in pods]
    async with Scope() as scope:
        for eviction in evictions:
            scope.start(eviction.run())
        await witness.wait_until(lambda: all(one.is_over for one in evictions))
        await scope.cancel()
    return evictions


def _why_held(stage: Stage, eviction: Eviction) -> Iterator[Finding]:
    witness = stage.witness
    pod = eviction.pod
    workload = witness.tally.workload_of(pod)
    budgets = _budgets_of(stage, pod)
    if eviction.error is None:
        yield _why_terminating(stage, pod, workload)
    elif len(budgets) > 1:
        cause = drains.of_budgets([meta.name(one) for one in budgets])
        yield Finding(Severity.FAILS, "hangs", workload, cause.text, cause.change)
    elif budgets and eviction.error.code == 429:
        trouble = causes.of_trouble(witness.tally, workload, witness.refusals.get(workload, ""))
        cause = drains.of_budget(drains.Budget.of(budgets[0]), trouble)
        doubt = _doubt_of_budget(stage, budgets[0], trouble)
        severity = Severity.UNDECIDED if doubt else Severity.FAILS
        yield Finding(severity, "hangs", workload, f"The drain hangs. {cause.text}{doubt}", cause.change)
    else:
        text = f"kubectl cannot evict its pod ({eviction.error})."
        yield Finding(Severity.FAILS, "hangs", workload, text, "Repair or exempt what refuses the eviction.")


def _budgets_of(stage: Stage, pod: k8s.Pod) -> list[k8s.PodDisruptionBudget]:
    nearby = stage.witness.budgets.store.by_index("namespace", meta.namespace(pod))
    labels = meta.labels(pod)
    return [one for one in nearby if selectors.from_label_selector(get_in(one, "spec", "selector")).matches(labels)]


def _is_protected(stage: Stage, pod: k8s.Pod) -> bool:
    return any(get_in(one, "status", "desiredHealthy") for one in _budgets_of(stage, pod))


def _doubt_of_budget(stage: Stage, budget: k8s.PodDisruptionBudget, trouble: drains.Cause | None) -> str:
    """Return a sentence about a program that could free the drain, but that does not run in a rehearsal."""
    if trouble:
        return (
            " But the cluster's autoscaler may add a node." if trouble.label == drains.NO_ROOM and stage.scales else ""
        )
    owner = meta.controller_of(budget)
    if owner and not operated.has_controller(owner):
        return f" But the operator of {owner['kind']} {owner['name']} may lift the budget when it sees the cordon."
    return ""


def _why_terminating(stage: Stage, pod: k8s.Pod, workload: str) -> Finding:
    node = stage.witness.nodes.get(pod["spec"]["nodeName"]) or {}
    finalizers = ", ".join(behaviour.foreign_finalizers(pod))
    if not meta.is_condition_true(node, "Ready"):
        cause = drains.ON_LOST_NODE
    elif finalizers and not meta.is_being_deleted(pod):
        text = f"The drain hangs unless a controller removes the finalizer {finalizers} from its pod."
        return Finding(Severity.UNDECIDED, "hangs", workload, text, "Delete one such pod, and see whether it goes.")
    else:
        cause = drains.of_terminating(meta.name(pod))
    return Finding(Severity.FAILS, "hangs", workload, f"The drain hangs. {cause.text}", cause.change)
