"""Monitors the health of nodes. It reconciles each node when it changes, and once per monitor period.

Time that the cluster's clock skips while a node is silent counts towards its grace period, and towards its pods'
tolerations as well: its taint is dated back by as much. So one step of five minutes evicts from a node that was lost
just before it.

A zone's rate follows the cluster's clock only as far as every node has been judged: each has either reported since, or
counts as silent. Otherwise the nodes that are noticed first would use up the skipped time, although the others may put
the zone into a state in which nothing is evicted.
"""

import asyncio

from kubette.apimachinery import k8s, meta, timestamps
from kubette.client import events, resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler
from kubette.client.rest import PatchType
from kubette.client.store import by_node
from kubette.component_base import logs
from kubette.component_base.monitoring.metrics import exponential
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.absence import ignoring_not_found
from kubette.kube_controller_manager.context import Context
from kubette.kube_controller_manager.node_lifecycle import plan
from kubette.kube_controller_manager.own_writes import OwnWrites
from kubette.stdx import cluster_time, derived
from kubette.stdx.tasks import Scope

LEASE_NAMESPACE = "kube-node-lease"

log = logs.logger(__name__)


class NodeLifecycleController:
    def __init__(self, context: Context) -> None:
        self._options = context.options
        self._client = context.client_of("node-controller")
        self._recorder = context.recorder("node-controller", self._client)
        self._clock = context.clock
        self._nodes = context.informer(resources.NODES)
        self._leases = context.informer(resources.LEASES, namespace=LEASE_NAMESPACE)
        self._pods = context.informer(resources.PODS, {"node": by_node})
        self._health: dict[str, plan.Health] = {}
        self._seen: set[str] = set()
        self._cleared: set[str] = set()  # nodes that have lost the NoExecute taints of an earlier controller manager
        self._own_writes = OwnWrites()
        self._fell_silent: set[str] = set()  # nodes that were ready until then, and whose pods are still to be marked
        self._stopped: set[str] = set()  # nodes whose eviction is withheld, and that were told so
        self._zone_states: dict[str, plan.ZoneState] = {}
        self._limiters: dict[str, plan.Limiter] = {}
        self._all_full = False
        self._unseen: set[str] = set()  # the nodes that this period's round has not checked yet
        self._round_began = self._round_lead_s = 0.0
        self._judged_lead_s = cluster_time.lead_s()  # No node is in doubt about the time up to this lead.
        self._waiting: dict[str, float] = {}  # the clock's lead when a node began to wait for its turn
        self._rounds = context.registry.histogram(
            "node_collector_update_all_nodes_health_duration_seconds",
            "Seconds that one pass over the heartbeats of all nodes took.",
            buckets=exponential(0.01, 4, 8),
        )
        self._zone_health = context.registry.gauge(
            "node_collector_zone_health", "The share of each zone's nodes that are ready, from 0 to 100.", ("zone",)
        )
        self._zone_size = context.registry.gauge(
            "node_collector_zone_size", "The number of registered nodes in each zone.", ("zone",)
        )
        self._unhealthy = context.registry.gauge(
            "node_collector_unhealthy_nodes_in_zone", "The number of nodes that are not ready in each zone.", ("zone",)
        )
        self._evictions = context.registry.counter(
            "node_collector_evictions_total",
            "[STABLE] The number of nodes that were tainted for eviction in each zone.",
            ("zone",),
        )
        self._rates = plan.Rates(
            self._options.node_eviction_rate,
            self._options.secondary_node_eviction_rate,
            self._options.large_cluster_size_threshold,
        )
        self._controller = context.controller(
            "node_lifecycle_controller", self.reconcile, (self._nodes, self._leases, self._pods), workers=8
        )
        self._arrivals = context.controller(
            "node_lifecycle_controller_pods", self._reconcile_arrival, (self._nodes, self._pods), workers=4
        )
        self._pods.add_handler(Handler(self._pod_added, self._pod_updated))
        self._nodes.add_handler(Handler(self._added, lambda _, new: self._controller.enqueue(new), self._deleted))
        self._leases.add_handler(Handler(on_update=lambda _, new: self._renewed(new)))
        derived.register(self._forget_derived)

    def _forget_derived(self) -> None:
        self._waiting.clear()
        for limiter in self._limiters.values():
            limiter.ready_at = float("-inf")

    def _renewed(self, lease: k8s.Lease) -> None:
        """Note the heartbeat at once. In the next round, one from before a clock step would pass for a later one."""
        node = self._nodes.get(meta.name(lease))
        if node is not None:
            self._observe(node)

    def _added(self, node: k8s.Node) -> None:
        name = meta.name(node)
        message = f"Node {name} event: Registered Node {name} in Controller"
        self._recorder.event(_reference(node), events.NORMAL, "RegisteredNode", message)
        self._controller.enqueue(node)

    def _deleted(self, node: k8s.Node) -> None:
        name = meta.name(node)
        self._health.pop(name, None)
        self._seen.discard(name)
        self._cleared.discard(name)
        self._waiting.pop(name, None)
        self._own_writes.forget(name)
        self._fell_silent.discard(name)
        self._stopped.discard(name)
        self._recorder.event(
            _reference(node), events.NORMAL, "RemovingNode", f"Node {name} event: Removing Node {name} from Controller"
        )

    async def run(self) -> None:
        async with Scope() as scope:
            scope.start(self._monitor(), "node monitor")
            scope.start(self._controller.run(), "node lifecycle")
            scope.start(self._arrivals.run(), "pods that arrive on nodes")
            await scope.wait()

    async def _monitor(self) -> None:
        """Check the zones as a whole, and then each node, once per period."""
        await self._nodes.wait_synced()
        while True:
            previous_round = self._round_began
            self._round_began = self._clock.monotonic()
            self._round_lead_s = cluster_time.lead_s()
            was_all_full = self._all_full
            self._update_zones()  # A new rate begins before the time that this round has settled.
            heard = [node for node in self._nodes.list() if not self._is_silent(node)]
            leads_s = [self._health[meta.name(node)].lead_s for node in heard]
            self._judged_lead_s = min(leads_s, default=self._round_lead_s)
            if was_all_full and not self._all_full:
                self._restart_grace_periods(cut_off_at=previous_round)
            self._unseen = {meta.name(node) for node in self._nodes.list()}
            for node in self._nodes.list():
                self._controller.enqueue(node)
            await asyncio.sleep(self._options.node_monitor_period)

    def _update_zones(self) -> None:
        zones: dict[str, list[bool]] = {}
        for node in self._nodes.list():
            if plan.EXCLUDE_DISRUPTION_LABEL in meta.labels(node):
                continue
            # A node that has just gone silent already counts as not ready. Otherwise the node that pushes its zone over
            # the threshold would still be evicted.
            zones.setdefault(plan.zone_of(node), []).append(
                plan.ready_status(node) == "True" and not self._is_silent(node)
            )
        states = {zone: plan.zone_state(ready, self._options.unhealthy_zone_threshold) for zone, ready in zones.items()}
        for zone, state in states.items():
            if self._zone_states.get(zone, plan.ZoneState.NORMAL) != state:
                log.info("Controller detected that zone is now in new state", zone=zone, newState=state.value)
        # A cluster in which no node was ever ready is starting, not cut off; but then nothing runs that could be
        # evicted either.
        self._all_full = bool(states) and all(s is plan.ZoneState.FULL for s in states.values())
        for zone in self._zone_states.keys() - states.keys():
            self._zone_health.set(100, zone)
            self._zone_size.set(0, zone)
            self._unhealthy.set(0, zone)
        self._zone_states = states
        for zone, ready in zones.items():
            limiter = self._limiters.setdefault(zone, plan.Limiter(self._rates.normal))
            limiter.change_rate(self._rates.of(states[zone], len(ready), self._all_full), self._judged_now())
            self._zone_health.set(100 * sum(ready) / len(ready), zone)
            self._zone_size.set(len(ready), zone)
            self._unhealthy.set(ready.count(False), zone)
            self._evictions.inc(zone, by=0)

    def _judged_now(self) -> float:
        return self._clock.monotonic() + self._judged_lead_s

    def _restart_grace_periods(self, cut_off_at: float) -> None:
        """Give each node a full grace period to report again, after the whole cluster was cut off."""
        for health in self._health.values():
            # A node that has reported since then was back, so a later step of the clock still counts as its silence.
            if health.probed_at <= cut_off_at:
                health.lead_s = cluster_time.lead_s()
            health.probed_at = self._clock.monotonic()

    async def reconcile(self, name: str) -> Result:
        result = await self._update_health(name)
        if name in self._unseen:
            self._unseen.remove(name)
            if not self._unseen:
                self._rounds.observe(self._clock.monotonic() - self._round_began)
        return result

    async def _update_health(self, name: str) -> Result:
        node = self._nodes.get(name)
        if node is None or self._own_writes.is_stale(node):
            return DONE
        wall = self._clock.wall()
        if self._is_silent(node):
            if plan.ready_status(node) == "True":
                self._fell_silent.add(name)
            elif meta.condition(node, "Ready") is None:
                self._seen.add(name)  # As upstream, the pods of a node that never reported stay as they are.
            node = await self._mark_unknown(node, wall)
        await self._note_transition(node)
        if labels := plan.stale_beta_labels(node):
            node = await self._client.patch(resources.NODES, "", name, {"metadata": {"labels": labels}})
        return await self._taint(node)

    def _is_silent(self, node: k8s.Node) -> bool:
        """Return whether the node's grace period was over when this round began. Its zone is judged at that moment."""
        health = self._observe(node)
        options = self._options
        graces = options.node_monitor_grace_period, options.node_startup_grace_period
        return plan.is_silent(node, health, *graces, self._round_began, self._skipped_s(health))

    def _observe(self, node: k8s.Node) -> plan.Health:
        name = meta.name(node)
        lease = self._leases.get(f"{LEASE_NAMESPACE}/{name}")
        self._health[name] = plan.observe(
            self._health.get(name), node, lease, self._clock.monotonic(), self._clock.wall(), cluster_time.lead_s()
        )
        return self._health[name]

    def _skipped_s(self, health: plan.Health) -> float:
        """Return the time that the cluster's clock has skipped since the last heartbeat, once the next is overdue."""
        has_missed_heartbeat = self._round_began - health.probed_at > cluster_time.SILENCE_S_MIN
        return max(0.0, self._round_lead_s - health.lead_s) if has_missed_heartbeat else 0.0

    async def _mark_unknown(self, node: k8s.Node, wall: float) -> k8s.Node:
        if meta.condition(node, "Ready") is not None and plan.ready_status(node) == "Unknown":
            return node
        conditions = plan.silent_conditions(node, wall)
        log.info("Node was silent for its grace period, its conditions became Unknown", node=meta.name(node))
        marked = await self._client.update(
            resources.NODES, objects.with_status(node, {**objects.status(node), "conditions": conditions}), "status"
        )
        self._own_writes.note(marked)
        return marked

    async def _note_transition(self, node: k8s.Node) -> None:
        """Mark the pods of a silent node as not ready. A kubelet that reports NotReady still reports its own pods."""
        name = meta.name(node)
        ready = plan.ready_status(node)
        if ready == "True":
            self._stopped.discard(name)
        elif name in self._fell_silent:
            self._recorder.event(
                _reference(node), events.NORMAL, "NodeNotReady", f"Node {name} status is now: NodeNotReady"
            )
            await self._mark_pods_not_ready(name)
        elif name not in self._seen and ready == "Unknown" and meta.condition(node, "Ready") is not None:
            # An earlier controller manager may have ended between marking the node and marking its pods.
            await self._mark_pods_not_ready(name)
        self._fell_silent.discard(name)
        self._seen.add(name)

    async def _mark_pods_not_ready(self, name: str) -> None:
        for pod in self._pods.store.by_index("node", name):
            await self._mark_not_ready(pod)

    def _pod_added(self, pod: k8s.Pod) -> None:
        if objects.spec(pod).get("nodeName") and _may_be_ready(pod):
            self._arrivals.enqueue(pod)

    def _pod_updated(self, old: k8s.Pod, new: k8s.Pod) -> None:
        if not objects.spec(old).get("nodeName"):
            self._pod_added(new)

    async def _reconcile_arrival(self, key: str) -> Result:
        """Mark a pod that was first seen on a node which the controller already knows not to be ready."""
        pod = self._pods.get(key)
        if pod is None:
            return DONE
        node = self._nodes.get(objects.spec(pod).get("nodeName") or "")
        if node is None or meta.name(node) not in self._seen or meta.condition(node, "Ready") is None:
            return DONE
        if plan.ready_status(node) != "True":
            await self._mark_not_ready(pod)
        return DONE

    async def _mark_not_ready(self, pod: k8s.Pod) -> None:
        if not _may_be_ready(pod):
            return
        stamp = timestamps.format_time(self._clock.wall())
        # A patch cannot conflict with another writer, which would leave the pod ready on a lost node.
        patch = {"status": {"conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": stamp}]}}
        with ignoring_not_found():
            await self._client.patch(
                resources.PODS, meta.namespace(pod), meta.name(pod), patch, PatchType.STRATEGIC, "status"
            )
            subject = {**pod, "apiVersion": "v1", "kind": "Pod"}
            self._recorder.event(subject, events.WARNING, "NodeNotReady", "Node is not ready")

    def _note_stopped(self, node: k8s.Node, zone: str) -> None:
        """Report once per outage why a node's pods are not evicted. Upstream only logs this."""
        name = meta.name(node)
        if name in self._stopped:
            return
        self._stopped.add(name)
        state = self._zone_states.get(zone, plan.ZoneState.INITIAL)
        message = (
            f"Node {name} event: its pods are not evicted while its zone is in state {state.value}: too many of its "
            "nodes are not ready"
        )
        self._recorder.event(_reference(node), events.WARNING, "NodeEvictionStopped", message)

    async def _taint(self, node: k8s.Node) -> Result:
        name = meta.name(node)
        wanted = None if self._all_full else plan.no_execute_key(node)
        is_tainted = any(plan.has_no_execute(node, key) for key in (plan.NOT_READY, plan.UNREACHABLE))
        if is_tainted and name not in self._cleared:
            # As upstream, a new controller manager takes the taint off. The node then waits for its turn again.
            wanted = None
        wait_s = 0.0
        age_s = self._skipped_s(self._observe(node))
        if wanted is not None and not is_tainted:
            # The zone's rate limits only the first taint. Swapping one taint for the other evicts no further pods.
            wait_s, age_s = self._take_turn(node, age_s)
            wanted = None if wait_s else wanted
        if not wait_s:
            self._waiting.pop(name, None)
        added_at = self._clock.wall() - age_s
        taints = plan.with_taints(node, plan.no_schedule_keys(node), wanted, added_at)
        if taints is not None:
            # A merge patch replaces the whole list, so it is guarded by the resourceVersion that we decided on.
            patch = {"metadata": {"resourceVersion": meta.resource_version(node)}, "spec": {"taints": taints}}
            self._own_writes.note(await self._client.patch(resources.NODES, "", name, patch, PatchType.MERGE))
        self._cleared.add(name)
        return Result(wait_s or None)

    def _take_turn(self, node: k8s.Node, skipped_s: float) -> tuple[float, float]:
        """Return how long a node must still wait for its NoExecute taint, and by how much its taints are dated back."""
        zone = plan.zone_of(node)
        limiter = self._limiters.setdefault(zone, plan.Limiter(self._rates.normal))
        if limiter.rate <= 0:
            self._note_stopped(node, zone)
        lead_s = cluster_time.lead_s()
        skipped_in_line_s = lead_s - self._waiting.setdefault(meta.name(node), lead_s)
        wait_s = limiter.wait_s(self._judged_now())
        self._evictions.inc(zone, by=0 if wait_s else 1)
        if wait_s:
            return wait_s, skipped_s
        now = self._clock.monotonic() + lead_s
        return 0.0, now - limiter.take(now - max(skipped_s, skipped_in_line_s))


def _may_be_ready(pod: k8s.Pod) -> bool:
    ready = meta.condition(pod, "Ready")
    return ready is not None and ready.get("status") != "False"


def _reference(node: k8s.Node) -> k8s.ObjectReference:
    return {"kind": "Node", "name": meta.name(node), "uid": meta.uid(node), "apiVersion": "v1"}
