"""What each fault does to a client's traffic. Each docstring names the cause that has this effect in a real cluster."""

import asyncio
import contextlib
import dataclasses
import fnmatch
from typing import Protocol

from kubette.apimachinery import status
from kubette.component_base.cli.flags import format_duration
from kubette.stdx import polling
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.chaos import names
from kubette.tools.chaos.clients import backend, calls, past_reads, watch_formats
from kubette.tools.chaos.clients.backend import Reply
from kubette.tools.chaos.clients.calls import Call
from kubette.tools.chaos.clients.proxy import Event, Interceptor, Proxy, Send
from kubette.tools.chaos.request import Request

TIMEOUT_DELAY_S = 1.0
_ERRORS = {
    "429": Reply(
        429,
        (("Retry-After", "1"), ("Content-Type", "text/plain; charset=utf-8")),
        b"Too many requests, please try again later.\n",
    ),
    "500": backend.failure(status.untyped("etcdserver: leader changed")),
    "timeout": backend.failure(status.timeout("request did not complete within the allotted timeout")),
}


class Owner(Protocol):
    """The fault to which an interceptor belongs."""

    request: Request

    def prove(self, proof: str) -> None:
        """Report that the fault has hit. Only the first report counts."""

    def has_stopped(self) -> bool:
        """Return whether the client has been killed or paused."""

    def stop_sender(self, call: Call, moment: str) -> None:
        """Kill or pause the process that has sent a request. This blocks."""


