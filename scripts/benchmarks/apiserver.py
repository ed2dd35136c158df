"""Benchmarks our API server against upstream's and another checkout's, each with its own etcd.

The servers take turns within one run, and the figures are medians. All are started with the same flags and as the same
release. One client process sends the requests over TLS and HTTP/1.1. As in a default cluster, the audit log is on, and
the client is subject to RBAC and to priority and fairness.

The objects of the rates are alike, as replicas are. Our server encodes their common parts once, so the first list in
Protobuf is also measured with objects that all differ.

At the end, client-go repeats the requests for pods over HTTP/2 and with Protobuf, if Go can build its program.
"""

import asyncio
import contextlib
import itertools
import random
import statistics
import subprocess
import tempfile
import time
from collections import defaultdict
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

import aiohttp
import orjson
import psutil
import uvloop

from benchmarks import go_clients, table
from benchmarks.table import Row
from harness.kube_api import apiserver, current_etcd
from harness.session import judges
from kubette.apimachinery.objects import Object
from kubette.cluster.errors import CommandError
from kubette.cluster.provision import kubeadm_config
from kubette.component_base.installation import shipped_files

CLIENTS = 32
JSON, PROTOBUF = "application/json", "application/vnd.kubernetes.protobuf"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
TIMEOUT_S = 300.0
# The harness's second user is in no group, so it is not exempt from RBAC or from priority and fairness.
USER = "user"
USER_TOKEN = "usertoken"


@dataclass(frozen=True, slots=True)
class Sizes:
    """The benchmark's sizes. Each round creates `requests` objects of each kind, and the list has all of them."""

    rounds: int = 5
    requests: int = 1000
    watchers: int = 100
    events: int = 50
    definition_bytes: int = 1_000_000


QUICK = Sizes(rounds=1, requests=10, watchers=3, events=3, definition_bytes=10_000)


@dataclass(frozen=True, slots=True)
class Kind:
    title: str
    path: str
    sample: Object
    is_custom: bool = False


_CONTAINER = {
    "name": "web",
    "image": "nginx",
    "ports": [{"containerPort": 80}],
    "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}},
}
_WIDGET = {"apiVersion": "example.com/v1", "kind": "Widget", "spec": {"part0": {"min": 1, "max": 2, "text": "x" * 200}}}
KINDS = (
    Kind(
        "ConfigMaps",
        "/api/v1/namespaces/bench/configmaps",
        {"apiVersion": "v1", "kind": "ConfigMap", "data": {"key": "x" * 200}},
    ),
    Kind(
        "pods",
        "/api/v1/namespaces/bench/pods",
        {"apiVersion": "v1", "kind": "Pod", "spec": {"containers": [_CONTAINER]}},
    ),
    Kind("custom", "/apis/example.com/v1/namespaces/bench/widgets", _WIDGET, is_custom=True),
)


def _varied(kind: Kind, name: str) -> Object:
    """Return a ConfigMap or a pod whose keys and values are its own. They depend only on the name."""
    chance = random.Random(name)

    def word(letters_max: int = 12) -> str:
        return "".join(chance.choices("abcdefghijklmnopqrstuvwxyz", k=chance.randint(3, letters_max)))

    def pairs(letters_max: int = 12) -> dict[str, str]:
        return {word(): word(letters_max) for _ in range(chance.randint(1, 4))}

    def container(number: int) -> Object:
        return {
            "name": f"{word()}-{number}",
            "image": word(),
            "env": [{"name": key, "value": value} for key, value in pairs().items()],
            "ports": [{"containerPort": chance.randint(1024, 9999)}],
            "resources": {"requests": {"cpu": f"{chance.randint(1, 900)}m", "memory": f"{chance.randint(1, 900)}Mi"}},
        }

    metadata = {"name": name, "labels": pairs()}
    if "data" in kind.sample:
        return {"metadata": metadata, "data": pairs(400)}
    return {"metadata": metadata, "spec": {"containers": [container(each) for each in range(chance.randint(1, 2))]}}


def audit_flags(directory: Path) -> list[str]:
    """Return the flags of a default cluster's audit log, for a log in `directory`."""
    flags = kubeadm_config.AUDIT_FLAGS | {
        "audit-log-path": str(directory / "audit.log"),
        "audit-policy-file": str(shipped_files.MANIFESTS / "audit-policy.yaml"),
    }
    return [f"--{name}={value}" for name, value in flags.items()]


