"""Pure: DynamicResources: a node fits if it has devices for all of the pod's claims. The search is in `devices/`."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from kubette.api import changes, device_claims
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import k8s
from kubette.apimachinery.objects import Object
from kubette.component_base.configuration.config_shape import duration
from kubette.kube_scheduler.framework import (
    SKIP,
    FitError,
    Plugin,
    Profile,
    Rejection,
    SchedulingError,
    Skip,
    Snapshot,
    scaled,
    unresolvable,
)
from kubette.kube_scheduler.node_info import NodeInfo

if TYPE_CHECKING:
    from kubette.kube_scheduler.devices.demand import Demand

BINDING_TIMEOUT_S = 600.0


@dataclass(frozen=True, slots=True)
class Remedy:
    """Describes an action that could help an unschedulable pod, with upstream's message for it."""

    message: str
    deallocate: k8s.ResourceClaim | None = None
    delete: k8s.ResourceClaim | None = None


class DynamicResources(Plugin):
    def __init__(self, args: Object | None = None, minor: int = NEWEST_MINOR) -> None:
        super().__init__(args)
        self._is_silent_when_idle = changes.IDLE_DEVICE_PLUGIN_IS_SILENT.is_in(minor)
        timeout = self.args.get("bindingTimeout", BINDING_TIMEOUT_S)
        self.binding_timeout_s: float = duration(timeout) if isinstance(timeout, str) else timeout

    @staticmethod
    def of(profile: Profile) -> "DynamicResources | None":
        return next((plugin for plugin in profile.filters if isinstance(plugin, DynamicResources)), None)

    def pre_filter(self, pod: k8s.Pod, snapshot: Snapshot) -> "Demand | Rejection | Skip":
        if snapshot.devices is None:
            is_waiting = bool(device_claims.entries(pod))
            return unresolvable("resource claims have not been read from the API server") if is_waiting else SKIP
        from kubette.kube_scheduler.devices.demand import Demand

        try:
            demand = Demand(pod, snapshot.devices, snapshot.now - self.binding_timeout_s)
        except device_claims.ClaimError as error:
            return unresolvable(str(error))
        return SKIP if demand.is_empty() else demand

    def filter(self, state: "Demand", pod: k8s.Pod, node: NodeInfo) -> Rejection | None:
        try:
            offer = state.offer(node)
        except SchedulingError as error:
            raise SchedulingError(f'running "DynamicResources" filter plugin: {error}') from error
        return offer if isinstance(offer, Rejection) else None

    def pre_score(self, pod: k8s.Pod, snapshot: Snapshot, nodes: Sequence[NodeInfo]) -> "Demand | Skip":
        demand = self.demand(pod, snapshot)
        return demand if demand is not None and demand.has_preferences() else SKIP

    def score(self, state: "Demand", pod: k8s.Pod, node: NodeInfo) -> int:
        offer = state.offer(node)
        return 0 if isinstance(offer, Rejection) else offer.score()

    def normalize(self, state: object, scores: dict[str, int]) -> dict[str, int]:
        return scaled(scores)

    def demand(self, pod: k8s.Pod, snapshot: Snapshot) -> "Demand | None":
        """Return the pod's demand, or None if it needs no device or is refused on every node."""
        state = self.pre_filter(pod, snapshot)
        return None if state is SKIP or isinstance(state, Rejection) else state

    def remedy(self, pod: k8s.Pod, snapshot: Snapshot, failure: FitError) -> Remedy:
        demand = self.demand(pod, snapshot)
        if demand is None:
            return Remedy("" if self._is_silent_when_idle else "no new claims to deallocate")
        if demand.leftovers:
            return Remedy("deletion of ResourceClaim completed", delete=demand.leftovers[0])
        refused = {name for name, rejection in failure.rejections.items() if rejection.plugin == self.name}
        if claim := demand.to_deallocate([node for node in snapshot.nodes if node.name in refused]):
            return Remedy("deallocation of ResourceClaim completed", deallocate=claim)
        return Remedy("" if self._is_silent_when_idle else "still not schedulable")
