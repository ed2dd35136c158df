"""Pure: whether a pod may use the PersistentVolume of its claim on this node, and which host path it has."""

from collections.abc import Mapping
from dataclasses import dataclass

from kubette.api import node_selectors, volumes
from kubette.apimachinery import k8s, meta
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.volumes.payloads import VolumeError
from kubette.stdx.mappings import get_in

READ_ONLY = ("configMap", "secret", "downwardAPI", "projected")
CSI_DIRECTORY = "kubernetes.io~csi"  # Below a pod's `volumes` directory.


@dataclass(frozen=True, slots=True)
class Claimed:
    """A bound claim and its volume."""

    claim: k8s.PersistentVolumeClaim
    volume: k8s.PersistentVolume

    @property
    def name(self) -> str:
        return meta.name(self.volume)

    @property
    def is_local(self) -> bool:
        return "local" in self.volume["spec"]

    @property
    def is_provisioned_directory(self) -> bool:
        """Return whether the volume is a directory that takes the place of a real cluster's disk."""
        return meta.annotations(self.volume).get(volumes.PROVISIONED_BY) == volumes.LOCAL_PATH_PROVISIONER

    @property
    def is_csi(self) -> bool:
        return "csi" in self.volume["spec"]

    @property
    def is_block(self) -> bool:
        """Return whether pods get the volume as a raw block device."""
        return self.volume["spec"].get("volumeMode") == "Block"


def is_read_only(volume: k8s.Volume) -> bool:
    """Return whether no container may write to this volume of a pod, whatever its mount says."""
    if any(kind in volume for kind in READ_ONLY):
        return True
    return any(get_in(volume, kind, "readOnly") for kind in ("persistentVolumeClaim", "csi"))


def check(pod: k8s.Pod, name: str, held: Claimed, labels: Mapping[str, str], node: str) -> None:
    """Raise VolumeError unless the pod may use its volume `name` here. The pod may have bypassed the scheduler."""
    mode = held.volume["spec"].get("volumeMode") or "Filesystem"
    for container in pod_spec.all_containers(pod):
        for field in ("volumeMounts", "volumeDevices"):
            wanted = "Filesystem" if field == "volumeMounts" else "Block"
            if mode != wanted and container.get(field) and any(one["name"] == name for one in container[field]):
                raise VolumeError(f"volume {name} has volumeMode {mode}, but is specified in {field}")
    if held.is_block and not (held.is_local or held.is_csi):
        raise VolumeError(
            "only local and CSI volumes can be mapped as block devices", "MapVolume.FindMapperPluginBySpec failed"
        )
    required = get_in(held.volume["spec"], "nodeAffinity", "required")
    if required and not any(
        node_selectors.term_matches(term, labels, node) for term in required.get("nodeSelectorTerms") or ()
    ):
        operation = "MapVolume" if held.is_block else "MountVolume"
        raise VolumeError("no matching NodeSelectorTerms", f"{operation}.NodeAffinity check failed")


def host_path(held: Claimed) -> k8s.HostPathVolumeSource:
    """Return the `hostPath` source that is equivalent to the volume. Raises VolumeError."""
    spec = held.volume["spec"]
    if spec.get("mountOptions") and "hostPath" in spec:
        raise VolumeError("Mount options are not supported for volume type")
    if "hostPath" in spec:
        return spec["hostPath"].copy()
    if "local" in spec:
        return {"path": spec["local"]["path"]}
    raise VolumeError("no volume plugin matched: only hostPath, local and CSI persistent volumes can be mounted")
