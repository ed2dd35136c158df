"""Keeps the condition `Dangling` of flow schemas: whether the priority level that one names exists."""

import asyncio

from kubette.apimachinery import meta, status
from kubette.component_base import logs
from kubette.etcd_client import EtcdError
from kubette.kube_apiserver.bootstrap import flow_control
from kubette.kube_apiserver.bootstrap.loopback import Loopback
from kubette.kube_apiserver.core import Core

log = logs.logger(__name__)

GROUP = "flowcontrol.apiserver.k8s.io"
RESOURCES = SCHEMAS, LEVELS = "flowschemas", "prioritylevelconfigurations"
RETRY_S = 1.0
RESYNC_S = 3600.0


async def follow(core: Core, resource: str) -> None:
    """Looks at all schemas whenever an object of this resource changes."""
    found = core.resources.by_group(GROUP, resource)
    if found is None or found.store is None:
        return
    while True:
        position = found.store.cacher.end
        try:
            await reconcile(core)
        except (status.ApiError, EtcdError) as error:
            log.error("Failed to set the condition of a flow schema", err=error)
            await asyncio.sleep(RETRY_S)
        else:
            await found.store.cacher.wait_changed(position, asyncio.get_running_loop().time() + RESYNC_S)


async def reconcile(core: Core) -> None:
    """Set the Dangling condition of every FlowSchema. Raises ApiError."""
    for schema in await core.lister.list(GROUP, SCHEMAS):
        level = await core.lister.get(GROUP, LEVELS, "", schema["spec"]["priorityLevelConfiguration"]["name"])
        wanted = flow_control.dangling(schema, core.now(), is_found=level is not None)
        if (meta.condition(schema, "Dangling") or {}).get("message") == wanted["message"]:
            continue
        others = [one for one in schema.get("status", {}).get("conditions", ()) if one.get("type") != "Dangling"]
        try:
            await Loopback(core).update(
                GROUP, SCHEMAS, schema | {"status": {"conditions": [*others, wanted]}}, "status"
            )
        except status.ApiError as error:
            # In these cases, a watch event will trigger another pass.
            if not (status.is_conflict(error) or status.is_not_found(error)):
                raise
