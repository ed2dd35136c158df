"""The Lock service. A name has one holder at a time, for as long as the holder's lease lives."""

from kubette.etcd.services.session import Sessions
from kubette.etcd.serving.grpc import Method
from kubette.etcd_api import v3lock_pb2 as pb


class Lock:
    """Serves the calls of the Lock service."""

    def __init__(self, sessions: Sessions) -> None:
        self._sessions = sessions

    def methods(self) -> dict[bytes, Method]:
        return {b"/v3lockpb.Lock/Lock": Method(self.lock), b"/v3lockpb.Lock/Unlock": Method(self.unlock)}

    async def lock(self, body: bytes) -> bytes:
        request = pb.LockRequest.FromString(body)
        lease = await self._sessions.lease(request.lease)
        prefix = request.name + b"/"
        key = prefix + b"%x" % lease
        header = await self._sessions.wait_turn(prefix, key, await self._sessions.claim(prefix, key, b"", lease))
        return pb.LockResponse(header=header, key=key).SerializeToString()

    async def unlock(self, body: bytes) -> bytes:
        answer = await self._sessions.delete(pb.UnlockRequest.FromString(body).key)
        return pb.UnlockResponse(header=answer.header).SerializeToString()
