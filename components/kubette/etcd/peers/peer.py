"""Tracks the state of one peer, and sends it requests that identify this member."""

import asyncio
import ssl
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field

from kubette.component_base import logs
from kubette.etcd.peers import peer_http, peer_streams
from kubette.etcd.peers.peer_http import Answer, Connection
from kubette.etcd.version import MIN_CLUSTER_VERSION
from kubette.raft.messages import Message

log = logs.logger(__name__)
MAX_POSTS = 64  # queued messages per peer (upstream's defaultPipelineBufSize)


@dataclass(slots=True)
class Outlet:
    """A stream that the member has opened for our messages."""

    connection: asyncio.StreamWriter
    encoder: peer_streams.Writer
    idle: bool = True


@dataclass(slots=True)
class Peer:
    """Another member. It is active while its messages reach us. `outlets` has a stream of each kind to it."""

    id: int
    urls: tuple[str, ...]
    outlets: dict[str, Outlet] = field(default_factory=dict)
    # Messages that are sent by POST because no stream was open for them.
    posts: asyncio.Queue[Message] = field(default_factory=lambda: asyncio.Queue(MAX_POSTS))
    tasks: list[asyncio.Task[None]] = field(default_factory=list)
    has_called: asyncio.Event = field(default_factory=asyncio.Event)  # it has opened a stream since our last dial
    inlets: int = 0  # the number of open streams from this peer
    active_since: float = 0.0
    at: int = 0  # which of its URLs is in use
    counts: Counter[str] = field(default_factory=Counter)  # bytes and failures, for /metrics
    round_trip_s: float = 0.0  # a moving average over the probes that it responded to

    @property
    def active(self) -> bool:
        return self.inlets > 0

    @property
    def url(self) -> str:
        return self.urls[self.at % len(self.urls)]

    def outlet(self, kind: str) -> Outlet | None:
        """Return the stream of this kind, or None if it is missing or closing. A write to a closing one would raise."""
        found = self.outlets.get(kind)
        return None if found is None or found.connection.is_closing() else found

    @contextmanager
    def heard(self, now: float) -> Iterator[None]:
        """Count an open stream from the peer while the block runs. The first stream makes the peer active."""
        self.inlets += 1
        if self.inlets == 1:
            self.active_since = now
            log.info("peer became active", peer_id=f"{self.id:x}")
        try:
            yield
        finally:
            self.inlets -= 1
            if not self.inlets:
                self.counts["disconnects"] += 1

    def turn_from(self, at: int) -> None:
        """Switch to the peer's next URL, because the one at position `at` has failed.

        A second report of the same failure changes nothing, because the next URL has not been tried yet.
        """
        if self.at == at:
            self.at += 1

    def close(self) -> None:
        """Close the peer's connections and cancel its tasks, except the calling task, which ends by itself."""
        for task in self.tasks:
            if task is not asyncio.current_task():
                task.cancel()
        for outlet in self.outlets.values():
            outlet.connection.close()


class Caller:
    """Makes this member's requests to its peers."""

    def __init__(
        self,
        member: int,
        cluster: int,
        version: str,
        own_urls: Sequence[str],
        context: ssl.SSLContext | None,
        dial_timeout_s: float,
    ) -> None:
        self._context = context
        self._dial_timeout_s = dial_timeout_s
        self._headers = {
            "X-Server-From": f"{member:x}",
            "X-Server-Version": version,
            "X-Min-Cluster-Version": MIN_CLUSTER_VERSION,
            "X-Etcd-Cluster-ID": f"{cluster:x}",
            "X-PeerURLs": ",".join(own_urls),
        }

    async def dial(self, peer: Peer) -> Connection:
        """Connect to a member. Raises OSError or TimeoutError."""
        return await peer_http.dial(peer.url, self._context, self._dial_timeout_s)

    def head(self, method: str, path: str, peer: Peer, more: Mapping[str, str]) -> bytes:
        addressed = {"Host": peer_http.host_header(peer.url), **self._headers, "X-Raft-To": f"{peer.id:x}"}
        return peer_http.head(method, path, {**addressed, **more})

    async def ask(
        self,
        peer: Peer,
        method: str,
        path: str,
        body: bytes = b"",
        more: Mapping[str, str] | None = None,
        connected: Callable[[], None] = lambda: None,
    ) -> Answer:
        """Send one request to the peer, and return its response. `connected` is called after the handshakes.

        Raises OSError, also if the peer stops during the request or sends a malformed response.
        """
        try:
            async with asyncio.timeout(peer_http.QUESTION_TIMEOUT_S):
                reader, writer = await self.dial(peer)
                connected()
                try:
                    length = {"Content-Length": str(len(body))} if method == "POST" else {}
                    writer.write(
                        self.head(method, path, peer, {**length, "Connection": "close", **(more or {})}) + body
                    )
                    return await peer_http.read_answer(reader)
                finally:
                    writer.close()
        except (asyncio.IncompleteReadError, ValueError) as error:
            raise ConnectionError(str(error)) from error
