"""The plugin forward: its directive, and its place at the end of the chain."""

import contextlib
import os
import re
from collections.abc import Callable, Iterable
from typing import TypeVar

from dnslib import RCODE

from kubette.cluster_dns import chain, corefile, corefile_tokens, messages, names
from kubette.cluster_dns.chain import Handler, Outcome, Plugin, Query
from kubette.cluster_dns.corefile import Directive
from kubette.cluster_dns.forwarder import Forwarder, Route, TooManyQueries
from kubette.cluster_dns.query_metrics import QueryMetrics
from kubette.component_base.cli import addresses
from kubette.stdx import go_addresses, go_integers, input_files
from kubette.stdx.clock import SYSTEM_CLOCK

T = TypeVar("T")
_EXTENDED_CODES = ("BADSIG", "BADKEY", "BADTIME", "BADMODE", "BADNAME", "BADALG", "BADTRUNC", "BADCOOKIE")
_CODES: dict[str, int] = RCODE.reverse | {name: code for code, name in enumerate(_EXTENDED_CODES, 16)}
_HOST_NAME = re.compile(r"[\w.-]+")


def of_directive(directive: Directive, metrics: QueryMetrics) -> Plugin:
    """Read `forward FROM TO...`. Raises CorefileError."""
    with directive.reading():
        if len(directive.arguments) < 2:
            raise directive.wrong_count()
        zone, *targets = directive.arguments
        servers = []
        for target in targets:
            servers += _servers(target)
        zones = names.zones_of([zone])
    excepted = _listed(directive, "except", names.zones_of)
    failover = _listed(directive, "failover", lambda words: map(_failover_code, words))
    limits = _listed(directive, "max_concurrent", lambda words: [_limit(words[0])]) or (0,)
    route = Route(zones, excepted, Forwarder(servers, 0, SYSTEM_CLOCK, metrics, failover, limits[-1]))
    forces_tcp = directive.option("force_tcp") is not None
    prefers_udp = directive.option("prefer_udp") is not None
    forward = forwarding(route.forwarder, forces_tcp, prefers_udp)

    async def serve(query: Query, following: Handler) -> Outcome:
        return await (forward(query, following) if route.takes(query.name) else following(query))

    return serve


def _listed(directive: Directive, option: str, parse: Callable[[list[str]], Iterable[T]]) -> tuple[T, ...]:
    """Return the values of all the lines of an option. Each line needs at least one."""
    values: list[T] = []
    for line in directive.block:
        if line[0] == option:
            with directive.reading(line):
                if len(line) == 1:
                    raise corefile_tokens.wrong_count(line)
                values += parse(line[1:])
    return tuple(values)


def _limit(text: str) -> int:
    limit = go_integers.atoi(text)
    if limit < 0:
        raise ValueError(f"max_concurrent can't be negative: {limit}")
    return limit


def _failover_code(name: str) -> int:
    if name.upper() == "NOERROR":
        raise ValueError("NoError cannot be used in failover")
    if name.upper() not in _CODES:
        raise ValueError(f"{name} is not a valid rcode")
    return _CODES[name.upper()]


def forwarding(forwarder: Forwarder, forces_tcp: bool = False, prefers_udp: bool = False) -> Plugin:
    async def serve(query: Query, following: Handler) -> Outcome:
        by_tcp = forces_tcp or (query.is_tcp and not prefers_udp)
        outcome = await _ask(forwarder, query, by_tcp)
        if prefers_udp and not by_tcp and outcome.response.is_truncated:
            return await _ask(forwarder, query, by_tcp=True)
        return outcome

    return serve


async def _ask(forwarder: Forwarder, query: Query, by_tcp: bool) -> Outcome:
    try:
        wire = await forwarder.ask(query.message, query.wire, by_tcp)
    except TooManyQueries as error:
        return chain.failure(RCODE.REFUSED, "forward", str(error))
    if wire is None:
        return chain.failure(RCODE.SERVFAIL, "forward", forwarder.last_failure)
    try:
        return Outcome(messages.parse(wire), "forward")
    except messages.PARSE_ERRORS as error:
        return chain.failure(RCODE.SERVFAIL, "forward", f"malformed response: {error}")


def _servers(target: str) -> list[tuple[str, int]]:
    """Return the servers of a target: an address or host name with an optional port, or a file like resolv.conf."""
    scheme, _, address = target.rpartition("://")
    if scheme not in ("", "dns"):
        raise ValueError(corefile.lacking(f"forwarding to {scheme}://"))
    if names.canonical_address(address.strip("[]")):
        return [(address.strip("[]"), corefile.DEFAULT_PORT)]
    if os.path.isfile(address):
        return [(line[1], corefile.DEFAULT_PORT) for line in resolv_conf(address, "nameserver")]
    with contextlib.suppress(ValueError):
        host, port = go_addresses.split_host_port(address if ":" in address else f"{address}:{corefile.DEFAULT_PORT}")
        if (names.canonical_address(host) or _HOST_NAME.fullmatch(host)) and addresses.is_port(port, lowest=0):
            return [(host, int(port))]
    raise ValueError(f'not an IP address or file: "{target}"')


def resolv_conf(path: str, keyword: str) -> list[list[str]]:
    """Return the lines of a resolver's configuration that give values for a keyword. Raises ValueError."""
    try:
        lines = input_files.read(path).decode(errors="replace").splitlines()
    except OSError as error:
        raise ValueError(f'failed to parse "{path}": {error.strerror}') from error
    return [words for words in map(str.split, lines) if len(words) > 1 and words[0] == keyword]
