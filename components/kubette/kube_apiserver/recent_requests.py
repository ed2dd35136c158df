"""`/debug/requests`: the latest requests for resources by clients other than the cluster's components and tools.

Upstream has no such page. The pytest plugin reads it to show what an operator did, which would otherwise need an audit
policy. A program on the host may share the administrator's identity, so clients are told apart by their User-Agent.
A client chooses that header itself, so this record is no substitute for an audit log.
"""

import collections
from dataclasses import dataclass

import orjson
from aiohttp import web

from kubette.kube_apiserver.auth.interfaces import AuthzAttributes
from kubette.kube_apiserver.filters.answer import Answer
from kubette.stdx.clock import SYSTEM_CLOCK

PATH = "/debug/requests"
ENTRIES_MAX = 1000
CHARACTERS_MAX = 320  # The longest valid namespace and name fit together.
_OWN_AGENTS = (
    "kubelet",
    "kube-controller-manager",
    "kube-scheduler",
    "kube-proxy",
    "coredns",
    "hollow-nodes",
    "kubeadm",
    "kubette",
)


@dataclass(slots=True)
class Entry:
    """One request. `time` is the host's, and `code` is 0 unless the response is complete."""

    time: float
    user: str
    agent: str
    verb: str
    resource: str
    name: str
    code: int = 0

    def add_name(self, name: str) -> None:
        """Complete the entry of a create, whose URL has only the namespace."""
        self.name = (self.name + name)[:CHARACTERS_MAX]


class RecentRequests:
    """Keeps requests in the order of their arrival, and forgets the oldest."""

    def __init__(self) -> None:
        self._entries: collections.deque[Entry] = collections.deque(maxlen=ENTRIES_MAX)

    def begin(self, attrs: AuthzAttributes, agent: str) -> Entry | None:
        """Record a request and return its entry, unless it is of no interest."""
        if agent.startswith(_OWN_AGENTS) or not attrs.resource:
            return None
        user = attrs.user.name
        # With a service account, kubectl is part of an operator that is a shell script.
        if agent.startswith("kubectl") and not user.startswith("system:serviceaccount:"):
            return None
        resource = f"{attrs.resource}/{attrs.subresource}" if attrs.subresource else attrs.resource
        name = f"{attrs.namespace}/{attrs.name}" if attrs.namespace and attrs.resource != "namespaces" else attrs.name
        entry = Entry(
            SYSTEM_CLOCK.host_wall(),
            user[:CHARACTERS_MAX],
            agent[:CHARACTERS_MAX],
            attrs.verb,
            resource[:CHARACTERS_MAX],
            name[:CHARACTERS_MAX],
        )
        self._entries.append(entry)
        return entry

    async def page(self, request: web.BaseRequest) -> Answer:
        return Answer(orjson.dumps({"requests": list(self._entries)}))
