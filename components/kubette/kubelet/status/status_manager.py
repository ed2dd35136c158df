"""Writes pod statuses to the API server, and deletes the pods that have terminated (kubelet/status).

The newest status of each pod is kept here, by the pod's own uid; a static pod's goes to its mirror. Writes are ordered
per pod, repeated until the server has them, and merged: only the newest is sent. A pod that has ended completely is
deleted from the API, once and with its uid as precondition.
"""

import asyncio
from collections.abc import Callable

from kubette.apimachinery import k8s, meta
from kubette.apimachinery import status as api_status
from kubette.apimachinery.status import ApiError
from kubette.client import resources
from kubette.client.rest import Client, PatchType
from kubette.client.transport import TransportError
from kubette.component_base import logs
from kubette.component_base.monitoring.metrics import Counter
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.pods.pod_manager import PodManager
from kubette.kubelet.status import status_patch
from kubette.kubelet.status.container_statuses import Group
from kubette.stdx import derived
from kubette.stdx.clock import Clock
from kubette.stdx.mappings import get_in

log = logs.logger(__name__)


RETRY_S = 1.0
RECONCILE_S = 10.0  # upstream's syncPeriod of the status manager
# A node is not ready when it joins, so its first pods get marked. A cluster's start must not wait for the next period.
_EAGER_FOR_S = 60.0
CONCURRENT_WRITES = 8
LAST_WRITES_S = 3.0
_CONTAINER_TYPES = {Group.INIT: "init_container", Group.REGULAR: "container", Group.EPHEMERAL: "ephemeral_container"}


