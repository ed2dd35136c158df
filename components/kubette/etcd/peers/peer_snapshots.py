"""Sends and receives snapshots with `POST /raft/snapshot`.

As upstream, the body is a Raft message that identifies the snapshot, followed by the database. Between two of our
members, an interrupted transfer is resumed (see `snapshot_transfer`).
"""

import asyncio
import itertools
import secrets
import struct
import tempfile
from collections.abc import Callable

from kubette.component_base import logs
from kubette.component_base.monitoring.metrics import Histogram
from kubette.etcd.member.server import Server
from kubette.etcd.peers.peer import Caller, Peer
from kubette.etcd.peers.peer_http import read_answer
from kubette.etcd.peers.snapshot_transfer import (
    CHUNK_BYTES,
    KEPT_S,
    OFFSET_HEADER,
    TRANSFER_HEADER,
    Arrivals,
    Identity,
    OffsetError,
    Outgoing,
    make_durable,
)
from kubette.etcd.serving.http1 import BODY_TIMEOUT_S, BadRequest, ChunkedBody, Request, Response
from kubette.etcd.storage import raft_codec, snapshotter
from kubette.raft.messages import Message, MessageType

log = logs.logger(__name__)

PATH = "/raft/snapshot"
MAX_MESSAGE_BYTES = (2 << 30) - 1  # This is protobuf's limit. The message holds the v2 store with all its history.
_LENGTH = struct.Struct(">Q")


