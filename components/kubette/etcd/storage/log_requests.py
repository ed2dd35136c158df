"""The request that an entry of the log holds, as members of any release write it."""

from google.protobuf.message import DecodeError

from kubette.component_base.run import StartupError
from kubette.etcd.state import v2_apply
from kubette.etcd_api.metadata_pb2 import Request as V2Request
from kubette.etcd_api.raft_internal_pb2 import InternalRaftRequest


def request_of(data: bytes) -> InternalRaftRequest:
    """Decode the request in a normal entry.

    Raises StartupError if it cannot be decoded, because a member that skipped it would diverge permanently.
    """
    try:
        request = InternalRaftRequest.FromString(data)
    except DecodeError:
        request = _unusual_request(data)
    if request.HasField("v2"):
        _make_text(request.v2)
    return request


def _unusual_request(data: bytes) -> InternalRaftRequest:
    """Decode a request that only upstream's members write: a bare v2 request, or a deeply nested transaction."""
    try:
        # etcd up to 3.4 writes some v2 requests without the envelope.
        bare = V2Request.FromString(data)
        if bare.Method in v2_apply.METHODS:
            return InternalRaftRequest(v2=bare)
        # Upstream's transactions may be nested as deep as --max-txn-ops allows, which is more than protobuf reads by
        # default.
        from google._upb import _message as protobuf  # type: ignore[import-not-found]  # of the limits nothing public tells

        protobuf.SetAllowOversizeProtos(True)
        try:
            return InternalRaftRequest.FromString(data)
        finally:
            protobuf.SetAllowOversizeProtos(False)
    except DecodeError as error:
        raise StartupError(f"cannot read a request of the log, and must not go on without it: {error}") from error


def _make_text(request: V2Request) -> None:
    """Replace invalid UTF-8 with U+FFFD, as in upstream's responses. Clients may send any bytes."""
    for name in ("Path", "Val", "PrevValue"):
        said = getattr(request, name)
        if isinstance(said, bytes):
            setattr(request, name, said.decode(errors="replace"))
