"""Tries the targets in a process on each machine, with that machine's network, files and clock.

The process prints one line of JSON for each result. No credential leaves its machine.
"""

import asyncio
import contextlib
import dataclasses
import errno
import functools
import json
import socket
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path

import aiohttp
import dnslib

from kubette.client import kubeconfig, rest
from kubette.cluster.access import on_machines
from kubette.component_base import error_text
from kubette.component_base.http import http_client
from kubette.stdx import ip_family, polling, system_errors
from kubette.tools.doctor import failures
from kubette.tools.doctor.facts import Need, Outcome, Probe
from kubette.tools.doctor.probes import lists, pod_networks
from kubette.tools.doctor.probes.targets import Connection, FromPod, Lookup, PodPort, ProxyHealth, Request, Target

TIMEOUT_S = 10.0  # for the whole process
ATTEMPT_S = 1.5  # for a connection or a query, which normally takes milliseconds
REQUEST_S = 4.0  # The API server is busy with the other probes.
# A failure must last this long, because rules and tokens follow a change only after a moment.
RETRY_S = 2.0
RETRY_PAUSE_S = 1.0
_PROXY_HEALTH_PORT = 10256
_DNS_PORT = 53
_DISCARD_PORT = 9  # No application listens here, so the pod's kernel responds.

Result = tuple[Outcome, str]
_WORKED: Result = (Outcome.WORKED, "")
_NO_POD: Result = (Outcome.UNTRIED, "the pod's network was not found on its node")


def start_all(pids: Mapping[str, int], plans: Mapping[str, Sequence[Target]]) -> dict[str, on_machines.Started]:
    return {name: on_machines.start(pids[name], functools.partial(_tell, plan)) for name, plan in plans.items() if plan}


def read(machine: str, plan: Sequence[Target], output: str) -> list[Probe]:
    """Return a probe for each target. One without a line was not tried."""
    results: dict[int, Result] = {}
    for line in output.splitlines():
        with contextlib.suppress(ValueError, TypeError):  # A warning may stand between the results.
            index, outcome, detail = json.loads(line)
            results[index] = (Outcome(outcome), detail)
    missing = (Outcome.UNTRIED, "the machine did not report a result")
    return [Probe(one.need, one.subject, *results.get(index, missing), machine) for index, one in enumerate(plan)]


def _tell(plan: Sequence[Target]) -> int:
    async def tell_one(index: int, target: Target) -> None:
        print(json.dumps([index, *await try_patiently(target)]), flush=True)

    async def tell_all() -> None:
        async with asyncio.TaskGroup() as group:
            for index, target in enumerate(plan):
                group.create_task(tell_one(index, target))

    asyncio.run(tell_all())
    return 0


async def try_patiently(target: Target) -> Result:
    outcome, detail = _WORKED
    async for _ in polling.Attempts(RETRY_S, RETRY_PAUSE_S):
        outcome, detail = await _TRIALS[type(target)](target)
        if outcome is not Outcome.FAILED:
            break
        if target.excuse:
            return Outcome.UNTRIED, target.excuse
    return outcome, detail


async def _request(target: Request) -> Result:
    try:
        config = kubeconfig.load(target.kubeconfig) if target.kubeconfig else _of_pod(target)
        config = dataclasses.replace(config, server=target.server or config.server)
        if not (config.cert_data or config.cert_file or config.token or config.token_file):
            return Outcome.UNTRIED, "it has neither a client certificate nor a token"
        async with rest.Client(config, user_agent="kubette") as api, asyncio.timeout(REQUEST_S):
            for path in target.paths:
                await api.request_bytes("GET", path, {} if target.need is Need.LIST else {"limit": "1"})
    except (*rest.FAILURES, TimeoutError) as error:
        return Outcome.FAILED, lists.describe(error)
    except (kubeconfig.KubeconfigError, OSError, ValueError) as error:
        return Outcome.FAILED if target.kubeconfig else Outcome.UNTRIED, str(error)
    return _WORKED


def _of_pod(target: Request) -> kubeconfig.ClientConfig:
    volumes = Path("/var/lib/kubelet/pods", target.pod_uid, "volumes/kubernetes.io~projected")
    for volume in volumes.glob("kube-api-access-*"):
        token = (volume / "token").read_text().strip()
        ca_file = str(volume / "ca.crt")
        return kubeconfig.ClientConfig(target.server, ca_file=ca_file, token=token, tls_server_name=target.server_name)
    raise kubeconfig.KubeconfigError("the pod has no service account token")


def _cause(error: OSError) -> str:
    return system_errors.by_number(error) if error.errno and error.errno > 0 else "i/o timeout"


async def dial_error(address: str, port: int, pid: int | None = None) -> str | None:
    """Connect from the machine, or from the network of the process `pid`."""
    try:
        with pod_networks.new_socket(pid, address, socket.SOCK_STREAM) as client:
            async with asyncio.timeout(ATTEMPT_S):
                await asyncio.get_running_loop().sock_connect(client, (address, port))
    except socket.gaierror as error:
        return f"dial tcp: {error_text.of_lookup(error, address)}"
    except OSError as error:
        return f"dial tcp {ip_family.host_port(address, port)}: {_cause(error)}"
    return None


