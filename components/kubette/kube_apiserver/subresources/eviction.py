"""`pods/eviction`: a delete that asks the PodDisruptionBudgets first (upstream's eviction REST).

The budget is decremented by compare-and-swap before the pod is deleted, so that two drains cannot spend it twice.
"""

from dataclasses import replace
from typing import cast

from kubette.api import changes, drains
from kubette.apimachinery import field_errors, k8s, meta, selectors, status
from kubette.apimachinery.gvk import GroupVersionKind
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.admission.interfaces import Operation
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.storage.store import Remove
from kubette.kube_apiserver.subresources import posted
from kubette.kube_apiserver.verbs import delete, write
from kubette.stdx.mappings import get_in

DISRUPTED_PODS_MAX = 2000  # upstream's MaxDisruptedPodSize
_EXPLAINS_SINCE_MINOR = 35


async def create(call: Call) -> Answer:
    eviction, opts = await posted.read(call, GroupVersionKind("policy", "v1", "Eviction"))
    attrs = write.attributes(call, Operation.create, eviction, None, opts.dry_run)
    eviction = await posted.mutated(call, attrs)
    _check(eviction, call.info.name)
    if opts.dry_run and "deleteOptions" in eviction:
        eviction["deleteOptions"].setdefault("dryRun", ["All"])
    await call.core.chain.validate(attrs)
    store = call.resource.store
    assert store is not None
    stored = (await store.get(call.info.namespace, call.info.name)).object()
    # Upstream checks these only after it has charged the budget, which then stays charged for two minutes.
    deleting = delete.parse_options(eviction.get("deleteOptions") or {})
    deleting = replace(deleting, dry_run=deleting.dry_run or opts.dry_run)
    delete.check_preconditions(call, stored, deleting)
    pod = cast(k8s.Pod, stored)
    if not can_ignore_budget(pod):
        budgets = await _budgets_of(call, pod)
        if len(budgets) > 1:
            message = "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support."
            raise status.ApiError(500, "", message)
        if budgets:
            await _spend(call, budgets[0], pod, deleting.dry_run)
    if not deleting.dry_run:
        deleting = await _mark(call, deleting)
    deleted, _ = await delete.delete(call, deleting)
    return posted.success(call, deleted)


def _check(eviction: Object, pod_name: str) -> None:
    if meta.name(eviction) != pod_name:
        raise status.bad_request("name in URL does not match name in Eviction object")
    if get_in(eviction, "deleteOptions", delete.IGNORE_READ_ERROR):
        why = "can not be set for pod eviction, try after removing the option"
        error = field_errors.invalid(f"deleteOptions.{delete.IGNORE_READ_ERROR}", True, why)
        raise status.invalid("Eviction.policy", pod_name, [error])


async def _mark(call: Call, deleting: delete.DeleteOptions) -> delete.DeleteOptions:
    """Record in the pod why it is evicted, because a Job's failure policy reads that.

    Returns the options, whose precondition this write must not break.
    """
    store = call.resource.store
    assert store is not None

    async def change(pod: Object) -> Object | Remove:
        delete.check_preconditions(call, pod, deleting)
        target = {"type": "DisruptionTarget", "status": "True", "lastProbeTime": None}
        target |= {"reason": "EvictionByEvictionAPI", "message": "Eviction API: evicting"}
        _set_condition(pod, target, call.core.now())
        return pod

    marked = (await store.update(call.info.namespace, call.info.name, change)).object()
    return replace(deleting, resource_version=meta.resource_version(marked)) if deleting.resource_version else deleting


def _set_condition(obj: Object, condition: Object, now: str) -> None:
    """Add or replace a condition. Its time changes only with its status."""
    old = meta.condition(obj, condition["type"]) or {}
    since = old.get("lastTransitionTime") if old.get("status") == condition["status"] else now
    new = condition | {"lastTransitionTime": since}
    conditions = obj.setdefault("status", {}).get("conditions") or []
    obj["status"]["conditions"] = [new if each is old else each for each in conditions] if old else [*conditions, new]


