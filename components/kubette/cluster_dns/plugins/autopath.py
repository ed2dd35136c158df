"""The plugin autopath. The server walks the client's search path, which saves the client a query for each step."""

from collections.abc import Callable, Sequence
from dataclasses import replace

import dnslib

from kubette.cluster_dns import names
from kubette.cluster_dns.chain import Handler, Outcome, Plugin, Query
from kubette.cluster_dns.corefile import Block, Directive
from kubette.cluster_dns.plugins import forward
from kubette.cluster_dns.zone import Zone

SearchPath = Callable[[Query], Sequence[str]]


def of_directive(directive: Directive, block: Block, cluster: Zone | None) -> Plugin:
    """Read `autopath [ZONES...] RESOLV-CONF`. `cluster` belongs to the block's plugin kubernetes."""
    with directive.reading():
        if not directive.arguments:
            raise ValueError("no resolv-conf specified")
        *words, source = directive.arguments
        zones = block.zones(words)
        search_path = _search_path(source, cluster)

    async def serve(query: Query, following: Handler) -> Outcome:
        path = search_path(query) if names.closest_zone(query.name, zones) is not None else ()
        # Only the client's first attempt is completed. If all steps fail, the client walks the path by itself.
        if not path or not query.name.endswith(f".{path[0]}"):
            return await following(query)
        return await _walk(query, path, following)

    return serve


def _search_path(source: str, cluster: Zone | None) -> SearchPath:
    if not source.startswith("@"):
        fixed = _search_domains(source)
        return lambda _: fixed
    if source != "@kubernetes":
        raise ValueError(f"{source[1:]} does not implement the AutoPather interface")
    if cluster is None or not cluster.options.pods_verified:  # Only then are the pods known.
        return lambda _: ()
    try:
        own = _search_domains("/etc/resolv.conf")
    except ValueError:
        own = []
    return lambda query: _path_of_pod(query, cluster, own)


def _search_domains(path: str) -> list[str]:
    lines = forward.resolv_conf(path, "search")
    return [names.normalize(domain) for domain in lines[-1][1:]] if lines else []


def _path_of_pod(query: Query, cluster: Zone, own: Sequence[str]) -> Sequence[str]:
    origin = cluster.origin(query.name)
    namespace = cluster.directory.namespace_of_pod(query.client_address)
    if origin is None or namespace is None:
        return ()
    return [f"{namespace}.svc.{origin}", f"svc.{origin}", origin, *own]


async def _walk(query: Query, path: Sequence[str], following: Handler) -> Outcome:
    first = await following(query)
    if first.error or _is_found(first):
        return first
    base = query.name.removesuffix(path[0])
    for domain in (*path[1:], ""):
        try:
            attempt = query.asking(base + domain)
        except ValueError:
            continue  # The name is too long with this domain.
        outcome = await following(attempt)
        if outcome.error:
            return outcome
        if _is_found(outcome):
            return _with_alias(outcome, query)
    return first


def _is_found(outcome: Outcome) -> bool:
    return not outcome.has_failed and outcome.response.rcode != dnslib.RCODE.NXDOMAIN


def _with_alias(outcome: Outcome, query: Query) -> Outcome:
    """Prepend a CNAME, because a client accepts records of another name only after an alias that leads there."""
    answers = outcome.response.answers
    if not answers:
        return outcome
    target = dnslib.CNAME(answers[0].rname)
    alias = dnslib.RR(query.message.q.qname, dnslib.QTYPE.CNAME, ttl=answers[0].ttl, rdata=target)
    return replace(outcome, response=replace(outcome.response, answers=[alias, *answers]))
