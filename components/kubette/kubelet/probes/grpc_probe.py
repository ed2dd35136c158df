"""Calls grpc.health.v1.Health/Check, and words what went wrong as upstream does (pkg/probe/grpc)."""

import asyncio
import urllib.parse

import grpc
from google.protobuf import message, wrappers_pb2

from kubette.api import changes
from kubette.apimachinery import k8s
from kubette.component_base import version
from kubette.component_base.cli.flags import format_duration
from kubette.component_base.http.http1 import ProtocolError
from kubette.kubelet.probes import http2_exchange, http_probe

_SERVING_STATES = {0: "UNKNOWN", 1: "SERVING", 2: "NOT_SERVING", 3: "SERVICE_UNKNOWN"}
_CODE_NAMES = {str(code.value[0]): code.name.title().replace("_", "") for code in grpc.StatusCode}
_PREFIX_BYTES = 5  # Each message follows a flag for compression and its length.


async def failure(action: k8s.GRPCAction, ip: str, timeout_s: float) -> str:
    """Return why the service is not healthy, or "" if it is."""
    address = http_probe.joined(ip, int(action["port"]))
    timeout = format_duration(timeout_s)
    try:
        async with asyncio.timeout(timeout_s):
            return _failure_in(await _check(action, ip, address))
    except TimeoutError:
        return f"timeout: health rpc did not complete within {timeout}"
    except OSError as error:
        cause = f"transport: Error while dialing: {http_probe.described(error, address)}"
    except ProtocolError as error:
        cause = f"error reading server preface: {error}"
    if changes.GRPC_PROBE_FAILS_AT_ONCE.is_in(version.minor()):
        return f'error: failed to connect service at "{address}": connection error: desc = "{cause}"'
    return f'timeout: failed to connect service "{address}" within {timeout}: context deadline exceeded'


async def _check(action: k8s.GRPCAction, ip: str, address: str) -> http2_exchange.Response:
    tls = None
    if action.get("mode") == "TLS":
        tls = http_probe.unverified()
        tls.set_alpn_protocols(["h2"])
    headers = {
        ":method": "POST",
        ":scheme": "https" if tls else "http",
        ":path": "/grpc.health.v1.Health/Check",
        ":authority": address,
        "content-type": "application/grpc",
        "user-agent": f"kube-probe/1.{version.minor()}",
        "te": "trailers",
    }
    # The request and the response have the wire format of two well-known wrapper messages.
    request = wrappers_pb2.StringValue(value=action.get("service") or "").SerializeToString()
    body = len(request).to_bytes(_PREFIX_BYTES) + request
    return await http2_exchange.ask((ip, int(action["port"])), tls, headers, body)


def _failure_in(response: http2_exchange.Response) -> str:
    code = _CODE_NAMES.get(response.headers.get("grpc-status", ""), "Unknown")
    details = urllib.parse.unquote(response.headers.get("grpc-message", ""))
    if code == "Unimplemented":
        return f"error: this server does not implement the grpc health protocol (grpc.health.v1.Health): {details}"
    if code != "Ok":
        return f"error: health rpc probe failed: rpc error: code = {code} desc = {details}"
    try:
        number = wrappers_pb2.Int32Value.FromString(response.body[_PREFIX_BYTES:]).value
    except message.DecodeError as error:
        return f"error: health rpc probe failed: rpc error: code = Internal desc = {error}"
    state = _SERVING_STATES.get(number, str(number))
    return "" if state == "SERVING" else f'service unhealthy (responded with "{state}")'
