"""The Maintenance service: status, alarms, defragmentation, hashes, snapshots, moving the leader."""

import asyncio
import hashlib
import re
import tempfile
from typing import BinaryIO

import google_crc32c

from kubette.component_base import logs
from kubette.etcd.member.server import Server
from kubette.etcd.mvcc.store import CompactedError, FutureRevisionError
from kubette.etcd.serving.grpc import MessageStream, Method
from kubette.etcd.storage import snapshotter
from kubette.etcd.version import is_before
from kubette.etcd.wire import bytes_field, int_field
from kubette.etcd_api import errors
from kubette.etcd_api import rpc_pb2 as pb

log = logs.logger(__name__)
ALARM = 10  # field of InternalRaftRequest
CHUNK_BYTES = 32 * 1024  # the size of a snapshot's chunks, as upstream
QUEUE_BYTES = 4 << 20


class Maintenance:
    """Serves the calls of the Maintenance service."""

    def __init__(self, server: Server, version: str) -> None:
        self._server = server
        self._version = version

    @property
    def _storage_version(self) -> str:
        return self._server.storage_version(self._version)

    def methods(self) -> dict[bytes, Method]:
        return {
            b"/etcdserverpb.Maintenance/Alarm": Method(self.alarm),
            b"/etcdserverpb.Maintenance/Status": Method(self.status),
            b"/etcdserverpb.Maintenance/Defragment": Method(self.defragment),
            b"/etcdserverpb.Maintenance/Hash": Method(self.hash),
            b"/etcdserverpb.Maintenance/HashKV": Method(self.hash_kv),
            b"/etcdserverpb.Maintenance/Snapshot": Method(streaming=self.snapshot, is_download=True),
            b"/etcdserverpb.Maintenance/MoveLeader": Method(self.move_leader),
            b"/etcdserverpb.Maintenance/Downgrade": Method(self.downgrade),
        }

    def alarm(self, body: bytes) -> "asyncio.Future[bytes]":
        if pb.AlarmRequest.FromString(body).action == pb.AlarmRequest.GET:
            self._server.callers.check_authenticated()
        else:
            self._server.callers.check_admin()
        return self._server.proposals.propose_message(ALARM, pb.AlarmRequest, body)

    def status(self, body: bytes) -> bytes:
        server = self._server
        server.callers.check_authenticated()
        node = server.node
        state = server.state
        answer = pb.StatusResponse(
            version=self._version,
            dbSize=state.size,
            leader=server.lead,
            raftIndex=node.committed,
            raftTerm=node.term,
            raftAppliedIndex=state.applied_index,
            dbSizeInUse=state.size_in_use,
            isLearner=server.is_learner,
            storageVersion=self._storage_version,
            dbSizeQuota=server.limits.quota_bytes,
            downgradeInfo=pb.DowngradeInfo(enabled=bool(state.downgrade), targetVersion=state.downgrade),
        )
        if not server.lead:
            answer.errors.append(errors.NO_LEADER[1])
        for kind, member in state.alarms:
            answer.errors.append(f"memberID:{member} alarm:{pb.AlarmType.Name(kind)} ")  # type: ignore[arg-type]
        return bytes_field(1, server.header_now()) + answer.SerializeToString()

    def defragment(self, body: bytes) -> bytes:
        self._server.callers.check_admin()
        log.info("starting defragment")
        # The store lives in memory, and a compaction rewrites its file. So only the high-water mark needs a reset.
        state = self._server.state
        with self._server.measures.timed("defragment"):
            state.high_water = state.size_in_use
        log.info("finished defragment")
        return b""  # As upstream, this response has no header.

    async def hash(self, body: bytes) -> bytes:
        """Hash the database without member-specific buckets. Upstream leaves out the log position in `meta`."""
        self._server.callers.check_admin()
        header = bytes_field(1, self._server.header_now())
        with self._server.measures.timed("hash"):
            return header + int_field(2, await asyncio.to_thread(_checksum, self._server.snapshots.backup()))

    async def hash_kv(self, body: bytes) -> bytes:
        self._server.callers.check_admin()
        at = pb.HashKVRequest.FromString(body).revision
        store = self._server.state.store
        header = bytes_field(1, self._server.header_now())
        revisions = int_field(3, store.compacted) + int_field(4, at or store.current)
        try:
            with self._server.measures.timed("hash_revision"):
                crc = await asyncio.to_thread(store.hashing(at))
        except CompactedError:
            raise errors.error(errors.COMPACTED) from None
        except FutureRevisionError:
            raise errors.error(errors.FUTURE_REV) from None
        return header + int_field(2, crc) + revisions

    async def snapshot(self, call: MessageStream) -> None:
        """Stream the database as a bbolt file, followed by its SHA-256 as the last 32 bytes."""
        await call.receive()
        self._server.callers.check_admin()
        loop = asyncio.get_running_loop()
        with self._server.measures.timed("backup"), tempfile.TemporaryFile() as file:
            image = self._server.snapshots.backup()
            size = await loop.run_in_executor(None, snapshotter.stream_database, file, image)
            file.seek(0)
            await self._stream(call, file, size)

    async def _stream(self, call: MessageStream, file: BinaryIO, size: int) -> None:
        digest = hashlib.sha256()
        header = bytes_field(1, self._server.header_now())
        left = size
        while chunk := file.read(CHUNK_BYTES):
            digest.update(chunk)
            left -= len(chunk)
            call.send(
                header + int_field(2, left) + bytes_field(3, chunk) + bytes_field(4, self._storage_version.encode())
            )
            if call.pending > QUEUE_BYTES:
                await call.wait_drained()
        call.send(header + bytes_field(3, digest.digest()) + bytes_field(4, self._storage_version.encode()))
        await call.wait_drained()

    async def move_leader(self, body: bytes) -> bytes:
        self._server.callers.check_admin()
        target = pb.MoveLeaderRequest.FromString(body).targetID
        server = self._server
        if not server.is_leader:
            raise errors.error(errors.NOT_LEADER)
        if target not in server.node.conf_state.voters:
            raise errors.error(errors.BAD_LEADER_TRANSFEREE)
        await server.move_leader(target)
        return b""  # As upstream, this response has no header.

    async def downgrade(self, body: bytes) -> bytes:
        """Validate, enable or cancel a downgrade to the previous release.

        The leader then lowers the cluster's version (`version_monitor`).
        """
        server = self._server
        server.callers.check_admin()
        request = pb.DowngradeRequest.FromString(body)
        await server.linearizable()
        known = server.state.membership.version
        if request.action == pb.DowngradeRequest.CANCEL:
            if not server.state.downgrade:
                raise errors.error(errors.NO_INFLIGHT_DOWNGRADE)
            await server.set_downgrade("")
        else:
            target = _downgrade_target(known, request.version)
            if server.state.downgrade:
                raise errors.error(errors.DOWNGRADE_IN_PROCESS)
            if request.action == pb.DowngradeRequest.ENABLE:
                if is_before(target, "3.5"):  # Older members would treat a downgrade's entries as corruption.
                    raise errors.RpcError(errors.Code.UNIMPLEMENTED, "etcdserver: downgrade is not supported")
                await server.set_downgrade(target)
        told = known if is_before(self._version, "3.6") else known.rpartition(".")[0]
        return bytes_field(1, server.header_now()) + bytes_field(2, told.encode())


def _downgrade_target(known: str, asked: str) -> str:
    """Return `asked` as a cluster version. Raises RpcError unless it is the release before `known`."""
    if not known:
        raise errors.error(errors.CLUSTER_VERSION_UNAVAILABLE)
    match = re.fullmatch(r"(\d+)\.(\d+)(\.\d+)?", asked)
    if match is None:
        raise errors.error(errors.WRONG_DOWNGRADE_VERSION_FORMAT)
    major, minor = (int(part) for part in known.split(".")[:2])
    if (int(match[1]), int(match[2])) != (major, minor - 1):
        raise errors.error(errors.INVALID_DOWNGRADE_TARGET_VERSION)
    return f"{major}.{minor - 1}.0"


def _checksum(image: snapshotter.Image) -> int:
    crc = 0
    for name, items in sorted(image.buckets().items()):
        if name == b"meta":
            continue
        crc = google_crc32c.extend(crc, name)
        for key, value in items:
            crc = google_crc32c.extend(google_crc32c.extend(crc, key), value)
    return crc
