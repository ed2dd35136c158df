"""Lets the requests on the client ports finish when a member stops. Counterpart of upstream's stopServers.

Upstream closes its listeners, sends GOAWAY, and waits for all calls until its request timeout is over. Then it closes
the connections, so watches and lease streams end without a status of their own. Those streams never end by themselves,
so we close the connections as soon as nothing else is left.
"""

import asyncio
import contextlib
from collections.abc import Callable

from kubette.component_base.http import flushing
from kubette.component_base.http.http2 import Connection
from kubette.etcd.serving.exchange import Exchange, Stage
from kubette.etcd.serving.grpc import Call
from kubette.stdx import polling

# A client that has not confirmed the first GOAWAY by then gets the final one, which tells it what it may send again.
NOTICE_S = 0.25
LOOK_S = 0.005


class ClientConnections:
    """The listeners of a member's client ports, and their open connections."""

    def __init__(self) -> None:
        self.listeners: list[asyncio.Server] = []
        self._grpc: dict[Connection, asyncio.BaseTransport] = {}
        self._http: dict[asyncio.Task[None], tuple[Exchange, asyncio.BaseTransport]] = {}
        self.is_draining = False  # No connection may be added any more.

    def add_grpc(self, connection: Connection, transport: asyncio.BaseTransport) -> None:
        self._grpc[connection] = transport
        connection.lost.add_done_callback(lambda _: self._grpc.pop(connection))

    def add_http(self, serving: "asyncio.Task[None]", exchange: Exchange, transport: asyncio.BaseTransport) -> None:
        self._http[serving] = (exchange, transport)
        serving.add_done_callback(self._http.pop)

    async def drain(self, timeout_s: float, has_quorum: Callable[[], bool]) -> None:
        """Take no more requests, finish those under way within `timeout_s`, and close all connections.

        Without a quorum, only the responses that are already being sent are finished.
        """
        self.is_draining = True
        for listener in self.listeners:
            listener.close()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                await asyncio.gather(self._drain_grpc(has_quorum), self._drain_http(has_quorum))
        for connection in list(self._grpc):
            connection.abort()
        for serving in self._http:
            serving.cancel()

    async def _drain_grpc(self, has_quorum: Callable[[], bool]) -> None:
        connections = dict(self._grpc)

        def unconfirmed() -> list[Connection]:
            return [each for each in connections if each.takes_streams and not each.closed]

        for connection in connections:
            connection.drain()
        await polling.until(lambda: not unconfirmed(), NOTICE_S, LOOK_S)
        silent = {each: flushing.Probe(connections[each]) for each in unconfirmed()}
        for connection in silent:
            connection.goaway()
        await _wait_finished(lambda: {_stage_of(each) for each in connections}, has_quorum)
        for connection in connections:
            for stream in list(connection.streams):
                connection.handler.aborted(stream)
                connection.forget(stream)
        # A connection without streams closes when its client confirms that it has read all. A silent one never does.
        await polling.until(lambda: all(each.closed or each in silent for each in connections), pause=LOOK_S)
        await _wait_flushed(list(silent.values()))

    async def _drain_http(self, has_quorum: Callable[[], bool]) -> None:
        responding = []
        for serving, (exchange, transport) in self._http.items():
            exchange.is_last = True
            if exchange.stage is Stage.IDLE:
                serving.cancel()
            elif exchange.stage is not Stage.ENDLESS:
                responding.append(flushing.Probe(transport))
        await _wait_finished(lambda: {exchange.stage for exchange, _ in self._http.values()}, has_quorum)
        await _wait_flushed(responding)


def _stage_of(connection: Connection) -> Stage:
    """Return the stage of that call of a connection which has the best reason to be waited for."""
    stage = Stage.IDLE
    for stream in connection.streams:
        call = stream.context
        if not isinstance(call, Call) or call.method.is_endless:
            continue
        if call.over or call.method.is_download:
            return Stage.SENDING
        stage = Stage.HANDLING
    return stage


async def _wait_finished(stages: Callable[[], set[Stage]], has_quorum: Callable[[], bool]) -> None:
    async for _ in polling.Attempts(pause=LOOK_S):
        found = stages()
        can_progress = Stage.SENDING in found or (Stage.HANDLING in found and has_quorum())
        if not can_progress:
            return


async def _wait_flushed(probes: list[flushing.Probe]) -> None:
    async for _ in polling.Attempts(pause=LOOK_S):
        probes = [probe for probe in probes if not probe.poll()]
        if not probes:
            return
