"""Pure: how many watches, logs and streams one user may hold open.

Upstream has no such limit. Over HTTP/1.1 each is a connection of its own, and one user's leak would take the
descriptors that all others need.
"""

from kubette.apimachinery import status
from kubette.kube_apiserver.filters.in_flight import MESSAGE, RETRY_AFTER_S

LONG_SUBRESOURCES = frozenset({"attach", "exec", "log", "portforward", "proxy"})
PER_USER_MAX = 5000  # Many clients may share a user, such as all kube-proxies or a scale test's thousand kubelets.


class LongRunning:
    """Counts each user's long-running requests. `enter` and `leave` come in pairs."""

    def __init__(self) -> None:
        self.by_user: dict[str, int] = {}

    def enter(self, user: str) -> None:
        """Count one more open request of a user. Raises TooManyRequests."""
        held = self.by_user.get(user, 0)
        if held >= PER_USER_MAX:
            raise status.too_many_requests(MESSAGE, RETRY_AFTER_S)
        self.by_user[user] = held + 1

    def leave(self, user: str) -> None:
        self.by_user[user] -= 1
        if not self.by_user[user]:
            del self.by_user[user]
