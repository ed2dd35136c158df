"""Carries Raft messages over HTTP/1.1 streams on the peer port. It is compatible with upstream's rafthttp.

The *receiver* of messages opens the streams with `GET /raft/stream/<kind>/<own id>`. The other side writes messages
(see `peer_streams`) into the response for as long as the connection lives. Raft resends lost messages, so nothing is
kept for an unreachable member. A request is refused with upstream's status if it has another cluster's ID, is meant for
another member, or comes from a removed member.

A request may come from an unknown member, because the entry that adds it has not arrived yet. That member may even be
the leader that has the entry. We then call back at the URLs that it names, and trust what we receive there. We do not
trust messages that an unknown sender merely pushes to us.

A peer without a stream gets single messages (`POST /raft`). So it is enough that one of two members can call the other,
as behind a firewall that closes only one's port. Only a snapshot needs a call from its sender. An upstream member that
does not know us yet also opens no stream, and accepts those messages.
"""

import asyncio
import contextlib
import datetime
import json
import ssl
from collections.abc import AsyncIterator, Sequence

from kubette.component_base import error_text, logs
from kubette.component_base.monitoring.metrics import Histogram
from kubette.etcd import version
from kubette.etcd.member.server import Server
from kubette.etcd.peers import peer_errors, peer_http, peer_snapshots, peer_streams, prober
from kubette.etcd.peers.append_traffic import AppendTraffic
from kubette.etcd.peers.peer import Caller, Outlet, Peer
from kubette.etcd.peers.peer_snapshots import PeerSnapshots
from kubette.etcd.peers.snapshot_transfer import TRANSFER_HEADER, Arrivals
from kubette.etcd.peers.version_monitor import VersionMonitor
from kubette.etcd.serving.http1 import BadRequest, Request, Response
from kubette.etcd.state import membership
from kubette.etcd.state.membership import Member
from kubette.etcd.storage import raft_codec
from kubette.raft.messages import NO_NODE, Message, MessageType
from kubette.stdx.backoff import Backoff
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

STREAM_PATH = "/raft/stream/"
PIPELINE_PATH = "/raft"
PROBING_PATH = prober.PATH
PROBE_S = 5.0
MAX_STRANGERS = 8  # unknown senders that may be called back at the same time
MAX_QUEUED_BYTES = 64 << 20  # A peer's stream is closed when this much is waiting for it.
# A link counts as broken after this long without a frame (the default of upstream's ConnReadTimeout).
READ_TIMEOUT_S = WRITE_TIMEOUT_S = 5.0
LINK_HEARTBEAT_S = READ_TIMEOUT_S / 3  # This suits any peer, whose timeout is never below the default.
_STREAM_NAMES = {peer_streams.MESSAGE: "stream Message", peer_streams.APPENDS: "stream MsgApp v2"}  # in the log
_REDIAL = Backoff(base_s=0.1, cap_s=1.0)


