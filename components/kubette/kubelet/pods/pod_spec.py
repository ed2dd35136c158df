"""Pure: small questions about a pod's spec that many modules ask, and what the kubelet calls things."""

import hashlib
from collections.abc import Iterator

from kubette.api import changes, pod_containers
from kubette.api.priorities import SYSTEM_CRITICAL_PRIORITY
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import k8s
from kubette.stdx.mappings import get_in

CONFIG_SOURCE = "kubernetes.io/config.source"
CONFIG_HASH = "kubernetes.io/config.hash"
CONFIG_SEEN = "kubernetes.io/config.seen"
CONFIG_MIRROR = "kubernetes.io/config.mirror"
DEFAULT_GRACE_PERIOD_S = 30


def uid(pod: k8s.Pod) -> str:
    return str(pod["metadata"].get("uid", ""))


def name(pod: k8s.Pod) -> str:
    return str(pod["metadata"]["name"])


def namespace(pod: k8s.Pod) -> str:
    return str(pod["metadata"].get("namespace") or "default")


def key(pod: k8s.Pod) -> str:
    """Return `namespace/name`, the key that logs and workqueues use."""
    return f"{namespace(pod)}/{name(pod)}"


def full_name(pod: k8s.Pod) -> str:
    """Return `name_namespace`, which a static pod and its mirror pod share."""
    return f"{name(pod)}_{namespace(pod)}"


def described(pod: k8s.Pod) -> str:
    """Format a pod for messages, as upstream's format.Pod does."""
    return f"{name(pod)}_{namespace(pod)}({uid(pod)})"


def annotations(pod: k8s.Pod) -> dict[str, str]:
    return pod["metadata"].get("annotations") or {}


def is_static(pod: k8s.Pod) -> bool:
    """Return whether the pod comes from a manifest and not from the API server."""
    source = annotations(pod).get(CONFIG_SOURCE)
    return source is not None and source != "api"


def is_mirror(pod: k8s.Pod) -> bool:
    """Return whether this is a mirror pod, which represents a static pod in the API server."""
    return CONFIG_MIRROR in annotations(pod)


def containers(pod: k8s.Pod) -> list[k8s.Container]:
    return pod["spec"].get("containers") or []


def init_containers(pod: k8s.Pod) -> list[k8s.Container]:
    return pod["spec"].get("initContainers") or []


def ephemeral_containers(pod: k8s.Pod) -> list[k8s.EphemeralContainer]:
    return pod["spec"].get("ephemeralContainers") or []


def all_containers(pod: k8s.Pod) -> Iterator[k8s.Container]:
    return pod_containers.all_containers(pod["spec"])


def long_running_containers(pod: k8s.Pod) -> list[k8s.Container]:
    """Return the sidecars, and then the regular containers."""
    return [*filter(is_sidecar, init_containers(pod)), *containers(pod)]


def find_container(pod: k8s.Pod, container_name: str) -> k8s.Container | None:
    return next((c for c in all_containers(pod) if c["name"] == container_name), None)


def used_volumes(pod: k8s.Pod) -> list[k8s.Volume]:
    """Return the volumes that a container mounts. The kubelet sets up no others."""
    names: set[str] = set()
    for container in all_containers(pod):
        names.update(mount["name"] for mount in container.get("volumeMounts") or ())
        names.update(device["name"] for device in container.get("volumeDevices") or ())
    return [volume for volume in pod["spec"].get("volumes") or () if volume["name"] in names]


def is_on_node_disk(volume: k8s.Volume) -> bool:
    """Return whether the volume counts as the pod's local ephemeral storage."""
    return "configMap" in volume or ("emptyDir" in volume and not (volume["emptyDir"] or {}).get("medium"))


def fs_group(pod: k8s.Pod) -> int | None:
    group = get_in(pod["spec"], "securityContext", "fsGroup")
    return None if group is None else int(group)


def priority(pod: k8s.Pod) -> int:
    return int(pod["spec"].get("priority") or 0)


def is_sidecar(container: k8s.Container) -> bool:
    """Return whether this is a restartable init container (KEP-753)."""
    return container.get("restartPolicy") == "Always"


def restart_policy(pod: k8s.Pod) -> str:
    return str(pod["spec"].get("restartPolicy") or "Always")


def has_own_users(pod: k8s.Pod) -> bool:
    """Return whether the pod asks for a user namespace."""
    return pod["spec"].get("hostUsers") is False


def host_network(pod: k8s.Pod) -> bool:
    return bool(pod["spec"].get("hostNetwork"))


def is_deleted(pod: k8s.Pod) -> bool:
    return bool(pod["metadata"].get("deletionTimestamp"))


def is_finished(status: k8s.PodStatus) -> bool:
    return status.get("phase") in ("Succeeded", "Failed")


def has_begun(pod: k8s.Pod) -> bool:
    """Return whether a container was ever created. The status tells it, because a new kubelet remembers nothing."""
    status = pod.get("status") or {}
    entries = [*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())]
    return any(entry.get("containerID") for entry in entries)


def grace_period_s(pod: k8s.Pod) -> int:
    """Return the deletion's grace period if the pod is being deleted, or else the spec's."""
    for value in (pod["metadata"].get("deletionGracePeriodSeconds"), pod["spec"].get("terminationGracePeriodSeconds")):
        if value is not None:
            return int(value)
    return DEFAULT_GRACE_PERIOD_S


def container_hash(container: k8s.Container, minor: int = NEWEST_MINOR) -> str:
    """Hash the name and the image, whose change replaces a container (upstream's pickFieldsToHash).

    The kubelet of 1.30 has another hash. So its upgrade restarts every container on the node, as upstream's does.
    """
    era = "" if changes.HASHES_NAME_AND_IMAGE.is_in(minor) else "1.30\0"
    return hashlib.sha256(f"{era}{container['name']}\0{container.get('image', '')}".encode()).hexdigest()[:8]


def field_path(pod: k8s.Pod, container_name: str) -> str:
    """Return the fieldPath of an event about a container."""
    for field, group in (
        ("containers", containers(pod)),
        ("initContainers", init_containers(pod)),
        ("ephemeralContainers", ephemeral_containers(pod)),
    ):
        if any(c["name"] == container_name for c in group):
            return f"spec.{field}{{{container_name}}}"
    return ""


def is_critical(pod: k8s.Pod) -> bool:
    """Return whether the pod is never evicted and may preempt others (upstream's IsCriticalPod)."""
    return is_static(pod) or is_mirror(pod) or priority(pod) >= SYSTEM_CRITICAL_PRIORITY


def container_wants_restart(pod: k8s.Pod, container: k8s.Container, exit_code: int) -> bool:
    """Return whether this exit code restarts the container, by its own rules, its own policy or the pod's policy."""
    if pod_containers.restart_action(container, exit_code):
        return True
    policy = container.get("restartPolicy") or restart_policy(pod)
    return policy == "Always" or (policy == "OnFailure" and exit_code != 0)


RESTART_ALL = "RestartAllContainers"


def could_restart_all(pod: k8s.Pod) -> bool:
    """Return whether the exit of one container may restart all containers of the pod."""
    return any(rule["action"] == RESTART_ALL for c in all_containers(pod) for rule in c.get("restartPolicyRules") or [])


def memory_volumes(pod: k8s.Pod) -> dict[str, k8s.EmptyDirVolumeSource]:
    """Return the pod's memory-backed emptyDir volumes by name."""
    volumes = pod["spec"].get("volumes") or ()
    return {one["name"]: one["emptyDir"] for one in volumes if get_in(one, "emptyDir", "medium") == "Memory"}