class OnClient(Interceptor):
    def __init__(self, owner: Owner, proxy: Proxy) -> None:
        super().__init__()
        self._owner = owner
        self._proxy = proxy
        self._asked = owner.request

    def _is_match(self, call: Call, verbs: tuple[str, ...], name: str = "") -> bool:
        is_clients = call.is_from(self._asked.client) and not self.over.is_set()
        return is_clients and calls.is_match(call, verbs, self._asked.resource, name)

    async def _hold(self, seconds: float | None) -> None:
        """Wait that long, or until the fault is healed."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self.over.wait()


class _Once(OnClient):
    """Acts on the Nth matching request. A write that fails or changes nothing is not counted."""

    _counted = 0
    _has_acted = False

    async def exchange(self, call: Call, send: Send) -> Reply:
        if self._has_acted or not self._is_candidate(call):
            return await send(call)
        if not self._asked.acts_afterwards and self._counted + 1 >= self._asked.nth:
            self._has_acted = True
            return await self._before(call, send)
        reply = await send(call)
        self._counted += call.info.verb not in names.WRITES or call.has_written(reply.code, reply.object)
        if self._asked.acts_afterwards and self._counted == self._asked.nth and not self._has_acted:
            self._has_acted = True
            await self._after(call, reply)
        return reply

    def _is_candidate(self, call: Call) -> bool:
        return self._is_match(call, self._asked.verbs or names.WRITES, self._asked.object)

    async def _before(self, call: Call, send: Send) -> Reply:
        raise NotImplementedError

    async def _after(self, call: Call, reply: Reply) -> None:
        raise NotImplementedError


class Stop(_Once):
    """The client is killed or frozen: by the OOM killer, an eviction, a long garbage collection or a paused VM."""

    def __init__(self, owner: Owner, proxy: Proxy) -> None:
        super().__init__(owner, proxy)
        self._stopped = asyncio.Event()

    async def exchange(self, call: Call, send: Send) -> Reply:
        if self._has_acted and call.is_from(self._asked.client) and not self._stopped.is_set():
            await self._stopped.wait()  # Its other threads get no further while we look for its process.
        return await super().exchange(call, send)

    async def _before(self, call: Call, send: Send) -> Reply:
        await self._stop(call, "before")
        return await send(call)

    async def _after(self, call: Call, reply: Reply) -> None:
        await self._stop(call, "after")

    async def _stop(self, call: Call, when: str) -> None:
        try:
            await asyncio.to_thread(self._owner.stop_sender, call, f'{when} "{call}"')
        finally:
            self._stopped.set()
        if self._asked.verb == "kill":
            raise ConnectionAbortedError
        await self.over.wait()


class Fail(_Once):
    """Another writer is quicker (409), the server sheds load (429), etcd is in trouble (500, timeout), or the
    connection breaks after the write.
    """

    def _is_candidate(self, call: Call) -> bool:
        return super()._is_candidate(call) and (self._asked.mode != "409" or bool(call.precondition))

    async def _before(self, call: Call, send: Send) -> Reply:
        if self._asked.mode == "409":
            return await self._conflict(call, send)
        reply = _ERRORS[self._asked.mode]
        self._owner.prove(f'"{call}" of {self._asked.client} was not carried out, and its status is {reply.code}')
        if self._asked.mode == "timeout":
            await asyncio.sleep(self._asked.delay or TIMEOUT_DELAY_S)
        return reply

    async def _conflict(self, call: Call, send: Send) -> Reply:
        """Cause a true conflict. A client may rely on the watch event that every real conflict comes with."""
        await self._proxy.backend.rewrite(call.precondition)
        reply = await send(call)
        self._has_acted = reply.code == 409
        if self._has_acted:
            self._owner.prove(f'"{call}" of {self._asked.client} met another write, and its status is 409')
        return reply

    async def _after(self, call: Call, reply: Reply) -> None:
        reply.close()
        self._owner.prove(f'"{call}" of {self._asked.client} was carried out, but its response was lost')
        raise ConnectionAbortedError


class _OnEvents(OnClient):
    def _concerns(self, watch: Call, event: Event) -> bool:
        is_named = fnmatch.fnmatchcase(calls.name_of(event.object), self._asked.object or "*")
        return is_named and event.type not in ("BOOKMARK", "ERROR") and self._is_match(watch, ("watch",))

    def _prove(self, watch: Call, event: Event, fate: str) -> None:
        subject = " ".join(filter(None, (event.type, watch.resource, calls.name_of(event.object))))
        self._owner.prove(f'the event "{subject}" for {self._asked.client} is {fate}')


class Delay(_OnEvents):
    """The API server's watch cache, the network or the client's own informer has fallen behind."""

    async def admit(self, watch: Call, event: Event) -> None:
        if not self._concerns(watch, event):
            return
        delay_s = self._asked.delay
        self._prove(watch, event, f"delayed by {format_duration(delay_s)}" if delay_s else "held back")
        await self._hold(event.arrived_at + delay_s - SYSTEM_CLOCK.monotonic() if delay_s else None)


class Hide(_OnEvents):
    """A watch stalls, and the server no longer has the missed events when it resumes. The client must list again."""

    async def admit(self, watch: Call, event: Event) -> None:
        if event.object and self._concerns(watch, event):
            self._prove(watch, event, "hidden, with all that follow it")
            await self.over.wait()
            raise status.too_old_resource_version(calls.revision_of(event.object) - 1, self._proxy.revision)


class Stale(OnClient):
    """The client has restarted, and has reached another API server whose watch cache is behind.

    Only the reads that allow it are stale. When the fault is healed, the cache catches up and sends what it missed.
    The fault has hit once the client sees something other than the present.
    """

    def __init__(self, owner: Owner, proxy: Proxy) -> None:
        super().__init__(owner, proxy)
        self._reads: dict[str, Call] = {}  # by their resources
        self._has_hit = False

    async def exchange(self, call: Call, send: Send) -> Reply:
        revision = self._asked.revision
        if not self._concerns(call) or not calls.may_be_stale(call, revision):
            return await send(call)
        # The process that is about to be killed must not get the stale reads.
        await polling.until(lambda: self._owner.has_stopped() or self.over.is_set())
        past = await send(past_reads.list_at(call, revision))
        if past.code != 200:
            return await send(call)  # The revision is compacted, or the client may not list.
        is_proof = not self._has_hit and await self._has_changed(call, send)
        if call.info.verb == "watch":
            reply = await send(past_reads.watch_from(call, revision))
            if reply.stream is None:
                return reply
            reply = dataclasses.replace(reply, body=past_reads.initial_events(call, past.object, revision))
        else:
            reply = past if call.info.verb == "list" else _only_item(call, past)
        self._reads[call.resource] = call
        if is_proof:
            self._prove(call)
        return reply

    def _concerns(self, read: Call) -> bool:
        return self._is_match(read, names.READS) and watch_formats.of(read).is_readable

    async def _has_changed(self, read: Call, send: Send) -> bool:
        past = await send(past_reads.metadata_at(read, self._asked.revision))
        present = await send(past_reads.metadata_at(read, 0))
        return past.code == present.code == 200 and past_reads.differ(past.object, present.object)

    def _prove(self, read: Call) -> None:
        self._has_hit = True
        self._owner.prove(f'{self._asked.client} was restarted, and "{read}" showed it revision {self._asked.revision}')

    def _is_behind(self, watch: Call) -> bool:
        version = watch.query.get("resourceVersion", "")
        return self._concerns(watch) and version.isdecimal() and int(version) <= self._asked.revision

    def notice(self, watch: Call, event: Event) -> None:
        if watch.resource in self._reads and event.type not in ("BOOKMARK", "ERROR") and self._is_behind(watch):
            self._prove(self._reads[watch.resource])

    async def admit(self, watch: Call, event: Event) -> None:
        if self._is_behind(watch):
            await self.over.wait()


def _only_item(read: Call, listed: Reply) -> Reply:
    if items := past_reads.items(listed.object):
        return Reply(200, listed.headers, watch_formats.of(read).body(items[0]))
    return backend.failure(status.not_found(f"{read.resource}.{read.info.group}".rstrip("."), read.name))


KINDS: dict[str, type[OnClient]] = {
    "kill": Stop,
    "pause": Stop,
    "fail": Fail,
    "delay": Delay,
    "hide": Hide,
    "stale": Stale,
}
