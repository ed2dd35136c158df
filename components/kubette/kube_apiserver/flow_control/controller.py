"""Keeps the gate configured by the stored objects, and each FlowSchema's condition `Dangling` true to its level."""

from kubette.kube_apiserver.bootstrap import dangling_flow_schemas
from kubette.kube_apiserver.core import Core
from kubette.kube_apiserver.flow_control.gate import Gate
from kubette.kube_apiserver.pending_work import PendingWork
from kubette.stdx.tasks import Scope

GROUP = "flowcontrol.apiserver.k8s.io"
RESOURCES = ("flowschemas", "prioritylevelconfigurations")
RESYNC_S = 600.0


async def run(core: Core, gate: Gate | None) -> None:
    """Reconcile after each change, until cancelled. Raises ApiError."""
    changed = PendingWork("priority_and_fairness_config_queue", core.queues, core.clock)
    async with Scope() as scope:
        for resource in RESOURCES:
            scope.start(core.signal_changes(GROUP, resource, changed, RESYNC_S), resource)
        while True:
            await changed.run_when_due(lambda: reconcile(core, gate))


async def reconcile(core: Core, gate: Gate | None) -> None:
    schemas, levels = [await core.lister.list(GROUP, resource) for resource in RESOURCES]
    if gate is not None and schemas:  # A new cluster has no schemas yet.
        gate.configure(schemas, levels)
    await dangling_flow_schemas.reconcile(core)
