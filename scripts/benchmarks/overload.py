"""One user floods an API server, while a node and a scheduler renew their leases.

Both servers have RBAC, the audit log and priority and fairness turned on, and both are sent the same number of requests
a second. That rate is a multiple of our server's capacity. The flood ignores Retry-After, and does not wait for
responses as long as it has an idle connection. So a server cannot lower its load. The table shows what was really sent.

The flood has a process of its own, so that the leases' times are the server's and not this program's.
"""

import asyncio
import math
import multiprocessing
import time
from collections import Counter, deque
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass, field
from typing import Any

import aiohttp
import orjson
import psutil
import uvloop

from benchmarks import control_planes, raw_http
from benchmarks.apiserver import CLIENTS, USER, USER_TOKEN, grant_everything
from benchmarks.table import Row
from harness.kube_api import apiserver

SEATS_AND_QUEUES = 600  # So many of the flood's clients may wait inside the server.
RESPONSE_S = 4.0  # There are enough connections to keep the rate while the other responses take this long.
TICK_S = 0.005
SCHEDULER = "system:kube-scheduler"
SERVED = "201"
REFUSED = "429"
_CONTAINER = {"image": "nginx", "env": [{"name": f"V{number}", "value": "x"} for number in range(20)]}
# Costly, so that two cores can ask for too many. It is sent as a dry run, so that the cluster stays the same.
POD = {
    "metadata": {"name": "flood"},
    "spec": {"containers": [{"name": f"c{number}", **_CONTAINER} for number in range(20)]},
}
REQUEST = raw_http.request(
    "POST",
    "/api/v1/namespaces/default/pods?dryRun=All",
    {"Authorization": f"Bearer {USER_TOKEN}", "Content-Type": "application/json"},
    orjson.dumps(POD),
)
LEASES = {
    "heartbeat": ("kube-node-lease", {"Impersonate-User": "system:node:n1", "Impersonate-Group": "system:nodes"}),
    "leader election": ("kube-system", {"Impersonate-User": SCHEDULER}),
}


@dataclass(frozen=True, slots=True)
class Sizes:
    loads: tuple[int, ...] = (5, 10)  # Each is a multiple of our server's capacity.
    capacity_s: float = 5.0
    flood_s: float = 10.0
    recovery_s: float = 2.0
    clients_max: int = 8000


QUICK = Sizes(loads=(5,), capacity_s=1.0, flood_s=2.0, recovery_s=0.0, clients_max=50)


@dataclass(slots=True)
class Tally:
    """What a flood has sent, and the responses by their code."""

    sent: int = 0
    responses: Counter[str] = field(default_factory=Counter)
    seconds: float = 0.0


async def _capacity(url: str, seconds: float) -> float:
    """Return how many requests a second the server serves to clients that it does not have to refuse."""
    connections = await raw_http.connect(url, CLIENTS)
    began = time.monotonic()

    async def client(connection: raw_http.Connection) -> int:
        served = 0
        while not served or time.monotonic() < began + seconds:
            response = await connection.send(REQUEST)
            if response.code != int(SERVED):
                raise SystemExit(f"cannot create a pod: {response.code} {response.body[:500]!r}")
            served += 1
        connection.close()
        return served

    counts = await asyncio.gather(*map(client, connections))
    return sum(counts) / (time.monotonic() - began)


async def _flood(url: str, rate: float, sizes: Sizes, began: Any) -> Tally:
    """Send `rate` requests a second. Each needs a connection that is not waiting for a response."""
    clients = min(math.ceil(rate * RESPONSE_S) + SEATS_AND_QUEUES, sizes.clients_max)
    connections = await raw_http.connect(url, clients)
    idle = deque(connections)
    tally = Tally()
    requests: set[asyncio.Task[None]] = set()

    async def send(connection: raw_http.Connection) -> None:
        try:
            response = await connection.send(REQUEST)
        except ConnectionError:
            tally.responses["closed"] += 1
            return
        retry_after_s = int(response.header(b"retry-after") or 0)
        is_incomplete = response.code == int(REFUSED) and not retry_after_s
        tally.responses["429 without Retry-After" if is_incomplete else str(response.code)] += 1
        idle.append(connection)

    began.set()
    since = time.monotonic()
    while tally.seconds < sizes.flood_s:
        await asyncio.sleep(TICK_S)
        tally.seconds = time.monotonic() - since
        while idle and tally.sent < rate * tally.seconds:
            tally.sent += 1
            task = asyncio.create_task(send(idle.popleft()))
            requests.add(task)
            task.add_done_callback(requests.discard)
    for task in requests:
        task.cancel()
    for connection in connections:
        connection.close()
    return tally


