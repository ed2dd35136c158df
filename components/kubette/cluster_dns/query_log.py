"""The plugin log: a line on standard output for each query."""

import re
from collections.abc import Sequence
from dataclasses import dataclass

import dnslib

from kubette.cluster_dns import corefile_tokens, messages, names, output
from kubette.cluster_dns.corefile import Directive

COMMON_FORMAT = (
    '{remote}:{port} - {>id} "{type} {class} {name} {proto} {size} {>do} {>bufsize}" '
    "{rcode} {>rflags} {rsize} {duration}"
)
_COMBINED_FORMAT = COMMON_FORMAT + ' "{>opcode}"'
_CLASSES = ("success", "denial", "error")
_FLAGS = ("qr", "aa", "tc", "rd", "ra", "z", "ad", "cd")
_PLACEHOLDER = re.compile(r"\{([^{}]*)\}")


@dataclass(frozen=True, slots=True)
class Rule:
    zones: tuple[str, ...] = ("",)
    format: str = COMMON_FORMAT
    classes: tuple[str, ...] = _CLASSES


def rule_of(directive: Directive) -> Rule:
    """Read `log [NAMES...] [FORMAT]` and its block. Raises CorefileError."""
    zones = list(directive.arguments)
    line_format = zones.pop() if len(zones) > 1 and "{" in zones[-1] else COMMON_FORMAT
    line_format = line_format.replace("{common}", COMMON_FORMAT).replace("{combined}", _COMBINED_FORMAT)
    classes: list[str] = []
    for line in directive.block:
        with directive.reading(line):
            classes += _classes(line)
    return Rule(tuple(map(names.normalize, zones or ["."])), line_format, tuple(classes) or _CLASSES)


def _classes(line: list[str]) -> Sequence[str]:
    if line[0] != "class":
        raise ValueError(f"unknown property '{line[0]}'")
    if len(line) == 1:
        raise corefile_tokens.wrong_count(line)
    for name in line[1:]:
        if name not in ("all", *_CLASSES):
            raise ValueError(f"invalid Class: {name}")
    return _CLASSES if "all" in line else line[1:]


def format_for(rules: Sequence[Rule], name: str, response: messages.Response) -> str | None:
    """Return the log format for a query, or None if it is not logged. The first rule for the name decides."""
    for rule in rules:
        if names.closest_zone(name, rule.zones) is not None:
            return rule.format if _class_of(response) in rule.classes else None
    return None


def _class_of(response: messages.Response) -> str:
    if response.is_denial:
        return "denial"
    return "success" if response.rcode == dnslib.RCODE.NOERROR else "error"


def write(
    query: dnslib.DNSRecord,
    client: str,
    is_tcp: bool,
    asked_bytes: int,
    answer: bytes,
    rcode: str,
    took_s: float,
    line_format: str = COMMON_FORMAT,
) -> None:
    option = messages.edns(query)
    offered = option.rclass if option is not None else messages.UDP_BYTES_MIN
    header = dnslib.DNSHeader.parse(dnslib.DNSBuffer(answer))
    remote, _, port = client.rpartition(":")
    remote = remote.strip("[]")
    values = {
        "remote": f"[{remote}]" if ":" in remote else remote,
        "port": port,
        "type": dnslib.QTYPE.get(query.q.qtype),
        "class": dnslib.CLASS.get(query.q.qclass),
        "name": str(query.q.qname).lower(),
        "proto": "tcp" if is_tcp else "udp",
        "size": asked_bytes,
        "rcode": rcode,
        "rsize": len(answer),
        "duration": f"{took_s:.9f}s",
        ">id": query.header.id,
        ">opcode": query.header.opcode,
        ">do": str(messages.wants_dnssec(query)).lower(),
        ">bufsize": messages.TCP_BYTES_MAX if is_tcp else offered,
        ">rflags": ",".join(flag for flag in _FLAGS if getattr(header, flag)),
    }
    output.info(_PLACEHOLDER.sub(lambda found: str(values.get(found[1], "-")), line_format))
