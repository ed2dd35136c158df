"""Watches the metadata of every kind that can be deleted, and deletes what lost its owners (upstream's
garbagecollector).

The graph alone never decides a deletion. The object and its owners are read from the server first, and the deletion
carries the uid and version that were checked.
"""

import asyncio
from collections.abc import Mapping

from kubette.apimachinery import k8s, meta, status
from kubette.client import events
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler, Informer, wait_synced
from kubette.client.resources import Resource
from kubette.client.rest import PatchType
from kubette.component_base import logs
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.absence import get_if_present, ignoring_not_found
from kubette.kube_controller_manager.context import Context
from kubette.kube_controller_manager.garbage_collector import graph
from kubette.stdx import derived
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

INITIAL_SYNC_TIMEOUT_S = 30.0  # upstream's initialSyncTimeout
ABSENT_OWNERS_MAX = 5000
IGNORED = frozenset({("", "events"), ("events.k8s.io", "events")})


def _metadata_only(obj: k8s.KubeObject) -> k8s.KubeObject:
    """Keep only the metadata that the graph needs, even if the server sent the whole object."""
    kept = ("name", "namespace", "uid", "resourceVersion", "ownerReferences", "finalizers", "deletionTimestamp")
    return {"metadata": objects.only(obj["metadata"], *kept)}