async def grant_everything(server: apiserver.Server, users: Sequence[str]) -> None:
    """Bind the users to cluster-admin, and wait until the authorizer has seen that."""
    binding = {
        "metadata": {"name": "bench"},
        "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "User", "name": name} for name in users],
    }
    path = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"
    headers = {"Authorization": f"Bearer {server.token}"}
    async with (
        aiohttp.ClientSession(server.url, headers=headers, connector=aiohttp.TCPConnector(ssl=False)) as session,
        asyncio.timeout(TIMEOUT_S),
    ):
        async with session.post(path, json=binding, raise_for_status=True):
            pass
        while True:
            async with session.get(f"{path}/bench", headers={"Impersonate-User": users[0]}) as response:
                if response.ok:
                    return
            await asyncio.sleep(0.01)


def definition(kind: str, size: int = 0) -> Object:
    """A CRD of about `size` bytes.

    As in published ones, descriptions are most of it, and there is a rule in every three kilobytes; no two are the
    same.
    """

    def part(number: int) -> Object:
        types = {
            "min": "integer",
            "max": "integer",
            "text": "string",
            **{f"option{each}": "boolean" for each in range(5)},
        }
        properties = {
            name: {"type": one, "description": "What this field is for. " * 14} for name, one in types.items()
        }
        return {
            "type": "object",
            "properties": properties,
            "x-kubernetes-validations": [{"rule": f"self.min <= self.max + {number} && self.text != '{kind}'"}],
        }

    spec = {
        "type": "object",
        "properties": {f"part{number}": part(number) for number in range(1 + size // len(orjson.dumps(part(0))))},
    }
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}},
    }
    names = {"kind": kind, "plural": f"{kind.lower()}s"}
    return {
        "metadata": {"name": f"{names['plural']}.example.com"},
        "spec": {"group": "example.com", "scope": "Namespaced", "names": names, "versions": [version]},
    }


