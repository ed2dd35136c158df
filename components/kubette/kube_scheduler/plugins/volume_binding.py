"""Pure: VolumeBinding: a pod goes where its volumes are, or can be (upstream: plugins/volumebinding).

Claims that are bound decide by their volume's node affinity. A claim whose class waits for its first consumer is
matched here with a volume that the node can reach; `choice` says which, and `volume_binder.py` writes it down before
the pod is bound.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field

from kubette.api import node_selectors, volumes
from kubette.apimachinery import k8s, meta, quantity, selectors
from kubette.apimachinery.objects import Object
from kubette.kube_scheduler.framework import SKIP, Plugin, Rejection, Skip, Snapshot, Storage, unresolvable
from kubette.kube_scheduler.node_info import NodeInfo
from kubette.kube_scheduler.plugins import storage_scores
from kubette.stdx.mappings import get_in

UNBOUND = "pod has unbound immediate PersistentVolumeClaims"
ELSEWHERE = "node(s) didn't match PersistentVolume's node affinity"
NONE_FITS = "node(s) didn't find available persistent volumes to bind"
NO_SPACE = "node(s) did not have enough free storage"
LOST = "node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)"


@dataclass(frozen=True, slots=True)
class Wanted:
    """A pod's claims, grouped by what still has to be done for them."""

    bound: tuple[k8s.PersistentVolumeClaim, ...] = ()
    waiting: tuple[k8s.PersistentVolumeClaim, ...] = ()
    storage: Storage = field(default_factory=Storage)


@dataclass(frozen=True, slots=True)
class Choice:
    """Says which volume each waiting claim gets on one node, and which claims need a volume to be provisioned."""

    reserve: tuple[tuple[k8s.PersistentVolumeClaim, k8s.PersistentVolume], ...] = ()
    provision: tuple[k8s.PersistentVolumeClaim, ...] = ()


class VolumeBinding(Plugin):
    """Chooses nodes on which a pod's claims are bound, or can be.

    `scores_capacity` is the feature gate StorageCapacityScoring.
    """

    def __init__(self, args: Object | None = None, *, scores_capacity: bool = False) -> None:
        super().__init__(args)
        self.is_scorer = scores_capacity

    def pre_filter(self, pod: k8s.Pod, snapshot: Snapshot) -> Wanted | Rejection | Skip:
        if not volumes.claims_of(pod):
            return SKIP
        storage = snapshot.storage
        bound = []
        waiting = []
        immediate = False
        made_for_pod = volumes.ephemeral_claims(pod)
        for name in volumes.claims_of(pod):
            claim = storage.claims.get(f"{meta.namespace(pod)}/{name}")
            if claim is None and name in made_for_pod:
                return unresolvable(
                    f'waiting for ephemeral volume controller to create the persistentvolumeclaim "{name}"'
                )
            if claim is None:
                return unresolvable(f'persistentvolumeclaim "{name}" not found')
            if name in made_for_pod and (foreign := volumes.not_made_for(pod, claim)):
                return unresolvable(foreign)
            if meta.is_being_deleted(claim):
                return unresolvable(f'persistentvolumeclaim "{name}" is being deleted')
            if get_in(claim, "status", "phase") == "Lost":
                return unresolvable(
                    f'persistentvolumeclaim "{name}" bound to non-existent persistentvolume '
                    f'"{claim["spec"].get("volumeName") or ""}"'
                )
            if claim["spec"].get("volumeName") and volumes.BIND_COMPLETED in meta.annotations(claim):
                bound.append(claim)
            elif claim["spec"].get("volumeName") or not volumes.waits_for_consumer(
                storage.classes.get(volumes.class_of(claim))
            ):
                immediate = True
            else:
                waiting.append(claim)
        return unresolvable(UNBOUND) if immediate else Wanted(tuple(bound), tuple(waiting), storage)

    def filter(self, state: Wanted, pod: k8s.Pod, node: NodeInfo) -> Rejection | None:
        for claim in state.bound:
            volume = state.storage.volumes.get(claim["spec"]["volumeName"])
            if volume is None:
                return unresolvable(LOST)
            if not reaches(node, volume):
                return unresolvable(ELSEWHERE)
        if not state.waiting:
            return None
        found = choice(state, node)
        if found is None:
            return unresolvable(NONE_FITS)
        if not all(has_capacity(claim, state.storage, node) for claim in found.provision):
            return unresolvable(NO_SPACE)
        return None

    def pre_score(self, pod: k8s.Pod, snapshot: Snapshot, nodes: Sequence[NodeInfo]) -> Wanted | Skip:
        state = self.pre_filter(pod, snapshot)
        return state if isinstance(state, Wanted) and state.waiting else SKIP

    def score(self, state: Wanted, pod: k8s.Pod, node: NodeInfo) -> int:
        """Score the node's storage. Volumes to provision count only if the pod gets no existing volume there."""
        found = choice(state, node) or Choice()
        shape = self.args.get("shape") or storage_scores.DEFAULT_SHAPE
        if found.reserve:
            demands = [_demand(claim, volume["spec"]["capacity"]["storage"]) for claim, volume in found.reserve]
            return storage_scores.compute_score(demands, shape, shares_capacity=False)
        demands = []
        for claim in found.provision:
            if room := _room_for(claim, state.storage, node):
                demands.append(_demand(claim, room.get("capacity") or "0"))
        return storage_scores.compute_score(demands, shape, shares_capacity=True)