class Transport:
    """Carries Raft messages between this member and all of its peers."""

    def __init__(
        self,
        server: Server,
        versions: VersionMonitor,
        own_urls: Sequence[str],
        context: ssl.SSLContext | None,
        scope: Scope,
        arrivals: Arrivals,
        read_timeout_s: float = READ_TIMEOUT_S,
        write_timeout_s: float = WRITE_TIMEOUT_S,
        dial_timeout_s: float = peer_http.DIAL_TIMEOUT_S,
    ) -> None:
        self._server = server
        self._versions = versions
        self._read_timeout_s = read_timeout_s
        self._scope = scope
        self._caller = Caller(server.member_id, server.cluster_id, versions.own, own_urls, context, dial_timeout_s)
        self.snapshots = PeerSnapshots(server, self._caller, arrivals, read_timeout_s, write_timeout_s)
        self._peers: dict[int, Peer] = {}
        self._seeds: set[int] = set()
        self.appends = AppendTraffic()
        self.round_trip = Histogram(
            "etcd_network_peer_round_trip_time_seconds",
            "Seconds that a probe took to another member and back.",
            ("To",),
            tuple(0.0001 * 2**n for n in range(16)),
        )

    def add(self, member: Member) -> None:
        if member.id == self._server.member_id:
            return
        peer = self._peers.get(member.id)
        if peer is None:
            peer = self._peers[member.id] = Peer(member.id, member.peer_urls)
            peer.tasks = [
                self._scope.start(self._receive_from(peer, kind), name=f"peer {member.id:x} {kind}")
                for kind in peer_streams.KINDS
            ]
            peer.tasks.append(self._scope.start(self._post_to(peer), name=f"peer {member.id:x} posts"))
        peer.urls = member.peer_urls

    def add_seed(self, member: Member) -> None:
        """Add a member that the cluster has named when we joined. It counts as one before the log says so."""
        self._seeds.add(member.id)
        self.add(member)

    def _is_member(self, node: int) -> bool:
        return node in self._server.state.membership.members or node in self._seeds

    def _known(self, sender: int, request: Request) -> Peer:
        """Return the requesting peer. An unknown sender is rejected and called back, and will retry."""
        if not self._is_known(sender):
            if sender not in self._peers:
                self._call_back(sender, request.headers.get("x-peerurls", ""))
            raise BadRequest(404, "error sender not found")
        return self._peers[sender]

    def _is_known(self, node: int) -> bool:
        """Return whether the node is a member, or responded as a member of this cluster when it was called back."""
        peer = self._peers.get(node)
        return peer is not None and (peer.active or self._is_member(node))

    def _call_back(self, sender: int, named: str) -> None:
        urls = tuple(url for url in named.split(",") if url.startswith(("http://", "https://")))
        strangers = sum(not self._is_member(node) for node in self._peers)
        if urls and sender not in (NO_NODE, self._server.member_id) and strangers < MAX_STRANGERS:
            self.add(Member(sender, urls))

    def _forget_stranger(self, peer: Peer) -> bool:
        """Drop a peer that is unreachable and is not a member. Return whether it was dropped."""
        if peer.active or self._is_member(peer.id) or self._peers.get(peer.id) is not peer:
            return False
        self._peers.pop(peer.id).close()
        return True

    def update(self) -> None:
        """Connect to new members, and disconnect from removed ones."""
        known = self._server.state.membership
        for member in known.members.values():
            self.add(member)
        for node in [each for each in self._peers if each in known.removed]:
            self._peers.pop(node).close()

    def active(self) -> dict[int, bool]:
        """Return whether each peer is active, by member ID."""
        return {node: peer.active for node, peer in self._peers.items()}

    def active_s(self, node: int) -> float:
        """Return for how many seconds a peer has been active, or 0 if it is inactive."""
        peer = self._peers.get(node)
        return self._server.clock.monotonic() - peer.active_since if peer is not None and peer.active else 0.0

    def counts(self, what: str) -> dict[tuple[str, ...], float]:
        """Return one counter for each peer where it is not zero. `what` is `sent` or `received` (bytes),
        `send_failures`, `receive_failures`, `disconnects`, `snapshots_sent`, and so on.
        """
        return {(f"{node:x}",): float(peer.counts[what]) for node, peer in self._peers.items() if peer.counts[what]}

    def send(self, messages: Sequence[Message]) -> list[Message]:
        """Write messages to the streams, and tell Raft about failures. Return the messages that were dropped."""
        dropped = []
        monotonic = self._server.clock.monotonic
        for message in messages:
            peer = self._peers.get(message.to)
            if peer is None:
                dropped.append(message)
                continue
            if message.type is MessageType.SNAP:
                self._scope.start(self.snapshots.send(peer, message), name=f"snapshot to {peer.id:x}")
                continue
            appends = message.type is MessageType.APP
            outlet = (peer.outlet(peer_streams.APPENDS) if appends else None) or peer.outlet(peer_streams.MESSAGE)
            if outlet is None:
                if self._may_post(peer, message):
                    peer.posts.put_nowait(message)
                else:
                    self._failed(peer, message)
                    dropped.append(message)
                continue
            began = monotonic()
            data = outlet.encoder.encode(message)
            outlet.connection.write(data)
            self._sent(peer, message, len(data), began)
            outlet.idle = False
            if outlet.connection.transport.get_write_buffer_size() > MAX_QUEUED_BYTES:
                log.warning("Cut a peer that does not read", peer=f"{peer.id:x}")
                outlet.connection.transport.abort()
        return dropped

    def _may_post(self, peer: Peer, message: Message) -> bool:
        """Return whether a message may be sent in its own POST when there is no stream.

        A failed POST is never repeated, so a proposal is safer in its queue. It is posted only to a leader that is up
        and evidently cannot call us.

        A new member may have to wait until the log suits its release (see `VersionMonitor.admits`). Until then it gets
        no heartbeat either, because its response would make Raft send it a snapshot.
        """
        if peer.posts.full():
            return False
        if message.type is MessageType.PROP:
            return self.active_s(peer.id) > _REDIAL.cap_s
        if message.type not in (MessageType.APP, MessageType.HEARTBEAT):
            return True
        member = self._server.state.membership.members.get(peer.id)
        if member is None:
            return False
        return (member.started and not message.entries) or self._versions.admits_unasked(member)

    async def _post_to(self, peer: Peer) -> None:
        """POST the messages that had no stream, one at a time. After a failure, drop the rest, which would fail too."""
        while True:
            message = await peer.posts.get()
            body = raft_codec.message_bytes(message)
            at = peer.at
            began = self._server.clock.monotonic()
            try:
                status, _, answer = await self._caller.ask(peer, "POST", PIPELINE_PATH, body)
                if status != 204:
                    raise ConnectionError(f"peer answered {status}: {answer.decode(errors='replace').strip()}")
            except OSError as error:
                log.v(2, "Failed to post a message", peer=f"{peer.id:x}", err=str(error) or type(error).__name__)
                peer.turn_from(at)
                self._failed(peer, message)
                while not peer.posts.empty():
                    self._failed(peer, peer.posts.get_nowait())
                continue
            self._sent(peer, message, len(body), began)

    def _sent(self, peer: Peer, message: Message, size: int, began: float) -> None:
        peer.counts["sent"] += size
        if message.type is MessageType.APP:
            now = self._server.clock.monotonic()
            self.appends.sent.add(now, size)
            self.appends.followers[peer.id].succeeded(now - began)

    def _failed(self, peer: Peer, message: Message) -> None:
        peer.counts["send_failures"] += 1
        self.appends.followers[peer.id].failures += message.type is MessageType.APP
        # Not from inside `send`: the Raft loop may be in the middle of a step.
        asyncio.get_running_loop().call_soon(self._server.node.report_unreachable, peer.id)

    async def keep_links_alive(self) -> None:
        """Send heartbeats on idle streams, so that their readers do not consider them broken."""
        while True:
            await asyncio.sleep(LINK_HEARTBEAT_S)
            self.snapshots.tidy()
            for peer in self._peers.values():
                for kind in peer_streams.KINDS:
                    outlet = peer.outlet(kind)
                    if outlet is not None and outlet.idle:
                        outlet.connection.write(outlet.encoder.heartbeat)
                    if outlet is not None:
                        outlet.idle = True

    async def probe(self) -> None:
        """Probe every peer periodically. One that hangs does not hold up the others' probes of that round."""
        while True:
            await asyncio.sleep(PROBE_S)
            await asyncio.gather(*(self._probe(peer) for peer in self._peers.values()))

    async def _probe(self, peer: Peer) -> None:
        round_trip_s = await prober.probe(peer, self._caller, self._server.clock)
        if round_trip_s is not None:
            self.round_trip.observe(round_trip_s, f"{peer.id:x}")

    async def _receive_from(self, peer: Peer, kind: str) -> None:
        """Keep a stream of the peer's messages open."""
        failures = 0
        while True:
            at = peer.at
            peer.has_called.clear()
            was_open = False
            cause = "EOF"
            try:
                async with self._open(peer, kind) as pieces:
                    failures = 0
                    was_open = True
                    await self._receive(peer, peer_streams.reader(kind, peer.id, self._server.member_id), pieces)
            except (OSError, TimeoutError, asyncio.IncompleteReadError, BadRequest, ValueError) as error:
                peer.counts["receive_failures"] += 1
                cause = "i/o timeout" if isinstance(error, TimeoutError) else error_text.describe(error)
                log.v(2, "Lost a peer", peer=f"{peer.id:x}", stream=kind, err=cause)
            if was_open:
                self._log_lost(peer, _STREAM_NAMES[kind], cause)
            if self._forget_stranger(peer):
                return
            peer.turn_from(at)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_REDIAL.delay(failures)):
                    # A peer that has just reached us is up, so the rest of the back-off would be wasted.
                    await asyncio.sleep(_REDIAL.base_s)
                    await peer.has_called.wait()
            failures += 1

    def _between(self, peer: Peer) -> dict[str, str]:
        return {"local_member_id": f"{self._server.member_id:x}", "remote_peer_id": f"{peer.id:x}"}

    def _log_lost(self, peer: Peer, stream: str, cause: str) -> None:
        who = self._between(peer)
        log.warning("lost TCP streaming connection with remote peer", stream_reader_type=stream, **who, err=cause)
        if not peer.active:
            failure = f"failed to read {peer.id:x} on {stream} ({cause})"
            log.warning("peer became inactive (message send to peer failed)", peer_id=f"{peer.id:x}", err=failure)

    @contextlib.asynccontextmanager
    async def _open(self, peer: Peer, kind: str) -> AsyncIterator[AsyncIterator[bytes]]:
        """Open a stream from the peer, and yield an iterator over its data."""
        reader, writer = await self._caller.dial(peer)
        try:
            writer.write(self._caller.head("GET", f"{STREAM_PATH}{kind}/{self._server.member_id:x}", peer, {}))
            async with asyncio.timeout(self._read_timeout_s):
                status, headers = await peer_http.read_head(reader)
            if status == 410:
                self._server.departure.refused_by(peer.id)
            own_cluster = f"{self._server.cluster_id:x}"
            if status == 412 and headers.get("x-etcd-cluster-id", own_cluster) != own_cluster:
                log.warning(
                    "request sent was ignored by remote peer due to cluster ID mismatch",
                    **self._between(peer),
                    remote_peer_cluster_id=headers["x-etcd-cluster-id"],
                    local_member_cluster_id=own_cluster,
                    err="cluster ID mismatch",
                )
            if status != 200:
                raise ValueError(f"peer answered {status}")
            with peer.heard(self._server.clock.monotonic()):
                yield peer_http.pieces(reader, headers, self._read_timeout_s)
        finally:
            writer.close()

    async def _receive(self, peer: Peer, decoder: peer_streams.Reader, pieces: AsyncIterator[bytes]) -> None:
        async for data in pieces:
            peer.counts["received"] += len(data)
            messages = decoder.feed(data)
            if messages:
                for message in messages:
                    if message.type is MessageType.APP:
                        self.appends.received.add(self._server.clock.monotonic(), len(data) // len(messages))
                self._server.raft.step(messages)

    async def handle(self, request: Request) -> Response:
        """Handle an HTTP request for one of Raft's paths on the peer port."""
        try:
            response = await self._handle(request)
        except BadRequest as error:
            response = Response(error.status, f"{error}\n".encode(), close=True)
        # Errors carry these headers too. Upstream's members take a server without them for etcd 2.0.
        response.headers = {
            "X-Etcd-Cluster-ID": f"{self._server.cluster_id:x}",
            "X-Server-Version": self._versions.own,
            **response.headers,
        }
        return response

    async def _handle(self, request: Request) -> Response:
        if request.path.startswith(STREAM_PATH):
            return self._stream(request)
        if request.path == peer_snapshots.PATH:
            return await self._receive_snapshot(request)
        if request.path == PIPELINE_PATH:
            return self._receive_one(request)
        if request.path == PROBING_PATH:
            now = (
                datetime.datetime.fromtimestamp(self._server.clock.wall(), datetime.UTC)
                .isoformat()
                .replace("+00:00", "Z")
            )
            return Response(body=json.dumps({"OK": True, "Now": now}, separators=(",", ":")).encode() + b"\n")
        if request.path == "/members":
            if request.method != "GET":
                return Response(405, b"Method Not Allowed\n", {"Allow": "GET"})
            return Response(
                body=membership.list_json(self._server.state.membership.sorted()) + b"\n",
                headers={"Content-Type": "application/json"},
            )
        return Response(404, b"404 page not found\n")

    def _check(self, request: Request) -> int:
        """Return the sender's ID. Reject a removed sender, and a wrong version, cluster ID or recipient."""
        said = request.headers.get("x-server-version", "2.0.0")
        min_cluster = request.headers.get("x-min-cluster-version", "2.0.0")
        if not version.is_compatible(said, min_cluster, self._versions.own):
            raise BadRequest(412, "incompatible version")
        if (theirs := request.headers.get("x-etcd-cluster-id")) != f"{self._server.cluster_id:x}":
            log.warning(
                "request cluster ID mismatch",
                local_member_cluster_id=f"{self._server.cluster_id:x}",
                remote_peer_cluster_id=theirs or "",
            )
            raise BadRequest(412, "cluster ID mismatch")
        own = f"{self._server.member_id:x}"
        # Upstream's members name the recipient only when they open a stream.
        if request.headers.get("x-raft-to", "" if request.path.startswith(STREAM_PATH) else own) != own:
            raise BadRequest(412, "to field mismatch")
        try:
            sender = int(request.headers.get("x-server-from", ""), 16)
        except ValueError:
            raise BadRequest(400, "invalid sender") from None
        if sender in self._server.state.membership.removed:
            log.warning(
                "rejected stream from remote peer because it was removed",
                local_member_id=own,
                remote_peer_id_from=f"{sender:x}",
            )
            raise BadRequest(410, "the member has been permanently removed from the cluster")
        return sender

    def _stream(self, request: Request) -> Response:
        if request.method != "GET":
            return Response(405, b"Method Not Allowed\n", {"Allow": "GET"})
        sender = self._check(request)
        kind, _, named = request.path.removeprefix(STREAM_PATH).partition("/")
        if kind not in peer_streams.KINDS:
            raise BadRequest(404, "invalid path")
        if named != f"{sender:x}":
            raise BadRequest(404, "invalid from")
        peer = self._known(sender, request)
        if not self._versions.admits(sender, request.headers["x-server-version"]):
            raise BadRequest(412, "incompatible version")

        async def run(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            if kind in peer.outlets:
                peer.outlets[kind].connection.close()
            outlet = peer.outlets[kind] = Outlet(writer, peer_streams.writer(kind))
            peer.has_called.set()
            try:
                # The peer sends nothing more, so this read ends only when it disconnects.
                await reader.read(1)
            finally:
                if peer.outlets.get(kind) is outlet:
                    del peer.outlets[kind]

        return Response(200, headers={"Content-Type": "application/octet-stream"}, takeover=run)

    def _receive_one(self, request: Request) -> Response:
        """Receive a single Raft message (upstream's pipeline, for messages that its streams cannot carry)."""
        if request.method != "POST":
            return Response(405, b"Method Not Allowed\n", {"Allow": "POST"})
        sender = self._check(request)
        try:
            message = raft_codec.message_from(request.body)
        except ValueError:
            raise BadRequest(400, "error unmarshalling raft message") from None
        if message.to != self._server.member_id:
            raise BadRequest(403, "cannot process message to mismatch member")
        self._known(sender, request)
        if not self._is_known(message.from_):
            raise BadRequest(400, "message of another sender")
        self._server.raft.step([message])
        return Response(204)

    async def _receive_snapshot(self, request: Request) -> Response:
        if request.method == "GET" and (transfer := request.headers.get(TRANSFER_HEADER.lower())):
            return Response(body=b"%d" % self.snapshots.arrived(self._check(request), transfer))
        if request.method != "POST":
            return Response(405, b"Method Not Allowed\n", {"Allow": "POST"}, close=True)
        sender = self._check(request)
        return await self.snapshots.receive(request, sender, lambda: self._known(sender, request))

    async def ask_leader(self, path: str, body: bytes) -> bytes:
        """POST to the leader. Raises OSError, or RpcError if the leader responded with one of etcd's errors."""
        peer = self._peers.get(self._server.lead)
        if peer is None:
            raise ConnectionError("no leader")
        status, _, answer = await self._caller.ask(peer, "POST", path, body)
        return peer_errors.heard(status, answer)
