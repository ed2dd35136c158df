"""Finds the caveats of a container: what it gets here and would not get on a real node, or the other way round."""

import itertools
from collections.abc import Collection, Iterator
from dataclasses import dataclass

from kubette.api.caveats import Reason
from kubette.apimachinery import k8s, quantity
from kubette.kubelet.containers import container_config
from kubette.kubelet.cri.runtime_state import Abilities
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.volumes import persistent
from kubette.stdx import control_groups
from kubette.stdx.mappings import get_in

_NOT_ON_DISK = ("secret", "projected", "downwardAPI", "image")
_COMPONENTS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "coredns/coredns")
_ADDON_NAMESPACES = ("kubette-ingress", "kubette-registry")


@dataclass(frozen=True, slots=True)
class Shortfall:
    reason: str
    message: str


def of_image(image: str, stand_in: str) -> Iterator[Shortfall]:
    if stand_in:
        message = f'Image "{image}" is not the real image but a stand-in from {stand_in}. It may behave differently.'
        yield Shortfall(Reason.STAND_IN, message)


def of_raised_limit(container: k8s.Container) -> Iterator[Shortfall]:
    """Check the container of a stand-in that needs more memory than the real program."""
    limit = get_in(container, "resources", "limits", "memory")
    if limit and 0 < quantity.parse(limit).value < control_groups.STAND_IN_BYTES_MIN:
        message = (
            f"The memory limit of {limit} is raised to {control_groups.STAND_IN_BYTES_MIN >> 20}Mi, because a stand-in "
            "needs that much. The real image may be killed at the lower limit."
        )
        yield Shortfall(Reason.LIMIT, message)


def _component(image: str) -> str:
    """Return the path of an image in Kubernetes' own registry, or an empty string."""
    registry, _, path = image.partition("@")[0].partition("/")
    return path.partition(":")[0] if registry in ("registry.k8s.io", "k8s.gcr.io") else ""


def is_built_in(pod: k8s.Pod, container: k8s.Container) -> bool:
    """Return whether a container is a part of the cluster, whose limits and users are not the user's concern."""
    if pod_spec.namespace(pod) == "kube-system":
        return _component(container["image"]) in _COMPONENTS
    return pod_spec.namespace(pod) in _ADDON_NAMESPACES


def of_user(
    pod: k8s.Pod, container: k8s.Container, image_user: str, abilities: Abilities, open_volumes: Collection[str]
) -> Iterator[Shortfall]:
    """Check a container that does not run as root. Everybody may write to the pod's `open_volumes`."""
    user = str(container_config.effective_security_context(pod, container).get("runAsUser", image_user))
    if user in ("", "0", "root"):
        return
    if abilities.lacks_file_owners:
        message = (
            f"File permissions are not enforced: user {user} owns every file, because the cluster has only one user "
            "ID. A real node may deny its reads and writes. `kubette doctor --host` says how to get newuidmap."
        )
        yield Shortfall(Reason.FILE_PERMISSIONS, message)
    if get_in(pod["spec"], "securityContext", "fsGroup") is not None:
        return
    for name in sorted(_written(pod, container).intersection(open_volumes) - _prepared(pod, container)):
        message = (
            f'User {user} can write to the volume "{name}" only because it is a directory that is open to everybody. '
            "A new disk belongs to root, so set the pod's securityContext.fsGroup."
        )
        yield Shortfall(Reason.FS_GROUP, message)


def _written(pod: k8s.Pod, container: k8s.Container) -> set[str]:
    """Return the volumes to which a container may write."""
    read_only = {volume["name"] for volume in pod["spec"].get("volumes") or () if persistent.is_read_only(volume)}
    return {mount["name"] for mount in container.get("volumeMounts") or () if not mount.get("readOnly")} - read_only


def _prepared(pod: k8s.Pod, container: k8s.Container) -> set[str]:
    """Return the volumes whose permissions an earlier init container may have set, as in many charts."""
    earlier = itertools.takewhile(lambda one: one["name"] != container["name"], pod["spec"].get("initContainers") or ())
    return set().union(*(_written(pod, one) for one in earlier))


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
        yield Shortfall(Reason.LIMIT, message)
    idle = container_config.without_effect(pod, container)
    if "seLinuxOptions" in idle:
        # A real node without SELinux runs such a container too.
        yield Shortfall(Reason.SELINUX, "seLinuxOptions have no effect: this node does not label containers.")
    if "seccompProfile" in idle and abilities.lacks_seccomp:
        message = "The seccomp profile RuntimeDefault has no effect: this kernel or architecture is not supported."
        yield Shortfall(Reason.SECCOMP, message)
    if pod_spec.has_own_users(pod) and abilities.lacks_idmapped_volumes and _mounts_disk(pod, container):
        message = (
            "Volumes on the host's disk are not idmapped, because the kernel allows that only to the host's root. "
            "Their files appear to belong to nobody (65534), so fsGroup and modes such as 0400 give no access. "
            "Run the cluster as root to see the real owners."
        )
        yield Shortfall(Reason.VOLUMES_NOT_IDMAPPED, message)
