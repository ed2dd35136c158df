"""The recording clients' interface to an etcd member. Their keys share one prefix, apart from the cluster's keys."""

from collections.abc import AsyncGenerator, Awaitable
from typing import NamedTuple, TypeVar

from kubette.etcd_api import kv_pb2
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_client import Client, EtcdError, prefix_end
from kubette.etcd_client.channels import Channels
from kubette.tools.check.history import keys_of
from kubette.tools.check.servers import CALL_TIMEOUT_S, Answer, Changes, Expired, NoAnswer, Version

BOOKMARK_EVERY = 8  # Counted in messages. By itself, etcd sends a bookmark only every ten minutes.

T = TypeVar("T")


class Access(NamedTuple):
    """Holds etcd's URLs and the certificates for connecting to it."""

    urls: tuple[str, ...]
    ca_file: str = ""
    cert_file: str = ""
    key_file: str = ""

    def client(self, timeout_s: float = CALL_TIMEOUT_S) -> Client:
        """Return a client. With several endpoints, it fails over to another one."""
        files = {"ca_file": self.ca_file, "cert_file": self.cert_file, "key_file": self.key_file}
        return Client(
            self.urls, timeout_s=timeout_s, patience_s=timeout_s if self.urls[1:] else 0.0, logs_outages=False, **files
        )


class EtcdServer:
    """See `servers.Server`."""

    def __init__(self, name: str, access: Access, run: str) -> None:
        self.name = name
        self._access = access
        self._client = access.client()
        self._prefix = f"/{run}/".encode()

    async def prepare(self) -> None:
        """Do nothing, because etcd keys need no preparation."""

    async def get(self, key: str) -> Answer:
        answer = await _asked(self._client.range(*self._range(key)))
        values = [_text(pair.value) for pair in answer.kvs]
        if values and values != values[:1] * len(keys_of(key)):
            return Answer("half of a transaction: " + ", ".join(values), answer.header.revision)
        version = Version(values[0], answer.kvs[0].mod_revision) if values else Version()
        return Answer(version.value, answer.header.revision, version)

    async def put(self, key: str, value: str) -> Answer:
        if len(keys_of(key)) == 1:
            revision = (await _asked(self._client.put(self._range(key)[0], value.encode()))).header.revision
        else:
            revision = (await _asked(self._client.txn(pb.TxnRequest(success=self._puts(key, value))))).header.revision
        return Answer(None, revision, Version(value, revision))

    async def cas(self, key: str, expected: Version, value: str) -> Answer:
        """Compare and swap by revision, like an API server. Each value is written once, so that is the same test."""
        same = [
            pb.Compare(key=self._prefix + each.encode(), target=pb.Compare.MOD, mod_revision=expected.revision)
            for each in keys_of(key)
        ]
        answer = await _asked(self._client.txn(pb.TxnRequest(compare=same, success=self._puts(key, value))))
        return Answer(
            answer.succeeded,
            answer.header.revision,
            Version(value, answer.header.revision) if answer.succeeded else None,
        )

    async def delete(self, key: str) -> Answer:
        answer = await _asked(self._client.delete(*self._range(key)))
        whole, part = divmod(answer.deleted, len(keys_of(key)))
        return Answer(0.5 if part else whole, answer.header.revision, Version())

    async def list(self, may_be_old: bool) -> Answer:
        read = self._client.range_as_is if may_be_old else self._client.range
        answer = await _asked(read(self._prefix, prefix_end(self._prefix)))
        return Answer({self._key(pair): _text(pair.value) for pair in answer.kvs}, answer.header.revision)

    async def watch(self, start: int) -> AsyncGenerator[Changes | None, None]:
        """Watch on the raw stream, because the client's own watcher would hide interruptions."""
        request = pb.WatchCreateRequest(
            key=self._prefix, range_end=prefix_end(self._prefix), start_revision=start, prev_kv=True
        )
        channels = Channels(*self._access)
        count = 0
        try:
            call = await _asked(
                channels.stream(
                    0, "/etcdserverpb.Watch/Watch", pb.WatchRequest(create_request=request).SerializeToString()
                )
            )
            while (body := await _asked(call.read())) is not None:
                response = pb.WatchResponse.FromString(body)
                if response.canceled:
                    raise Expired if response.compact_revision else NoAnswer(response.cancel_reason)
                yield (
                    None
                    if response.created
                    else Changes(response.header.revision, [self._event(each) for each in response.events])
                )
                count += bool(response.events)
                if response.events and count % BOOKMARK_EVERY == 0:
                    call.write(pb.WatchRequest(progress_request=pb.WatchProgressRequest()).SerializeToString())
        finally:
            await channels.close()

    async def clean(self) -> None:
        await _asked(self._client.delete(self._prefix, prefix_end(self._prefix)))

    async def close(self) -> None:
        await self._client.close()

    def _range(self, register: str) -> tuple[bytes, bytes]:
        key = self._prefix + register.encode()
        return key, b"" if len(keys_of(register)) == 1 else prefix_end(key)

    def _puts(self, register: str, value: str) -> tuple[pb.RequestOp, ...]:
        return tuple(
            pb.RequestOp(request_put=pb.PutRequest(key=self._prefix + key.encode(), value=value.encode()))
            for key in keys_of(register)
        )

    def _key(self, pair: kv_pb2.KeyValue) -> str:
        return _text(pair.key.removeprefix(self._prefix))

    def _event(self, event: kv_pb2.Event) -> tuple[int, str, str | None, int, str | None]:
        value = None if event.type == kv_pb2.Event.DELETE else _text(event.kv.value)
        previous = _text(event.prev_kv.value) if event.HasField("prev_kv") else None
        return event.kv.mod_revision, self._key(event.kv), value, event.kv.create_revision, previous


async def _asked(call: Awaitable[T]) -> T:
    try:
        return await call
    except EtcdError as error:
        # A refused write can still take effect. Upstream's etcd applies the write that fills its quota, and then
        # responds with "no space".
        raise NoAnswer(error.message, definite=error.never_sent) from error


def _text(data: bytes) -> str:
    return data.decode(errors="backslashreplace")
