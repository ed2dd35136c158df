"""The v2 keys API, `/v2/keys/*`: forms in, JSON out; long polling and streams for watchers."""

import asyncio
import re
from collections.abc import Mapping
from typing import Any
from urllib.parse import parse_qsl, unquote

from kubette.component_base.monitoring.metrics import Registry
from kubette.etcd.member.server import Server
from kubette.etcd.services import v2_http
from kubette.etcd.services.v2_http import line
from kubette.etcd.services.v2_users import V2Users
from kubette.etcd.serving.http1 import Request, Response
from kubette.etcd.state import v2_apply
from kubette.etcd.state.v2_store import (
    INDEX_NAN,
    INVALID_FIELD,
    PREV_VALUE_REQUIRED,
    REFRESH_TTL_REQUIRED,
    REFRESH_VALUE,
    TTL_NAN,
    UNAUTHORIZED,
    V2Error,
    Watcher,
    clean,
)
from kubette.etcd_api.metadata_pb2 import Request as V2Request
from kubette.stdx import go_booleans
from kubette.stdx.tasks import Scope

PREFIX = "/v2/keys"
_METHODS = ("HEAD", "GET", "PUT", "POST", "DELETE")
_SETTERS = ("set", "compareAndSwap", "create", "update")


class V2Keys:
    """Serves the v2 keys API."""

    def __init__(self, server: Server, registry: Registry, users: V2Users) -> None:
        self._server = server
        self._users = users
        received = "Requests for v2 keys that were valid and permitted, except watches."
        failed = "Requests for v2 keys that ended in an error."
        took = (
            "Bucketed histogram of processing time (s) of successfully handled requests (non-watches), by "
            "method (GET/PUT etc.)."
        )
        self._received = registry.counter("etcd_http_received_total", received, ("method",))
        self._failed = registry.counter("etcd_http_failed_total", failed, ("method", "code"))
        self._seconds = registry.histogram(
            "etcd_http_successful_duration_seconds", took, ("method",), tuple(0.0005 * 2**n for n in range(13))
        )

    async def handle(self, request: Request) -> Response | None:
        """Handle a v2 keys request. Return None if the path belongs to another handler."""
        if request.path != PREFIX and not request.path.startswith(PREFIX + "/"):
            return None
        if request.method not in _METHODS:
            return v2_http.not_allowed(*_METHODS)
        cluster = {"X-Etcd-Cluster-Id": f"{self._server.cluster_id:x}"}
        try:
            response = await self._handle(request)
        except V2Error as error:
            error.cause = _below_keys(error.cause)
            response = v2_http.store_error(error)
        response.headers.update(cluster)
        return response

    async def _handle(self, request: Request) -> Response:
        form = _form(request)
        message = _parse(request, form, self._server.clock.wall())
        if not await self._users.may_use(request, _key(request), message.Recursive):
            raise V2Error(UNAUTHORIZED, "Insufficient credentials")
        method = "QGET" if message.Method == "GET" and message.Quorum else message.Method
        if message.Wait:
            return self._watch(message)
        self._received.inc(method)
        began = self._server.clock.monotonic()
        try:
            message.Method = method  # A quorum read has its own method in the log.
            answer = await v2_http.ask(self._server, message)
        except V2Error as error:
            self._failed.inc(method, str(v2_http.status_of(error)))
            raise
        self._seconds.observe(self._server.clock.monotonic() - began, method)
        event = answer["event"]
        if go_booleans.WORDS.get(form.get("noValueOnSuccess", "")) and event["action"] in _SETTERS:
            event = {"action": event["action"]}
        body = line(_trimmed(event))
        return Response(201 if answer["created"] else 200, body, self._headers(answer["index"]))

    def _headers(self, index: int) -> dict[str, str]:
        return {
            "Content-Type": "application/json",
            "X-Etcd-Index": str(index),
            "X-Raft-Index": str(self._server.applied_index),
            "X-Raft-Term": str(self._server.term),
        }

    def _watch(self, message: V2Request) -> Response:
        wake = asyncio.Event()
        store = self._server.state.v2
        watcher = store.watch(message.Path, message.Recursive, message.Stream, message.Since, wake.set)
        headers = {**self._headers(watcher.start_index), "Transfer-Encoding": "chunked"}
        return Response(
            headers=headers, takeover=lambda reader, writer: self._serve_watch(watcher, wake, reader, writer)
        )

    async def _serve_watch(
        self, watcher: Watcher, wake: asyncio.Event, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        try:
            async with Scope() as scope:
                gone = scope.start(_until_gone(reader, wake), name="v2 watcher's client")
                await _feed(watcher, wake, gone, writer)
            writer.write(b"0\r\n\r\n")
            await writer.drain()
        finally:
            self._server.state.v2.unwatch(watcher)


async def _feed(
    watcher: Watcher, wake: asyncio.Event, gone: "asyncio.Task[None]", writer: asyncio.StreamWriter
) -> None:
    """Write events until a one-shot watcher has its event, the watcher is cut off, or the client disconnects."""
    while not gone.done():
        while watcher.events:
            event = line(_trimmed(watcher.events.popleft().document))
            writer.write(b"%x\r\n%b\r\n" % (len(event), event))
            await writer.drain()
            if not watcher.stream:
                return
        if watcher.cut:
            return
        wake.clear()
        await wake.wait()


async def _until_gone(reader: asyncio.StreamReader, wake: asyncio.Event) -> None:
    try:
        while await reader.read(1 << 16):
            pass
    except OSError:
        pass
    wake.set()


def _form(request: Request) -> dict[str, str]:
    """Merge the query and the form. The form takes precedence, and the first of repeated values wins."""
    pairs: list[tuple[str, str]] = []
    if request.method in ("PUT", "POST") and request.headers.get("content-type", "").startswith(
        "application/x-www-form-urlencoded"
    ):
        pairs += parse_qsl(request.body.decode(errors="surrogateescape"), keep_blank_values=True)
    pairs += parse_qsl(request.query, keep_blank_values=True)
    form: dict[str, str] = {}
    for name, value in pairs:
        form.setdefault(name, value)
    return form


def _parse(request: Request, form: Mapping[str, str], now: float) -> V2Request:
    """Turn a form into a request for the log. Raises V2Error."""
    flags = {name: _flag(form, name) for name in ("recursive", "sorted", "wait", "dir", "quorum", "stream")}
    prev_index = _number(form, "prevIndex", INDEX_NAN)
    wait_index = _number(form, "waitIndex", INDEX_NAN)
    if flags["wait"] and request.method != "GET":
        raise V2Error(INVALID_FIELD, '"wait" can only be used with GET requests')
    if form.get("prevValue") == "":
        raise V2Error(PREV_VALUE_REQUIRED, '"prevValue" cannot be empty')
    _flag(form, "noValueOnSuccess")
    message = V2Request(
        Method=request.method,
        Path=clean(v2_apply.KEYS + _key(request)),
        Val=form.get("value", ""),
        Dir=flags["dir"],
        PrevValue=form.get("prevValue", ""),
        PrevIndex=prev_index,
        Wait=flags["wait"],
        Since=wait_index,
        Recursive=flags["recursive"],
        Sorted=flags["sorted"],
        Quorum=flags["quorum"],
        Stream=flags["stream"],
    )
    ttl = _number(form, "ttl", TTL_NAN) if form.get("ttl") else None
    if "prevExist" in form:
        message.PrevExist = _flag(form, "prevExist", "invalid value for prevExist")
    if "refresh" in form:
        message.Refresh = _flag(form, "refresh", "invalid value for refresh")
        if message.Refresh and message.Val:
            raise V2Error(REFRESH_VALUE, "A value was provided on a refresh")
        if message.Refresh and ttl is None:
            raise V2Error(REFRESH_TTL_REQUIRED, "No TTL value set")
    if ttl is not None:
        # Compute the time before proposing, because all members must agree on it.
        message.Expiration = min(int(now * 1e9) + ttl * 1_000_000_000, (1 << 63) - 1)
    return message


def _key(request: Request) -> str:
    """Return the request's key as permissions name it: normalized, but with any trailing slash kept."""
    named = unquote(request.path[len(PREFIX) :])
    shortest = clean(named)
    return shortest + "/" if named.endswith("/") and shortest != "/" else shortest if named else ""


def _flag(form: Mapping[str, str], name: str, complaint: str = "") -> bool:
    text = form.get(name, "false")
    if text not in go_booleans.WORDS:
        raise V2Error(INVALID_FIELD, complaint or f'invalid value for "{name}"')
    return go_booleans.WORDS[text]


def _number(form: Mapping[str, str], name: str, code: int) -> int:
    text = form.get(name, "0")
    if not re.fullmatch(r"[0-9]{1,19}", text):
        raise V2Error(code, f'invalid value for "{name}"')
    return int(text)


def _below_keys(path: str) -> str:
    return path.removeprefix(v2_apply.KEYS)


def _trimmed(event: dict[str, Any]) -> dict[str, Any]:
    """Return the event with the store's internal prefix removed from its keys."""
    return {name: _trimmed_node(value) if isinstance(value, dict) else value for name, value in event.items()}


def _trimmed_node(node: dict[str, Any]) -> dict[str, Any]:
    trimmed = {**node, "key": _below_keys(node["key"])}
    if not trimmed["key"]:
        del trimmed["key"]
    if "nodes" in node:
        trimmed["nodes"] = [_trimmed_node(each) for each in node["nodes"]]
    return trimmed