async def _pod_port(target: PodPort) -> Result:
    pid = pod_networks.find(target.address)
    if pid is None:
        return _NO_POD
    listeners = sorted(set(pod_networks.listeners(pid)))
    bound = [address for address, port in listeners if port == target.port]
    if {"0.0.0.0", "::", target.address} & set(bound):
        return _WORKED  # The application is spared a connection.
    error = await dial_error(target.address, target.port)
    if error is None:
        return _WORKED  # A service mesh redirects the port.
    if bound:
        place = ip_family.host_port(bound[0], target.port)
        return Outcome.FAILED, f"{error}; the server listens on {place}, {failures.ON_LOOPBACK}"
    places = ", ".join(ip_family.host_port(*each) for each in listeners)
    return Outcome.FAILED, f"{error}; the pod listens only on {places}" if places else f"{error}; {failures.NO_SERVER}"


async def _from_pod(target: FromPod) -> Result:
    pid = pod_networks.find(target.address)
    if pid is None:
        return _NO_POD
    match target.goal:
        case Connection():
            outcome, detail = await _connection(target.goal, pid)
        case Lookup():
            outcome, detail = await _lookup(target.goal, pid)
        case address:
            error = await dial_error(address, _DISCARD_PORT, pid)
            outcome, detail = (Outcome.FAILED, error) if error and "refused" not in error else _WORKED
    if outcome is not Outcome.FAILED:
        return outcome, detail
    if pod_networks.find(target.address) is None:
        return _NO_POD
    if obstacles := pod_networks.obstacles(target.address):
        detail += failures.OBSTACLES + " and ".join(obstacles)
    return outcome, detail


async def _connection(target: Connection, pid: int | None = None) -> Result:
    error = await dial_error(target.address, target.port, pid)
    if error is None:
        return _WORKED
    direct = await asyncio.gather(*(dial_error(*endpoint) for endpoint in target.endpoints))
    if refusal := next(filter(None, direct), None):
        return Outcome.UNTRIED, f"an endpoint accepts no connection itself: {refusal}"
    return Outcome.FAILED, error


async def _proxy_health(target: ProxyHealth) -> Result:
    url = f"http://{ip_family.host_port(target.address, _PROXY_HEALTH_PORT)}/livez"
    try:
        async with http_client.session(REQUEST_S) as session, session.get(url, allow_redirects=False) as response:
            if response.status == 200:
                return _WORKED
            cause = f"{response.status} {response.reason}"
    except OSError as error:
        if error.errno == errno.ECONNREFUSED:
            return Outcome.UNTRIED, f"its health check is not at {url}"
        cause = _cause(error)
    except aiohttp.ServerDisconnectedError:
        cause = "EOF"
    except aiohttp.ClientError:
        cause = "malformed HTTP response"
    return Outcome.FAILED, f'Get "{url}": {cause}'


async def _lookup(target: Lookup, pid: int | None = None) -> Result:
    failure = f"lookup {target.subject} on {ip_family.host_port(target.server, _DNS_PORT)}"
    kind = "A" if ip_family.of(target.address) == ip_family.IPV4 else "AAAA"
    try:
        query = dnslib.DNSRecord.question(target.subject, kind).pack()
    except (dnslib.DNSLabelError, UnicodeError):  # The kubelet's clusterDomain may be any text.
        return Outcome.FAILED, f"{failure}: invalid domain name"
    try:
        response = dnslib.DNSRecord.parse(await _exchange(target.server, query, pid))
    except OSError as error:
        return Outcome.FAILED, f"{failure}: {_cause(error)}"
    except dnslib.DNSError:
        return Outcome.FAILED, f"{failure}: cannot unmarshal DNS message"
    if code := response.header.rcode:
        return Outcome.FAILED, f"{failure}: {dnslib.RCODE.get(code, f'response code {code}')}"
    if not response.rr:
        return Outcome.FAILED, f"{failure}: no address"
    wanted = dnslib.RDMAP[kind](tuple(ip_family.packed(target.address)))
    if target.must_match and not any(record.rdata == wanted for record in response.rr):
        return Outcome.FAILED, f"{failure}: the response does not have the Service's address {target.address}"
    return _WORKED


async def _exchange(server: str, query: bytes, pid: int | None) -> bytes:
    """Send one datagram to a DNS server, and return its response. Raises OSError."""
    loop = asyncio.get_running_loop()
    with pod_networks.new_socket(pid, server, socket.SOCK_DGRAM) as client:
        async with asyncio.timeout(ATTEMPT_S):
            # Only a connected socket learns that the port is unreachable. dnslib's own client would time out instead.
            await loop.sock_connect(client, (server, _DNS_PORT))
            await loop.sock_sendall(client, query)
            return await loop.sock_recv(client, 4096)


_TRIALS: dict[type, Callable[..., Awaitable[Result]]] = {
    Request: _request,
    Connection: _connection,
    ProxyHealth: _proxy_health,
    Lookup: _lookup,
    PodPort: _pod_port,
    FromPod: _from_pod,
}
