"""Pure: the scheduler's picture of devices: classes, pools, claims, and what the claims hold."""

from collections import Counter, defaultdict
from collections.abc import Mapping

from kubette.api import device_claims, releases
from kubette.api.releases import Release
from kubette.apimachinery import k8s, meta, quantity
from kubette.apimachinery.objects import Kind
from kubette.kube_scheduler import node_info
from kubette.kube_scheduler.devices import pools
from kubette.kube_scheduler.devices.pools import DeviceId, Pool

IMPLICIT_RESOURCE_PREFIX = "deviceclass.resource.kubernetes.io/"
_SEVERAL_NODES = ""

PoolId = tuple[str, str]


class Inventory:
    """Tracks the devices and the claims that hold them.

    A claim holds its devices from the moment that the scheduler decides, before the API server knows of it.
    """

    def __init__(
        self,
        serves_extended_resources: bool = False,
        release: Release | None = None,
        has_fractional_steps: bool = False,
    ) -> None:
        self.has_fractional_steps = has_fractional_steps
        self.release = release or releases.latest()
        self.classes: dict[str, k8s.DeviceClass] = {}
        self.claims: dict[str, k8s.ResourceClaim] = {}
        self.assumed: dict[str, k8s.ResourceClaim] = {}  # Claims with an allocation that is being written, by uid.
        self.exclusive: Counter[DeviceId] = Counter()
        self.shares: Counter[DeviceId] = Counter()
        self.consumed: Counter[tuple[DeviceId, str]] = Counter()  # Billionths of each capacity.
        self._serves_extended_resources = serves_extended_resources
        self._held: dict[str, list[k8s.DeviceRequestAllocationResult]] = {}
        self._taint_rules: dict[str, k8s.DeviceTaintRule] = {}
        self._slices: defaultdict[PoolId, dict[str, k8s.ResourceSlice]] = defaultdict(dict)
        self._changed_pools: set[PoolId] = set()
        self._pools: dict[PoolId, Pool] = {}
        self._pools_by_node: defaultdict[str, dict[PoolId, Pool]] = defaultdict(dict)
        self._owned: defaultdict[str, set[str]] = defaultdict(set)  # The keys of claims, by their owner's uid.

    def update_class(self, device_class: k8s.DeviceClass, is_deleted: bool = False) -> None:
        _store(self.classes, device_class, is_deleted)

    def update_taint_rule(self, rule: k8s.DeviceTaintRule, is_deleted: bool = False) -> None:
        _store(self._taint_rules, rule, is_deleted)
        self._changed_pools.update(self._slices)

    def update_slice(self, resource_slice: k8s.ResourceSlice, is_deleted: bool = False) -> None:
        pool_id = (resource_slice["spec"]["driver"], resource_slice["spec"]["pool"]["name"])
        _store(self._slices[pool_id], resource_slice, is_deleted)
        self._changed_pools.add(pool_id)

    def update_claim(self, claim: k8s.ResourceClaim, is_deleted: bool = False) -> None:
        key = meta.key(claim)
        if old := self.claims.pop(key, None):
            self._hold(meta.uid(old), self.assumed.get(meta.uid(old)))
            if owner := meta.controller_of(old):
                self._owned[owner["uid"]].discard(key)
                if not self._owned[owner["uid"]]:
                    del self._owned[owner["uid"]]
        if is_deleted:
            return
        self.claims[key] = claim
        if owner := meta.controller_of(claim):
            self._owned[owner["uid"]].add(key)
        if device_claims.allocation(claim) is not None:
            self._hold(meta.uid(claim), claim)

    def owned_by(self, pod: k8s.Pod) -> list[k8s.ResourceClaim]:
        return [self.claims[key] for key in sorted(self._owned.get(meta.uid(pod), ()))]

    def assume(self, claim: k8s.ResourceClaim) -> None:
        self.assumed[meta.uid(claim)] = claim
        self._hold(meta.uid(claim), claim)

    def forget(self, claim: k8s.ResourceClaim) -> None:
        """Drop the claim's assumed allocation, so that it holds only the devices that the API server shows."""
        uid = meta.uid(claim)
        self.assumed.pop(uid, None)
        stored = self.claims.get(meta.key(claim))
        self._hold(uid, stored if stored and meta.uid(stored) == uid else None)

    def _hold(self, uid: str, claim: k8s.ResourceClaim | None) -> None:
        for result in self._held.pop(uid, ()):
            self._count(result, -1)
        # Admin access does not take a device from others.
        results = [one for one in device_claims.results(claim or {}) if not one.get("adminAccess")]
        if results:
            self._held[uid] = results
        for result in results:
            self._count(result, 1)

    def _count(self, result: k8s.DeviceRequestAllocationResult, sign: int) -> None:
        device = (result["driver"], result["pool"], result["device"])
        node_info.tally(self.shares if result.get("shareID") else self.exclusive, device, sign)
        for name, amount in (result.get("consumedCapacity") or {}).items():
            node_info.tally(self.consumed, (device, name), sign * quantity.parse(amount).nanos)

    def class_of_resource(self, resource: str) -> k8s.DeviceClass | None:
        """Return the class whose devices serve an extended resource. Of several classes, the newest wins."""
        if not self._serves_extended_resources:
            return None
        if resource.startswith(IMPLICIT_RESOURCE_PREFIX):
            return self.classes.get(resource.removeprefix(IMPLICIT_RESOURCE_PREFIX))
        serving = [one for one in self.classes.values() if one["spec"].get("extendedResourceName") == resource]
        return max(sorted(serving, key=meta.name), key=meta.creation_timestamp, default=None)

    def pools_of(self, node: str, labels: Mapping[str, str]) -> list[Pool]:
        """Return the pools that the node reaches, in the order in which they are tried."""
        while self._changed_pools:
            self._rebuild(self._changed_pools.pop())
        found = list(self._pools_by_node.get(node, {}).values())
        for pool in self._pools_by_node[_SEVERAL_NODES].values():
            is_reached = any(pools.reaches(placement, node, labels) for placement in pool.placements)
            if is_reached:
                found.append(pool)
        return sorted(found, key=lambda pool: (pool.needs_binding, pool.driver, pool.name))

    def _rebuild(self, pool_id: PoolId) -> None:
        if old := self._pools.pop(pool_id, None):
            del self._pools_by_node[_only_node(old)][pool_id]
        if not self._slices[pool_id]:
            del self._slices[pool_id]
            return
        pool = pools.build(self._slices[pool_id].values(), self._taint_rules.values())
        self._pools[pool_id] = pool
        self._pools_by_node[_only_node(pool)][pool_id] = pool


def _only_node(pool: Pool) -> str:
    names: set[str] = {placement.get("nodeName") or _SEVERAL_NODES for placement in pool.placements}
    return names.pop() if len(names) == 1 else _SEVERAL_NODES


def _store(objects: dict[str, Kind], changed: Kind, is_deleted: bool) -> None:
    if is_deleted:
        objects.pop(meta.name(changed), None)
    else:
        objects[meta.name(changed)] = changed