class GarbageCollector:
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("generic-garbage-collector")
        self._recorder = context.recorder("garbage-collector-controller", self._client)
        self._context = context
        self._graph = graph.Graph()
        self._kinds = context.served_kinds()
        self._monitors: dict[Resource, Informer[k8s.KubeObject]] = {}
        self._monitor_tasks: dict[Resource, asyncio.Task[None]] = {}
        self._absent = derived.Dict[tuple[str, ...], None]()
        self._controller = context.controller(
            "garbage_collector_attempt_to_delete", self.reconcile, (), context.options.concurrent_gc_syncs
        )

    async def run(self) -> None:
        async with Scope() as scope:
            await self._kinds.wait_known()
            self._sync_monitors(scope)
            self._kinds.on_change(lambda: self._sync_monitors(scope))
            # Starting before all monitors have synced would cause needless requests. But the wait has a limit, because
            # a kind cannot be listed if one of its objects cannot be decrypted.
            try:
                async with asyncio.timeout(INITIAL_SYNC_TIMEOUT_S):
                    await wait_synced(self._monitors.values())
            except TimeoutError:
                log.warning("Not all resource monitors could be synced, proceeding anyways")
            scope.start(self._controller.run(), "garbage collector")
            await scope.wait()

    def _sync_monitors(self, scope: Scope) -> None:
        """Start and stop monitors to match the kinds that the server has."""
        served = self._kinds.current.resources
        wanted = {
            d.resource
            for d in served
            if {"delete", "list", "watch"} <= d.verbs and (d.resource.group, d.resource.resource) not in IGNORED
        }
        for resource in set(self._monitors) - wanted:
            self._stop_monitor(resource)
        for resource in sorted(wanted - set(self._monitors), key=lambda r: r.group_resource):
            self._start_monitor(resource, scope)

    def _start_monitor(self, resource: Resource, scope: Scope) -> None:
        shared = self._context.informers.find(resource)
        if shared is None:
            # Monitors use the process's own identity, as the shared informers do.
            informer = Informer(self._client, resource, transform=_metadata_only, metadata_only=True)
            self._monitor_tasks[resource] = scope.start(informer.run(), f"garbage collector {resource.group_resource}")
        else:
            informer = shared
        self._monitors[resource] = informer
        informer.add_handler(
            Handler(
                lambda o: self._put(resource, o),
                lambda _, o: self._put(resource, o),
                lambda o: self._deleted(resource, o),
            )
        )

    def _stop_monitor(self, resource: Resource) -> None:
        informer = self._monitors.pop(resource)
        task = self._monitor_tasks.pop(resource, None)
        if task is not None:
            task.cancel()
        for obj in informer.list():
            self._remove(obj)

    def _put(self, resource: Resource, obj: k8s.KubeObject) -> None:
        for uid in self._graph.put(graph.node_of(resource, obj)):
            self._controller.enqueue_key(uid)

    def _deleted(self, resource: Resource, obj: k8s.KubeObject) -> None:
        if self._graph.dependents(meta.uid(obj)):
            # If the owner's kind is removed too, the server can no longer confirm that the owner is gone.
            self._note_absent((resource.group, resource.kind, meta.name(obj), meta.uid(obj)))
        self._remove(obj)

    def _note_absent(self, reference: tuple[str, ...]) -> None:
        self._absent[reference] = None
        if len(self._absent) > ABSENT_OWNERS_MAX:
            self._absent.popitem(last=False)

    def _remove(self, obj: k8s.KubeObject) -> None:
        for uid in self._graph.remove(meta.uid(obj)):
            self._controller.enqueue_key(uid)

    async def reconcile(self, uid: str) -> Result:
        node = self._graph.get(uid)
        if node is None or self._is_well(node):
            return DONE
        live = await get_if_present(self._client, node.resource, node.namespace, node.name)
        if live is None or meta.uid(live) != uid:
            return DONE  # The object is gone or was replaced, and the monitor will report that.
        node = graph.node_of(node.resource, live)
        if node.orphaning:
            await self._orphan_dependents(node, live)
            return DONE
        if node.foreground:
            await self._continue_foreground(node, live)
            return DONE
        if node.deleting or not node.owners:
            return DONE
        for reference in self._graph.misplaced_owners(node):
            self._report_misplaced(node, reference)
        solid, dangling, waiting = await self._classify(node)
        if solid:
            if dangling or waiting:
                await self._drop_references(node, live, [o["uid"] for o in dangling + waiting])
        elif waiting and self._graph.dependents(uid):
            if any(d.foreground for d in self._graph.dependents(uid)):
                await self._unblock(node, live)  # In a cycle, the objects would wait for each other for ever.
            await self._delete(node, live, "Foreground")
        else:
            await self._delete(node, live, _propagation_policy(live))
        return DONE

    def _report_misplaced(self, node: graph.Node, owner: k8s.OwnerReference) -> None:
        identity = (
            f"[{owner['apiVersion']}/{owner['kind']}, namespace: {node.namespace}, name: {owner['name']}, "
            f"uid: {owner['uid']}]"
        )
        metadata = {"namespace": node.namespace, "name": node.name, "uid": node.uid}
        dependent = {"apiVersion": node.resource.api_version, "kind": node.resource.kind, "metadata": metadata}
        message = f'ownerRef {identity} does not exist in namespace "{node.namespace}"'
        self._recorder.event(dependent, events.WARNING, "OwnerRefInvalidNamespace", message)

    def _is_well(self, node: graph.Node) -> bool:
        """Return whether the graph shows nothing to do. The deletion of an owner queues the node again."""
        if node.foreground or node.orphaning:
            return False
        return self._graph.knows_owners(node) and not any(
            owner.foreground for uid in node.owner_uids if (owner := self._graph.get(uid))
        )

    async def _classify(
        self, node: graph.Node
    ) -> tuple[list[k8s.OwnerReference], list[k8s.OwnerReference], list[k8s.OwnerReference]]:
        """Split the owners into those that keep the object, those that are gone, and those that wait for it."""
        solid: list[k8s.OwnerReference] = []
        dangling: list[k8s.OwnerReference] = []
        waiting: list[k8s.OwnerReference] = []
        for owner in node.owners:
            found = await self._owner(node, owner)
            if found is None:
                dangling.append(owner)
            elif meta.is_being_deleted(found) and meta.DELETE_DEPENDENTS in meta.finalizers(found):
                waiting.append(owner)
            else:
                solid.append(owner)
        return solid, dangling, waiting

    async def _owner(self, node: graph.Node, owner: k8s.OwnerReference) -> k8s.KubeObject | None:
        """Return the owner as the server has it, or None when it surely does not exist."""
        # The key is the whole reference, so that one with a wrong name cannot make the owner look absent to correct
        # ones.
        meant = (node.namespace, owner["apiVersion"], owner["kind"], owner["name"], owner["uid"])
        if meant in self._absent:
            return None
        resource = self._kinds.current.by_kind(owner["apiVersion"], owner["kind"])
        if (
            resource is None
            and (owner["apiVersion"].rpartition("/")[0], owner["kind"], owner["name"], owner["uid"]) in self._absent
        ):
            return None
        if resource is None:
            # An unknown kind proves nothing: its API may be down, or not installed yet.
            raise status.ApiError(
                404, "NotFound", f"no matches for kind {owner['kind']!r} in version {owner['apiVersion']!r}"
            )
        if resource.namespaced and not node.namespace:
            log.warning(
                "Cluster-scoped object refers to a namespaced owner",
                name=node.name,
                owner=f"{owner['kind']}/{owner['name']}",
            )
            return {"metadata": {"uid": owner["uid"]}}  # an invalid reference must never cause a deletion
        namespace = node.namespace if resource.namespaced else ""
        found = await get_if_present(self._client, resource.carrying(k8s.KubeObject), namespace, owner["name"])
        if found is None or meta.uid(found) != owner["uid"]:
            self._note_absent(meant)
            return None
        return found

    async def _delete(self, node: graph.Node, live: k8s.KubeObject, policy: str) -> None:
        log.v(
            2, "Deleting item", kind=node.resource.kind, item=f"{node.namespace}/{node.name}", propagationPolicy=policy
        )
        with ignoring_not_found():
            await self._client.delete(
                node.resource,
                node.namespace,
                node.name,
                uid=node.uid,
                resource_version=meta.resource_version(live),
                propagation_policy=policy,
            )

    async def _patch(self, node: graph.Node, live: k8s.KubeObject, changes: Mapping[str, object]) -> None:
        """Patch the metadata, provided that the object is still at the version of `live`."""
        metadata = {"uid": node.uid, "resourceVersion": meta.resource_version(live), **changes}
        with ignoring_not_found():
            await self._client.patch(node.resource, node.namespace, node.name, {"metadata": metadata}, PatchType.MERGE)

    async def _drop_references(self, node: graph.Node, live: k8s.KubeObject, uids: list[str]) -> None:
        kept = [o for o in meta.owner_references(live) if o["uid"] not in uids]
        await self._patch(node, live, {"ownerReferences": kept or None})

    async def _unblock(self, node: graph.Node, live: k8s.KubeObject) -> None:
        unblocked = [{**o, "blockOwnerDeletion": False} for o in meta.owner_references(live)]
        await self._patch(node, live, {"ownerReferences": unblocked})
        raise status.conflict(node.resource.group_resource, node.name)  # The retry checks the new version.

    async def _continue_foreground(self, node: graph.Node, live: k8s.KubeObject) -> None:
        blocking = self._graph.blocking(node.uid)
        if not blocking:
            await self._remove_finalizer(node, live, meta.DELETE_DEPENDENTS)
            return
        for dependent in blocking:
            if not dependent.foreground:
                self._controller.enqueue_key(dependent.uid)

    async def _orphan_dependents(self, node: graph.Node, live: k8s.KubeObject) -> None:
        for dependent in self._graph.dependents(node.uid):
            found = await get_if_present(self._client, dependent.resource, dependent.namespace, dependent.name)
            if found is not None and meta.uid(found) == dependent.uid:
                await self._drop_references(dependent, found, [node.uid])
        await self._remove_finalizer(node, live, meta.ORPHAN_DEPENDENTS)

    async def _remove_finalizer(self, node: graph.Node, live: k8s.KubeObject, finalizer: str) -> None:
        kept = [f for f in meta.finalizers(live) if f != finalizer]
        await self._patch(node, live, {"finalizers": kept or None})


def _propagation_policy(obj: k8s.KubeObject) -> str:
    if meta.ORPHAN_DEPENDENTS in meta.finalizers(obj):
        return "Orphan"
    return "Foreground" if meta.DELETE_DEPENDENTS in meta.finalizers(obj) else "Background"
