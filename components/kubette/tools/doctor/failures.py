"""Pure: tells the kind of a failure from its error, so that rules can decide on a value.

The errors are those of Go, of TLS and of Kubernetes' components. Where a probe adds words of its own, it takes them
from here.
"""

import re
from enum import Enum

NO_RESPONSE = "the request got no response in time"
NO_POD = "no pod runs there"
NO_SERVER = "nothing in the pod listens on any TCP port"
ON_LOOPBACK = "which only the pod itself can reach"
OBSTACLES = "; this node has "


class Failure(Enum):
    """A kind of failure, with the pattern of its errors. One error often wraps another, so the first match counts."""

    NOTHING_TO_TRY = re.escape(NO_POD)
    NOT_LISTENING = re.escape(NO_SERVER)
    ONLY_ON_LOOPBACK = re.escape(ON_LOOPBACK)
    NOT_FORWARDED = re.escape(OBSTACLES)
    OF_WEBHOOK = "conversion webhook|failed calling webhook"
    UNDECRYPTABLE = "unable to transform|no matching (prefix|key)|identity transformer tried|decrypt"
    DENIED_BY_ETCD = "etcdserver: (permission denied|user name is empty)"
    NO_INOTIFY = "(?i:(inotify|fsnotify|watcher).*(too many open files|no space left on device))"
    NO_SPACE = "(?i:no space left on device|disk quota exceeded)"
    WRONG_NAME = "x509: .*(, not |certificate for |wanted to match )"
    WRONG_DATE = "x509: .*(expired|not yet valid)"
    UNVERIFIED = "x509|unknown authority"
    NOT_TLS = "first record does not look like|HTTP response to HTTPS"
    ANONYMOUS = "system:anonymous"
    UNAUTHORIZED = "Unauthorized|logged in|provide credentials"
    FORBIDDEN = "[Ff]orbidden"
    OVERLOADED = "Too many requests"
    UNRESOLVED = "dial tcp: lookup "
    REFUSED = "connection refused"
    NO_ROUTE = "no route to host|is unreachable|: operation not permitted$"
    TIMEOUT = f"{re.escape(NO_RESPONSE)}|(i/o|handshake) timeout|Timeout|deadline exceeded"
    CLOSED = "EOF|connection reset"
    OTHER = ""


OF_CERTIFICATE = (Failure.WRONG_NAME, Failure.WRONG_DATE, Failure.UNVERIFIED)
OF_CONNECTION = (Failure.UNRESOLVED, Failure.REFUSED, Failure.NO_ROUTE, Failure.TIMEOUT, Failure.CLOSED)


def classify(error: str) -> Failure:
    return next(failure for failure in Failure if re.search(failure.value, error))


def webhook_in(error: str) -> str | None:
    found = re.search(r'failed calling webhook \\*"([^"\\]+)', error)
    return found[1] if found else None
