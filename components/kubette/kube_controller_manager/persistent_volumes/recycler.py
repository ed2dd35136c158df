"""Empties a volume with a pod, for the deprecated reclaim policy `Recycle` (upstream: volume/util/recyclerclient)."""

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.client.rest import Client
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.absence import get_if_present

NAMESPACE = "default"
IMAGE = "registry.k8s.io/build-image/debian-base:bookworm-v1.0.4"
LOOK_AGAIN_S = 1.0
ACTIVE_DEADLINE_S = 60
RUNNING = "running"
DONE = "done"

_SCRUB = 'test -e /scrub && find /scrub -mindepth 1 -delete && test -z "$(ls -A /scrub)" || exit 1'


def pod_for(volume: k8s.PersistentVolume) -> k8s.Pod:
    """Build the pod that empties a volume, without I/O. Raises ValueError for a kind that has no recycler."""
    source = volume["spec"].get("hostPath")
    if source is None:
        raise ValueError("No recycler plugin found for the volume!")
    container: k8s.Container = {
        "name": "pv-recycler",
        "image": IMAGE,
        "command": ["/bin/sh"],
        "args": ["-c", _SCRUB],
        "volumeMounts": [{"name": "vol", "mountPath": "/scrub"}],
    }
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": f"recycler-for-{meta.name(volume)}", "namespace": NAMESPACE},
        "spec": {
            "activeDeadlineSeconds": ACTIVE_DEADLINE_S,
            "restartPolicy": "Never",
            "volumes": [{"name": "vol", "hostPath": {"path": source["path"]}}],
            "containers": [container],
        },
    }


async def step(client: Client, volume: k8s.PersistentVolume) -> str:
    """Advance the recycling, and return RUNNING, DONE or an error message."""
    try:
        wanted = pod_for(volume)
    except ValueError as error:
        return str(error)
    name = meta.name(wanted)
    pod = await get_if_present(client, resources.PODS, NAMESPACE, name)
    if pod is None:
        await client.create(resources.PODS, NAMESPACE, wanted)
        return RUNNING
    phase = objects.status(pod).get("phase")
    if phase not in ("Succeeded", "Failed"):
        return RUNNING
    await client.delete(resources.PODS, NAMESPACE, name, uid=meta.uid(pod))
    if phase == "Succeeded":
        return DONE
    return f"Recycle failed: recycler pod failed: {objects.status(pod).get('message') or 'Pod failed'}"
