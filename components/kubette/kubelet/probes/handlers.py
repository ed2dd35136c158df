"""One attempt of a probe, by each of its four handlers (pkg/probe).

A handler raises only when the probing itself is impossible.
"""

import asyncio
import ssl
from dataclasses import dataclass

from kubette.apimachinery import k8s
from kubette.component_base.cli.flags import format_duration
from kubette.component_base.http.health_line import HealthLine
from kubette.kubelet.cri.cri_client import CriClient, CriError
from kubette.kubelet.decisions import environment
from kubette.kubelet.decisions.probe_state import Result
from kubette.kubelet.probes import http_probe
from kubette.stdx import go_quoting

OUTPUT_BYTES_MAX = 10 * 1024


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of one attempt. `message` says why the probe failed. With a success it is a warning."""

    result: Result
    message: str = ""


SUCCESS = Outcome(Result.SUCCESS)


async def execute(
    cri: CriClient, container_id: str, container: k8s.Container, command: list[str], timeout_s: float
) -> Outcome:
    """Run the command in the container. Only variables with a literal value are expanded in it. Raises CriError."""
    literals = {entry["name"]: str(entry.get("value") or "") for entry in container.get("env") or ()}
    words = [environment.expand(word, literals.get) for word in command]
    try:
        code, output = await cri.exec_sync(container_id, words, timeout_s)
    except CriError as error:
        if error.code != "DeadlineExceeded":
            raise
        return Outcome(
            Result.FAILURE,
            f"command timed out: {go_quoting.quoted(' '.join(words))} timed out after {format_duration(timeout_s)}",
        )
    return SUCCESS if code == 0 else Outcome(Result.FAILURE, output[:OUTPUT_BYTES_MAX].decode(errors="replace"))


async def http(
    request: http_probe.Request, timeout_s: float, context: ssl.SSLContext, kept: HealthLine | None
) -> Outcome:
    try:
        async with asyncio.timeout(timeout_s):
            status, _, body = await http_probe.get(request, context, kept)
    except TimeoutError:
        cause = "context deadline exceeded (Client.Timeout exceeded while awaiting headers)"
    except OSError as error:
        cause = http_probe.described(error, request.address)
    except http_probe.ProbeError as error:
        cause = str(error)
    else:
        if 200 <= status < 300:
            return SUCCESS
        if 300 <= status < 400:
            return Outcome(
                Result.SUCCESS, f"Probe terminated redirects, Response body: {body.decode(errors='replace')}"
            )
        return Outcome(Result.FAILURE, f"HTTP probe failed with statuscode: {status}")
    return Outcome(Result.FAILURE, f'Get "{request.url}": {cause}')


async def tcp(host: str, port: int, timeout_s: float) -> Outcome:
    if flaw := http_probe.host_flaw(host):
        return Outcome(Result.FAILURE, flaw)
    address = http_probe.joined(host, port)
    try:
        async with asyncio.timeout(timeout_s):
            _, writer = await asyncio.open_connection(host, port)
    except TimeoutError:
        return Outcome(Result.FAILURE, f"dial tcp {address}: i/o timeout")
    except OSError as error:
        return Outcome(Result.FAILURE, http_probe.described(error, address))
    writer.close()
    return SUCCESS


async def grpc_health(action: k8s.GRPCAction, ip: str, timeout_s: float) -> Outcome:
    from kubette.kubelet.probes import grpc_probe

    failure = await grpc_probe.failure(action, ip, timeout_s)
    return Outcome(Result.FAILURE, failure) if failure else SUCCESS
