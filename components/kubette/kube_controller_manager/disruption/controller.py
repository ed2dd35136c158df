"""Maintains the status of PodDisruptionBudgets, which the eviction API uses to allow or refuse evictions."""

from typing import Any

from kubette.api import changes
from kubette.apimachinery import k8s, meta, selectors
from kubette.client import events, label_index, resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler, Informer
from kubette.component_base import version
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.context import Context
from kubette.kube_controller_manager.disruption import plan
from kubette.kube_controller_manager.disruption.scales import ScaleError, Scales
from kubette.kube_controller_manager.disruption.stale_conditions import StaleConditions
from kubette.stdx.mappings import get_in
from kubette.stdx.tasks import Scope


class DisruptionController:
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("disruption-controller")
        self._recorder = context.recorder("controllermanager", self._client)
        self._clock = context.clock
        self._budgets = context.informer(
            resources.PODDISRUPTIONBUDGETS, {label_index.SELECTOR: label_index.by_selector(_required)}
        )
        self._pods = context.informer(resources.PODS, {label_index.LABELS: label_index.by_labels})
        self._scales = Scales(context, self._client)
        self._stale_conditions = StaleConditions(context, self._client, self._pods)
        caches: list[Informer[Any]] = [self._budgets, self._pods, *self._scales.caches]
        self._controller = context.controller(
            "disruption", self.reconcile, caches, context.options.concurrent_disruption_syncs
        )
        self._budgets.on_change(self._controller.enqueue)
        self._pods.add_handler(Handler(self._pod_changed, self._pod_updated, self._pod_changed))

    def _budgets_of(self, pod: k8s.Pod) -> list[k8s.PodDisruptionBudget]:
        budgets = label_index.maybe_selecting(self._budgets.store, pod)
        return [budget for budget in budgets if _selector(budget).matches(meta.labels(pod))]

    def _pod_updated(self, old: k8s.Pod, new: k8s.Pod) -> None:
        if meta.labels(old) != meta.labels(new):
            for budget in self._budgets_of(old):
                self._controller.enqueue(budget)
        self._pod_changed(new)

    def _pod_changed(self, pod: k8s.Pod) -> None:
        matching = self._budgets_of(pod)
        if len(matching) > 1:
            self._warn_of(pod, "MultiplePodDisruptionBudgets", _overlap_message(pod, matching))
        for budget in matching:
            self._controller.enqueue(budget)

    def _warn_of(self, pod: k8s.Pod, reason: str, message: str) -> None:
        self._recorder.event({"apiVersion": "v1", "kind": "Pod", **pod}, events.WARNING, reason, message)

    async def run(self) -> None:
        async with Scope() as scope:
            scope.start(self._controller.run(), "disruption budgets")
            scope.start(self._stale_conditions.run(), "stale disruption conditions")
            await scope.wait()

    async def reconcile(self, key: str) -> Result:
        budget = self._budgets.get(key)
        if budget is None:
            return DONE
        budget = {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", **budget}
        selector = _selector(budget)
        candidates = label_index.maybe_selected(self._pods.store, meta.namespace(budget), _required(budget))
        # Finished pods count too: they are expected, but not healthy.
        members = [pod for pod in candidates if selector.matches(meta.labels(pod))]
        if not members:
            self._recorder.event(budget, events.NORMAL, "NoPods", "No matching pods found")
        try:
            scale = await self._expected_scale(budget, members) if plan.needs_scale(budget) else 0
        except ScaleError as error:
            message = f"Failed to calculate the number of expected pods: {error}"
            self._recorder.event(budget, events.WARNING, "CalculateExpectedPodCountFailed", message)
            await self._write_status(budget, plan.failed_status(budget, str(error), self._clock.wall()))
            return DONE
        now = self._clock.wall()
        for pod in plan.not_deleted(budget, members, now):
            # Upstream names the namespace twice.
            namespace = meta.namespace(budget)
            self._warn_of(
                pod, "NotDeleted", f"Pod was expected by PDB {namespace}/{namespace} to be deleted but it wasn't"
            )
        found, recheck = plan.new_status(budget, members, scale, now)
        await self._write_status(budget, found)
        return Result(max(0.0, recheck - now)) if recheck is not None else DONE

    async def _write_status(self, budget: k8s.PodDisruptionBudget, found: k8s.PodDisruptionBudgetStatus) -> None:
        if not plan.same(objects.status(budget), found):
            await self._client.update(resources.PODDISRUPTIONBUDGETS, objects.with_status(budget, found), "status")

    async def _expected_scale(self, budget: k8s.PodDisruptionBudget, members: list[k8s.Pod]) -> int:
        """Return the total scale of the pods' controllers. A pod without a controller is not counted."""
        managed = [pod for pod in members if meta.controller_of(pod) is not None]
        scale = await self._scales.total(managed)
        if len(managed) < len(members):
            message = (
                f"Pods selected by this PodDisruptionBudget (selector: {plan.selector_text(budget)}) were found "
                "to be unmanaged. "
                "As a result, the status of the PDB cannot be calculated correctly, which may result in "
                "undefined behavior. "
                'To account for these pods please set ".spec.minAvailable" field of the PDB to an integer value.'
            )
            self._recorder.event(budget, events.WARNING, "UnmanagedPods", message)
        return scale


def _overlap_message(pod: k8s.Pod, budgets: list[k8s.PodDisruptionBudget]) -> str:
    fact = f'Pod "{meta.namespace(pod)}"/"{meta.name(pod)}" matches multiple PodDisruptionBudgets'
    if not changes.NAMES_OVERLAPPING_BUDGETS.is_in(version.minor()):
        return f'{fact}.  Chose "{meta.name(budgets[0])}" arbitrarily.'
    names = " ".join(f'"{name}"' for name in sorted(map(meta.name, budgets)))
    return f"{fact} [{names}]. Overlapping PDBs are unsupported for eviction."


def _selector(budget: k8s.PodDisruptionBudget) -> selectors.Selector:
    return selectors.from_label_selector(objects.spec(budget).get("selector"))


def _required(budget: k8s.PodDisruptionBudget) -> dict[str, str]:
    return get_in(budget, "spec", "selector", "matchLabels") or {}
