"""BIND's dig, for the images that people debug DNS with, on a machine that has none."""

import getopt
import ipaddress
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

import dnslib

from kubette.runtime.stand_ins import applet, nslookup

USAGE = "Usage: dig [@SERVER] [-p PORT] [-t TYPE] [+short] [+search] [+noall] [+answer] NAME|-x ADDRESS [TYPE]"
NO_REPLY = 9  # dig's exit code


@dataclass(slots=True)
class Query:
    """Holds the command line."""

    name: str = "."
    kind: str = "A"
    server: str = ""
    switches: set[str] = field(default_factory=set)


def parse(words: Sequence[str], resolver: nslookup.Resolver) -> Query:
    """Read the command line. Its port, timeout and tries go into `resolver`."""
    options, names = getopt.gnu_getopt(list(words), "p:t:x:")
    given = dict(options)
    query = Query(kind=given.get("-t", "A").upper())
    resolver.port = int(given.get("-p", resolver.port))
    if "-x" in given:
        query.name = ipaddress.ip_address(given["-x"]).reverse_pointer + "."
        query.kind = "PTR"
    for word in names:
        switch, _, value = word.partition("=")
        if word.startswith("@"):
            query.server = word[1:]
        elif switch in ("+time", "+timeout"):
            resolver.timeout_s = float(value)
        elif switch == "+tries":
            resolver.tries = int(value)
        elif word in ("+short", "+search", "+noall", "+answer"):
            query.switches.add(word)
        elif word.startswith("+"):
            raise getopt.GetoptError(f"Invalid option: {word}")
        elif word.upper() in nslookup.TYPES:
            query.kind = word.upper()
        else:
            query.name = word
    if query.kind not in nslookup.TYPES:
        raise getopt.GetoptError(f"invalid type: {query.kind}")
    return query


def shown(response: dnslib.DNSRecord, switches: set[str]) -> list[str]:
    if "+short" in switches:
        return [record.rdata.toZone() for record in response.rr]
    if "+noall" in switches:
        return [record.toZone() for record in response.rr if "+answer" in switches]
    return [response.toZone()]


def _dig(words: Sequence[str]) -> int:
    resolver = nslookup.parse_resolv_conf(Path("/etc/resolv.conf").read_text())
    query = parse(words, resolver)
    server = applet.address_of(query.server or next(iter(resolver.servers), "127.0.0.1"))
    if "+search" not in query.switches:
        resolver.search = []
    lines: list[str] = []
    for name in nslookup.candidates(query.name, resolver):
        try:
            response = nslookup.exchange(dnslib.DNSRecord.question(name, query.kind), server, resolver)
        except (dnslib.DNSError, dnslib.DNSLabelError) as error:
            raise applet.AppletError(f"cannot look up '{name}': {error}") from None
        if response is None:
            print(";; no servers could be reached")
            return NO_REPLY
        lines = shown(response, query.switches)
        if response.header.rcode != dnslib.RCODE.NXDOMAIN:
            break
    for line in lines:
        print(line)
    return 0


dig = applet.main("dig", USAGE, _dig)
