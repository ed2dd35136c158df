"""What the server does after SIGTERM (GenericAPIServer.RunWithContext).

1. /readyz fails. The server leaves the endpoints of `kubernetes`, and serves on for --shutdown-delay-duration.
2. It takes no new requests. It closes its port and sends GOAWAY, or responds with 429 if it has
   --shutdown-send-retry-after. With --shutdown-watch-termination-grace-period, the watches now end one by one.
3. The requests that it has begun finish, within --request-timeout.

Without that grace period, upstream keeps the watches until the timeout, and then cuts them. We end them as soon as
nothing else is left. A second signal ends the process at once.
"""

import asyncio
import enum
import math
from collections import Counter
from collections.abc import Awaitable, Callable

from aiohttp import web

from kubette.apimachinery import request_info
from kubette.component_base import logs
from kubette.component_base.http import http2_requests
from kubette.component_base.http.graceful_server import POLL_S, Server
from kubette.component_base.run import StartupError
from kubette.kube_apiserver.core import Core
from kubette.kube_apiserver.filters import answer
from kubette.kube_apiserver.server import is_long_running
from kubette.stdx import polling, tasks

log = logs.logger(__name__)

WATCH_ENDS_PER_S_MIN = 200
AFTER_RETRY_AFTER_S = 2.0  # With --shutdown-send-retry-after, streams get only this long after the other requests.
LAST_WATCHES_S = 1.0  # A watch that has not ended by then is stalled, or belongs to an aggregated server.
_NEVER_REFUSED = ("/readyz", "/livez", "/healthz", "/metrics")


class _Kind(enum.Enum):
    SHORT = enum.auto()
    WATCH = enum.auto()
    STREAM = enum.auto()  # a log, or a request through a proxy
    UPGRADED = enum.auto()  # exec, attach or port-forward


_KIND = web.RequestKey("shutdown_kind", _Kind)


class _SecondSignal(StartupError):
    """The stop was cut short. As upstream, only the exit code says so."""

    def report(self) -> int:
        return 1


class Shutdown:
    """Runs the steps, and tells each request how far they have come."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self._options = core.config.options
        self.has_begun = False
        self._sends_retry_after = False
        self._watch_end_pause_s = 0.0
        self._next_watch_end = 0.0

    async def run(self, server: Server, withdraw: Awaitable[None]) -> None:
        """Return when the process may end. Raises StartupError after a second signal."""
        try:
            await self._run_steps(server, withdraw)
        except asyncio.CancelledError:
            raise _SecondSignal from None

    async def _run_steps(self, server: Server, withdraw: Awaitable[None]) -> None:
        options = self._options
        self.has_begun = True
        _log_event("ShutdownInitiated")
        await tasks.together([withdraw, asyncio.sleep(options.shutdown_delay_duration)])
        _log_event("NotAcceptingNewRequest")
        timeout_s = options.request_timeout or math.inf
        loop = asyncio.get_running_loop()
        if options.shutdown_send_retry_after:
            self._sends_retry_after = True
            await self._drain(server, timeout_s)
            await _stop_listening(server)
            await self._finish(server, AFTER_RETRY_AFTER_S)
        else:
            deadline = loop.time() + timeout_s
            await _stop_listening(server)
            await self._drain(server, timeout_s)
            await self._finish(server, deadline - loop.time())
        log.v(1, "[graceful-termination] apiserver is exiting")

    async def _drain(self, server: Server, timeout_s: float) -> None:
        """Wait for the short requests, and for the watches if they have a grace period."""
        if grace_s := self._options.shutdown_watch_termination_grace_period:
            self._watch_end_pause_s = 1 / max(_open(server)[_Kind.WATCH] / grace_s, WATCH_ENDS_PER_S_MIN)
            await self._end_watches(server, grace_s)
        await _wait(lambda: not _open(server)[_Kind.SHORT], timeout_s)
        _log_event("InFlightRequestsDrained")

    async def _finish(self, server: Server, timeout_s: float) -> None:
        """Wait for the streams and for the last responses to leave, and then end the remaining watches."""
        if not await _wait(lambda: server.is_settled and not _holds_process(_open(server)), timeout_s):
            log.error("Failed to shutdown server", err="context deadline exceeded")
        await self._end_watches(server, LAST_WATCHES_S)
        await _wait(lambda: server.is_settled, LAST_WATCHES_S)

    async def _end_watches(self, server: Server, timeout_s: float) -> None:
        self._core.stopping.set()
        for store in self._core.resources.stores():
            store.cacher.wake()
        await _wait(lambda: not _open(server)[_Kind.WATCH], timeout_s)

    def refusal(self, request: web.BaseRequest) -> web.Response | None:
        """Return the response of --shutdown-send-retry-after, if the request comes too late."""
        if not self._sends_retry_after or request.path.startswith(_NEVER_REFUSED):
            return None
        if request.headers.get("User-Agent", "").startswith("kube-apiserver/"):
            return None
        refusal = answer.text("The apiserver is shutting down, please try again later.\n", 429)
        refusal.headers["Retry-After"] = "5"
        response = answer.response(refusal, request, self._core.new_uid(), [], is_compressed=False)
        response.force_close()
        http2_requests.make_last(request)
        return response

    async def wait_turn(self, request: web.BaseRequest) -> None:
        """Delay the end of a watch, so that not all clients turn to the other servers at once."""
        if not self._watch_end_pause_s or _kind(request) is not _Kind.WATCH:
            return
        now = asyncio.get_running_loop().time()
        turn = max(self._next_watch_end, now)
        self._next_watch_end = turn + self._watch_end_pause_s
        await asyncio.sleep(turn - now)


def _holds_process(requests: Counter[_Kind]) -> bool:
    """Return whether upstream's process would go on serving something other than a watch."""
    # It does not wait for an upgraded connection. But that lasts for as long as it waits for a watch.
    if requests[_Kind.UPGRADED] and requests[_Kind.WATCH]:
        return True
    return bool(requests[_Kind.SHORT] or requests[_Kind.STREAM])


def _open(server: Server) -> Counter[_Kind]:
    return Counter(map(_kind, server.requests))


def _kind(request: web.BaseRequest) -> _Kind:
    if _KIND not in request:  # Thousands of watches may be counted many times.
        request[_KIND] = _classify(request)
    return request[_KIND]


def _classify(request: web.BaseRequest) -> _Kind:
    info = request_info.resolve(request.method, request.rel_url.raw_path, request.query)
    if not is_long_running(info):
        return _Kind.SHORT
    if info.verb == "watch":
        return _Kind.WATCH
    return _Kind.UPGRADED if "Upgrade" in request.headers else _Kind.STREAM


async def _stop_listening(server: Server) -> None:
    await server.shut_down()
    _log_event("HTTPServerStoppedListening")


async def _wait(condition: Callable[[], bool], timeout_s: float) -> bool:
    async for _ in polling.Attempts(timeout_s, POLL_S):
        if condition():
            return True
    return False


def _log_event(name: str) -> None:
    log.v(1, "[graceful-termination] shutdown event", name=name)
