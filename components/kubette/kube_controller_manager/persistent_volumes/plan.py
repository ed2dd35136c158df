"""Pure: the next step for one claim, and for one volume (upstream: persistentvolume/pv_controller.go)."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from kubette.api import volumes
from kubette.api.volumes import best_match, class_of
from kubette.apimachinery import k8s, meta, quantity
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.objects import spec, status
from kubette.kube_controller_manager.pods import is_terminal

LOST_REFERENCE = "Bound claim has lost reference to PersistentVolume. Data on the volume is lost!"
LOST_VOLUME = "Bound claim has lost its PersistentVolume. Data on the volume is lost!"
# Maps the former in-tree provisioners to the CSI drivers that have replaced them (csi-translation-lib).
_MOVED_OUT = {
    "kubernetes.io/aws-ebs": "ebs.csi.aws.com",
    "kubernetes.io/azure-disk": "disk.csi.azure.com",
    "kubernetes.io/azure-file": "file.csi.azure.com",
    "kubernetes.io/cinder": "cinder.csi.openstack.org",
    "kubernetes.io/gce-pd": "pd.csi.storage.gke.io",
    "kubernetes.io/portworx-volume": "pxd.portworx.com",
    "kubernetes.io/vsphere-volume": "csi.vsphere.vmware.com",
}
_PRE_RESIZE_CAPACITY = "volume.alpha.kubernetes.io/pre-resize-capacity"
MISBOUND = "Two claims are bound to the same volume, this one is bound incorrectly"


@dataclass(frozen=True, slots=True)
class Told:
    """An event."""

    type: str
    reason: str
    message: str


@dataclass(frozen=True, slots=True)
class ClaimStep:
    """The next step for a claim. It becomes Pending or Lost, is bound to `volume`, or waits for `provisioner`."""

    phase: str = "Pending"
    volume: k8s.PersistentVolume | None = None
    told: Told | None = None
    provisioner: str = ""
    storage_class: str = ""  # the default class, for a claim that was made before there was one


@dataclass(frozen=True, slots=True)
class World:
    """Holds the objects on which a decision about a claim depends."""

    volumes: Sequence[k8s.PersistentVolume]
    classes: dict[str, k8s.StorageClass] = field(default_factory=dict)
    consumers: Sequence[k8s.Pod] = ()  # pods that mount the claim


def for_claim(claim: k8s.PersistentVolumeClaim, world: World) -> ClaimStep:
    named = spec(claim).get("volumeName") or ""
    if volumes.BIND_COMPLETED in meta.annotations(claim):
        return _bound_claim(claim, named, world)
    if named:
        return _claim_that_names(claim, named, world)
    storage_class = world.classes.get(class_of(claim))
    waits = volumes.waits_for_consumer(storage_class)
    found = _closest_match(claim, world.volumes, waits)
    if found is not None:
        return ClaimStep("Bound", found)
    if _closest_match(claim, map(_soon_available, world.volumes), waits) is not None:
        # A matching volume was just created and has no phase yet. The claim waits for it without a warning.
        return ClaimStep()
    if (
        not class_of(claim)
        and spec(claim).get("storageClassName") is None
        and (default := volumes.default_class(world.classes.values()))
    ):
        return ClaimStep(storage_class=default)
    if waits and volumes.SELECTED_NODE not in meta.annotations(claim):
        return ClaimStep(told=_waiting(world.consumers))
    if not class_of(claim):
        return ClaimStep(
            told=Told(
                "Normal", "FailedBinding", "no persistent volumes available for this claim and no storage class is set"
            )
        )
    return _provision(class_of(claim), storage_class)


def _closest_match(
    claim: k8s.PersistentVolumeClaim, candidates: Iterable[k8s.PersistentVolume], waits: bool
) -> k8s.PersistentVolume | None:
    """Find a volume. The fewest access modes win over size, so that versatile volumes are left for other claims."""
    by_modes: dict[frozenset[str], list[k8s.PersistentVolume]] = {}
    for volume in candidates:
        if volumes.has_access_modes_of(volume, claim):
            by_modes.setdefault(frozenset(volume["spec"]["accessModes"]), []).append(volume)
    for modes in sorted(by_modes, key=len):
        if found := best_match(claim, by_modes[modes], waits=waits):
            return found
    return None


def _soon_available(volume: k8s.PersistentVolume) -> k8s.PersistentVolume:
    is_new = (status(volume).get("phase") or "Pending") == "Pending"
    return {**volume, "status": {**status(volume), "phase": "Available"}} if is_new else volume


def _waiting(consumers: Sequence[k8s.Pod]) -> Told:
    unscheduled = [meta.name(pod) for pod in consumers if not spec(pod).get("nodeName") and not is_terminal(pod)]
    if not unscheduled:
        return Told("Normal", "WaitForFirstConsumer", "waiting for first consumer to be created before binding")
    if len(unscheduled) > 1:
        return Told(
            "Normal", "WaitForPodScheduled", f"waiting for pods {','.join(sorted(unscheduled))} to be scheduled"
        )
    return Told("Normal", "WaitForPodScheduled", f"waiting for pod {unscheduled[0]} to be scheduled")


def _provision(name: str, storage_class: k8s.StorageClass | None) -> ClaimStep:
    """Hand the claim to its class's external provisioner. As upstream, none is built in."""
    if storage_class is None:
        return ClaimStep(told=Told("Warning", "ProvisioningFailed", f'storageclass.storage.k8s.io "{name}" not found'))
    provisioner = str(storage_class.get("provisioner"))
    provisioner = _MOVED_OUT.get(provisioner, provisioner)
    if provisioner.startswith("kubernetes.io/"):
        return ClaimStep(told=Told("Warning", "ProvisioningFailed", f"no volume plugin matched name: {provisioner}"))
    waiting = (
        f"Waiting for a volume to be created either by the external provisioner '{provisioner}' or manually by the "
        "system administrator. "
        "If volume creation is delayed, please verify that the provisioner is running and correctly registered."
    )
    return ClaimStep(told=Told("Normal", "ExternalProvisioning", waiting), provisioner=provisioner)


