"""Sends the same requests to our API server and to upstream's, and compares the responses."""

import asyncio
import contextlib
import json
import random
import ssl
from collections import Counter
from collections.abc import AsyncIterator, Sequence
from typing import Any

import aiohttp
from multidict import CIMultiDict

from harness.kube_api import apiserver
from harness.kube_api.api_in_process import Answer
from harness.kube_api.specimens import WAYS, Server, Specimen, steady
from harness.samples import odd_objects
from judging.differences import Difference
from kubette.apimachinery import meta
from kubette.apimachinery.schema import Schemas

LEVELS = ("verdict", "result", "text", "raw")
SHOWN_MAX = 240
# The resources of which a new server makes objects that are the same on every start.
_WITH_DEFAULTS = (
    "apiregistration.k8s.io/v1/apiservices",
    "flowcontrol.apiserver.k8s.io/v1/flowschemas",
    "flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations",
    "rbac.authorization.k8s.io/v1/clusterrolebindings",
    "rbac.authorization.k8s.io/v1/clusterroles",
    "rbac.authorization.k8s.io/v1/rolebindings",
    "rbac.authorization.k8s.io/v1/roles",
)


@contextlib.asynccontextmanager
async def client(server: apiserver.Server) -> AsyncIterator[Server]:
    tls = ssl.create_default_context(cafile=server.directory / "certs" / "apiserver.crt")
    tls.verify_flags &= ~ssl.VERIFY_X509_STRICT  # A server's self-signed certificate does not pass the strict checks.
    async with aiohttp.ClientSession(server.url, headers={"Authorization": f"Bearer {server.token}"}) as session:

        async def send(
            method: str,
            path: str,
            body: Any = None,
            *,
            content_type: str = "application/json",
            query: Any = None,
            **headers: str,
        ) -> Answer:
            data = None if body is None else json.dumps(body, separators=(",", ":"))
            async with session.request(
                method, path, data=data, params=query, headers={"Content-Type": content_type, **headers}, ssl=tls
            ) as got:
                content = await got.json() if got.content_type == "application/json" else {"message": await got.text()}
                return Answer(got.status, content, got.headers)

        # No pod is admitted without its account, and no controller runs that would make it.
        await send("POST", "/api/v1/namespaces", {"metadata": {"name": "default"}})
        await send("POST", "/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "default"}})
        yield send


def with_our_departure(real: Server) -> Server:
    """Wrap upstream's server to allow for one deliberate difference.

    Upstream refuses a patch that does not fit its type with a 500 that has no reason. We send the same message with
    400.
    """

    async def send(method: str, *more: Any, **named: Any) -> Answer:
        try:
            answer = await real(method, *more, **named)
        except aiohttp.ServerDisconnectedError:  # Its handler has panicked.
            return Answer(500, {"message": "the server dropped the connection"}, CIMultiDict())
        if method == "PATCH" and answer.status == 500 and "reason" not in answer.body:
            return Answer(400, answer.body | {"reason": "BadRequest"}, answer.headers)
        return answer

    return send


def _levels(answer: Answer) -> tuple[Any, ...]:
    if answer.status < 400:
        return answer.status, steady(answer.body), sorted(answer.warnings), _empty_fields(answer.body)
    causes = {(cause.get("field"), cause.get("reason")) for cause in answer.body.get("details", {}).get("causes", ())}
    return (
        answer.status,
        causes or answer.body.get("reason"),
        (steady(answer.body["message"]), sorted(answer.warnings)),
        set(),
    )


def _empty_fields(value: Any, path: str = "") -> set[str]:
    """List the fields that `steady` leaves out for being empty, with the way each is written."""
    if value in (None, "", [], {}):
        return {f"{path}={json.dumps(value)}"}
    found: set[str] = set()
    if isinstance(value, dict):
        for name in value.keys() - {"managedFields"}:
            found |= _empty_fields(value[name], f"{path}.{name}")
    elif isinstance(value, list):
        for index, item in enumerate(value):
            found |= _empty_fields(item, f"{path}[{index}]")
    return found


def _text(answer: Answer) -> str:
    said = steady(answer.body["message"]) if answer.status >= 400 else json.dumps(steady(answer.body))
    return f"{answer.status} {said} {answer.warnings}".replace("\n", " ")


def _difference(level: str, request: str, ours: Answer, real: Answer) -> Difference:
    if level == "raw":
        ours_empty = _empty_fields(ours.body)
        real_empty = _empty_fields(real.body)
        texts = [f"only {sorted(ours_empty - real_empty)}", f"only {sorted(real_empty - ours_empty)}"]
    else:
        texts = [_text(ours), _text(real)]
    begin = max(0, [*map(str.__eq__, *texts), False].index(False) - SHOWN_MAX // 4)
    first, second = (text[begin:][:SHOWN_MAX] for text in texts)
    shown = f"{level}: {request[:SHOWN_MAX]}\n  ours {first}\n  real {second}"
    return Difference(level, request, texts[0], texts[1], shown)


class Tally:
    def __init__(self) -> None:
        self._agreed: dict[str, Counter[int]] = {}  # by way: how many answers agreed on how many levels
        self.differences: list[Difference] = []

    def add(self, way: str, what: str, ours: Answer, real: Answer) -> None:
        level = [*(one == other for one, other in zip(_levels(ours), _levels(real), strict=True)), False].index(False)
        self._agreed.setdefault(way, Counter())[level] += 1
        if level < len(LEVELS):
            self.differences.append(_difference(LEVELS[level], f"{way} {what}", ours, real))

    def report(self) -> str:
        lines = [f"{'way':10}{'asked':>7}" + "".join(f"{level:>9}" for level in LEVELS)]
        for way, counts in self._agreed.items():
            shares = (
                sum(count for agreed, count in counts.items() if agreed > level) / counts.total()
                for level in range(len(LEVELS))
            )
            lines.append(f"{way:10}{counts.total():7}" + "".join(f"{100 * share:9.2f}" for share in shares))
        return "\n".join(lines)


async def compare_resources(servers: Sequence[Server], tally: Tally) -> None:
    """Compare the discovery data that `kubectl api-resources` shows."""
    served: list[dict[str, Any]] = [{}, {}]
    for server, found in zip(servers, served, strict=True):
        for root in ("/api", "/apis"):
            answer = await server(
                "GET", root, Accept="application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
            )
            for group in answer.body["items"]:
                for version in group["versions"]:
                    for one in version["resources"]:
                        found[f"{one['resource']}.{version['version']}.{group['metadata'].get('name', '')}"] = Answer(
                            200, one, answer.headers
                        )
    _compare_by_name(tally, "resources", served)


async def compare_defaults(servers: Sequence[Server], tally: Tally) -> None:
    """Compare the roles, bindings, flow schemas, priority levels and APIServices of new servers."""
    made: list[dict[str, Answer]] = [{}, {}]
    for server, found in zip(servers, made, strict=True):
        for resource in _WITH_DEFAULTS:
            answer = await server("GET", f"/apis/{resource}")
            for item in answer.body["items"]:
                item.pop("status", None)  # It is written in the background.
                found[f"{resource}/{meta.key(item)}"] = Answer(200, item, answer.headers)
    _compare_by_name(tally, "defaults", made)


def _compare_by_name(tally: Tally, way: str, answers: Sequence[dict[str, Answer]]) -> None:
    absent = Answer(404, {"message": "missing"}, CIMultiDict())
    for name in answers[0] | answers[1]:
        tally.add(way, name, *(found.get(name, absent) for found in answers))


async def compare_kind(
    servers: Sequence[Server], tally: Tally, specimen: Specimen, schemas: Schemas, seed: int, changes: int
) -> None:
    """Compare one kind. The same seed gives the same changes, whichever other kinds are compared."""
    kind = specimen.kind
    rng, schema = random.Random(f"{seed} {kind.gvk}"), schemas.for_gvk(*kind.gvk)
    for way in WAYS:
        for _ in range(changes):
            changed, path = odd_objects.odd(rng, specimen.obj, schema)
            [change] = odd_objects.json_patch(rng, changed, path)
            answers = await asyncio.gather(*(specimen.ask(server, way, changed) for server in servers))
            tally.add(way, f"{kind.kind} {change['path']} = {json.dumps(change['value'])}", *answers)
        if way == "create":
            await asyncio.gather(*map(specimen.store, servers))
    for _ in range(changes if kind.has_status() and "status" in schema.properties else 0):
        said = {"status": odd_objects.odd(rng, {}, schema.properties["status"])[0]}
        answers = await asyncio.gather(*(specimen.ask(server, "status", said) for server in servers))
        tally.add("status", f"{kind.kind} {json.dumps(said)}", *answers)
    tally.add("get", kind.kind, *await asyncio.gather(*(server("GET", specimen.path) for server in servers)))
    tally.add("table", kind.kind, *await asyncio.gather(*(specimen.ask(server, "table", {}) for server in servers)))
    await asyncio.gather(*map(specimen.remove, servers))
