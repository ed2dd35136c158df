"""Records the clients' requests and every change in etcd, for the explorer."""

import asyncio
import base64
from typing import Any

from kubette.apimachinery import meta
from kubette.etcd_api import kv_pb2
from kubette.etcd_client import EtcdError
from kubette.stdx import polling
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.chaos import names
from kubette.tools.chaos.clients import calls
from kubette.tools.chaos.clients.backend import Reply
from kubette.tools.chaos.clients.calls import Call
from kubette.tools.chaos.clients.proxy import Event, Interceptor, Proxy, Send
from kubette.tools.key_space.keys import KeySpace
from kubette.tools.key_space.mirror import Mirror

ENTRIES_MAX = 200_000  # limits the entries that have not been fetched yet
MESSAGE_CHARACTERS_MAX = 1000
WEBHOOK_WAIT_S = 30.0
# These are heartbeats, or follow from other objects.
_UNRECORDED = (
    b"controllerrevisions/",
    b"endpointslices/",
    b"events/",
    b"ipaddresses/",
    b"leases/",
    b"masterleases/",
    b"ranges/",
    b"services/endpoints/",
)


class Recorder(Interceptor):
    """The scenario's writes are its *steps*. Step number `pause_at` waits until `resumed` is set.

    With `holds_deletions`, each deletion waits too. One step waits at a time.
    """

    def __init__(self, proxy: Proxy, pause_at: int, holds_deletions: bool = False) -> None:
        super().__init__()
        self.resumed = asyncio.Event()
        self.loaded = asyncio.Event()
        self._proxy = proxy
        self._pause_at = pause_at
        self._holds_deletions = holds_deletions
        self._holding = asyncio.Lock()
        self._space = KeySpace(proxy.backend.etcd_prefix)
        self._steps = 0
        self._entries: list[tuple[str, dict[str, Any]]] = []
        self._failure = ""

    async def follow_etcd(self) -> None:
        try:
            async with self._proxy.backend.etcd.client() as client:
                mirror = Mirror(client, self._space, self._on_change)
                await mirror.load()
                self._proxy.revision = mirror.revision
                for key, entry in mirror.entries.items():
                    self._add_object(key, entry.value, 0)
                self.loaded.set()
                await mirror.follow()
        except EtcdError as error:
            self._failure = f"cannot follow etcd: {error}"
        finally:
            self.loaded.set()

    async def fetch(self) -> list[tuple[str, dict[str, Any]]]:
        """Return the entries since the last call. `explorer/decisions/recording.py` reads them. Raises ChaosError."""
        if self._failure:
            raise names.ChaosError(self._failure)
        entries = self._entries
        self._entries = []
        return entries

    def _add(self, kind: str, **content: object) -> None:
        if len(self._entries) < ENTRIES_MAX:
            self._entries.append((kind, {**content, "at": SYSTEM_CLOCK.host_wall()}))
        else:
            self._failure = "the recording has overflowed"

    def _on_change(self, event: kv_pb2.Event) -> None:
        self._proxy.notice(event.kv.mod_revision)
        self._add_object(event.kv.key, event.kv.value, event.kv.mod_revision)

    def _add_object(self, key: bytes, value: bytes, revision: int) -> None:
        if self._space.is_under(key, b"") and not self._space.is_under(key, *_UNRECORDED):
            content = calls.decoded(value) if value else None
            self._add("object", key=self._space.shown(key), content=content, revision=revision)

    async def exchange(self, call: Call, send: Send) -> Reply:
        if calls.SCENARIO in call.clients:
            return await (self._step(call, send) if calls.is_match(call, names.WRITES, "") else send(call))
        reply = await send(call)
        if call.clients and call.info.is_resource:
            self._add("request", **_described(call, reply))
        return reply

    async def _step(self, call: Call, send: Send) -> Reply:
        async with self._holding:
            is_deletion = call.info.verb.startswith("delete")
            if self._steps + 1 == self._pause_at or (is_deletion and self._holds_deletions):
                await self._hold(call)
        since = self._proxy.revision
        # An operator's webhook is unavailable while the operator restarts. That is no bug, and a user would try again.
        async for _ in polling.Attempts(WEBHOOK_WAIT_S):
            reply = await send(call)
            if reply.code != 500 or b"failed calling webhook" not in reply.body:
                break
        if reply.code < 300:
            self._steps += 1
            raw = (call.method, call.target, base64.b64encode(call.body).decode(), call.header("content-type"))
            self._add("request", **{**_described(call, reply), "since": since, "raw": raw})
        return reply

    async def _hold(self, call: Call) -> None:
        if self._steps + 1 == self._pause_at:
            self._pause_at = 0  # If the step fails, its next attempt has the same number.
        if not self.over.is_set():
            self.resumed.clear()
            self._add("pause", verb=call.info.verb, resource=call.resource, name=call.name)
            try:
                await self.resumed.wait()
            finally:  # The wait is cancelled when the client closes its connection.
                self._add("resume", has_given_up=not self.resumed.is_set())
        if self.over.is_set():
            raise ConnectionAbortedError

    async def admit(self, watch: Call, event: Event) -> None:
        is_change = event.type in ("ADDED", "MODIFIED", "DELETED") and not calls.is_lock(event.object)
        if is_change and watch.clients and not watch.is_routine:
            self._add("event", clients=watch.clients, resource=watch.resource, revision=calls.revision_of(event.object))


def _described(call: Call, reply: Reply) -> dict[str, object]:
    is_dry_run = "dryRun" in call.query
    return {
        "clients": call.clients,
        "verb": call.info.verb,
        "resource": call.resource,
        "namespace": call.info.namespace,
        "name": call.name,
        "code": reply.code,
        "since": call.since,
        "revision": calls.revision_of(reply.object),
        "has_written": call.has_written(reply.code, reply.object) and not is_dry_run,
        "is_dry_run": is_dry_run,
        "is_routine": call.is_routine or calls.is_lock(reply.object),
        "is_conditional": bool(call.precondition),
        "is_pending": meta.is_being_deleted(reply.object),
        "may_be_stale": calls.may_be_stale(call, 0),
        "message": str(reply.object.get("message", ""))[:MESSAGE_CHARACTERS_MAX] if reply.code >= 400 else "",
    }