def _run_flood(url: str, rate: float, sizes: Sizes, began: Any) -> Tally:
    return uvloop.run(_flood(url, rate, sizes, began))


async def _renew(
    session: aiohttp.ClientSession, namespace: str, who: dict[str, str], until: asyncio.Future[Any]
) -> float:
    """Renew a lease again and again, and return the 99th percentile of the times in seconds."""
    path = f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases"
    taken_s: list[float] = []
    async with session.post(path, json={"metadata": {"name": "n1"}, "spec": {}}, headers=who) as response:
        lease = await response.json()
    while not (taken_s and until.done()):
        lease["spec"]["leaseTransitions"] = len(taken_s)
        began = time.monotonic()
        async with session.put(f"{path}/n1", json=lease, headers=who) as response:
            lease = await response.json()
        taken_s.append(time.monotonic() - began)
        await asyncio.wait([until], timeout=0.1)
    async with session.delete(f"{path}/n1"):
        pass
    return sorted(taken_s)[math.ceil(0.99 * len(taken_s)) - 1]


async def _figures_of_flood(
    server: apiserver.Server, sizes: Sizes, load: int, rate: float, capacity: float
) -> list[tuple[Row, float]]:
    spawn = multiprocessing.get_context("spawn")
    process = psutil.Process(server.process.pid)
    resident_max = 0
    headers = {"Authorization": f"Bearer {server.token}"}
    connector = aiohttp.TCPConnector(ssl=False)
    session = aiohttp.ClientSession(server.url, headers=headers, connector=connector, raise_for_status=True)
    async with session:
        with ProcessPoolExecutor(1, spawn) as pool, spawn.Manager() as manager:
            began = manager.Event()
            flooding = asyncio.get_running_loop().run_in_executor(pool, _run_flood, server.url, rate, sizes, began)
            while not (began.is_set() or flooding.done()):
                await asyncio.wait([flooding], timeout=0.05)
            leases = asyncio.gather(*(_renew(session, *each, flooding) for each in LEASES.values()))
            while not flooding.done():
                await asyncio.wait([flooding], timeout=0.2)
                resident_max = max(resident_max, process.memory_info().rss)
            tally = flooding.result()
            slowest_s = await leases
    offered = tally.sent / tally.seconds
    served = tally.responses[SERVED] / tally.seconds
    others = sum(count for code, count in tally.responses.items() if code not in (SERVED, REFUSED))
    at = f"{load} times:"
    return [
        (Row(f"{at} offered load", "/s"), offered),
        (Row(f"{at} offered load, as a share of the capacity", "%"), 100 * offered / capacity),
        (Row(f"{at} served, as a share of the capacity", "%"), 100 * served / capacity),
        (Row(f"{at} 429 with Retry-After", "/s"), tally.responses[REFUSED] / tally.seconds),
        (Row(f"{at} any other response", "/s"), others / tally.seconds),
        *((Row(f"{at} {title}, p99", "s"), took_s) for title, took_s in zip(LEASES, slowest_s, strict=True)),
        (Row(f"{at} resident at most", "MB"), resident_max / 2**20),
    ]


async def _figures(server: apiserver.Server, sizes: Sizes, capacities: list[float]) -> list[tuple[Row, float]]:
    """Measure one server, and append its capacity to `capacities`. The first in that list sets the rates."""
    await grant_everything(server, [USER, SCHEDULER])
    await _capacity(server.url, sizes.capacity_s / 4)  # Some code is loaded at its first use.
    capacity = await _capacity(server.url, sizes.capacity_s)
    capacities.append(capacity)
    figures = [
        (Row(f"capacity, {CLIENTS} clients", "/s"), capacity),
        (Row("resident before", "MB"), psutil.Process(server.process.pid).memory_info().rss / 2**20),
    ]
    for load in sizes.loads:
        figures += await _figures_of_flood(server, sizes, load, load * capacities[0], capacity)
        await asyncio.sleep(sizes.recovery_s)
    afterwards = await _capacity(server.url, sizes.capacity_s)
    return [*figures, (Row("capacity afterwards, as a share of that before", "%"), 100 * afterwards / capacity)]


def measure(quick: bool) -> None:
    sizes = QUICK if quick else Sizes()
    capacities: list[float] = []

    def figures_of(is_real: bool) -> list[tuple[Row, float]]:
        with control_planes.running(is_real, "--disable-admission-plugins=ServiceAccount", audits=True) as plane:
            return uvloop.run(_figures(plane.server, sizes, capacities))

    title = f"kube-apiserver under floods of {sizes.flood_s:g} s, at multiples of our server's capacity, one run"
    control_planes.compare(title, figures_of)
