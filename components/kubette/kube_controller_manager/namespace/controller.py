"""Empties terminating namespaces, whatever kinds of objects the server has, and finalizes them."""

import asyncio
import contextlib
from dataclasses import dataclass

from kubette.api import changes
from kubette.apimachinery import k8s, meta, status
from kubette.client import resources
from kubette.client.controller import DONE, Result
from kubette.client.discovery import discover
from kubette.client.informer import Handler
from kubette.client.resources import Discovered
from kubette.client.rest import FAILURES
from kubette.component_base import logs, version
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.absence import ignoring_not_found
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.kube_controller_manager.namespace import plan
from kubette.stdx import derived
from kubette.stdx.backoff import Backoff
from kubette.stdx.cluster_time import ClusterClock
from kubette.stdx.mappings import get_in

log = logs.logger(__name__)

PARALLEL_KINDS = 8
_BUILT_IN_METRICS_SERVICE = "metrics-api"
# Upstream's namespaceDeletionGracePeriod. Scripts rely on it: `kubectl delete -f` of a manifest that begins with its
# Namespace fails if the other objects are gone before kubectl gets to them.
GRACE_PERIOD_S = 5.0
RECHECK_S = 1.0  # upstream waits half the longest grace period; asking again early costs little in a small cluster
RECHECK_S_MAX = 15.0


@dataclass(slots=True)
class _Deletion:
    """The progress of one namespace's deletion. A later namespace of the same name has another `uid`."""

    uid: str
    begins_at: float
    attempts: int = 0


_SYNC_RETRIES = Backoff(base_s=0.005, cap_s=60.0)  # A deletion goes on soon after a broken API has been mended.


def _recheck_backoff(sync_period_s: float) -> Backoff:
    """Return the pauses between the attempts to empty a namespace. A period of zero turns upstream's resync off."""
    pause_s_max = RECHECK_S_MAX
    if sync_period_s > 0:
        resync_s = max(sync_period_s, GRACE_PERIOD_S)  # Upstream waits for the grace period after each resync too.
        pause_s_max = min(pause_s_max, resync_s)
    return Backoff(RECHECK_S, pause_s_max, factor=1.5)


class NamespaceController(QueueController):
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("namespace-controller")
        self._clock = context.clock
        self._deletes_pods_first = changes.ORDERED_NAMESPACE_DELETION.is_in(version.minor())
        self._namespaces = context.informer(resources.NAMESPACES)
        self._controller = context.controller(
            "namespace", self.reconcile, (self._namespaces,), context.options.concurrent_namespace_syncs, _SYNC_RETRIES
        )
        self._namespaces.add_handler(Handler(self._changed, lambda _, new: self._changed(new), self._changed))
        self._queue_clock = ClusterClock(context.clock)
        self._deletions = derived.Dict[str, _Deletion]()
        self._rechecks = _recheck_backoff(context.options.namespace_sync_period)

    def _changed(self, namespace: k8s.Namespace) -> None:
        if meta.is_being_deleted(namespace):
            self._controller.enqueue(namespace)

    async def reconcile(self, name: str) -> Result:
        namespace = self._namespaces.get(name)
        if namespace is None or not meta.is_being_deleted(namespace):
            self._deletions.pop(name, None)
            return DONE
        if plan.FINALIZER not in (objects.spec(namespace).get("finalizers") or []):
            return DONE
        now = self._queue_clock.monotonic()
        deletion = self._deletions.get(name)
        if deletion is None or deletion.uid != meta.uid(namespace):
            deletion = self._deletions[name] = _Deletion(meta.uid(namespace), now + GRACE_PERIOD_S)
        if now < deletion.begins_at:
            return Result(deletion.begins_at - now)
        remains = await self._empty(name)
        conditions = plan.conditions(objects.status(namespace).get("conditions") or [], remains, self._clock.wall())
        new_status = {**objects.status(namespace), "phase": "Terminating", "conditions": conditions}
        if new_status != objects.status(namespace):
            namespace = await self._client.update(
                resources.NAMESPACES, objects.with_status(namespace, new_status), "status"
            )
        if remains.nothing:
            kept = [f for f in objects.spec(namespace)["finalizers"] if f != plan.FINALIZER]
            await self._client.update(
                resources.NAMESPACES, {**namespace, "spec": {**objects.spec(namespace), "finalizers": kept}}, "finalize"
            )
            log.info("Namespace has been emptied", namespace=name)
            self._deletions.pop(name, None)
            return DONE
        deletion.attempts += 1
        return Result(self._rechecks.delay(deletion.attempts - 1))

    async def _empty(self, namespace: str) -> plan.Remains:
        remains = plan.Remains()
        try:
            found = await discover(self._client)
        except FAILURES as error:
            remains.discovery_failed = {"": str(error)}
            return remains
        remains.discovery_failed = await self._hindrances(found.failed)
        for group in plan.order(found.resources, self._deletes_pods_first):
            limit = asyncio.Semaphore(PARALLEL_KINDS)
            await asyncio.gather(*(self._empty_kind(limit, namespace, d, remains) for d in group))
            if remains.counts or remains.errors:
                break
        return remains

    async def _hindrances(self, failed: dict[str, str]) -> dict[str, str]:
        """Return the failed group-versions that hold up a deletion.

        A broken metrics-server does, as upstream. The built-in metrics API does not, because no user installed it.
        """
        others = plan.hindrances(failed)
        if others != failed:
            with contextlib.suppress(*FAILURES):
                registered = await self._client.get(resources.APISERVICES, "", "v1beta1.metrics.k8s.io")
                if get_in(registered, "spec", "service", "name") == _BUILT_IN_METRICS_SERVICE:
                    return others
        return failed

    async def _empty_kind(
        self, limit: asyncio.Semaphore, namespace: str, found: Discovered, remains: plan.Remains
    ) -> None:
        async with limit:
            try:
                await self._delete_all(namespace, found)
                left = await self._left(namespace, found)
            except FAILURES as error:
                if status.is_not_found(error) or (isinstance(error, status.ApiError) and error.code == 405):
                    return  # the kind vanished, or cannot be listed: nothing can be there
                remains.errors.append(f"{found.resource.group_resource}: {error}")
                return
            if left:
                remains.counts[f"{found.resource.resource}.{found.resource.group}"] = len(left)
                for obj in left:
                    for finalizer in meta.finalizers(obj):
                        remains.finalizers[finalizer] = remains.finalizers.get(finalizer, 0) + 1

    async def _delete_all(self, namespace: str, found: Discovered) -> None:
        if "deletecollection" in found.verbs:
            await self._client.delete_collection(found.resource, namespace, propagation_policy="Background")
            return
        for obj in await self._left(namespace, found):
            with ignoring_not_found():
                await self._client.delete(found.resource, namespace, meta.name(obj), propagation_policy="Background")

    async def _left(self, namespace: str, found: Discovered) -> list[k8s.KubeObject]:
        if "list" not in found.verbs:
            return []
        answer = await self._client.list(found.resource, namespace, metadata_only=True)
        return answer.get("items") or []
