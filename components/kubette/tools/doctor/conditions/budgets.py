"""Pure: finds the PodDisruptionBudgets that stop a drain."""

import functools
from collections.abc import Iterator, Mapping

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import commands, pod_states, reading
from kubette.tools.doctor.commands import ref
from kubette.tools.doctor.conditions import pods, programs, scheduling, workloads
from kubette.tools.doctor.facts import Facts
from kubette.tools.doctor.finding import WARNING, Seen, rule

_REFUSAL = "Cannot evict pod as it would violate the pod's disruption budget."
# These know why a pod is not ready, or was not created. The most telling one comes first.
_EXPLAINING = (
    *(scheduling.unschedulable, scheduling.unnoticed, pods.image, pods.config_error, pods.mount),
    *(programs.crash_loop, programs.not_ready, workloads.create_refused),
)


def _guards(budget: k8s.PodDisruptionBudget, pod: k8s.Pod) -> bool:
    selector = budget["spec"].get("selector")
    is_running = get_in(pod, "status", "phase") == "Running" and not meta.is_being_deleted(pod)
    return is_running and selector is not None and pod_states.is_selected(pod, budget, selector)


def _held_pod(facts: Facts, budget: k8s.PodDisruptionBudget) -> k8s.Pod | None:
    """Return a pod that an exhausted budget keeps on a cordoned node."""
    cordoned = {meta.name(node) for node in facts.all(resources.NODES) if get_in(node, "spec", "unschedulable")}
    is_met = budget["status"].get("currentHealthy", 0) >= budget["status"].get("desiredHealthy", 0)
    frees_unready = is_met or budget["spec"].get("unhealthyPodEvictionPolicy") == "AlwaysAllow"
    for pod in facts.all(resources.PODS):
        is_drained = (meta.controller_of(pod) or {}).get("kind") not in ("DaemonSet", "Node")
        if pod["spec"].get("nodeName") in cordoned and is_drained and _guards(budget, pod):
            if meta.is_condition_true(pod, "Ready") or not frees_unready:
                return pod
    return None


def _explanations(facts: Facts) -> dict[str, str]:
    """Return what the other rules say about pods and their controllers, by place."""
    found: dict[str, str] = {}
    for each in _EXPLAINING:
        for seen in each(facts):
            is_schedulers = each is scheduling.unschedulable  # Its later sentences are about preemption.
            found.setdefault(seen.where, seen.what.partition(". ")[0] if is_schedulers else seen.what)
    return found


def _state(pod: k8s.Pod) -> str:
    for status in reading.container_statuses(pod):
        if reason := get_in(status, "state", "waiting", "reason"):
            return f"container {status['name']} waits with {reason}"
    return reading.condition(pod, "Ready").get("message") or f"it is {get_in(pod, 'status', 'phase')}"


def _shortfall(
    facts: Facts, budget: k8s.PodDisruptionBudget, held: k8s.Pod, explanations: Mapping[str, str]
) -> tuple[str, str]:
    """Return why a budget lacks ready pods, and the command that shows more."""
    selector = budget["spec"].get("selector") or {}
    selected = [pod for pod in facts.all(resources.PODS) if pod_states.is_selected(pod, budget, selector)]
    unready = [pod for pod in selected if pod_states.is_active(pod) and not pod_states.is_serving(pod)]
    if unready:
        # A replacement is the newest pod. The held one is to blame only if there is no other.
        pod = max(unready, key=lambda each: (each is not held, meta.creation_timestamp(each)))
        is_replacement = meta.creation_timestamp(pod) > meta.creation_timestamp(held)
        subject = f"the replacement {meta.name(pod)}" if is_replacement else meta.name(pod)
        others = f" (nor are {len(unready) - 1} more)" if len(unready) > 1 else ""
        why = explanations.get(pod_states.where(pod)) or _state(pod)
        return f"{subject} is not ready{others}: {why}", pod_states.describe(pod)
    for owner in filter(None, map(meta.controller_of, selected)):
        name = commands.Ref(owner["kind"].lower(), owner["name"], meta.namespace(budget))
        if refusal := explanations.get(str(name)):
            return f"{name.kind}/{name.name} has created no replacement: {refusal}", name.describe()
    if leaving := next(filter(meta.is_being_deleted, selected), None):
        return f"{meta.name(leaving)} is still Terminating, and has no replacement", pod_states.describe(leaving)
    return "no replacement has been created", ref("pdb", budget).describe()


@rule("budget-blocks-drain", WARNING, "a PodDisruptionBudget allows no disruption")
def budget_blocks(facts: Facts) -> Iterator[Seen]:
    """Find budgets that no drain can ever satisfy. One that is only tight at the moment matters only during a drain."""
    explanations = functools.cache(lambda: _explanations(facts))
    for budget in facts.all(resources.PODDISRUPTIONBUDGETS):
        status = budget.get("status")
        if not status or status.get("disruptionsAllowed"):
            continue
        where = str(ref("poddisruptionbudget", budget))
        spec = budget["spec"]
        expected = status.get("expectedPods", 0)
        healthy = status.get("currentHealthy", 0)
        desired = status.get("desiredHealthy", 0)
        told = reading.condition(budget, "DisruptionAllowed")
        held = _held_pod(facts, budget)
        stays = f"; {meta.name(held)} stays on its cordoned node {held['spec']['nodeName']}" if held else ""
        # A copy also has the original's own troubles, and they must not hide why the rehearsal hangs.
        is_error = bool(held and facts.copy)
        if told.get("reason") == "SyncFailed":
            why = f"its controller says: {told.get('message')}{stays}"
            yield Seen(where, _REFUSAL, why, ref("pdb", budget).describe(), is_error=is_error)
            continue
        if 0 < expected <= desired:
            field = "minAvailable" if "minAvailable" in spec else "maxUnavailable"
            why = f"{field} {spec.get(field)} of {expected} pods ({healthy} healthy) allows no disruption at all{stays}"
            remedy = f"add replicas, or loosen its {field}"
        elif held:
            why = f"it needs {desired} ready pods and has {healthy}{stays}"
            remedy = "make its pods ready"
        else:
            continue
        if held and (healthy < expected or healthy < desired):
            cause, look = _shortfall(facts, budget, held, explanations())
            why += f"; {cause}"
            if not meta.is_condition_true(held, "Ready"):
                remedy += ", or let unready pods go with unhealthyPodEvictionPolicy: AlwaysAllow"
            remedy += f": {look}"
        yield Seen(where, _REFUSAL, why, remedy, is_error=is_error)


@rule("budgets-overlap", WARNING, "a pod has several PodDisruptionBudgets", resources.PODS)
def _overlap(facts: Facts, pod: k8s.Pod) -> Iterator[Seen]:
    budgets = [each for each in facts.all(resources.PODDISRUPTIONBUDGETS) if _guards(each, pod)]
    if len(budgets) > 1:
        what = "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support."
        why = "these budgets select the same pods, so the nodes of those pods cannot be drained"
        where = commands.several("poddisruptionbudget", budgets)
        yield Seen(where, what, why, "keep one of the budgets, or narrow their selectors")
