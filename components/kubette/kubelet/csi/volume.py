"""Pure: a CSI volume as one pod uses it, whether it comes from a PersistentVolume or is inline in the pod."""

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass
from typing import cast

from kubette.api import csi
from kubette.apimachinery import k8s
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.volumes import persistent
from kubette.kubelet.volumes.payloads import VolumeError
from kubette.kubelet.volumes.persistent import Claimed
from kubette.stdx.mappings import get_in

PERSISTENT = "Persistent"
EPHEMERAL = "Ephemeral"


@dataclass(frozen=True, slots=True)
class Identity:
    """Identifies a volume for unpublishing and unstaging. `name` is that of the PersistentVolume or inline volume."""

    name: str
    driver: str
    handle: str
    lifecycle: str = PERSISTENT
    is_block: bool = False
    is_attachable: bool = False

    @property
    def unique_name(self) -> str:
        return csi.unique_name(self.driver, self.handle)


@dataclass(frozen=True, slots=True)
class Volume:
    """One pod's use of one CSI volume.

    `source` is the `csi` field. `driver_spec` is the spec of the CSIDriver, and empty if there is none.
    """

    identity: Identity
    pod: k8s.Pod
    source: k8s.CSIPersistentVolumeSource
    driver_spec: k8s.CSIDriverSpec
    is_read_only: bool
    held: Claimed | None = None

    @property
    def access_modes(self) -> list[str]:
        modes = self.held.volume["spec"].get("accessModes") if self.held else None
        return list(modes or ["ReadWriteOnce"])

    @property
    def mount_options(self) -> list[str]:
        return list(self.held.volume["spec"].get("mountOptions") or ()) if self.held else []

    @property
    def fs_group(self) -> int | None:
        return pod_spec.fs_group(self.pod)


def source_of(entry: k8s.Volume, held: Claimed | None) -> k8s.CSIPersistentVolumeSource:
    """Return the CSI source of an `entry` in the pod's `volumes`. `held` is its claim unless the volume is inline."""
    # An inline source has a subset of the fields.
    return held.volume["spec"]["csi"] if held else cast(k8s.CSIPersistentVolumeSource, entry["csi"])


def describe(pod: k8s.Pod, entry: k8s.Volume, held: Claimed | None, driver: k8s.CSIDriver | None) -> Volume:
    """Describe a pod's CSI volume. Raises VolumeError if `driver`, the CSIDriver, does not allow its kind."""
    source = source_of(entry, held)
    if held is None:
        digest = hashlib.sha256(f"{pod_spec.uid(pod)}{entry['name']}".encode()).hexdigest()
        identity = Identity(entry["name"], source["driver"], f"csi-{digest}", EPHEMERAL)
    else:
        is_attachable = csi.requires_attachment(driver)
        identity = Identity(
            held.name, source["driver"], source["volumeHandle"], PERSISTENT, held.is_block, is_attachable
        )
    _check_lifecycle(identity, driver)
    is_read_only = persistent.is_read_only(entry) or bool(source.get("readOnly"))
    return Volume(identity, pod, source, driver["spec"] if driver else {}, is_read_only, held)


def _check_lifecycle(identity: Identity, driver: k8s.CSIDriver | None) -> None:
    modes = get_in(driver, "spec", "volumeLifecycleModes") or [PERSISTENT]
    if identity.lifecycle in modes:
        return
    listed = " ".join(f'"{mode}"' for mode in modes)
    cause = f"only supports [{listed}]" if driver else "no CSIDriver object"
    raise VolumeError(
        "kubernetes.io/csi: mounter.SetupAt failed to check volume lifecycle mode: "
        f'volume mode "{identity.lifecycle}" not supported by driver {identity.driver} ({cause})'
    )


def pod_info(volume: Volume) -> Mapping[str, str]:
    """Return the attributes that a driver with `podInfoOnMount` gets."""
    if not volume.driver_spec.get("podInfoOnMount"):
        return {}
    return {
        "csi.storage.k8s.io/pod.name": pod_spec.name(volume.pod),
        "csi.storage.k8s.io/pod.namespace": pod_spec.namespace(volume.pod),
        "csi.storage.k8s.io/pod.uid": pod_spec.uid(volume.pod),
        "csi.storage.k8s.io/serviceAccount.name": volume.pod["spec"].get("serviceAccountName") or "",
        "csi.storage.k8s.io/ephemeral": "true" if volume.identity.lifecycle == EPHEMERAL else "false",
    }


def allows_ownership_change(volume: Volume) -> bool:
    """Return whether the driver's `fsGroupPolicy` lets the kubelet give the files to the pod's fsGroup."""
    policy = volume.driver_spec.get("fsGroupPolicy")
    if policy == "None" or volume.is_read_only or volume.identity.is_block:
        return False
    if policy == "File":
        return True
    is_for_one_node = not {"ReadWriteOnce", "ReadWriteOncePod"}.isdisjoint(volume.access_modes)
    return bool(volume.source.get("fsType")) and is_for_one_node
