"""Waits until the kubelet and the control plane are healthy (upstream: app/util/apiclient/wait.go)."""

import asyncio
import time
from collections.abc import Callable, Sequence

from kubette.client.kubeconfig import ClientConfig
from kubette.client.transport import Transport, TransportError
from kubette.kubeadm.configuration import feature_gates, timeouts
from kubette.kubeadm.phases.context import Context, PhaseError
from kubette.stdx import go_yaml, input_files, ip_family, patience

_PAUSE_S = 0.1  # We poll, because a server that has not started yet sends no events.
_REQUEST_TIMEOUT_S = 5.0

KUBELET_HELP = """
Unfortunately, an error has occurred, likely caused by:
	- The kubelet is not running
	- The kubelet is unhealthy due to a misconfiguration of the node in some way (required cgroups disabled)

If you are on a systemd-powered system, you can try to troubleshoot the error with the following commands:
	- 'systemctl status kubelet'
	- 'journalctl -xeu kubelet'
"""
_COMPONENT_HELP = """
A control plane component may have crashed or exited when started by the container runtime.
To troubleshoot, list all containers using your preferred container runtimes CLI.
Here is one example how you may list all running Kubernetes containers by using crictl:
	- 'crictl --runtime-endpoint {socket} ps -a | grep kube | grep -v pause'
	Once you have found the failing container, you can inspect its logs with:
	- 'crictl --runtime-endpoint {socket} logs CONTAINERID'
"""

# component -> the flag with its address, its port, its health path
_COMPONENTS = {
    "kube-apiserver": ("advertise-address", 6443, "livez"),
    "kube-controller-manager": ("bind-address", 10257, "healthz"),
    "kube-scheduler": ("bind-address", 10259, "livez"),
}


def health_url(component: str, command: Sequence[str]) -> str:
    """Return the health URL of a component that has this command line."""
    flags = dict(word.removeprefix("--").split("=", 1) for word in command if "=" in word)
    address, port, path = _COMPONENTS[component]
    return f"https://{ip_family.host_port(flags.get(address, '127.0.0.1'), flags.get('secure-port', port))}/{path}"


async def _until_healthy(
    context: Context, prefix: str, name: str, url: str, limit_s: float, unhealthy: Callable[[str, int], str]
) -> str:
    """Wait until the URL responds with 200. Return "", or the last failure as `unhealthy` words it."""
    started = time.monotonic()
    deadline = patience.Deadline(limit_s)
    server, _, path = url.rpartition("/")
    # As upstream, the certificate is not verified. A health check sends no secret.
    transport = Transport(ClientConfig(server, insecure_skip_tls_verify=True))
    try:
        async for _ in deadline.attempts(_PAUSE_S):
            try:
                async with await transport.send("GET", f"/{path}", timeout_s=_REQUEST_TIMEOUT_S) as response:
                    if response.status == 200:
                        context.say(f"[{prefix}] {name} is healthy after {time.monotonic() - started:.3g}s")
                        return ""
                    reason = unhealthy("", response.status)
            except TransportError as error:
                reason = unhealthy(str(error), 0)
    finally:
        await transport.close()
    context.say(f"[{prefix}] {name} is not healthy after {timeouts.text(limit_s)}")
    return reason


async def wait_kubelet(context: Context, phase: str = "wait-control-plane") -> None:
    """Wait until the kubelet is healthy. Raises PhaseError."""
    wanted = context.patches.apply("kubeletconfiguration", context.kubelet_document(), lambda _: None)
    if not wanted["healthzPort"]:
        context.say("[kubelet-check] Skipping the kubelet health check because the healthz port is set to 0")
        return
    url = f"http://{ip_family.host_port(wanted['healthzBindAddress'], wanted['healthzPort'])}/healthz"
    limit_s = context.timeouts["kubeletHealthCheck"]
    context.say(f"[kubelet-check] Waiting for a healthy kubelet at {url}. This can take up to {timeouts.text(limit_s)}")

    def unhealthy(error: str, status: int) -> str:
        return (
            f"The HTTP call equal to 'curl -sSL {url}' returned "
            f"{f'error: {error}' if error else f'status code: {status}'}\n"
        )

    if reason := await _until_healthy(context, "kubelet-check", "The kubelet", url, limit_s, unhealthy):
        context.say(KUBELET_HELP)
        raise PhaseError(phase, f"failed while waiting for the kubelet to start: {reason}")


async def wait_components(context: Context) -> None:
    """Wait for the API server, the controller manager and the scheduler concurrently. Raises PhaseError."""
    limit_s = context.timeouts["controlPlaneComponentHealthCheck"]
    context.say(
        "[control-plane-check] Waiting for healthy control plane components. This can take up to "
        f"{timeouts.text(limit_s)}"
    )

    def check(name: str) -> "asyncio.Task[str]":
        pod = go_yaml.load(input_files.read(context.manifests_dir / f"{name}.yaml"))
        url = health_url(name, pod["spec"]["containers"][0]["command"])
        context.say(f"[control-plane-check] Checking {name} at {url}")

        def unhealthy(error: str, status: int) -> str:
            return f"{name} check failed at {url}{f': {error}' if error else f' with status: {status}'}"

        return group.create_task(_until_healthy(context, "control-plane-check", name, url, limit_s, unhealthy))

    async with asyncio.TaskGroup() as group:
        checks = [check(name) for name in _COMPONENTS]
    if reasons := [reason for each in checks if (reason := each.result())]:
        context.say(_COMPONENT_HELP.format(socket=context.local.cri_socket))
        text = reasons[0] if len(reasons) == 1 else f"[{', '.join(reasons)}]"
        raise PhaseError("wait-control-plane", f"failed while waiting for the control plane to start: {text}")


async def _wait_api_server(context: Context) -> None:
    """Wait for the API server alone, so a scheduler that cannot start goes unnoticed. Raises PhaseError."""
    limit_s = context.timeouts["controlPlaneComponentHealthCheck"]
    context.say(f"[api-check] Waiting for a healthy API server. This can take up to {timeouts.text(limit_s)}")
    url = f"https://{context.local.local_endpoint()}/healthz"
    if await _until_healthy(context, "api-check", "The API server", url, limit_s, lambda *_: "it is not healthy"):
        context.say(_COMPONENT_HELP.format(socket=context.local.cri_socket))
        raise PhaseError("wait-control-plane", "could not initialize a Kubernetes cluster")


async def run(context: Context) -> None:
    context.say(
        "[wait-control-plane] Waiting for the kubelet to boot up the control plane as static Pods from directory "
        f'"{context.manifests_dir}"'
    )
    await wait_kubelet(context)
    if context.cluster.has_feature(feature_gates.WAIT_FOR_ALL):
        await wait_components(context)
    else:
        await _wait_api_server(context)
