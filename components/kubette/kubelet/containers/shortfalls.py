"""Finds the cases in which a container runs with less than its pod asks for. Each becomes one Warning event."""

from collections.abc import Iterator
from dataclasses import dataclass

from kubette.apimachinery import k8s
from kubette.kubelet.containers import container_config
from kubette.kubelet.cri.runtime_state import Abilities
from kubette.kubelet.pods import pod_spec
from kubette.stdx.mappings import get_in

_NOT_ON_DISK = ("secret", "projected", "downwardAPI", "image")


@dataclass(frozen=True, slots=True)
class Shortfall:
    reason: str
    message: str


def of_image(image: str, stand_in: str) -> Iterator[Shortfall]:
    if stand_in:
        message = f'Image "{image}" is not the real image but a stand-in from {stand_in}. It may behave differently.'
        yield Shortfall("StandInImage", message)


def _mounts_disk(pod: k8s.Pod, container: k8s.Container) -> bool:
    """Return whether the container mounts a volume that is neither in memory nor an image."""
    mounted = {mount["name"] for mount in container.get("volumeMounts") or ()}
    for volume in pod["spec"].get("volumes") or ():
        in_memory = get_in(volume, "emptyDir", "medium") == "Memory"
        if volume["name"] in mounted and not in_memory and volume.keys().isdisjoint(_NOT_ON_DISK):
            return True
    return False


def of_container(pod: k8s.Pod, container: k8s.Container, abilities: Abilities) -> Iterator[Shortfall]:
    of_pod = get_in(pod["spec"], "resources", "limits") or {}
    own = get_in(container, "resources", "limits") or {}
    if names := [name for name in abilities.unenforced_limits if name in own or name in of_pod]:
        message = (
            f"Limits for {' and '.join(names)} are not enforced, because the host has not delegated the cgroup "
            "controllers. `kubette doctor --host` says how to enable them."
        )
        yield Shortfall("LimitNotEnforced", message)
    idle = container_config.without_effect(pod, container)
    if "seLinuxOptions" in idle:
        # A real node without SELinux runs such a container too.
        yield Shortfall("SELinuxNotEnforced", "seLinuxOptions have no effect: this node does not label containers.")
    if "seccompProfile" in idle and abilities.lacks_seccomp:
        message = "The seccomp profile RuntimeDefault has no effect: this kernel or architecture is not supported."
        yield Shortfall("SeccompNotEnforced", message)
    if pod_spec.has_own_users(pod) and abilities.lacks_idmapped_volumes and _mounts_disk(pod, container):
        message = (
            "Volumes on the host's disk are not idmapped, because the kernel allows that only to the host's root. "
            "Their files appear to belong to nobody (65534), so fsGroup and modes such as 0400 give no access. "
            "Run the cluster as root to see the real owners."
        )
        yield Shortfall("VolumesNotIDMapped", message)
