"""What the kubelets of a story would write: a bound pod starts, and a deleted pod ends."""

from kubette.apimachinery import meta, timestamps
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.client.controller import DONE, Controller, Result
from kubette.client.informer import Informer
from kubette.client.rest import Client, PatchType

BROKEN_IMAGE = "broken"  # a pod with this image runs, but never becomes ready
START_ANNOTATION = "judge/started"  # seconds after LONG_AGO at which the pod starts
# Everything happened long ago, so that no back-off and no initialization period is still running.
LONG_AGO = 1_700_000_000.0


def readiness(is_ready: bool) -> Object:
    return {
        "conditions": [
            {"type": "Ready", "status": str(is_ready), "lastTransitionTime": timestamps.format_time(LONG_AGO)}
        ]
    }


def ending(pod: Object, exit_code: int) -> Object:
    """Return the status of a pod whose containers have ended."""
    state = {"terminated": {"exitCode": exit_code, "finishedAt": timestamps.format_time(LONG_AGO)}}
    containers = [{"name": one["name"], "image": one["image"], "state": state} for one in pod["spec"]["containers"]]
    return {"phase": "Failed" if exit_code else "Succeeded", "containerStatuses": containers, **readiness(False)}


async def write_status(client: Client, pod: Object, status: Object) -> None:
    patch = {"metadata": {"uid": meta.uid(pod)}, "status": status}
    await client.patch(resources.PODS, meta.namespace(pod), meta.name(pod), patch, PatchType.STRATEGIC, "status")


class PlayedKubelets:
    def __init__(self, client: Client, pods: Informer) -> None:
        self._client = client
        self._pods = pods
        self._controller = Controller("kubelets", self._reconcile, [pods])
        pods.on_change(self._controller.enqueue)

    async def run(self) -> None:
        await self._controller.run()

    async def _reconcile(self, key: str) -> Result:
        pod = self._pods.get(key)
        if pod is None or not pod["spec"].get("nodeName"):
            return DONE
        phase = pod["status"]["phase"]
        if not meta.is_being_deleted(pod):
            if phase == "Pending":
                await self._start(pod)
        elif phase in ("Pending", "Running"):
            await write_status(self._client, pod, ending(pod, 143))
        elif pod["metadata"].get("deletionGracePeriodSeconds"):
            await self._client.delete(
                resources.PODS, meta.namespace(pod), meta.name(pod), uid=meta.uid(pod), grace_period_s=0
            )
        return DONE

    async def _start(self, pod: Object) -> None:
        started = timestamps.format_time(LONG_AGO + int(meta.annotations(pod).get(START_ANNOTATION, 0)))
        is_ready = pod["spec"]["containers"][0]["image"] != BROKEN_IMAGE
        await write_status(self._client, pod, {"phase": "Running", "startTime": started, **readiness(is_ready)})