class PeerSnapshots:
    """Handles a member's incoming and outgoing snapshots."""

    def __init__(
        self, server: Server, caller: Caller, arrivals: Arrivals, read_timeout_s: float, write_timeout_s: float
    ) -> None:
        self._server = server
        self._caller = caller
        self._arrivals = arrivals
        self._read_timeout_s = read_timeout_s
        self._write_timeout_s = write_timeout_s
        self._under_way: set[int] = set()  # the peers that are being sent a snapshot
        self._outgoing: dict[int, Outgoing] = {}  # each peer's current or interrupted transfer
        self.sent = _duration_histogram("send", "To")
        self.received = _duration_histogram("receive", "From")

    async def send(self, peer: Peer, message: Message) -> None:
        """Send the peer a snapshot of the current state, or resume an interrupted transfer.

        The current state is at least as new as the one that Raft asked for. Each peer gets one snapshot at a time.
        """
        if peer.id in self._under_way:
            return
        self._under_way.add(peer.id)
        self._server.snapshots.transfer_began()
        peer.counts["snapshots_leaving"] += 1
        failed = True
        began = self._server.clock.monotonic()
        try:
            outgoing, offset = await self._prepare(peer)
            status = await self._upload(peer, message._replace(snapshot=outgoing.snapshot), outgoing, offset)
            failed = status != 204
            if status != 409:
                # The snapshot was accepted or rejected. After a 409, the next attempt asks for the offset again.
                self._drop(peer.id)
            log.info(
                "Sent snapshot",
                peer=f"{peer.id:x}",
                index=outgoing.snapshot.index,
                bytes=outgoing.size - offset,
                offset=offset,
                failed=failed,
            )
        except (OSError, TimeoutError, asyncio.IncompleteReadError, ValueError) as error:
            log.warning("Failed to send a snapshot", peer=f"{peer.id:x}", err=str(error) or type(error).__name__)
        finally:
            self._under_way.remove(peer.id)
            self._server.snapshots.transfer_ended(failed)
            peer.counts["snapshots_leaving"] -= 1
            peer.counts["snapshots_failed" if failed else "snapshots_sent"] += 1
            if not failed:
                self.sent.observe(self._server.clock.monotonic() - began, f"{peer.id:x}")
            self._server.node.report_snapshot(peer.id, failed)
            self._server.raft.nudge()

    async def _prepare(self, peer: Peer) -> tuple[Outgoing, int]:
        """Return the snapshot to send, and the offset to start from."""
        left = self._outgoing.get(peer.id)
        if left is not None and left.snapshot.index >= self._server.node.compacted:
            # The entries after this snapshot are still in the log, so it is as good as a newer one.
            return left, await self._arrived(peer, left)
        self._drop(peer.id)
        image = self._server.snapshots.capture()
        # This directory has room for a database, which an in-memory /tmp may lack.
        file = tempfile.TemporaryFile(dir=self._arrivals.directory)  # noqa: SIM115  # it outlives this attempt
        try:
            size = await asyncio.get_running_loop().run_in_executor(None, snapshotter.stream_database, file, image)
        except BaseException:
            file.close()
            raise
        outgoing = self._outgoing[peer.id] = Outgoing(
            image.snapshot, secrets.token_hex(8), file, size, self._server.clock.monotonic()
        )
        return outgoing, 0

    async def _arrived(self, peer: Peer, outgoing: Outgoing) -> int:
        """Ask the peer how many bytes of the snapshot it has. Upstream's members do not support this request."""
        status, _, answer = await self._caller.ask(peer, "GET", PATH, more={TRANSFER_HEADER: outgoing.transfer})
        return min(int(answer), outgoing.size) if status == 200 else 0

    async def _upload(self, peer: Peer, message: Message, outgoing: Outgoing, offset: int) -> int:
        """Upload the snapshot and return the status: 204 if it is complete, 409 if the peer wants another offset."""
        body = raft_codec.message_bytes(message)
        reader, writer = await self._caller.dial(peer)
        try:
            length = 8 + len(body) + outgoing.size - offset
            head = {"Content-Length": str(length), TRANSFER_HEADER: outgoing.transfer, OFFSET_HEADER: str(offset)}
            writer.write(self._caller.head("POST", PATH, peer, head) + _LENGTH.pack(len(body)))
            parts = (body[at : at + CHUNK_BYTES] for at in range(0, len(body), CHUNK_BYTES))
            for chunk in itertools.chain(parts, outgoing.chunks(offset)):
                writer.write(chunk)
                async with asyncio.timeout(self._write_timeout_s):
                    await writer.drain()
            # The log is kept during a transfer, so a receiver that hangs must not make it last for ever.
            async with asyncio.timeout(BODY_TIMEOUT_S):
                return (await read_answer(reader))[0]
        finally:
            writer.close()

    def _drop(self, node: int) -> None:
        outgoing = self._outgoing.pop(node, None)
        if outgoing is not None:
            outgoing.file.close()

    def tidy(self) -> None:
        """Delete the stale files of interrupted snapshot transfers."""
        # After a crash the state may be ahead of the log, which then still asks for the snapshot.
        self._arrivals.tidy(self._server.node.applied)
        for node, outgoing in list(self._outgoing.items()):
            if node not in self._under_way and (
                not self._server.is_leader or self._server.clock.monotonic() - outgoing.began_s > KEPT_S
            ):
                self._drop(node)

    def arrived(self, sender: int, transfer: str) -> int:
        """Return how many bytes of the sender's interrupted transfer have arrived."""
        return self._arrivals.resume(Identity(sender, transfer))

    async def receive(self, request: Request, sender: int, known: Callable[[], Peer]) -> Response:
        """Receive a snapshot. `known` returns or rejects the sender, once the message has proved to be a snapshot."""
        began = self._server.clock.monotonic()
        transfer = request.headers.get(TRANSFER_HEADER.lower(), "")
        offset = request.headers.get(OFFSET_HEADER.lower(), "")
        if offset and (not offset.isdigit() or len(offset) > 18):
            raise BadRequest(400, "invalid snapshot offset")
        body = ChunkedBody(request.reader) if request.is_chunked else request.reader
        if not request.is_chunked and request.content_length < _LENGTH.size:
            raise BadRequest(400, "failed to decode raft message (EOF)")
        async with asyncio.timeout(BODY_TIMEOUT_S):
            (length,) = _LENGTH.unpack(await body.readexactly(_LENGTH.size))
            left = None if request.is_chunked else request.content_length - _LENGTH.size - length
            if length > MAX_MESSAGE_BYTES or (left is not None and left < 0):
                raise BadRequest(400, "invalid snapshot message length")
            try:
                message = raft_codec.message_from(await body.readexactly(length))
            except ValueError as error:
                raise BadRequest(400, str(error)) from None
        if message.type is not MessageType.SNAP or message.snapshot is None:
            raise BadRequest(400, "not a snapshot message")
        peer = known()
        index = message.snapshot.index
        peer.counts["snapshots_arriving"] += 1
        try:
            arrived = await self._arrivals.receive(
                body, left, Identity(sender, transfer), index, int(offset or 0), self._read_timeout_s * 2
            )
        except OffsetError as error:
            raise BadRequest(409, str(error)) from None
        except (ConnectionError, TimeoutError) as error:
            log.warning("Interrupted while receiving a snapshot", index=index, err=str(error) or type(error).__name__)
            peer.counts["snapshots_broken_off"] += 1
            raise
        finally:
            peer.counts["snapshots_arriving"] -= 1
        with self._server.measures.timed("received_fsync"):
            await asyncio.get_running_loop().run_in_executor(None, make_durable, arrived, self._arrivals.disk)
        self._arrivals.disk.rename(arrived, self._server.snapshots.received_path(index))
        took = self._server.clock.monotonic() - began
        self._server.measures.observe("received_save", took)
        self.received.observe(took, f"{sender:x}")
        peer.counts["snapshots_received"] += 1
        log.info("Received snapshot", index=index, offset=int(offset or 0))
        self._server.raft.step([message])
        return Response(204)


def _duration_histogram(direction: str, label: str) -> Histogram:
    return Histogram(
        f"etcd_network_snapshot_{direction}_total_duration_seconds",
        f"Seconds that it took to {direction} a snapshot.",
        (label,),
        tuple(0.1 * 2**n for n in range(10)),
    )
