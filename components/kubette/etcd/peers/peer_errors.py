"""Pure: etcd's errors as members tell them to each other, some of them in other words than to clients."""

from kubette.etcd_api import errors
from kubette.etcd_api.errors import RpcError

_AMONG_MEMBERS = {
    errors.LEASE_NOT_FOUND[1]: "lease not found",
    errors.MEMBER_NOT_FOUND[1]: "membership: ID not found",
    errors.MEMBER_NOT_LEARNER[1]: "membership: can only promote a learner member",
}


def told(error: RpcError) -> str:
    """What another member is answered."""
    return _AMONG_MEMBERS.get(error.message, error.message)


def heard(status: int, answer: bytes) -> bytes:
    """What a member answered.

    Raises RpcError if it is one of etcd's errors, ConnectionError if it is none and no response either.
    """
    if status == 200:
        return answer
    text = answer.decode(errors="replace").strip()
    for spec in vars(errors).values():
        if isinstance(spec, tuple) and len(spec) == 2 and text in (spec[1], _AMONG_MEMBERS.get(spec[1])):
            raise errors.error(spec)
    raise ConnectionError(f"the leader answered {status}: {text}")