class Measurement:
    """One server, and its figures of every round."""

    def __init__(self, server: apiserver.Server, session: aiohttp.ClientSession, sizes: Sizes) -> None:
        self._process, self._session, self._sizes = psutil.Process(server.process.pid), session, sizes
        self._url = server.url
        self.figures: dict[Row, list[float]] = defaultdict(list)
        self.has_custom_kinds = False

    async def _ask(self, method: str, path: str, body: Object | None = None, accept: str = JSON) -> bytes:
        headers = {"Accept": accept, "Content-Type": "application/merge-patch+json" if method == "PATCH" else JSON}
        async with self._session.request(method, path, data=body and orjson.dumps(body), headers=headers) as answer:
            content = await answer.read()
            if not answer.ok:
                raise RuntimeError(f"{method} {answer.url}: {answer.status} {content[:500]!r}")
            return content

    async def _serves(self, path: str, accept: str = JSON) -> bool:
        async with self._session.get(f"{path}?limit=1", headers={"Accept": accept}) as answer:
            await answer.read()
            return answer.ok

    async def prepare(self) -> None:
        for namespace in ("bench", "varied"):
            await self._ask("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
            account = {"metadata": {"name": "default"}}
            await self._ask("POST", f"/api/v1/namespaces/{namespace}/serviceaccounts", account)
        # An older checkout can list CRDs, but cannot create them.
        self.has_custom_kinds = b'"create"' in await self._ask("GET", DEFINITIONS.rpartition("/")[0])
        if self.has_custom_kinds:
            await self._define(definition("Widget"))

    async def _define(self, wanted: Object) -> None:
        await self._ask("POST", DEFINITIONS, wanted)
        async with asyncio.timeout(TIMEOUT_S):
            while not await self._serves(f"/apis/example.com/v1/{wanted['spec']['names']['plural']}"):  # noqa: ASYNC110  # as a client finds out
                await asyncio.sleep(0.01)

    async def _rate(self, title: str, names: Sequence[str], one: Callable[[str], Awaitable[bytes]]) -> None:
        left = iter(names)

        async def client() -> None:
            for name in left:
                await one(name)

        began = time.monotonic()
        used = self._server_cpu_s()
        used_by_client = time.process_time()
        await asyncio.gather(*(client() for _ in range(CLIENTS)))
        took_s = time.monotonic() - began
        self._record_rate(title, took_s, self._server_cpu_s() - used, time.process_time() - used_by_client)

    def _server_cpu_s(self) -> float:
        return sum(self._process.cpu_times()[:2])

    def _record_rate(self, title: str, took_s: float, server_cpu_s: float, client_cpu_s: float) -> None:
        count = self._sizes.requests
        self.figures[Row(f"{title}, {CLIENTS} clients", "/s")].append(count / took_s)
        self.figures[Row(f"{title}, server's CPU for one", "ms")].append(server_cpu_s / count * 1000)
        self.figures[Row(f"{title}, client's CPU for one", "ms")].append(client_cpu_s / count * 1000)

    async def requests(self, kind: Kind, turn: int) -> None:
        names = [f"o-{turn}-{number}" for number in range(self._sizes.requests)]
        label = {"metadata": {"labels": {"patched": "yes"}}}
        await self._rate(
            f"{kind.title}: create",
            names,
            lambda name: self._ask("POST", kind.path, {**kind.sample, "metadata": {"name": name}}),
        )
        await self._rate(f"{kind.title}: get", names, lambda name: self._ask("GET", f"{kind.path}/{name}"))
        await self._rate(f"{kind.title}: patch", names, lambda name: self._ask("PATCH", f"{kind.path}/{name}", label))

    async def requests_by_client_go(self, program: Path, turn: int) -> None:
        flags = [
            f"-server={self._url}",
            f"-token={USER_TOKEN}",
            "-namespace=bench",
            f"-prefix=go-{turn}-",
            f"-count={self._sizes.requests}",
            f"-clients={CLIENTS}",
        ]
        for verb in ("create", "get", "patch"):
            used = self._server_cpu_s()
            client = await asyncio.create_subprocess_exec(program, f"-verb={verb}", *flags, stdout=subprocess.PIPE)
            output, _ = await client.communicate()
            if client.returncode:
                raise RuntimeError(f"client-go cannot {verb} pods at {self._url}")
            report = orjson.loads(output)
            title = f"pods by client-go: {verb}"
            self._record_rate(title, report["took_s"], self._server_cpu_s() - used, report["cpu_s"])

    async def lists(self, kind: Kind, turn: int) -> None:
        title = f"{kind.title}: list of {self._sizes.rounds * self._sizes.requests:,}"
        for accept, named in ((JSON, title), (PROTOBUF, f"{title}, Protobuf")):
            if await self._serves(kind.path, accept):
                began = time.monotonic()
                await self._ask("GET", kind.path, accept=accept)
                took_ms = (time.monotonic() - began) * 1000
                self.figures[Row(named, "ms")].append(took_ms)
                # Our server caches what it has encoded, which the median would hide.
                if accept == PROTOBUF and not turn:
                    self.figures[Row(f"{named}, the first", "ms")].append(took_ms)

    async def first_varied_list(self, kind: Kind) -> None:
        path = kind.path.replace("/bench/", "/varied/")
        count = self._sizes.rounds * self._sizes.requests
        left = (_varied(kind, f"o-{number}") for number in range(count))

        async def client() -> None:
            for each in left:
                await self._ask("POST", path, each)

        await asyncio.gather(*(client() for _ in range(CLIENTS)))
        began = time.monotonic()
        await self._ask("GET", path, accept=PROTOBUF)
        row = Row(f"{kind.title}: list of {count:,} that all differ, Protobuf, the first", "ms")
        self.figures[row].append((time.monotonic() - began) * 1000)

    async def watches(self, kind: Kind, turn: int) -> None:
        """Measure the time from sending a patch until a watcher gets its event."""
        now = orjson.loads(await self._ask("GET", f"{kind.path}?limit=1"))["metadata"]["resourceVersion"]
        delays_ms: list[float] = []

        async def hear(stream: aiohttp.ClientResponse, began: float) -> None:
            line = await stream.content.readline()
            delays_ms.append((time.monotonic() - began) * 1000)
            if not line.startswith(b'{"type":"MODIFIED"'):
                raise RuntimeError(f"watch of {stream.url}: {line[:500]!r}")

        async with contextlib.AsyncExitStack() as stack:
            path = f"{kind.path}?watch=true&resourceVersion={now}"
            streams = [await stack.enter_async_context(self._session.get(path)) for _ in range(self._sizes.watchers)]
            for event in range(self._sizes.events):
                change, began = {"metadata": {"labels": {"event": str(event)}}}, time.monotonic()
                await asyncio.gather(
                    self._ask("PATCH", f"{kind.path}/o-{turn}-0", change), *(hear(stream, began) for stream in streams)
                )
        percentiles = statistics.quantiles(delays_ms, n=100, method="inclusive")
        for rank in (50, 99):
            self.figures[Row(f"{kind.title}: {self._sizes.watchers} watchers, p{rank}", "ms")].append(
                percentiles[rank - 1]
            )

    async def large_definition(self, turn: int) -> None:
        wanted, began = definition(f"Large{turn}", self._sizes.definition_bytes), time.monotonic()
        await self._define(wanted)
        title = f"CRD of {self._sizes.definition_bytes / 1e6:g} MB with CEL rules, from sending to served"
        self.figures[Row(title, "s")].append(time.monotonic() - began)

    def memory(self) -> None:
        self.figures[Row("resident at the end", "MB")].append(self._process.memory_info().rss / 2**20)


async def _started(
    stack: contextlib.AsyncExitStack, program: list[str], etcd_program: list[str], sizes: Sizes
) -> Measurement:
    """Start the server once for each round, each time with an empty etcd prefix. The last one keeps running."""
    directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="kubette-bench-")))
    etcd = stack.enter_context(apiserver.running_etcd(directory, etcd_program))
    running, starts_s = stack.enter_context(contextlib.ExitStack()), []
    for turn in range(sizes.rounds):
        running.close()
        began = time.monotonic()
        server = running.enter_context(
            apiserver.running(
                directory, [f"--etcd-prefix=/registry{turn}", *audit_flags(directory)], etcd, program=program
            )
        )
        starts_s.append(time.monotonic() - began)
    await grant_everything(server, [USER])
    headers = {"Authorization": f"Bearer {USER_TOKEN}", "Accept-Encoding": "identity"}
    session = aiohttp.ClientSession(server.url, headers=headers, connector=aiohttp.TCPConnector(ssl=False, limit=0))
    measurement = Measurement(server, await stack.enter_async_context(session), sizes)
    measurement.figures[Row("start, until /readyz", "s")] = starts_s
    await measurement.prepare()
    return measurement


