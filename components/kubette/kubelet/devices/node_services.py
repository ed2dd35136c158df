"""Defines the services that this package needs from the rest of the kubelet."""

from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from kubette.apimachinery import k8s, meta, status
from kubette.client import resources
from kubette.client.rest import FAILURES, Client
from kubette.component_base import logs
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.monitoring.metrics import Registry
from kubette.kubelet.node.node_state import NodeState
from kubette.kubelet.pods.recorder import EventRecorder
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)


@dataclass(frozen=True, slots=True)
class NodeServices:
    """What devices need from the kubelet.

    `active` returns the pods that are admitted and not finished. It is complete once `sources_ready` is true.
    """

    root: Path
    client: Client | None
    features: FeatureGates
    node: NodeState
    recorder: EventRecorder
    scope: Scope
    active: Callable[[], list[k8s.Pod]]
    sources_ready: Callable[[], bool]
    wake: Callable[[str], None]
    metrics: Registry = field(default_factory=Registry)

    # The files are not named like upstream's, whose kubelet would fail to read them.

    @property
    def claims_checkpoint(self) -> Path:
        return self.root / "dra_claims.json"

    @property
    def assignments_checkpoint(self) -> Path:
        return self.root / "device_assignments.json"

    @property
    def plugin_directory(self) -> Path:
        return self.root / "device-plugins"

    def inactive(self, uids: set[str]) -> set[str]:
        """Return the UIDs of inactive pods.

        Admission counts only active pods, so what these hold must be freed first.
        """
        return uids - set(map(meta.uid, self.active())) if self.sources_ready() else set()

    async def wipe_slices(self, driver: str = "") -> bool:
        """Delete the node's ResourceSlices, or those of one driver. Return whether that is done."""
        if self.client is None:
            return True
        selector = f"spec.nodeName={self.node.name}" + (f",spec.driver={driver}" if driver else "")
        try:
            await self.client.delete_collection(resources.RESOURCESLICES, field_selector=selector)
        except FAILURES as error:
            log.v(2, "Failed to delete resource slices", selector=selector, err=error)
            return status.is_not_found(error)
        return True
