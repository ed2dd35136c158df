"""Writes a node's registration, status and lease to the API server.

The caller decides when to write them, and supplies the facts.
"""

from collections.abc import Callable
from typing import cast

from kubette.api.caveats import Reason
from kubette.apimachinery import k8s, timestamps
from kubette.apimachinery import status as api_status
from kubette.apimachinery.status import ApiError
from kubette.client import resources
from kubette.client.rest import FAILURES, Client, PatchType
from kubette.client.transport import TransportError
from kubette.component_base import logs
from kubette.component_base.cli.flags import format_duration
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.decisions import cgroup_v1
from kubette.kubelet.node import node_status
from kubette.kubelet.pods.recorder import NORMAL, WARNING, EventRecorder
from kubette.kubelet.status.status_patch import normalized
from kubette.stdx import control_groups
from kubette.stdx.clock import Clock
from kubette.stdx.mappings import get_in

log = logs.logger(__name__)


LEASE_NAMESPACE = "kube-node-lease"
REGISTER_RETRY_S_MAX = 7.0


class NodeReporter:
    def __init__(self, config: Config, client: Client, recorder: EventRecorder, clock: Clock) -> None:
        self._config = config
        self._client = client
        self._recorder = recorder
        self._clock = clock
        self.lease_period_s = config.lease_duration_s * 0.25
        # A heartbeat to a dead server must end in time for another try before the lease expires.
        self._timeout = format_duration(min(config.status_update_s, config.lease_duration_s))
        self._reported_at = float("-inf")
        self._told: dict[str, str] = {}
        self._has_told_reboot = False
        self._lease: k8s.Lease | None = None

    async def register(
        self, facts: Callable[[], node_status.Facts], refused: Callable[[], None] = lambda: None
    ) -> None:
        """Register the node, and retry until that succeeds. `refused` is called each time the API server refuses."""
        delay_s = 0.1
        while True:
            node = node_status.initial_node(
                facts(), self._config.node_labels, self._config.taints, None, self._clock.wall()
            )
            log.info("Attempting to register node", node=self._config.node_name)
            try:
                await self._client.create(resources.NODES, "", node)
                self._reported_at = self._clock.monotonic()
                # Upstream's node is not ready yet when it registers, so every new node records NodeReady.
                self._told["Ready"] = "False"
                log.info("Successfully registered node", node=self._config.node_name)
                return
            except ApiError as error:
                # A kubelet that may not create its Node may still have one.
                if api_status.is_already_exists(error) or error.code == 403:
                    if await self._reconcile(node):
                        return
                else:
                    log.error("Unable to register node with API server", err=error, node=self._config.node_name)
                    refused()
            except TransportError as error:
                log.error("Unable to register node with API server", err=error, node=self._config.node_name)
            if await self._client.back_off(delay_s):
                delay_s = min(2 * delay_s, REGISTER_RETRY_S_MAX)

    async def _reconcile(self, wanted: k8s.Node) -> bool:
        """Give an existing node the labels and annotations of this configuration, and return whether that worked."""
        try:
            node = await self._client.get(resources.NODES, "", self._config.node_name)
            metadata: k8s.ObjectMeta = {}
            for field in ("labels", "annotations"):
                shown = get_in(node, "metadata", field) or {}
                missing = {k: v for k, v in wanted["metadata"][field].items() if shown.get(k) != v}
                if missing:
                    metadata[field] = missing
            if metadata:
                await self._client.patch(resources.NODES, "", self._config.node_name, {"metadata": metadata})
            log.info("Node was previously registered", node=self._config.node_name)
            return True
        except FAILURES as error:
            message = "Unable to register node with API server, error getting existing node"
            log.error(message, err=error, node=self._config.node_name)
            return False

    async def report(self, facts: node_status.Facts, shown: k8s.Node | None) -> None:
        """Patch the node's status if it changed or is due. `shown` is the cached node. Raises the client's errors."""
        now = self._clock.monotonic()
        if shown is None:
            shown = await self._client.get(resources.NODES, "", self._config.node_name, timeout=self._timeout)
        old = shown.get("status") or {}
        new = node_status.compute_status(facts, old, self._clock.wall())
        self._tell_reboot(old, new["nodeInfo"]["bootID"])
        self._tell_cgroup_v1(old, facts.release)
        own = cast(k8s.NodeStatus, {name: old.get(name) for name in new})
        changed = normalized(node_status.without_heartbeats(own)) != normalized(node_status.without_heartbeats(new))
        if not changed and now - self._reported_at < self._config.status_report_s:
            return
        patch = {"status": node_status.status_patch(old, new)}
        await self._client.patch(
            resources.NODES, "", self._config.node_name, patch, PatchType.STRATEGIC, "status", timeout=self._timeout
        )
        self._reported_at = now
        self._tell(old.get("conditions") or [], new["conditions"])

    def _tell_reboot(self, old: k8s.NodeStatus, boot_id: str) -> None:
        before = get_in(old, "nodeInfo", "bootID")
        if before and before != boot_id and not self._has_told_reboot:
            self._has_told_reboot = True
            self._recorder.node(
                WARNING, "Rebooted", f"Node {self._config.node_name} has been rebooted, boot id: {boot_id}"
            )

    def _tell_cgroup_v1(self, old: k8s.NodeStatus, release: tuple[int, int]) -> None:
        earlier_version = get_in(old, "nodeInfo", "kubeletVersion") or ""
        if not cgroup_v1.needs_caveat(self._config.raw.get("failCgroupV1"), release, earlier_version):
            return
        if control_groups.is_v1():
            self._recorder.node_caveat(Reason.CGROUP_V1, cgroup_v1.CAVEAT)

    def _tell(self, old: list[k8s.NodeCondition], new: list[k8s.NodeCondition]) -> None:
        """Record an event for each condition that has changed. A new kubelet also records the pressure conditions."""
        for condition in old:
            # Otherwise the cached node is not trusted, because it may lag behind our own last report.
            is_inherited = condition["type"] == "Ready" and "Ready" not in self._told
            if is_inherited or condition["status"] == "Unknown":
                self._told[condition["type"]] = condition["status"]
        for condition in new:
            reason = node_status.EVENT_REASONS.get((condition["type"], condition["status"]))
            if reason and self._told.get(condition["type"]) != condition["status"]:
                self._told[condition["type"]] = condition["status"]
                self._recorder.node(NORMAL, reason, f"Node {self._config.node_name} status is now: {reason}")

    async def renew_lease(self) -> None:
        """Renew the node's lease. After any error of the client, which is passed on, the lease is read anew."""
        lease = self._lease
        self._lease = None
        self._lease = await self._renew(lease)

    async def _renew(self, lease: k8s.Lease | None) -> k8s.Lease:
        name = self._config.node_name
        spec: k8s.LeaseSpec = {
            "holderIdentity": name,
            "leaseDurationSeconds": self._config.lease_duration_s,
            "renewTime": timestamps.format_micro_time(self._clock.wall()),
        }
        if lease is None:
            try:
                lease = await self._client.get(resources.LEASES, LEASE_NAMESPACE, name, timeout=self._timeout)
            except ApiError as error:
                if not api_status.is_not_found(error):
                    raise
                metadata: k8s.ObjectMeta = {
                    "name": name,
                    "namespace": LEASE_NAMESPACE,
                    "ownerReferences": [await self._owner()],
                }
                return await self._client.create(
                    resources.LEASES, LEASE_NAMESPACE, {"metadata": metadata, "spec": spec}, timeout=self._timeout
                )
        if not lease["metadata"].get("ownerReferences"):
            lease = {**lease, "metadata": {**lease["metadata"], "ownerReferences": [await self._owner()]}}
        return await self._client.update(
            resources.LEASES, {**lease, "spec": lease["spec"] | spec}, timeout=self._timeout
        )

    async def _owner(self) -> k8s.OwnerReference:
        """Return the lease's owner reference. A missing node gets no lease, because that would never be deleted."""
        name = self._config.node_name
        try:
            node = await self._client.get(resources.NODES, "", name)
        except FAILURES as error:
            log.error("Failed to get node when trying to set owner ref to the node lease", err=error, node=name)
            raise
        return {"apiVersion": "v1", "kind": "Node", "name": name, "uid": node["metadata"]["uid"]}
