"""An API server is asked ten times what it can do, by one user whose clients obey Retry-After; beside them a node and a
scheduler renew their leases.

The flood has a process of its own and sends bytes that are ready, so that the leases' times are the server's and not
this program's.
"""

import asyncio
import math
import multiprocessing
import ssl
import time
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from typing import Any
from urllib.parse import urlsplit

import aiohttp
import orjson
import psutil
import uvloop

from benchmarks import control_planes
from benchmarks.apiserver import CLIENTS, Row

Rates = Counter[str]

TIMES = 10
SEATS_AND_QUEUES = 600  # so many of the flood's clients wait inside the server, and ask nothing meanwhile
CLIENTS_MAX = 5000
CAPACITY_S, RECOVERY_S = 4.0, 5.0
_CONTAINER = {"image": "nginx", "env": [{"name": f"V{number}", "value": "x"} for number in range(20)]}
# Costly, so that two cores can ask ten times too many; a dry run, so that the cluster is afterwards what it was before.
POD = {
    "metadata": {"name": "flood"},
    "spec": {"containers": [{"name": f"c{number}", **_CONTAINER} for number in range(20)]},
}
LEASES = {
    "heartbeat": ("kube-node-lease", {"Impersonate-User": "system:node:n1", "Impersonate-Group": "system:nodes"}),
    "leader election": ("kube-system", {"Impersonate-User": "system:kube-scheduler"}),
}


async def _flood(url: str, token: str, clients: int, seconds: float, began: Any) -> Rates:
    """Answers a second, by their code; a 429 without Retry-After counts apart."""
    where, body, answers = urlsplit(url), orjson.dumps(POD), Counter[str]()
    head = (
        f"POST /api/v1/namespaces/default/pods?dryRun=All HTTP/1.1\r\nHost: {where.netloc}\r\n"
        f"Authorization: Bearer {token}\r\n"
    )
    request = (
        f"{head}Impersonate-User: flood\r\nContent-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n"
    ).encode() + body
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    dialling = asyncio.Semaphore(8)

    async def connect() -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        async with dialling:
            reader, writer = await asyncio.open_connection(where.hostname, where.port, ssl=context)
        # a connection that never spoke is closed early
        writer.write(f"GET /livez/ping HTTP/1.1\r\nHost: {where.netloc}\r\n\r\n".encode())
        await _answer(reader)
        return reader, writer

    async def client(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, delay_s: float) -> None:
        await asyncio.sleep(delay_s)
        while True:
            try:
                writer.write(request)
                code, headers = await _answer(reader)
            except (OSError, EOFError):
                answers["closed"] += 1
                reader, writer = await connect()
                continue
            answers["429 without Retry-After" if code == "429" and b"retry-after" not in headers else code] += 1
            await asyncio.sleep(int(headers.get(b"retry-after", 0)))

    connections = await asyncio.gather(*(connect() for _ in range(clients)))
    began.set()
    tasks = [
        asyncio.create_task(client(*connection, number / CLIENTS_MAX)) for number, connection in enumerate(connections)
    ]
    since = time.monotonic()
    await asyncio.sleep(seconds)
    while answers.total() < CLIENTS:  # noqa: ASYNC110  # on a busy machine
        await asyncio.sleep(0.1)
    took_s = time.monotonic() - since
    for task, (_, writer) in zip(tasks, connections, strict=True):
        task.cancel()
        writer.transport.abort()
    return Counter({code: count / took_s for code, count in answers.items()})


async def _answer(reader: asyncio.StreamReader) -> tuple[str, dict[bytes, bytes]]:
    first, *lines = (await reader.readuntil(b"\r\n\r\n")).lower().rstrip().split(b"\r\n")
    headers = dict(line.split(b": ", 1) for line in lines)
    if b"content-length" in headers:
        await reader.readexactly(int(headers[b"content-length"]))
    else:
        while len(await reader.readexactly(int(await reader.readline(), 16) + 2)) > 2:
            pass
    return first.split()[1].decode(), headers


