"""Measures whether several API server processes behind one port would pay off.

Here each has its own port, and they share one etcd. The clients are spread evenly, which is the best case for one port.
"""

import asyncio
import contextlib
import itertools
import statistics
import tempfile
import time
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path

import aiohttp
import psutil
import uvloop

from benchmarks import table
from benchmarks.apiserver import CLIENTS, KINDS
from harness.kube_api import apiserver

PODS = next(kind for kind in KINDS if kind.title == "pods")
FLAGS = ("--disable-admission-plugins=ServiceAccount",)


async def _started(stack: contextlib.AsyncExitStack, count: int) -> list[aiohttp.ClientSession]:
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="kubette-bench-")))
    etcd, sessions = stack.enter_context(apiserver.running_etcd(folder, apiserver.OURS)), []
    for number in range(count):
        server = stack.enter_context(apiserver.running(folder / str(number), FLAGS, etcd))
        headers, connector = {"Authorization": f"Bearer {server.token}"}, aiohttp.TCPConnector(ssl=False)
        session = aiohttp.ClientSession(server.url, headers=headers, connector=connector, raise_for_status=True)
        sessions.append(await stack.enter_async_context(session))
    (await sessions[0].post("/api/v1/namespaces", json={"metadata": {"name": "bench"}})).close()
    for session in sessions:
        (await session.get(PODS.path)).close()  # from now on each keeps its cache of pods, as in a cluster
    return sessions


async def _rate(sessions: Sequence[aiohttp.ClientSession], verb: str, names: Sequence[str]) -> float:
    left = iter(names)

    async def client(session: aiohttp.ClientSession) -> None:
        for name in left:
            if verb == "create":
                asked = session.post(PODS.path, json={**PODS.sample, "metadata": {"name": name}})
            elif verb == "patch":
                change = {"metadata": {"labels": {"patched": "yes"}}}
                asked = session.patch(
                    f"{PODS.path}/{name}", json=change, headers={"Content-Type": "application/merge-patch+json"}
                )
            else:
                asked = session.get(f"{PODS.path}/{name}")
            async with asked as answer:
                await answer.read()

    began = time.monotonic()
    await asyncio.gather(*map(client, itertools.islice(itertools.cycle(sessions), CLIENTS)))
    return len(names) / (time.monotonic() - began)


async def _rates(counts: Sequence[int], rounds: int, requests: int) -> dict[str, list[float]]:
    seen: dict[str, dict[int, list[float]]] = defaultdict(lambda: defaultdict(list))
    async with contextlib.AsyncExitStack() as stack:
        servers = {count: await _started(stack, count) for count in counts}
        for turn, verb, count in itertools.product(range(rounds), ("create", "get", "patch"), counts):
            seen[verb][count].append(
                await _rate(servers[count], verb, [f"o-{turn}-{number}" for number in range(requests)])
            )
    return {verb: [statistics.median(rates) for rates in by_count.values()] for verb, by_count in seen.items()}


def measure(quick: bool) -> None:
    cores = psutil.cpu_count() or 1
    counts, rounds, requests = (1, max(2, cores // 2)), *((1, 10) if quick else (5, 1000))
    print(
        f"kube-apiserver as one process and as {counts[1]}, over one etcd; {cores} cores, median of {rounds}\n",
        flush=True,
    )
    lines = [("", "one", str(counts[1]), "ratio")]
    for verb, (one, more) in uvloop.run(_rates(counts, rounds, requests)).items():
        lines.append(
            (f"pods: {verb}, {CLIENTS} clients", table.shown(one, "/s"), table.shown(more, "/s"), f"{more / one:.2f}")
        )
    table.show(lines)
