"""Serves the API to clients, and passes each request and each watch event through the interceptors in force."""

import asyncio
import contextlib
import dataclasses
import functools
import json
from collections.abc import Awaitable, Callable
from typing import NamedTuple

from aiohttp import web

from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.component_base.crypto import tls
from kubette.component_base.http import http1, tunnel
from kubette.etcd_client import EtcdError
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope
from kubette.tools.chaos.clients import calls, embedded, watch_formats, watch_streams
from kubette.tools.chaos.clients.backend import Backend, Reply
from kubette.tools.chaos.clients.calls import Call
from kubette.tools.chaos.clients.embedded import Attribution

BODY_BYTES_MAX = 64 << 20
# When a watch has this many events waiting, the API server sees a slow watcher and deals with it.
HELD_EVENTS_MAX = 10_000
TUNNEL_TIMEOUT_S = 24 * 3600.0
_BROKEN = (OSError, http1.ProtocolError, EtcdError)

Send = Callable[[Call], Awaitable[Reply]]


class Event(NamedTuple):
    """A watch event. For a client that accepts only CBOR, it is any piece of the stream and has no object."""

    data: bytes
    type: str
    object: Object
    arrived_at: float


class Interceptor:
    """Sees the traffic of all clients. Its methods run in the proxy's event loop, and by default change nothing."""

    def __init__(self) -> None:
        self.over = asyncio.Event()

    async def exchange(self, call: Call, send: Send) -> Reply:
        """Return the response to a request. An OSError breaks the client's connection."""
        return await send(call)

    def notice(self, watch: Call, event: Event) -> None:
        """See an event as it arrives from the API server, even if an earlier one is still held."""

    async def admit(self, watch: Call, event: Event) -> None:
        """Return when the event may reach the client. Later events wait behind it. An ApiError ends the watch."""


class Proxy:
    """The API as the clients of faults see it.

    `revision` is the newest one that has been seen, and `watches` are those that are open.
    """

    def __init__(self, backend: Backend) -> None:
        self.backend = backend
        self.interceptors: list[Interceptor] = []
        self.watches: list[Call] = []
        self.revision = 0
        self.attribution = Attribution()  # of the requests on the scenario's port

    async def handle(self, owner: str, request: web.BaseRequest) -> web.StreamResponse:
        """Serve one request. `owner` is the client for which the port was opened, if it is for a single one."""
        try:
            call = await self._read(owner, request)
            send: Send = self.backend.send
            if owner == calls.SCENARIO:
                call = self.attribution.attributed(call)
                send = self._send_attributed
            for interceptor in self.interceptors:
                send = functools.partial(interceptor.exchange, send=send)
            with contextlib.closing(await send(call)) as reply:
                return await self._respond(request, call, reply)
        except _BROKEN:
            # A client that has lost its API server sees a broken connection, and not a gateway's error.
            if request.transport is not None:
                request.transport.abort()
            raise asyncio.CancelledError from None

    async def _send_attributed(self, call: Call) -> Reply:
        reply = await self.backend.send(call)
        if reply.stream or not 200 <= reply.code < 300 or not call.info.is_resource:
            return reply
        self.attribution.notice(call, reply.object)
        if self.attribution.marks(call) and reply.body.startswith(b"{"):
            return dataclasses.replace(reply, body=json.dumps(embedded.marked(reply.object)).encode())
        return reply

    async def _read(self, owner: str, request: web.BaseRequest) -> Call:
        subject = tls.subject_of(request.get_extra_info("ssl_object"))
        user_agent = "" if owner else request.headers.get("User-Agent", "")
        protocols = ",".join(request.headers.getall("Sec-WebSocket-Protocol", ()))
        senders = calls.senders(request.headers.get("Authorization") or calls.token_among(protocols), user_agent)
        return Call(
            request.method,
            request.raw_path,
            list(request.headers.items()),
            await request.clone(client_max_size=BODY_BYTES_MAX).read(),
            clients=(owner, *senders) if owner else senders,
            user=subject.common_name if subject else "",
            groups=subject.organizations if subject else (),
            since=self.revision,
        )

    async def _respond(self, request: web.BaseRequest, call: Call, reply: Reply) -> web.StreamResponse:
        if reply.stream is None:
            if call.info.is_resource:
                self.notice(calls.revision_of(reply.object))
            return web.Response(status=reply.code, headers=reply.headers, body=reply.body)
        if call.info.verb == "watch":
            async with watch_streams.responding(request, reply, watch_formats.of(call)) as (response, write):
                await self._relay_events(call, reply, write)
            return response
        if reply.upgrade is not None:
            await tunnel.join(request, reply.stream, reply.upgrade, TUNNEL_TIMEOUT_S)
        response = web.StreamResponse(status=reply.code, headers=reply.headers)
        await response.prepare(request)
        while piece := await reply.stream.read():
            await response.write(piece)
        return response

    def notice(self, revision: int) -> None:
        self.revision = max(self.revision, revision)

    async def _relay_events(self, watch: Call, reply: Reply, write: watch_streams.Write) -> None:
        form = watch_formats.of(watch)
        waiting = asyncio.Queue[Event | None](HELD_EVENTS_MAX)
        self.watches.append(watch)
        try:
            for message in form.split(reply.body)[0]:
                await write(message)
            async with Scope() as scope:
                scope.start(self._read_events(watch, reply, waiting))
                while event := await waiting.get():
                    for interceptor in list(self.interceptors):
                        await interceptor.admit(watch, event)
                    await write(self._message(watch, event, form))
        except ApiError as error:
            await write(form.encode("ERROR", error.to_status()))
        finally:
            self.watches.remove(watch)

    def _message(self, watch: Call, event: Event, form: watch_formats.Format) -> bytes:
        if event.type not in ("ADDED", "MODIFIED") or not self.attribution.marks(watch):
            return event.data
        self.attribution.notice(watch, event.object)
        return form.encode(event.type, embedded.marked(event.object))

    async def _read_events(self, watch: Call, reply: Reply, waiting: asyncio.Queue[Event | None]) -> None:
        """Read ahead of the client, so that each event is delayed from its own arrival and delays do not add up."""
        form = watch_formats.of(watch)
        async for message in watch_streams.messages(reply, form):
            event = Event(message, *form.decode(message), SYSTEM_CLOCK.monotonic())
            self.notice(calls.revision_of(event.object))
            for interceptor in self.interceptors:
                interceptor.notice(watch, event)
            await waiting.put(event)
        await waiting.put(None)
