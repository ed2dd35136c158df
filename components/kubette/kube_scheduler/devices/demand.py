"""Pure: what one pod needs of devices, and whether a node can give it."""

from dataclasses import dataclass, field

from kubette.api import changes, device_claims
from kubette.api.device_claims import ClaimError
from kubette.apimachinery import k8s, meta, timestamps
from kubette.kube_scheduler import node_info
from kubette.kube_scheduler.devices import allocation, extended_resources, pools, requests
from kubette.kube_scheduler.devices.allocator import Pick, Search, UnusablePool
from kubette.kube_scheduler.devices.inventory import Inventory
from kubette.kube_scheduler.framework import Rejection, SchedulingError, unresolvable, unschedulable
from kubette.kube_scheduler.node_info import NodeInfo

NOT_AVAILABLE = unresolvable("resourceclaim not available on the node")
_CANNOT_ALLOCATE = unresolvable("cannot allocate all claims")
_OPTIONS_MAX = 8  # In `firstAvailable`.


@dataclass(frozen=True, slots=True)
class Offer:
    """The devices that a node would give, and the claim for the pod's extended resources, if it needs one there."""

    picks: list[Pick] = field(default_factory=list)
    extended: extended_resources.Plan | None = None

    def score(self) -> int:
        """Return the offer's score. Earlier entries of `firstAvailable` score higher."""
        options = {pick.option for pick in self.picks if pick.option.name != pick.option.request}
        return sum(_OPTIONS_MAX - option.rank for option in options)


def claims_of(pod: k8s.Pod, inventory: Inventory) -> list[k8s.ResourceClaim]:
    """Return the claims that the pod's spec names. Raises ClaimError if one cannot be used yet."""
    claims = {}
    for entry in device_claims.entries(pod):
        name = device_claims.name_of(pod, entry)
        if name is None:
            continue
        key = f"{meta.namespace(pod)}/{name}"
        claim = inventory.claims.get(key)
        if claim is None:
            raise ClaimError(f'could not find ResourceClaim "{key}"')
        if meta.is_being_deleted(claim):
            raise ClaimError(f'resourceclaim "{name}" is being deleted')
        device_claims.check_owner(pod, entry, claim)
        claims[name] = claim
    return list(claims.values())


class Demand:
    """Describes the devices that a pod needs. It is valid as long as the inventory does not change."""

    def __init__(self, pod: k8s.Pod, inventory: Inventory, binding_deadline: float = 0.0) -> None:
        """Collect the pod's claims and their requests. Raises ClaimError.

        A claim that was allocated before `binding_deadline` must be ready for binding.
        """
        self._pod = pod
        self._inventory = inventory
        self._binding_deadline = binding_deadline
        self.claims = claims_of(pod, inventory)
        # An earlier attempt has left these behind. They are deleted before the pod is tried again.
        self.leftovers = [claim for claim in inventory.owned_by(pod) if extended_resources.is_generated(claim)]
        self._allocated = []
        self._requests = []
        for claim in self.claims:
            if device_claims.allocation(claim) is not None:
                self._check_room(claim)
                self._allocated.append(claim)
            elif meta.uid(claim) in inventory.assumed:
                raise ClaimError(f"resource claim {meta.key(claim)} is in the process of being allocated")
            else:
                self._requests += requests.of_claim(claim, inventory.classes)
        self._amounts = node_info.requests(pod)
        self._class_names = {}
        for resource, amount in self._amounts.items():
            if amount and (device_class := inventory.class_of_resource(resource)):
                self._class_names[resource] = meta.name(device_class)
        self._plans: dict[tuple[str, ...], extended_resources.Plan] = {}

    def _check_room(self, claim: k8s.ResourceClaim) -> None:
        is_full = len(device_claims.reservations(claim)) >= device_claims.RESERVATIONS_MAX
        if is_full and not device_claims.is_reserved_for(claim, self._pod):
            raise ClaimError("resourceclaim in use")

    def is_empty(self) -> bool:
        return not self.claims and not self._class_names

    def has_preferences(self) -> bool:
        return any(len(options) > 1 for options in self._requests)

    def offer(self, node: NodeInfo) -> Offer | Rejection:
        """Return the devices that the node would give, or why it cannot. Raises SchedulingError."""
        if self.leftovers:
            return unresolvable("cannot schedule extended resource claim")
        if rejection := self._check_counted_resources(node):
            return rejection
        if self._allocated and self.unavailable(node):
            return NOT_AVAILABLE
        wanted = self._requests
        if extended := self._extended_plan(node):
            wanted = wanted + requests.of_claim(extended.claim, self._inventory.classes)
        if not wanted:
            return Offer()
        return self._search(node, wanted, extended)

    def _search(
        self, node: NodeInfo, wanted: list[list[requests.Option]], extended: extended_resources.Plan | None
    ) -> Offer | Rejection:
        minor = self._inventory.release.minor
        search = Search(self._inventory, node, wanted)
        try:
            picks = search.run()
        except UnusablePool as error:
            if changes.UNUSABLE_POOL_REFUSES_ITS_NODE.is_in(minor):
                return unresolvable(str(error))
            raise
        except requests.SelectorFailed as error:
            if changes.SELECTOR_ERROR_HAS_DETAILS.is_in(minor):
                raise SchedulingError(error.detailed) from error
            raise
        if picks is not None:
            return Offer(picks, extended)
        if search.has_invalid_pool():
            return unresolvable("invalid resource pools were encountered")
        return _CANNOT_ALLOCATE

    def _check_counted_resources(self, node: NodeInfo) -> Rejection | None:
        """Check the extended resources that the node lists. It provides them by count, as without a device class."""
        for resource in self._class_names:
            total = node.allocatable.get(resource, 0)
            wanted = self._amounts[resource]
            if total and wanted > total - node.requested.get(resource, 0):
                refuse = unresolvable if wanted > total else unschedulable
                return refuse(f"Insufficient {resource}")
        return None

    def _extended_plan(self, node: NodeInfo) -> extended_resources.Plan | None:
        claimed = tuple(resource for resource in self._class_names if not node.allocatable.get(resource))
        if claimed and claimed not in self._plans:
            class_names = {resource: self._class_names[resource] for resource in claimed}
            self._plans[claimed] = extended_resources.plan(self._pod, class_names)
        return self._plans.get(claimed)

    def unavailable(self, node: NodeInfo) -> list[k8s.ResourceClaim]:
        """Return the claims whose existing allocation keeps the pod off the node."""
        return [claim for claim in self._allocated if not self._is_available(claim, node)]

    def _is_available(self, claim: k8s.ResourceClaim, node: NodeInfo) -> bool:
        allocated = claim["status"]["allocation"]
        selector = allocated.get("nodeSelector")
        if selector and not pools.reaches(k8s.Device(nodeSelector=selector), node.name, node.labels):
            return False
        skips_operations = any(result.get("skipNodeOperations") for result in device_claims.results(claim))
        if skips_operations and not pools.can_skip_operations(node.node):
            return False
        try:
            if allocation.is_ready_for_binding(claim) or not allocated.get("allocationTimestamp"):
                return True
        except SchedulingError:
            return False
        return timestamps.parse_time(allocated["allocationTimestamp"]) >= self._binding_deadline

    def to_deallocate(self, nodes: list[NodeInfo]) -> k8s.ResourceClaim | None:
        """Return a claim that keeps the pod off one of the nodes, and that no other pod uses."""
        for node in nodes:
            for claim in self.unavailable(node):
                if all(one["uid"] == meta.uid(self._pod) for one in device_claims.reservations(claim)):
                    return claim
        return None
