"""Pure: finds devices for a pod's claims on one node (dynamic-resource-allocation's structured package).

The search is depth-first and backtracks. It tries requests in their order, the options of a request best first, and
devices in the order of their pools and slices, so it finds the same devices as upstream's.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from kubette.api import changes
from kubette.apimachinery import meta, quantity
from kubette.apimachinery.quantity import Quantity
from kubette.kube_scheduler.devices import capacity, pools
from kubette.kube_scheduler.devices.inventory import Inventory
from kubette.kube_scheduler.devices.pools import Device, Pool
from kubette.kube_scheduler.devices.requests import Option
from kubette.kube_scheduler.framework import SchedulingError
from kubette.kube_scheduler.node_info import NodeInfo
from kubette.stdx.mappings import get_in

DEVICES_MAX = 32  # For each claim.
# The search can take exponential time, and no other pod is scheduled meanwhile. This many steps take about a second.
STEPS_MAX = 200_000


class UnusablePool(SchedulingError):
    """A request asks for all devices of a node, and one of its pools cannot say which they are."""


@dataclass(frozen=True, slots=True)
class Pick:
    """A device for an option. `consumed` is empty unless the device can be shared."""

    option: Option
    device: Device
    consumed: dict[str, Quantity]


class Search:
    """One search on one node."""

    def __init__(self, inventory: Inventory, node: NodeInfo, requests: Sequence[Sequence[Option]]) -> None:
        self._inventory = inventory
        self._minor = inventory.release.minor
        self._admin_blocks_claims = not changes.ADMIN_ACCESS_BLOCKS_NO_CLAIM.is_in(inventory.release)
        self._node = node
        self._requests = requests
        self._pools = inventory.pools_of(node.name, node.labels)
        self._devices = list(self._reachable())
        self._picks: list[Pick] = []
        self._steps = 0

    def has_invalid_pool(self) -> bool:
        return any(pool.problem == pools.INVALID for pool in self._pools)

    def run(self) -> list[Pick] | None:
        """Pick the devices, or return None if the node cannot satisfy all requests. Raises SchedulingError."""
        self._check_size()
        return self._picks if self._satisfy(0) else None

    def _reachable(self) -> Iterator[Device]:
        name = self._node.name
        for pool in self._pools:
            if pool.problem:
                continue
            for device in pool.devices:
                if device.placement.get("nodeName") == name or pools.reaches(device.placement, name, self._node.labels):
                    yield device

    def _check_size(self) -> None:
        least: dict[str, int] = {}
        for options in self._requests:
            key = meta.key(options[0].claim)
            least[key] = least.get(key, 0) + min(map(self._count, options))
        for key, count in least.items():
            if count > DEVICES_MAX:
                raise SchedulingError(
                    f"claim {key}: number of requested devices {count} exceeds the claim limit of {DEVICES_MAX}"
                )

    def _count(self, option: Option) -> int:
        return len(self._all_devices(option)) if _wants_all(option) else option.spec.get("count", 1)

    def _all_devices(self, option: Option) -> list[Device]:
        for pool in self._pools:
            if pool.problem:
                raise UnusablePool(
                    f"{_described(option)}: asks for all devices, but resource pool {pool.driver}/{pool.name} is "
                    f"currently {pool.problem}"
                )
        selected = [device for device in self._devices if option.selects(device)]
        return [device for device in selected if self._consumption(option, device, ()) is not None]

    def _satisfy(self, index: int) -> bool:
        """Pick devices for the requests from `index` on."""
        if index == len(self._requests):
            return True
        for option in self._requests[index]:
            count = self._count(option)
            taken = sum(pick.option.claim is option.claim for pick in self._picks)
            if not count or taken + count > DEVICES_MAX:
                continue
            if self._pick_all(index, option) if _wants_all(option) else self._pick_some(index, option, count, 0):
                return True
        return False

    def _pick_all(self, index: int, option: Option) -> bool:
        before = len(self._picks)
        for device in self._all_devices(option):
            pick = self._try(option, device) if self._is_free(option, device) else None
            if pick is None:
                break
            if not self._meets_constraints(option, device):
                raise SchedulingError(
                    f"{_described(option)}: cannot add device {'/'.join(device.id)} because a claim constraint would "
                    "not be satisfied"
                )
            self._picks.append(pick)
        else:
            if self._satisfy(index + 1):
                return True
        del self._picks[before:]
        return False

    def _pick_some(self, index: int, option: Option, missing: int, start: int) -> bool:
        """Pick the `missing` devices of an option. Their order does not matter, so each is sought after the last."""
        if not missing:
            return self._satisfy(index + 1)
        for position in range(start, len(self._devices)):
            self._step()
            device = self._devices[position]
            if not self._is_free(option, device) or not option.selects(device):
                continue
            pick = self._try(option, device)
            if pick is None or not self._meets_constraints(option, device):
                continue
            self._picks.append(pick)
            if missing == 1 or self._could_be_enough(option, missing - 1, position + 1):
                if self._pick_some(index, option, missing - 1, position + 1):
                    return True
            self._picks.pop()
        return False

    def _could_be_enough(self, option: Option, missing: int, start: int) -> bool:
        """Return whether enough free devices match. Otherwise a request for one too many would try every subset."""
        for device in self._devices[start:]:
            missing -= self._is_free(option, device) and option.selects(device)
            if not missing:
                return True
        return False

    def _step(self) -> None:
        self._steps += 1
        if self._steps > STEPS_MAX:
            raise SchedulingError(f"node {self._node.name}: timed out trying to allocate devices")

    def _is_free(self, option: Option, device: Device) -> bool:
        is_admin = option.spec.get("adminAccess")
        if not is_admin and device.id in self._inventory.exclusive:
            return False
        if device.is_shareable:
            return True
        is_shared = device.id in self._inventory.shares
        if is_shared and not is_admin and changes.SHARES_PREVENT_EXCLUSIVE_USE.is_in(self._minor):
            return False
        for pick in self._picks:
            if pick.device is device:
                takes_it = self._admin_blocks_claims or not pick.option.spec.get("adminAccess")
                if pick.option.claim is option.claim or (takes_it and not is_admin):
                    return False
        return True

    def _consumes(self, option: Option) -> bool:
        return not (option.spec.get("adminAccess") and changes.ADMIN_ACCESS_CONSUMES_NOTHING.is_in(self._minor))

    def _try(self, option: Option, device: Device) -> Pick | None:
        if device.taints and not option.tolerates(device):
            return None
        if device.skipped_operations and not pools.can_skip_operations(self._node.node):
            return None
        if device.counters and self._consumes(option) and not self._has_counters(device):
            return None
        consumed = self._consumption(option, device, self._picks)
        return None if consumed is None else Pick(option, device, consumed)

    def _consumption(self, option: Option, device: Device, picks: Sequence[Pick]) -> dict[str, Quantity] | None:
        """Return the capacities that the option would consume, or None if the device has too little left of one."""
        if not device.is_shareable and "capacity" not in option.spec:
            return {}
        capacities = device.spec.get("capacity") or {}
        requested = get_in(option.spec, "capacity", "requests") or {}
        if changes.CAPACITY_NAMES_ARE_QUALIFIED.is_in(self._minor):
            requested = capacity.named_as_published(requested, capacities, device.id[0])
        if not self._consumes(option):
            return {} if capacity.has_at_least(requested, capacities) else None
        consumed = capacity.consumption(requested, capacities, self._inventory.has_fractional_steps)
        if consumed is None:
            return None
        for name, amount in consumed.items():
            used = self._inventory.consumed[device.id, name]
            used += sum(pick.consumed[name].nanos for pick in picks if pick.device is device and pick.consumed)
            if used + amount.nanos > quantity.parse(capacities[name]["value"]).nanos:
                return None
        return consumed if device.is_shareable else {}

    def _has_counters(self, device: Device) -> bool:
        """Return whether enough is left of the counters that the device shares with others of its pool."""
        pool = self._pool_of(device)
        picked = [pick.device for pick in self._picks if self._consumes(pick.option)]
        inventory = self._inventory
        users = [
            other
            for other in pool.devices
            if other is device or other in picked or other.id in inventory.exclusive or other.id in inventory.shares
        ]
        for counter in device.counters:
            if sum(user.counters.get(counter, 0) for user in users) > pool.counters[counter]:
                return False
        return True

    def _pool_of(self, device: Device) -> Pool:
        return next(pool for pool in self._pools if (pool.driver, pool.name) == device.id[:2])

    def _meets_constraints(self, option: Option, device: Device) -> bool:
        for constraint in option.constraints:
            must_match = "matchAttribute" in constraint
            name = constraint["matchAttribute" if must_match else "distinctAttribute"]
            values = device.values(name)
            bound = [
                pick.device.values(name)
                for pick in self._picks
                if pick.option.claim is option.claim and constraint in pick.option.constraints
            ]
            # To match, all devices need a value in common. To be distinct, no two may have one.
            is_met = values.intersection(*bound) if must_match else values and all(map(values.isdisjoint, bound))
            if not is_met:
                return False
        return True


def _wants_all(option: Option) -> bool:
    return option.spec.get("allocationMode") == "All"


def _described(option: Option) -> str:
    """Name an option as upstream's errors do. They leave out the request to which an entry belongs."""
    return f"claim {meta.key(option.claim)}, request {option.name.rpartition('/')[2]}"
