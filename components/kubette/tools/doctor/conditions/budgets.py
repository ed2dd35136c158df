"""Pure: finds the PodDisruptionBudgets that stop a drain."""

from collections.abc import Iterator

from kubette.api import drains
from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import commands, pod_states
from kubette.tools.doctor.commands import ref
from kubette.tools.doctor.facts import Facts
from kubette.tools.doctor.finding import Seen
from kubette.tools.doctor.parts import OBJECTS

_REFUSAL = "Cannot evict pod as it would violate the pod's disruption budget."


def _guards(budget: k8s.PodDisruptionBudget, pod: k8s.Pod) -> bool:
    selector = budget["spec"].get("selector")
    is_running = get_in(pod, "status", "phase") == "Running" and not meta.is_being_deleted(pod)
    return is_running and selector is not None and pod_states.is_selected(pod, budget, selector)


def _held_pod(facts: Facts, budget: k8s.PodDisruptionBudget) -> k8s.Pod | None:
    """Return a pod that an exhausted budget keeps on a cordoned node."""
    cordoned = {meta.name(node) for node in facts.all(resources.NODES) if get_in(node, "spec", "unschedulable")}
    rules = drains.Budget.of(budget)
    for pod in facts.all(resources.PODS):
        is_drained = (meta.controller_of(pod) or {}).get("kind") not in ("DaemonSet", "Node")
        if pod["spec"].get("nodeName") in cordoned and is_drained and _guards(budget, pod):
            if rules.holds(meta.is_condition_true(pod, "Ready")):
                return pod
    return None


def _shortfall(facts: Facts, budget: k8s.PodDisruptionBudget, held: k8s.Pod) -> tuple[str, str]:
    """Return which pod a budget lacks, and the command that shows more. That pod's own finding has the cause."""
    selector = budget["spec"].get("selector") or {}
    selected = [pod for pod in facts.all(resources.PODS) if pod_states.is_selected(pod, budget, selector)]
    if unready := [pod for pod in selected if pod_states.is_active(pod) and not pod_states.is_serving(pod)]:
        # A replacement is the newest pod. The held one is to blame only if there is no other.
        pod = max(unready, key=lambda each: (each is not held, meta.creation_timestamp(each)))
        is_replacement = meta.creation_timestamp(pod) > meta.creation_timestamp(held)
        subject = f"the replacement {meta.name(pod)}" if is_replacement else meta.name(pod)
        unplaced = pod_states.scheduler_says(pod).partition(". ")[0]  # Its later sentences are about preemption.
        return ": ".join(filter(None, (f"{subject} is not ready", unplaced))), pod_states.describe(pod)
    if leaving := next(filter(meta.is_being_deleted, selected), None):
        return f"{meta.name(leaving)} is still Terminating, and has no replacement", pod_states.describe(leaving)
    return "no replacement has been created", ref("pdb", budget).describe()


@OBJECTS.warning("budget-blocks-drain", "a PodDisruptionBudget allows no disruption", resources.PODDISRUPTIONBUDGETS)
def budget_blocks(facts: Facts, budget: k8s.PodDisruptionBudget) -> Iterator[Seen]:
    """Find budgets that no drain can ever satisfy. One that is only tight at the moment matters only during a drain."""
    rules = drains.Budget.of(budget)
    if not budget.get("status") or rules.allowed:
        return
    where = str(ref("poddisruptionbudget", budget))
    spec = budget["spec"]
    held = _held_pod(facts, budget)
    stays = f"; {meta.name(held)} stays on its cordoned node {held['spec']['nodeName']}" if held else ""
    # A copy also has the original's own troubles, and they must not hide why the rehearsal hangs.
    is_error = bool(held and facts.copy)
    if rules.failure:
        why = f"its controller says: {rules.failure}{stays}"
        remedy = ref("pdb", budget).describe()
    elif 0 < rules.expected <= rules.needed:
        field = "minAvailable" if "minAvailable" in spec else "maxUnavailable"
        pods = f"{rules.expected} pods ({rules.healthy} healthy)"
        why = f"{field} {spec.get(field)} of {pods} allows no disruption at all{stays}"
        remedy = f"add replicas, or loosen its {field}"
    elif held:
        why = f"it needs {rules.needed} ready pods and has {rules.healthy}{stays}"
        remedy = "make its pods ready"
    else:
        return
    if held and rules.healthy < max(rules.expected, rules.needed):
        cause, look = _shortfall(facts, budget, held)
        why += f"; {cause}"
        if not meta.is_condition_true(held, "Ready"):
            remedy += ", or let unready pods go with unhealthyPodEvictionPolicy: AlwaysAllow"
        remedy += f": {look}"
    yield Seen(where, _REFUSAL, why, remedy, is_error=is_error)


@OBJECTS.warning("budgets-overlap", "a pod has several PodDisruptionBudgets", resources.PODS)
def _overlap(facts: Facts, pod: k8s.Pod) -> Iterator[Seen]:
    budgets = [each for each in facts.all(resources.PODDISRUPTIONBUDGETS) if _guards(each, pod)]
    if len(budgets) > 1:
        what = "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support."
        why = "these budgets select the same pods, so the nodes of those pods cannot be drained"
        where = commands.several("poddisruptionbudget", budgets)
        yield Seen(where, what, why, "keep one of the budgets, or narrow their selectors")
