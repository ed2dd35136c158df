"""A running cluster as add-ons see it: their state there, their ports on the host, and the waits for both."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.client.rest import Client
from kubette.cluster import status
from kubette.cluster.errors import CommandError
from kubette.component_base.http import http_client
from kubette.machines import attachments, layout, spec
from kubette.machines.gateway import host_bindings
from kubette.stdx import polling, shell_quoting
from kubette.stdx.mappings import get_in
from kubette.stdx.printable import printable
from kubette.tools.addons import objects
from kubette.tools.addons.addon import Addon

POLL_S = 0.25
PROBE_TIMEOUT_S = 3.0
_CRASH_LOOP = "CrashLoopBackOff"
_PULL_FAILURES = ("ErrImagePull", "ImagePullBackOff", "InvalidImageName")


@dataclass(frozen=True, slots=True)
class HostPort:
    """Says where a port of an add-on is open on the host. `error` says why that is not the port's own number."""

    host: str
    port: int
    error: str = ""


@dataclass(frozen=True, slots=True)
class Site:
    cluster_dir: layout.Layout
    cluster: spec.Cluster
    client: Client

    async def deployment(self, addon: Addon) -> k8s.Deployment | None:
        return await objects.find(self.client, resources.DEPLOYMENTS, addon.namespace, addon.workload)

    async def service(self, addon: Addon) -> k8s.Service | None:
        return await objects.find(self.client, resources.SERVICES, addon.namespace, addon.workload)

    def host_port(self, addon: Addon, port: int) -> HostPort | None:
        """Return where a port of the add-on's Service is open: on localhost if possible, else on its own address."""
        found = None
        for each in status.read(self.cluster_dir).get("gateway", {}).get("ports", ()):
            if each["service"] != f"{addon.namespace}/{addon.workload}" or each["port"] != port or not each["openPort"]:
                continue
            if each["address"] in (attachments.LOOPBACK, host_bindings.ANY_ADDRESS):
                return HostPort("localhost", each["openPort"], each["error"])
            if each["purpose"] == host_bindings.LOAD_BALANCER_PORT:
                found = HostPort(each["address"], each["openPort"], each["error"])
        return found

    async def wait_serving(self, addon: Addon, port: int, timeout_s: float) -> HostPort:
        """Wait until the add-on responds to HTTP on the host. Raises CommandError."""
        await self._replace_failed_pods(addon)

        async def obstacle() -> str:
            if not is_rolled_out(await self.deployment(addon) or {}):
                return await self._why_not_ready(addon)
            where = self.host_port(addon, port)
            if where is None:
                look = shell_quoting.command("kubectl describe service", flags=["-n", addon.namespace])
                return f"its Service has no port on the host; see {look}"
            return await asyncio.to_thread(_probe, where)

        await wait(obstacle, f'add-on "{addon.name}" is not ready', timeout_s)
        where = self.host_port(addon, port)
        if where is None:
            raise CommandError(f'the Service of add-on "{addon.name}" has lost its port on the host')
        return where

    async def remove(self, addon: Addon, manifest: Sequence[k8s.KubeObject], timeout_s: float) -> None:
        await objects.delete(self.client, manifest)

        async def obstacle() -> str:
            return ", ".join(await objects.remain(self.client, manifest))

        await wait(obstacle, f'objects of add-on "{addon.name}" remain', timeout_s)

    async def _pods(self, addon: Addon) -> list[k8s.Pod]:
        pods, _ = await self.client.list_all(resources.PODS, addon.namespace)
        return [pod for pod in pods if not meta.is_being_deleted(pod)]

    async def _replace_failed_pods(self, addon: Addon) -> None:
        """Delete failing pods. The image may have been loaded since, and a new pod does not wait for the back-off."""
        for pod in await self._pods(addon):
            if _waiting(pod).get("reason") in (*_PULL_FAILURES, _CRASH_LOOP):
                await self.client.delete(resources.PODS, addon.namespace, meta.name(pod))

    async def _why_not_ready(self, addon: Addon) -> str:
        """Return what an add-on is waiting for.

        Raises CommandError for an image that cannot be pulled or keeps crashing, because waiting seldom helps.
        """
        image = image_of(await self.deployment(addon) or {})
        for pod in await self._pods(addon):
            waiting = _waiting(pod)
            if pod["spec"]["containers"][0]["image"] != image:
                continue
            if waiting.get("reason") in _PULL_FAILURES:
                cause = f'cannot pull the image of add-on "{addon.name}": {waiting.get("message", "")}'
                way = f'When {image} can be pulled, or you have loaded it with "kubette load", run this command again.'
                raise CommandError(printable(cause, way))
            if waiting.get("reason") == _CRASH_LOOP:
                look = shell_quoting.command("kubectl logs", meta.name(pod), flags=["-n", addon.namespace])
                raise CommandError(f'add-on "{addon.name}" keeps crashing; see {look}')
            scheduled = meta.condition(pod, "PodScheduled") or {}
            reason = waiting.get("reason") or scheduled.get("message") or "it is not ready"
            return f"pod {meta.key(pod)}: {reason}"
        return f"Deployment {addon.namespace}/{addon.workload} has no pod"


def image_of(deployment: k8s.Deployment) -> str:
    containers = get_in(deployment, "spec", "template", "spec", "containers")
    return containers[0]["image"] if containers else ""


def is_rolled_out(deployment: k8s.Deployment) -> bool:
    state = deployment.get("status") or {}
    if not state.get("availableReplicas") or state.get("observedGeneration") != meta.generation(deployment):
        return False
    return state.get("updatedReplicas") == state.get("replicas") == state["availableReplicas"]


async def wait(obstacle: Callable[[], Awaitable[str]], failure: str, timeout_s: float) -> None:
    """Wait until `obstacle` returns an empty string. After the timeout, raise CommandError with the last obstacle."""
    async for _ in polling.Attempts(timeout_s, POLL_S):
        if not (reason := await obstacle()):
            return
    raise CommandError(f"{failure} after {timeout_s:g}s: {reason}")


def _waiting(pod: k8s.Pod) -> k8s.ContainerStateWaiting:
    statuses = get_in(pod, "status", "containerStatuses") or [{}]
    if statuses[0].get("restartCount") and get_in(statuses[0], "state", "terminated"):
        return {"reason": _CRASH_LOOP}  # The status shows an exit for some seconds before it shows the back-off.
    return get_in(statuses[0], "state", "waiting") or {}


def _probe(where: HostPort) -> str:
    """Return why there is no HTTP response, or an empty string. Any status code counts."""
    try:
        http_client.fetch(f"http://{where.host}:{where.port}/", PROBE_TIMEOUT_S, method="HEAD")
    except http_client.FAILURES as error:
        return f"{where.host}:{where.port} does not respond: {error}"
    return ""