def _claim_that_names(claim: k8s.PersistentVolumeClaim, named: str, world: World) -> ClaimStep:
    """Plan for a claim whose volume was named by a user, or by an earlier step that did not finish."""
    volume = _volume(named, world)
    if volume is None:
        return ClaimStep()
    if not volume["spec"].get("claimRef"):
        wrong = volumes.shortcoming(volume, claim)
        if wrong:
            return ClaimStep(
                told=Told("Warning", "VolumeMismatch", f'Cannot bind to requested volume "{named}": {wrong}')
            )
        return ClaimStep("Bound", volume)
    if volumes.is_for(volume, claim):
        return ClaimStep("Bound", volume)
    return ClaimStep(told=Told("Warning", "FailedBinding", f'volume "{named}" already bound to a different claim.'))


def _bound_claim(claim: k8s.PersistentVolumeClaim, named: str, world: World) -> ClaimStep:
    if not named:
        return ClaimStep("Lost", told=Told("Warning", "ClaimLost", LOST_REFERENCE))
    volume = _volume(named, world)
    if volume is None:
        return ClaimStep("Lost", told=Told("Warning", "ClaimLost", LOST_VOLUME))
    reference = volume["spec"].get("claimRef")
    if not reference or (reference.get("uid") or "") == meta.uid(claim):
        return ClaimStep("Bound", volume)
    return ClaimStep("Lost", told=Told("Warning", "ClaimMisbound", MISBOUND))


def _volume(name: str, world: World) -> k8s.PersistentVolume | None:
    return next((one for one in world.volumes if meta.name(one) == name), None)


@dataclass(frozen=True, slots=True)
class VolumeStep:
    """What to do next about one volume.

    `reclaims` says that the claim is gone. `unreserved` is the volume to write if its claim chose another one.
    """

    phase: str
    reclaims: bool = False
    unreserved: k8s.PersistentVolume | None = None
    asks: str = ""  # the key of the claim to sync next
    has_wrong_mode: bool = False  # it is reserved for a claim of another volumeMode


