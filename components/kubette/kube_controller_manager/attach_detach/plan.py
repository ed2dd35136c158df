"""Pure: the VolumeAttachments that the pods of one node need (upstream: attachdetach, csi_attacher.go)."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from kubette.api import csi, volumes
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Kind
from kubette.kube_controller_manager import pods
from kubette.kube_controller_manager.objects import spec, status
from kubette.stdx.mappings import get_in

Get = Callable[[str], Kind | None]

UNMOUNT_WAIT_S_MAX = 360.0
_SHARED = {"ReadOnlyMany", "ReadWriteMany"}


@dataclass(slots=True)
class Wanted:
    """A volume, and the pods of the node that mount it."""

    volume: k8s.PersistentVolume
    pods: list[k8s.Pod] = field(default_factory=list)


def attachment_name(volume: k8s.PersistentVolume, node: str) -> str:
    """Return the name of the attachment, which the driver's attacher and the kubelet compute in the same way."""
    source = volume["spec"]["csi"]
    return csi.attachment_name(source["driver"], source["volumeHandle"], node)


def attachment(volume: k8s.PersistentVolume, node: str) -> k8s.VolumeAttachment:
    return {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "VolumeAttachment",
        "metadata": {"name": attachment_name(volume, node)},
        "spec": {
            "attacher": volume["spec"]["csi"]["driver"],
            "nodeName": node,
            "source": {"persistentVolumeName": meta.name(volume)},
        },
    }


def wanted(
    node: str,
    on_node: Iterable[k8s.Pod],
    claim_of: Get[k8s.PersistentVolumeClaim],
    volume_of: Get[k8s.PersistentVolume],
    driver_of: Get[k8s.CSIDriver],
) -> dict[str, Wanted]:
    """Return the volumes that the pods need, by attachment name. A pod keeps them until its containers have ended."""
    found: dict[str, Wanted] = {}
    for pod in on_node:
        for name in () if pods.is_terminal(pod) else volumes.claims_of(pod):
            volume = _bound_volume(claim_of(f"{meta.namespace(pod)}/{name}"), volume_of)
            if (
                volume is not None
                and "csi" in volume["spec"]
                and csi.requires_attachment(driver_of(volume["spec"]["csi"]["driver"]))
            ):
                found.setdefault(attachment_name(volume, node), Wanted(volume)).pods.append(pod)
    return found


def _bound_volume(
    claim: k8s.PersistentVolumeClaim | None, volume_of: Get[k8s.PersistentVolume]
) -> k8s.PersistentVolume | None:
    """Return the claim's volume. A claim may name any volume, so the volume must name the claim too."""
    if claim is None or status(claim).get("phase") != "Bound":
        return None
    volume = volume_of(spec(claim).get("volumeName") or "")
    is_mutual = volume is not None and get_in(volume, "spec", "claimRef", "uid") == meta.uid(claim)
    return volume if is_mutual else None


def is_of_a_volume(one: k8s.VolumeAttachment, volume_of: Get[k8s.PersistentVolume]) -> bool:
    """Return whether this controller would create such an attachment for an existing CSI volume."""
    volume = volume_of(one["spec"]["source"].get("persistentVolumeName") or "")
    if volume is None or "csi" not in volume["spec"]:
        return False
    return meta.name(one) == attachment_name(volume, one["spec"]["nodeName"])


def is_unanswered(one: k8s.VolumeAttachment) -> bool:
    """Return whether the driver's attacher has reported neither success nor an error for an attachment."""
    return not status(one).get("attached") and not status(one).get("attachError")


def mounted(node: k8s.Node) -> set[str]:
    """Return the names of the attachments whose volumes the node's kubelet reports as in use."""
    names = set()
    for unique_name in status(node).get("volumesInUse") or ():
        driver, _, handle = unique_name.removeprefix("kubernetes.io/csi/").partition("^")
        names.add(csi.attachment_name(driver, handle, meta.name(node)))
    return names


def is_out_of_service(node: k8s.Node) -> bool:
    return any(taint["key"] == "node.kubernetes.io/out-of-service" for taint in spec(node).get("taints") or ())


def is_healthy(node: k8s.Node) -> bool:
    return any(one["type"] == "Ready" and one["status"] == "True" for one in status(node).get("conditions") or ())


def may_force_detach(node: k8s.Node, waited_s: float, *, forces_on_timeout: bool) -> bool:
    """Return whether a volume that no pod needs is detached although the kubelet has not unmounted it."""
    if is_out_of_service(node):
        return True
    return forces_on_timeout and waited_s > UNMOUNT_WAIT_S_MAX and not is_healthy(node)


def conflict(one: Wanted, node: str, attachments: Sequence[k8s.VolumeAttachment], users: Sequence[k8s.Pod]) -> str:
    """Return why an exclusive volume cannot be attached to this node, or "". `users` are all pods that mount it."""
    name = meta.name(one.volume)
    elsewhere = any(
        a["spec"]["source"].get("persistentVolumeName") == name and a["spec"]["nodeName"] != node for a in attachments
    )
    if not elsewhere or _SHARED & set(one.volume["spec"].get("accessModes") or ()):
        return ""
    others = sorted(meta.name(pod) for pod in users if spec(pod).get("nodeName") not in (None, "", node))
    used = f"Volume is already used by pod(s) {', '.join(others)}"
    return used if others else "Volume is already exclusively attached to one node and can't be attached to another"


def reported(
    attachments: Iterable[k8s.VolumeAttachment], volume_of: Get[k8s.PersistentVolume]
) -> dict[str, k8s.AttachedVolume]:
    """Return the entries of the node's `status.volumesAttached`, which tell its kubelet what it may mount."""
    found: dict[str, k8s.AttachedVolume] = {}
    for one in attachments:
        volume = volume_of(one["spec"]["source"].get("persistentVolumeName") or "")
        if status(one).get("attached") and volume is not None and "csi" in volume["spec"]:
            source = volume["spec"]["csi"]
            found[meta.name(one)] = {
                "name": csi.unique_name(source["driver"], source["volumeHandle"]),
                "devicePath": "",
            }
    return found