def _run_flood(*arguments: Any) -> Rates:
    return uvloop.run(_flood(*arguments))


async def _renew(
    session: aiohttp.ClientSession, namespace: str, who: dict[str, str], until: asyncio.Future[Any]
) -> float:
    """The 99th percentile, in seconds."""
    path, taken_s = f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases", []
    async with session.post(path, json={"metadata": {"name": "n1"}, "spec": {}}, headers=who) as answer:
        lease = await answer.json()
    while not (taken_s and until.done()):
        lease["spec"]["leaseTransitions"], began = len(taken_s), time.monotonic()
        async with session.put(f"{path}/n1", json=lease, headers=who) as answer:
            lease = await answer.json()
        taken_s.append(time.monotonic() - began)
        await asyncio.wait([until], timeout=0.1)
    return sorted(taken_s)[math.ceil(0.99 * len(taken_s)) - 1]


async def _figures(is_real: bool, seconds: float, clients_max: int) -> list[tuple[Row, float]]:
    flags = ("--authorization-mode=AlwaysAllow", "--disable-admission-plugins=ServiceAccount")
    spawn, loop = multiprocessing.get_context("spawn"), asyncio.get_running_loop()
    with (
        control_planes.running(is_real, *flags) as plane,
        ProcessPoolExecutor(1, spawn) as pool,
        spawn.Manager() as manager,
    ):
        server, process, began = plane.server, psutil.Process(plane.server.process.pid), manager.Event()

        def flood(clients: int, for_s: float) -> asyncio.Future[Rates]:
            began.clear()
            return loop.run_in_executor(pool, _run_flood, server.url, server.token, clients, for_s, began)

        async def capacity() -> float:
            answers = await flood(CLIENTS, CAPACITY_S)
            if not answers["201"]:
                raise SystemExit(f"no pod was taken; the answers were {', '.join(answers)}")
            return answers["201"]

        await capacity()  # what is loaded at its first use
        before, resident_before = await capacity(), process.memory_info().rss
        flooding = flood(min(math.ceil(TIMES * before * 1.2) + SEATS_AND_QUEUES, clients_max), seconds)
        await asyncio.to_thread(began.wait, 300)
        headers, connector = {"Authorization": f"Bearer {server.token}"}, aiohttp.TCPConnector(ssl=False)
        async with aiohttp.ClientSession(
            server.url, headers=headers, connector=connector, raise_for_status=True
        ) as session:
            leases = asyncio.gather(*(_renew(session, *each, flooding) for each in LEASES.values()))
            resident_max = 0
            while not (await asyncio.wait([flooding], timeout=0.2))[0]:
                resident_max = max(resident_max, process.memory_info().rss)
            answers, slowest_s = flooding.result(), await leases
        await asyncio.sleep(RECOVERY_S)
        return [
            (Row("capacity, 32 clients", "1/s"), before),
            (Row("asked, of the capacity", "%"), 100 * answers.total() / before),
            (Row("served, of the capacity", "%"), 100 * answers["201"] / before),
            (Row("429 with Retry-After", "1/s"), answers["429"]),
            (Row("any other answer", "1/s"), sum(rate for code, rate in answers.items() if code not in ("201", "429"))),
            *((Row(f"{title}, p99", "s", most=1.0), took_s) for title, took_s in zip(LEASES, slowest_s, strict=True)),
            (Row("resident before", "MB"), resident_before / 2**20),
            (Row("resident at most", "MB"), resident_max / 2**20),
            (Row(f"capacity {RECOVERY_S:g} s afterwards, of that before", "%"), 100 * await capacity() / before),
        ]


def measure(quick: bool) -> bool:
    seconds, clients_max = (3.0, 50) if quick else (20.0, CLIENTS_MAX)
    title = f"kube-apiserver at {TIMES} times its capacity for {seconds:g} s, one run"
    return control_planes.compare(title, lambda is_real: uvloop.run(_figures(is_real, seconds, clients_max)))