def can_ignore_budget(pod: k8s.Pod) -> bool:
    """Pods that are finished, not started or being deleted disrupt nothing."""
    return get_in(pod, "status", "phase") in ("Succeeded", "Failed", "Pending") or meta.is_being_deleted(pod)


async def _budgets_of(call: Call, pod: k8s.Pod) -> list[k8s.PodDisruptionBudget]:
    found: list[k8s.PodDisruptionBudget] = await call.core.lister.list(
        "policy", "poddisruptionbudgets", meta.namespace(pod)
    )
    return [
        one for one in found if selectors.from_label_selector(get_in(one, "spec", "selector")).matches(meta.labels(pod))
    ]


def is_ready(pod: k8s.Pod) -> bool:
    return meta.is_condition_true(pod, "Ready")


async def _spend(call: Call, budget: k8s.PodDisruptionBudget, pod: k8s.Pod, dry_run: bool) -> None:
    """Take one disruption from the budget. Raises TooManyRequests when there is none."""
    resource = call.core.resources.by_group("policy", "poddisruptionbudgets")
    assert resource is not None
    store = resource.store
    assert store is not None

    async def change(pdb: Object) -> Object | Remove:
        current = pdb.setdefault("status", {})
        name = meta.name(pdb)
        if not is_ready(pod) and drains.frees_unready(cast(k8s.PodDisruptionBudget, pdb)):
            return pdb
        if current.get("observedGeneration", 0) < meta.generation(pdb):
            unsynced = status.eviction_blocked(name, "is still being processed by the server.")
            unsynced.details["retryAfterSeconds"] = 10
            raise unsynced
        if current.get("disruptionsAllowed", 0) < 0:
            why = "pdb disruptions allowed is negative"
            raise _invalid_budget(call, name, why, why)
        disrupted = current.setdefault("disruptedPods", {})
        if len(disrupted) > DISRUPTED_PODS_MAX:
            raise _invalid_budget(
                call,
                name,
                "DisruptedPods map too big - too many evictions not confirmed by PDB controller",
                "too many pending evictions not confirmed by PDB controller",
            )
        if current.get("disruptionsAllowed", 0) == 0:
            raise status.eviction_blocked(name, _why_blocked(pdb, call.resource.minor))
        current["disruptionsAllowed"] -= 1
        if current["disruptionsAllowed"] == 0:
            used_up = {"type": "DisruptionAllowed", "status": "False", "reason": "InsufficientPods", "message": ""}
            _set_condition(pdb, used_up | {"observedGeneration": current.get("observedGeneration", 0)}, call.core.now())
        disrupted[meta.name(pod)] = call.core.now()
        return pdb

    if dry_run:
        found = await store.get(meta.namespace(budget), meta.name(budget))
        await change(found.object())
        return
    await store.update(meta.namespace(budget), meta.name(budget), change)


def _why_blocked(budget: Object, minor: int) -> str:
    healthy = budget["status"].get("currentHealthy", 0)
    desired = budget["status"].get("desiredHealthy", 0)
    condition = meta.condition(budget, "DisruptionAllowed") or {}
    message = condition.get("message") if condition.get("status") == "False" else ""
    has_failed = message and condition.get("reason") == "SyncFailed"
    if minor < _EXPLAINS_SINCE_MINOR or (healthy <= desired and not has_failed):
        return f"needs {desired} healthy pods and has {healthy} currently"
    refusal = "does not allow evicting pods currently"
    if has_failed:
        return f"{refusal} because it failed sync: {message}"
    return f"{refusal} ({condition.get('reason')}): {message}" if message else refusal


def _invalid_budget(call: Call, name: str, why: str, cause: str) -> status.ApiError:
    error = status.forbidden("poddisruptionbudget.policy", name, why)
    if changes.EVICTION_NAMES_INVALID_BUDGET.is_in(call.resource.minor):
        message = f"The disruption budget {name} does not allow evicting pods currently: {cause}"
        error.details["causes"] = [{"reason": "DisruptionBudget", "message": message}]
    return error