async def _measured(
    programs: dict[str, tuple[list[str], list[str]]], sizes: Sizes, go_client: Path | None
) -> dict[str, dict[Row, float]]:
    async with contextlib.AsyncExitStack() as stack:
        servers = {name: await _started(stack, *both, sizes) for name, both in programs.items()}
        # Measure them close together, so that all see the same load on the host.
        turns = list(itertools.product(range(sizes.rounds), servers.values()))
        for kind, step, (turn, each) in itertools.product(
            KINDS, (Measurement.requests, Measurement.lists, Measurement.watches), turns
        ):
            if each.has_custom_kinds or not kind.is_custom:
                await step(each, kind, turn)
        for turn, each in turns:
            if each.has_custom_kinds:
                await each.large_definition(turn)
        for each in servers.values():
            each.memory()
        for kind, each in itertools.product(KINDS, servers.values()):
            if not kind.is_custom:
                await each.first_varied_list(kind)
        # These rows come last, so that the others are the same with and without Go.
        if go_client is not None:
            for turn, each in turns:
                await each.requests_by_client_go(go_client, turn)
    return {
        name: {row: statistics.median(values) for row, values in each.figures.items()} for name, each in servers.items()
    }


def _build_go_client(directory: Path) -> Path | None:
    """Return the client-go program, or say why its rows are skipped."""
    print("Building the client-go program. With empty Go caches, that takes a few minutes.", flush=True)
    try:
        return go_clients.build(directory, go_clients.POD_REQUESTS)
    except CommandError as error:
        # Go's last line has the cause. Those before it name each missing module.
        print(f"Skipped the rows with client-go: {str(error).splitlines()[-1]}", flush=True)
        return None


def measure(quick: bool, other: Path | None) -> None:
    """Print the table. `other` is another checkout, whose programs run with this one's libraries."""
    programs = {"ours": (apiserver.ours_of_its_release(), apiserver.OURS)}
    if other is not None:
        if not (other / "components/kubette/kube_apiserver").is_dir():
            raise SystemExit(f"cannot measure beside {other}: it is no checkout of kubette")
        there = ["env", f"PYTHONPATH={other.resolve() / 'components'}"]
        programs["other"] = ([*there, *apiserver.ours_of_its_release()], [*there, *apiserver.OURS])
    if not (missing := judges.missing("kube-apiserver", judges.CURRENT_ETCD)):
        programs["real"] = (apiserver.real(), current_etcd.command())
    sizes = QUICK if quick else Sizes()
    real = missing or f"{apiserver.REAL_RELEASE}, {current_etcd.title()}"
    title = f"kube-apiserver, ours beside the real one ({real}); {psutil.cpu_count()} cores, median of {sizes.rounds}"
    with tempfile.TemporaryDirectory(prefix="kubette-bench-") as directory:
        go_client = _build_go_client(Path(directory))
        print(f"{title}\n", flush=True)
        table.show_sides(uvloop.run(_measured(programs, sizes, go_client)))