def for_volume(volume: k8s.PersistentVolume, claim: k8s.PersistentVolumeClaim | None) -> VolumeStep:
    """Decide the next step for a volume. `claim` is the claim that its `claimRef` names, if that exists."""
    reference = spec(volume).get("claimRef")
    phase = status(volume).get("phase") or "Pending"
    if not reference:
        return VolumeStep("Available")
    key = f"{reference.get('namespace')}/{reference.get('name')}"
    if not reference.get("uid"):
        return VolumeStep("Available", asks=key)
    if claim is None or meta.uid(claim) != reference["uid"]:
        return VolumeStep("Failed" if phase == "Failed" else "Released", reclaims=True)
    bound_to = spec(claim).get("volumeName")
    if not bound_to and not volumes.has_mode_of(volume, claim):
        return VolumeStep(phase, has_wrong_mode=True)
    if not bound_to:
        return VolumeStep(phase if phase != "Pending" else "Available", asks=key)
    if bound_to == meta.name(volume):
        return VolumeStep("Bound")
    if (
        volumes.PROVISIONED_BY in meta.annotations(volume)
        and spec(volume).get("persistentVolumeReclaimPolicy") == "Delete"
    ):
        # It was made for a claim that has found another volume meanwhile. Its provisioner deletes it.
        return VolumeStep("Failed" if phase == "Failed" else "Released")
    return VolumeStep("Available", unreserved=unreserved(volume))


def unreserved(volume: k8s.PersistentVolume) -> k8s.PersistentVolume:
    """Return the volume without the binder's claimRef. A user's claimRef stays for the next claim of that name."""
    metadata = volume["metadata"].copy()
    if volumes.BOUND_BY_CONTROLLER in meta.annotations(volume):
        metadata["annotations"] = objects.without(meta.annotations(volume), volumes.BOUND_BY_CONTROLLER)
        return {**volume, "metadata": metadata, "spec": objects.without(volume["spec"], "claimRef")}
    reference = objects.without(volume["spec"]["claimRef"], "uid", "resourceVersion")
    return {**volume, "metadata": metadata, "spec": {**volume["spec"], "claimRef": reference}}


def claim_bound_to(claim: k8s.PersistentVolumeClaim, volume: k8s.PersistentVolume) -> k8s.PersistentVolumeClaim:
    marks = {volumes.BIND_COMPLETED: "yes"}
    if not spec(claim).get("volumeName"):
        marks[volumes.BOUND_BY_CONTROLLER] = "yes"
    return {**objects.annotated(claim, marks), "spec": {**claim["spec"], "volumeName": meta.name(volume)}}


def claim_status(claim: k8s.PersistentVolumeClaim, volume: k8s.PersistentVolume) -> k8s.PersistentVolumeClaimStatus:
    """Return the status of a claim that is bound to this volume."""
    found = status(claim) | {"phase": "Bound", "accessModes": volume["spec"]["accessModes"]}
    previous_phase = status(claim).get("phase") or "Pending"
    # Once the claim is bound, only the resizer changes its capacity and its attributes class.
    if previous_phase != "Bound":
        found["capacity"] = _usable_capacity(volume)
    if previous_phase == "Pending" and spec(volume).get("volumeAttributesClassName"):
        found["currentVolumeAttributesClassName"] = spec(volume)["volumeAttributesClassName"]
    return found


def _usable_capacity(volume: k8s.PersistentVolume) -> dict[str, str]:
    """Return the volume's capacity, or the earlier size in its annotation if its file system has not grown yet."""
    try:
        return {"storage": quantity.canonical(meta.annotations(volume)[_PRE_RESIZE_CAPACITY])}
    except (KeyError, ValueError):
        return dict(volume["spec"]["capacity"])


def unbound_status(claim: k8s.PersistentVolumeClaim, phase: str) -> k8s.PersistentVolumeClaimStatus:
    """Return the status of a claim that is Pending or Lost. It shows nothing of a volume."""
    kept = objects.without(status(claim), "accessModes", "capacity", "currentVolumeAttributesClassName")
    return {**kept, "phase": phase}


def disposal(volume: k8s.PersistentVolume) -> str:
    """Return the directory that `Delete` removes. Raises ValueError with upstream's message if there is none."""
    source = spec(volume).get("hostPath")
    if source is None:
        raise ValueError(
            f'error getting deleter volume plugin for volume "{meta.name(volume)}": no deletable volume plugin matched'
        )
    path = str(source.get("path"))
    if not path.startswith("/tmp/") or path == "/tmp/" or ".." in path.split("/"):
        raise ValueError(f"host_path deleter only supports /tmp/.+ but received provided {path}")
    return path
