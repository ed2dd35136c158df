"""Defines the values that plugins pass along. A plugin responds to a query, or hands it to the plugins that follow."""

import functools
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace

import dnslib
from dnslib import QTYPE, RCODE

from kubette.cluster_dns import messages, names
from kubette.cluster_dns.messages import Response

ALIAS_HOPS_MAX = 8
NO_NEXT_PLUGIN = "no next plugin found"


@dataclass(frozen=True, slots=True)
class Outcome:
    """A response and the plugin that made it. The cache never sees the failure of a plugin."""

    response: Response
    plugin: str
    has_failed: bool = False
    error: str = ""  # The `errors` plugin logs this.


def failure(rcode: int, plugin: str = "", error: str = "") -> Outcome:
    return Outcome(Response(rcode), plugin, has_failed=True, error=error)


@dataclass(frozen=True, slots=True)
class Query:
    """A query on its way through the plugins.

    `server` answers as the whole server would, whichever block a name belongs to.
    """

    message: dnslib.DNSRecord
    wire: bytes
    name: str
    is_tcp: bool
    client_address: str
    client_port: int
    server: "Handler"
    alias_hops: int = 0

    @property
    def kind(self) -> str:
        return str(QTYPE.get(self.message.q.qtype))

    def asking(self, name: str | None = None, kind: int | None = None, record_class: int | None = None) -> "Query":
        """Return the query with another question. Raises ValueError if the name is not a domain name."""
        old = self.message.q
        label = old.qname if name is None else messages.label(name)
        question = dnslib.DNSQuestion(label, kind or old.qtype, record_class or old.qclass)
        header = dnslib.DNSHeader(self.message.header.id, self.message.header.bitmap)
        option = messages.edns(self.message)
        message = dnslib.DNSRecord(header, q=question, ar=[] if option is None else [option])
        return replace(self, message=message, wire=bytes(message.pack()), name=names.normalize(str(label)))

    async def follow(self, alias: str) -> Response:
        """Look up the target of an alias. Clients do not ask again, so the server must."""
        if self.alias_hops >= ALIAS_HOPS_MAX:
            return Response(RCODE.SERVFAIL)
        try:
            query = replace(self.asking(alias), alias_hops=self.alias_hops + 1)
        except ValueError:
            return Response(RCODE.SERVFAIL)
        return (await self.server(query)).response


Handler = Callable[[Query], Awaitable[Outcome]]
Plugin = Callable[[Query, Handler], Awaitable[Outcome]]


def link(plugins: Sequence[Plugin]) -> Handler:
    """Return the handler that passes a query through the plugins in their order."""
    handler: Handler = _end
    for plugin in reversed(plugins):
        handler = functools.partial(_call, plugin, handler)
    return handler


def _call(plugin: Plugin, following: Handler, query: Query) -> Awaitable[Outcome]:
    return plugin(query, following)


async def _end(query: Query) -> Outcome:
    return failure(RCODE.SERVFAIL, error=NO_NEXT_PLUGIN)
