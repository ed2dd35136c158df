"""Wraps etcd for a resource that may be encrypted. Values are encrypted on writes and decrypted on reads.

The stores of all other resources use etcd's client directly.
"""

from collections.abc import Iterable

from kubette.apimachinery import status
from kubette.etcd_api import kv_pb2
from kubette.etcd_api import rpc_pb2 as pb
from kubette.kube_apiserver.encryption.at_rest import AtRest
from kubette.kube_apiserver.encryption.configuration import GroupResource
from kubette.kube_apiserver.encryption.transformers import Place, Transformer, TransformError
from kubette.kube_apiserver.storage.record import Unreadable
from kubette.kube_apiserver.storage.values import Values


class SealedValues:
    """The `storage.values.Sealed` of one resource.

    Raises Unreadable for a value that cannot be decrypted, ApiError for one that cannot be encrypted.
    """

    def __init__(self, client: Values, at_rest: AtRest, resource: GroupResource) -> None:
        self._client = client
        self._at_rest = at_rest
        self._resource = resource

    @property
    def _transformer(self) -> Transformer:
        return self._at_rest.transformer(self._resource)  # Look it up each time, so that a reload applies at once.

    def _place(self, key: bytes) -> Place:
        return Place(key, str(self._resource))

    async def range(self, key: bytes, range_end: bytes = b"", *, limit: int = 0, revision: int = 0) -> pb.RangeResponse:
        answer = await self._client.range(key, range_end, limit=limit, revision=revision)
        await self._open(answer.kvs, is_list=bool(range_end))
        return answer

    async def put_if(self, key: bytes, value: bytes, mod_revision: int, *, lease: int = 0) -> pb.TxnResponse:
        try:
            sealed = await self._transformer.to_storage(value, self._place(key))
        except TransformError as error:
            raise status.internal(str(error)) from error
        return await self._outcome(await self._client.put_if(key, sealed, mod_revision, lease=lease))

    async def delete_if(self, key: bytes, mod_revision: int) -> pb.TxnResponse:
        return await self._outcome(await self._client.delete_if(key, mod_revision))

    async def _outcome(self, answer: pb.TxnResponse) -> pb.TxnResponse:
        if not answer.succeeded:  # A failed transaction carries the current object.
            await self._open(answer.responses[0].response_range.kvs)
        return answer

    async def _open(self, pairs: Iterable[kv_pb2.KeyValue], is_list: bool = False) -> None:
        for pair in pairs:
            try:
                pair.value, _ = await self._transformer.from_storage(pair.value, self._place(pair.key))
            except TransformError as error:
                raise Unreadable(
                    f'unable to transform key "{pair.key.decode()}": {error}' if is_list else str(error)
                ) from error

    async def is_stale(self, key: bytes) -> bool:
        """Return whether the object was written with a provider or key other than the current one."""
        answer = await self._client.range(key)
        try:
            return bool(answer.kvs) and (await self._transformer.from_storage(answer.kvs[0].value, self._place(key)))[1]
        except TransformError as error:
            raise Unreadable(str(error)) from error

    async def opened(self, event: kv_pb2.Event) -> kv_pb2.Event:
        """Return the event with its value decrypted.

        A value that cannot be decrypted is left unchanged, so its reader gets the error.
        """
        if event.type == kv_pb2.Event.DELETE:
            return event
        try:
            value, _ = await self._transformer.from_storage(event.kv.value, self._place(event.kv.key))
        except TransformError:
            return event
        copy = kv_pb2.Event()
        copy.CopyFrom(event)
        copy.kv.value = value
        return copy