def _demand(claim: k8s.PersistentVolumeClaim, capacity: str) -> storage_scores.Demand:
    return storage_scores.Demand(
        volumes.class_of(claim), volumes.requested(claim).value, quantity.parse(capacity).value
    )


def chosen(pod: k8s.Pod, node: str, snapshot: Snapshot) -> Choice | None:
    """Return what the pod's waiting claims get on the node that was chosen, or None when none waits."""
    if not volumes.claims_of(pod):
        return None
    state = VolumeBinding().pre_filter(pod, snapshot)
    info = next((one for one in snapshot.nodes if one.name == node), None)
    return choice(state, info) if isinstance(state, Wanted) and state.waiting and info is not None else None


def reaches(node: NodeInfo, volume: k8s.PersistentVolume) -> bool:
    required = get_in(volume["spec"], "nodeAffinity", "required")
    if not required:
        return True
    return any(
        node_selectors.term_matches(term, node.labels, node.name) for term in required.get("nodeSelectorTerms") or ()
    )


def choice(state: Wanted, node: NodeInfo) -> Choice | None:
    """Find a volume or a provisioner for each claim, or None. Small claims go first and leave the large volumes."""
    reserve: list[tuple[k8s.PersistentVolumeClaim, k8s.PersistentVolume]] = []
    provision = []
    for claim in sorted(state.waiting, key=volumes.requested):
        # Once a node is selected, the provisioner creates the volume there, unless it gives up.
        chosen_before = meta.annotations(claim).get(volumes.SELECTED_NODE)
        if chosen_before and chosen_before != node.name:
            return None
        taken = [meta.name(volume) for _, volume in reserve]
        volume = None
        if not chosen_before:
            volume = volumes.best_match(
                claim, state.storage.volumes.values(), lambda one: reaches(node, one), taken=taken
            )
        if volume is not None:
            reserve.append((claim, volume))
        elif can_provision(state.storage.classes.get(volumes.class_of(claim)), node):
            provision.append(claim)
        else:
            return None
    return Choice(tuple(reserve), tuple(provision))


def has_capacity(claim: k8s.PersistentVolumeClaim, storage: Storage, node: NodeInfo) -> bool:
    """Return whether the claim's driver has room on this node. Most drivers publish no capacity, and always pass."""
    return not _publishes_capacity(claim, storage) or _room_for(claim, storage, node) is not None


def _publishes_capacity(claim: k8s.PersistentVolumeClaim, storage: Storage) -> bool:
    driver = storage.classes[volumes.class_of(claim)]["provisioner"]
    return bool(get_in(storage.drivers, driver, "spec", "storageCapacity"))


def _room_for(claim: k8s.PersistentVolumeClaim, storage: Storage, node: NodeInfo) -> k8s.CSIStorageCapacity | None:
    """Return the first CSIStorageCapacity from which the claim's volume can be provisioned on this node."""
    if not _publishes_capacity(claim, storage):
        return None
    class_name = volumes.class_of(claim)
    for capacity in storage.capacities.values():
        limit = capacity.get("maximumVolumeSize") or capacity.get("capacity")
        topology = capacity.get("nodeTopology")
        if capacity["storageClassName"] != class_name or limit is None or topology is None:
            continue
        is_large_enough = quantity.parse(limit) >= volumes.requested(claim)
        if is_large_enough and selectors.from_label_selector(topology).matches(node.labels):
            return capacity
    return None


def can_provision(storage_class: k8s.StorageClass | None, node: NodeInfo) -> bool:
    """Return whether the class has a provisioner, and lets it make volumes for this node."""
    if storage_class is None or (storage_class.get("provisioner") or "") in ("", volumes.NO_PROVISIONER):
        return False
    terms = [term.get("matchLabelExpressions") or () for term in storage_class.get("allowedTopologies") or ()]
    for term in terms:
        if all(node.labels.get(one["key"]) in one["values"] for one in term):
            return True
    return not terms
