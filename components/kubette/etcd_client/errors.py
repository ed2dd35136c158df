"""Errors of the client. Each knows whether it is *definite*: whether the request surely did not take effect.

A timeout after the bytes left is not definite: a write may or may not have happened, at any later time.
"""

from kubette.etcd_api.errors import COMPACTED, NOT_SUPPORTED_FOR_LEARNER, Code

# The server refuses these before proposing anything, or the response is the outcome itself.
_DEFINITE = frozenset(
    {
        Code.INVALID_ARGUMENT,
        Code.NOT_FOUND,
        Code.ALREADY_EXISTS,
        Code.PERMISSION_DENIED,
        Code.RESOURCE_EXHAUSTED,
        Code.FAILED_PRECONDITION,
        Code.OUT_OF_RANGE,
        Code.UNIMPLEMENTED,
        Code.UNAUTHENTICATED,
    }
)


class EtcdError(Exception):
    """An error from etcd, or from the connection to it. Callers act on `code`, and `sent_code` is the server's own."""

    def __init__(self, code: Code, message: str, definite: bool, sent_code: Code | None = None) -> None:
        super().__init__(message)
        self.code = code
        self.sent_code = sent_code or code
        self.message = message
        self.definite = definite

    @property
    def never_sent(self) -> bool:
        """Return whether the call can be retried on another endpoint without any risk of running twice."""
        return self.code is Code.UNAVAILABLE and self.definite


class CompactedError(EtcdError):
    """The requested revision was compacted. `compact_revision` is the oldest one left, or 0 if it was not reported."""

    def __init__(self, compact_revision: int = 0) -> None:
        super().__init__(Code.OUT_OF_RANGE, COMPACTED[1], definite=True)
        self.compact_revision = compact_revision


def from_status(code: Code, message: str) -> EtcdError:
    """Convert a gRPC status to an EtcdError, and decide whether the error is definite."""
    if message == COMPACTED[1]:
        return CompactedError()
    if message == NOT_SUPPORTED_FOR_LEARNER[1]:
        # A member that is joining refuses nearly everything; the others do not. (Up to 3.4 this is its code.)
        return EtcdError(Code.UNAVAILABLE, message, definite=True, sent_code=code)
    return EtcdError(code, message, definite=code in _DEFINITE)
