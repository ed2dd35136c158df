"""What stores ask of etcd.

`etcd_client.Client` answers it with values as they lie there, `encryption.sealed_values` with values that are encrypted
there.
"""

from typing import Protocol

from kubette.etcd_api import kv_pb2
from kubette.etcd_api import rpc_pb2 as pb


class Values(Protocol):
    """Raises EtcdError."""

    async def range(
        self, key: bytes, range_end: bytes = b"", *, limit: int = 0, revision: int = 0
    ) -> pb.RangeResponse: ...

    async def put_if(self, key: bytes, value: bytes, mod_revision: int, *, lease: int = 0) -> pb.TxnResponse: ...

    async def delete_if(self, key: bytes, mod_revision: int) -> pb.TxnResponse: ...


class Sealed(Values, Protocol):
    """Also raises Unreadable."""

    async def is_stale(self, key: bytes) -> bool:
        """Whether the object is to be written again even if it does not change."""
        ...

    async def opened(self, event: kv_pb2.Event) -> kv_pb2.Event:
        """An event of the watch with its value readable, if it can be."""
        ...
