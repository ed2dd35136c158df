"""Pure: the status of a PodDisruptionBudget (pkg/controller/disruption)."""

from collections.abc import Mapping, Sequence

from kubette.apimachinery import k8s, meta, timestamps
from kubette.kube_controller_manager import objects, pods
from kubette.kube_controller_manager.objects import spec, status

DELETION_TIMEOUT_S = 120.0  # an eviction that was granted and did not happen is forgotten after this


def expected_and_desired(budget: k8s.PodDisruptionBudget, members: Sequence[k8s.Pod], scale: int) -> tuple[int, int]:
    """Return how many pods there should be, and how many must stay healthy. `scale` is their controllers' total."""
    if spec(budget).get("maxUnavailable") is not None:
        return scale, max(0, scale - objects.scaled(spec(budget)["maxUnavailable"], scale))
    minimum = spec(budget).get("minAvailable")
    if minimum is None:
        return 0, 0
    if isinstance(minimum, int):
        return len(members), minimum
    return scale, objects.scaled(minimum, scale)


def needs_scale(budget: k8s.PodDisruptionBudget) -> bool:
    """Return whether the number of desired pods depends on the scale of their controllers."""
    return spec(budget).get("maxUnavailable") is not None or isinstance(spec(budget).get("minAvailable"), str)


def still_disrupted(
    budget: k8s.PodDisruptionBudget, members: Sequence[k8s.Pod], now: float
) -> tuple[dict[str, str], float | None]:
    """Return the granted evictions whose pods are not yet being deleted, and when the first of them expires."""
    known: Mapping[str, str] = status(budget).get("disruptedPods") or {}
    by_name = {meta.name(p): p for p in members}
    found = {}
    recheck = None
    for name, stamp in known.items():
        pod = by_name.get(name)
        if pod is None or meta.is_being_deleted(pod):
            continue
        expires = timestamps.parse_time(stamp) + DELETION_TIMEOUT_S
        if expires < now:
            continue
        found[name] = stamp
        recheck = expires if recheck is None else min(recheck, expires)
    return found, recheck


def not_deleted(budget: k8s.PodDisruptionBudget, members: Sequence[k8s.Pod], now: float) -> list[k8s.Pod]:
    """Return the pods whose eviction was granted too long ago and did not happen."""
    granted = status(budget).get("disruptedPods") or {}
    waiting, _ = still_disrupted(budget, members, now)
    overdue = granted.keys() - waiting.keys()
    return [pod for pod in members if meta.name(pod) in overdue and not meta.is_being_deleted(pod)]


def _conditions(
    budget: k8s.PodDisruptionBudget, reason: str, message: str, generation: int, now: float
) -> list[k8s.Condition]:
    """Return the budget's conditions with this DisruptionAllowed. Its transition time moves only with its status."""
    new: k8s.Condition = {
        "type": "DisruptionAllowed",
        "status": "True" if reason == "SufficientPods" else "False",
        "reason": reason,
        "message": message,
        "lastTransitionTime": timestamps.format_time(now),
    }
    if generation:
        new["observedGeneration"] = generation
    return objects.replace_condition(status(budget).get("conditions") or [], new)


def failed_status(budget: k8s.PodDisruptionBudget, message: str, now: float) -> k8s.PodDisruptionBudgetStatus:
    """Return the status of a budget that cannot be computed. It allows no disruption."""
    generation = status(budget).get("observedGeneration") or 0
    conditions = _conditions(budget, "SyncFailed", message, generation, now)
    return {**status(budget), "disruptionsAllowed": 0, "conditions": conditions}


def new_status(
    budget: k8s.PodDisruptionBudget, members: Sequence[k8s.Pod], scale: int, now: float
) -> tuple[k8s.PodDisruptionBudgetStatus, float | None]:
    """Return the status, and when to look again."""
    expected, desired = expected_and_desired(budget, members, scale)
    disrupted, recheck = still_disrupted(budget, members, now)
    healthy = sum(
        1 for p in members if not meta.is_being_deleted(p) and meta.name(p) not in disrupted and pods.is_ready(p)
    )
    allowed = max(0, healthy - desired) if expected > 0 else 0
    reason = "SufficientPods" if allowed > 0 else "InsufficientPods"
    found: k8s.PodDisruptionBudgetStatus = {
        "observedGeneration": meta.generation(budget),
        "currentHealthy": healthy,
        "desiredHealthy": desired,
        "expectedPods": expected,
        "disruptionsAllowed": allowed,
        "conditions": _conditions(budget, reason, "", meta.generation(budget), now),
    }
    if disrupted:
        found["disruptedPods"] = disrupted
    return found, recheck


def selector_text(budget: k8s.PodDisruptionBudget) -> str:
    """Return the budget's selector as Go prints it in an event."""
    return objects.go_selector(spec(budget).get("selector") or {})


def same(old: k8s.PodDisruptionBudgetStatus, new: k8s.PodDisruptionBudgetStatus) -> bool:
    numbers = ("observedGeneration", "currentHealthy", "desiredHealthy", "expectedPods", "disruptionsAllowed")
    return all(old.get(k) == new.get(k) for k in numbers) and all(
        (old.get(k) or None) == (new.get(k) or None) for k in ("disruptedPods", "conditions")
    )