class StatusManager:
    """Sends the pods' statuses. `may_delete(uid)` returns whether nothing of a pod is left on the node."""

    def __init__(
        self,
        client: Client | None,
        pods: PodManager,
        clock: Clock,
        may_delete: Callable[[str], bool],
        terminations: Counter | None = None,
    ) -> None:
        self._client = client
        self._pods = pods
        self._clock = clock
        self._started_at = clock.monotonic()
        self._may_delete = may_delete
        self._terminations = terminations
        self._statuses: dict[str, k8s.PodStatus] = {}
        # This is an ordered set. The pod that has waited longest is written first.
        self._dirty: dict[str, None] = {}
        self._busy: set[str] = set()
        self._reconciled_at = derived.Dict[str, float]()
        self._wake = asyncio.Event()
        self._written = asyncio.Event()
        self._written.set()

    def get(self, uid: str) -> k8s.PodStatus | None:
        """Return the pod's newest status, even if it has not been written yet."""
        return self._statuses.get(uid)

    def set(self, pod: k8s.Pod, status: k8s.PodStatus) -> None:
        """Store the pod's current status, and queue it for writing if it has changed."""
        uid = pod_spec.uid(pod)
        if self._statuses.get(uid) == status:
            return
        self._count_terminations(self._statuses.get(uid) or pod.get("status") or {}, status)
        self._statuses[uid] = status
        self.mark(uid)

    def _count_terminations(self, old: k8s.PodStatus, new: k8s.PodStatus) -> None:
        if self._terminations is None:
            return
        for group, container_type in _CONTAINER_TYPES.items():
            counted = {one["name"] for one in group.entries(old) if get_in(one, "state", "terminated")}
            for entry in group.entries(new):
                ended = get_in(entry, "state", "terminated")
                if ended and entry["name"] not in counted:
                    self._terminations.inc(container_type, str(ended.get("exitCode", 0)), ended.get("reason", ""))

    def mark(self, uid: str) -> None:
        """Queue the pod, so that its status is compared with the server's again."""
        self._dirty[uid] = None
        self._wake.set()
        if self._client is not None:
            self._written.clear()

    def forget(self, uid: str) -> None:
        """Drop the status of a pod that was deleted from the API server."""
        for table in (self._statuses, self._dirty, self._reconciled_at):
            table.pop(uid, None)

    def observed(self, shown: k8s.Pod, uid: str) -> None:
        """Write the status again if the server shows another one, for example after a restore from a backup."""
        known = self._statuses.get(uid)
        if known is None or uid in self._dirty:
            return
        if pod_spec.is_deleted(shown) and self._may_delete(uid):
            # Also during a write: that one may have begun before the pod was deleted.
            self.mark(uid)
            return
        now = self._clock.monotonic()
        last = self._reconciled_at.get(uid, -RECONCILE_S)
        if last <= now and status_patch.status_patch(shown.get("status") or {}, known):
            # Rewrite at most once in ten seconds, or a server that drops a field would make us write for ever. A change
            # that comes sooner, or during a write, is postponed and not dropped, because no later event may repeat it.
            due = max(last + RECONCILE_S, now + self._reconcile_delay_s(shown, uid, now))
            self._reconciled_at[uid] = due
            asyncio.get_running_loop().call_later(due - now, self.mark, uid)

    def _reconcile_delay_s(self, shown: k8s.Pod, uid: str, now: float) -> float:
        """Upstream looks once in each period. So even a brief loss of a node takes its pods out of their Services."""
        if uid in self._busy:
            return RETRY_S
        age_s = now - self._started_at
        is_marked_unready = meta.is_condition_true(shown, "ContainersReady") and not meta.is_condition_true(
            shown, "Ready"
        )
        return RECONCILE_S - age_s % RECONCILE_S if is_marked_unready and age_s > _EAGER_FOR_S else 0.0

    async def wait_written(self) -> None:
        """Wait for a limited time until all statuses are written."""
        try:
            async with asyncio.timeout(LAST_WRITES_S):
                await self._written.wait()
        except TimeoutError:
            log.warning("Not all pod statuses were written")

    async def run(self) -> None:
        """Write statuses until cancelled."""
        if self._client is None:
            return
        while True:
            if not self._dirty:
                self._written.set()
                self._wake.clear()
                await self._wake.wait()
            batch = list(self._dirty)[:CONCURRENT_WRITES]
            # A pod leaves the set before its write, so that a change during that write marks it again.
            for uid in batch:
                del self._dirty[uid]
            self._busy.update(batch)
            try:
                failed = await asyncio.gather(*(self._sync(uid) for uid in batch))
            finally:
                self._busy.difference_update(batch)
            if any(failed):
                await asyncio.sleep(RETRY_S)

    async def _sync(self, uid: str) -> bool:
        """Write one pod's status; returns whether it must be tried again (it is then marked)."""
        assert self._client is not None
        pod = self._pods.get(uid)
        status = self._statuses.get(uid)
        if status is None:
            return False
        target = self._pods.api_pod(pod) if pod is not None else None
        if target is None:
            # A static pod without its mirror: it is written when the mirror appears.
            return False
        namespace = pod_spec.namespace(target)
        name = pod_spec.name(target)
        target_uid = pod_spec.uid(target)
        try:
            patch = status_patch.status_patch(target.get("status") or {}, status)
            if patch is not None:
                # The UID keeps the status from reaching a later pod of the same name.
                body = {"metadata": {"uid": target_uid}, "status": patch}
                await self._client.patch(resources.PODS, namespace, name, body, PatchType.STRATEGIC, "status")
                log.v(
                    3, "Status for pod updated successfully", pod=f"{namespace}/{name}", phase=status.get("phase", "")
                )
            # The last status is written before the deletion, so that watchers see how the pod has ended.
            if pod_spec.is_deleted(target) and not pod_spec.is_mirror(target) and self._may_delete(uid):
                await self._client.delete(resources.PODS, namespace, name, grace_period_s=0, uid=target_uid)
                log.v(2, "Pod fully terminated and removed from etcd", pod=f"{namespace}/{name}")
        except ApiError as error:
            # The pod is gone or has been replaced, so its status no longer matters.
            if api_status.is_not_found(error) or (api_status.is_conflict(error) and "uid" in error.message.lower()):
                return False
            log.warning("Failed to update status for pod", pod=f"{namespace}/{name}", err=error)
        except TransportError as error:
            log.v(2, "Failed to update status for pod", pod=f"{namespace}/{name}", err=error)
        else:
            return False
        self._dirty[uid] = None
        return True
