"""Pure: the texts of errors between members, some of which differ from those that clients get."""

from kubette.etcd_api import errors
from kubette.etcd_api.errors import RpcError

_AMONG_MEMBERS = {
    errors.LEASE_NOT_FOUND[1]: "lease not found",
    errors.MEMBER_NOT_FOUND[1]: "membership: ID not found",
    errors.MEMBER_NOT_LEARNER[1]: "membership: can only promote a learner member",
}


def told(error: RpcError) -> str:
    """Return the text with which this error is reported to another member."""
    return _AMONG_MEMBERS.get(error.message, error.message)


def heard(status: int, answer: bytes) -> bytes:
    """Return the body of a member's successful response.

    Raises RpcError if the response is one of etcd's errors, and ConnectionError for any other failure.
    """
    if status == 200:
        return answer
    text = answer.decode(errors="replace").strip()
    for spec in vars(errors).values():
        if isinstance(spec, tuple) and len(spec) == 2 and text in (spec[1], _AMONG_MEMBERS.get(spec[1])):
            raise errors.error(spec)
    raise ConnectionError(f"the leader answered {status}: {text}")
