"""Queries the replicated store and formats responses for all parts of the v2 API."""

import json
from typing import Any

from kubette.etcd.member.server import Server
from kubette.etcd.serving.http1 import Request, Response
from kubette.etcd.state.v2_store import (
    DIR_NOT_EMPTY,
    KEY_NOT_FOUND,
    NODE_EXIST,
    NOT_FILE,
    RAFT_INTERNAL,
    TEST_FAILED,
    UNAUTHORIZED,
    V2Error,
)
from kubette.etcd_api.errors import RpcError
from kubette.etcd_api.metadata_pb2 import Request as V2Request
from kubette.stdx import go_escapes

JSON = {"Content-Type": "application/json"}
_STATUS = {
    KEY_NOT_FOUND: 404,
    NOT_FILE: 403,
    DIR_NOT_EMPTY: 403,
    UNAUTHORIZED: 401,
    TEST_FAILED: 412,
    NODE_EXIST: 412,
    RAFT_INTERNAL: 500,
}


async def ask(server: Server, message: V2Request) -> dict[str, Any]:
    """Return a request's event and the store's index. Only GET and HEAD bypass the Raft log. Raises V2Error."""
    if message.Method in ("GET", "HEAD"):
        return json.loads(server.applier.read_v2(message.Path, message.Recursive, message.Sorted))  # type: ignore[no-any-return]
    try:
        return json.loads(await server.proposals.propose(2, message.SerializeToString()))  # type: ignore[no-any-return]
    except V2Error:
        raise
    except RpcError as error:
        raise V2Error(RAFT_INTERNAL, error.message) from None


def line(document: object) -> bytes:
    """Encode a line of JSON as Go does."""
    return go_escapes.marshal(document).encode(errors="surrogateescape") + b"\n"


def answer(status: int, document: object, newline: bool = True) -> Response:
    """Build a JSON response. Only some of upstream's responses end with a newline."""
    body = line(document)
    return Response(status, body if newline else body[:-1], dict(JSON))


def refusal(status: int, message: str) -> Response:
    return answer(status, {"message": message}, newline=False)


def status_of(error: V2Error) -> int:
    return _STATUS.get(error.v2_code, 400)


def store_error(error: V2Error) -> Response:
    """Convert an error of the v2 store to an HTTP response, in the store's own words."""
    return Response(status_of(error), line(error.document), {**JSON, "X-Etcd-Index": str(error.index)})


def not_allowed(*methods: str) -> Response:
    return Response(405, b"Method Not Allowed\n", {"Allow": ",".join(methods)})


def body_of(request: Request) -> Any:
    """Return a request's JSON body. Raises ValueError."""
    try:
        return json.loads(request.body)
    except RecursionError:
        raise ValueError("nested too deeply") from None


def is_read(request: Request) -> bool:
    return request.method in ("GET", "HEAD")
