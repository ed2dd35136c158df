"""Keeps the gate configured by the stored objects, and each FlowSchema's condition `Dangling` true to its level."""

import asyncio

from kubette.apimachinery import meta
from kubette.apimachinery.status import ApiError
from kubette.kube_apiserver.bootstrap import flow_control as defaults
from kubette.kube_apiserver.bootstrap.loopback import Loopback
from kubette.kube_apiserver.core import Core
from kubette.kube_apiserver.flow_control.gate import Gate
from kubette.stdx.mappings import get_in
from kubette.stdx.tasks import Scope

GROUP = "flowcontrol.apiserver.k8s.io"
RESOURCES = ("flowschemas", "prioritylevelconfigurations")
RESYNC_S = 600.0


async def run(core: Core, gate: Gate | None) -> None:
    """Until cancelled. Raises ApiError."""
    changed = asyncio.Event()
    async with Scope() as scope:
        for resource in RESOURCES:
            scope.start(_follow(core, resource, changed), resource)
        while True:
            await changed.wait()
            changed.clear()
            await reconcile(core, gate)


async def _follow(core: Core, resource: str, changed: asyncio.Event) -> None:
    found = core.resources.by_group(GROUP, resource)
    while found is not None and found.store is not None:
        await found.store.wait_ready()
        changed.set()
        await found.store.cacher.wait_changed(found.store.cacher.end, asyncio.get_running_loop().time() + RESYNC_S)


async def reconcile(core: Core, gate: Gate | None) -> None:
    schemas, levels = [await core.lister.list(GROUP, resource) for resource in RESOURCES]
    if gate is not None and schemas:  # none: a new cluster, whose own are about to be made
        gate.configure(schemas, levels)
    names = set(map(meta.name, levels))
    for schema in schemas:
        wanted = defaults.dangling(
            schema, core.now(), is_found=schema["spec"]["priorityLevelConfiguration"]["name"] in names
        )
        conditions = get_in(schema, "status", "conditions") or []
        if not any(each.get("message") == wanted["message"] for each in conditions):
            others = [each for each in conditions if each.get("type") != wanted["type"]]
            try:
                await Loopback(core).update(
                    GROUP, RESOURCES[0], {**schema, "status": {"conditions": [*others, wanted]}}, "status"
                )
            except ApiError as error:
                if error.code not in (404, 409):  # those changes bring us here again
                    raise
