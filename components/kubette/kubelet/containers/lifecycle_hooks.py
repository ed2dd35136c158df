"""postStart and preStop handlers of a container: exec, httpGet and sleep.

A tcpSocket handler is refused, as upstream refuses it.
"""

import asyncio
import dataclasses
import ssl

from kubette.apimachinery import k8s
from kubette.kubelet.cri.cri_client import CriClient, CriError
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.probes import http_probe
from kubette.stdx import go_quoting

EXEC_TIMEOUT_S = 3600.0  # upstream's exec hooks have no timeout of their own; the grace period ends preStop
HTTP_TIMEOUT_S = EXEC_TIMEOUT_S
OUTPUT_BYTES_MAX = 1024


class HookError(Exception):
    """The handler failed.

    The text may contain the command's output, so it goes into the pod's status and the log, but into no event.
    """


async def run(
    cri: CriClient,
    container_id: str,
    pod: k8s.Pod,
    container: k8s.Container,
    handler: k8s.LifecycleHandler,
    pod_ip: str,
) -> str:
    """Run one handler, and return the text of a LifecycleHTTPFallback event if one is due. Raises HookError."""
    failed = f'for Container "{container["name"]}" in Pod "{pod_spec.described(pod)}" failed - error'
    if "exec" in handler:
        await _execute(cri, container_id, handler["exec"].get("command") or [], failed)
    elif "httpGet" in handler:
        action = handler["httpGet"]
        try:
            async with asyncio.timeout(HTTP_TIMEOUT_S):
                return await _get(http_probe.request_of(action, container, pod_ip, "lifecycle"))
        except (http_probe.ProbeError, TimeoutError) as error:
            cause = str(error) or "context deadline exceeded"
            raise HookError(f"HTTP lifecycle hook ({action.get('path', '')}) {failed}: {cause}") from error
    elif "sleep" in handler:
        await asyncio.sleep(int(handler["sleep"].get("seconds") or 0))
    else:
        raise HookError(f"Cannot run handler: invalid handler: {', '.join(sorted(handler))}")
    return ""


async def _execute(cri: CriClient, container_id: str, command: list[str], failed: str) -> None:
    line = " ".join(command)
    try:
        code, output = await cri.exec_sync(container_id, command, EXEC_TIMEOUT_S)
    except CriError as error:
        raise HookError(f'Exec lifecycle hook ([{line}]) {failed}: {error}, message: ""') from error
    if code != 0:
        text = output[:OUTPUT_BYTES_MAX].decode(errors="replace")
        cause = f"command '{line}' exited with {code}: {text}"
        raise HookError(f"Exec lifecycle hook ([{line}]) {failed}: {cause}, message: {go_quoting.quoted(text)}")


async def _get(request: http_probe.Request) -> str:
    """Send a hook's HTTP request. Any response counts as success, whatever its status. Raises ProbeError."""
    try:
        await http_probe.get(request)
    except OSError as error:
        if isinstance(error, ssl.SSLError) and await _answers_without_tls(request):
            return f"request to HTTPS lifecycle hook {request.address} got HTTP response, retry with HTTP succeeded"
        raise http_probe.ProbeError(f'Get "{request.url}": {http_probe.described(error, request.address)}') from error
    except http_probe.ProbeError as error:
        raise http_probe.ProbeError(f'Get "{request.url}": {error}') from error
    return ""


async def _answers_without_tls(request: http_probe.Request) -> bool:
    headers = {name: value for name, value in request.headers.items() if name != "Authorization"}
    try:
        await http_probe.get(dataclasses.replace(request, scheme="http", headers=headers))
    except (OSError, http_probe.ProbeError):
        return False
    return True
