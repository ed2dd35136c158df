"""The plugin template. It makes records from the name that was asked for, with Go's text/template."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

import dnslib
from dnslib import QTYPE, RCODE

from kubette.api.cel import regex
from kubette.apimachinery import go_template
from kubette.cluster_dns import chain, corefile, corefile_tokens, messages, names
from kubette.cluster_dns.chain import Handler, Outcome, Plugin, Query
from kubette.cluster_dns.corefile import Block, Directive
from kubette.cluster_dns.messages import Response
from kubette.cluster_dns.plugins import record_text

_ANY = 255  # the number of both the type and the class
_FUNCTIONS = {**go_template.FUNCTIONS, "parseInt": lambda text, base, _bits: int(text, base)}

Fill = Callable[[dict[str, Any]], str]


@dataclass(slots=True)
class Template:
    record_class: int
    kind: int
    zones: tuple[str, ...]
    patterns: list[Any] = field(default_factory=list)
    sections: dict[str, list[Fill]] = field(default_factory=lambda: {"answer": [], "authority": [], "additional": []})
    rcode: int = RCODE.NOERROR
    fallthrough: tuple[str, ...] = ()


def of_directive(directive: Directive, block: Block) -> Template:
    """Read `template CLASS TYPE [ZONES...]` and its block. Raises CorefileError."""
    with directive.reading():
        if len(directive.arguments) < 2:
            raise directive.wrong_count()
        record_class, kind, *zones = directive.arguments
        if record_class not in messages.CLASSES:
            raise ValueError(f"invalid query class {record_class}")
        if kind not in messages.TYPES:
            raise ValueError(f"invalid RR class {kind}")
        template = Template(messages.CLASSES[record_class], messages.TYPES[kind], block.zones(zones))
    for line in directive.block:
        with directive.reading(line):
            _read_option(template, line)
    template.patterns = template.patterns or [regex.compile_pattern(".*", captures=True)]
    return template


def _read_option(template: Template, line: list[str]) -> None:
    match line:
        case ["match", _, *_]:
            template.patterns += [_pattern(word) for word in line[1:]]
        case ["answer" | "authority" | "additional" as section, _, *_]:
            template.sections[section] += [_compiled(word) for word in line[1:]]
        case ["rcode", name]:
            if name not in messages.RCODES:
                raise ValueError(f"unknown rcode {name}")
            template.rcode = messages.RCODES[name]
        case ["fallthrough", *zones]:
            template.fallthrough = names.zones_of(zones or ["."])
        case ["upstream", *_]:
            pass  # CoreDNS always follows aliases through itself, and keeps this word for old Corefiles.
        case ["ederror" | "var" | "expr" as name, *_]:
            raise ValueError(corefile.lacking(f"the option '{name}'"))
        case _:
            raise corefile_tokens.wrong_count(line[:1])


def _pattern(text: str) -> Any:
    try:
        return regex.compile_pattern(text, captures=True)
    except ValueError as error:
        raise ValueError(f"could not parse regex: {text}, {error}") from error


def _compiled(text: str) -> Fill:
    try:
        return go_template.parse(text, _FUNCTIONS)
    except ValueError as error:
        raise ValueError(f"could not compile template: {text}, {error}") from error


def templating(templates: Sequence[Template]) -> Plugin:
    async def serve(query: Query, following: Handler) -> Outcome:
        for template in templates:
            if not _is_for(template, query):
                continue
            if (values := _values(template, query)) is not None:
                return await _respond(template, values, query)
            if names.closest_zone(query.name, template.fallthrough) is None:
                return chain.failure(RCODE.SERVFAIL, "template")
        return await following(query)

    return serve


def _is_for(template: Template, query: Query) -> bool:
    question = query.message.q
    has_class = template.record_class in (_ANY, question.qclass) or question.qclass == _ANY
    has_kind = template.kind in (_ANY, question.qtype) or question.qtype == _ANY
    return has_class and has_kind and names.closest_zone(query.name, template.zones) is not None


def _values(template: Template, query: Query) -> dict[str, object] | None:
    """Return what the template's text can refer to, or None if no pattern matches."""
    name = f"{query.name}."
    pattern = next((pattern for pattern in template.patterns if pattern.search(name)), None)
    if pattern is None:
        return None
    found = pattern.search(name)
    matches = [found.group(0), *found.groups("")]
    question = query.message.q
    kind = template.kind if question.qtype == _ANY else question.qtype
    record_class = template.record_class if question.qclass == _ANY else question.qclass
    return {
        "Zone": f"{names.closest_zone(query.name, template.zones)}.",
        "Name": name,
        "Regex": pattern.pattern,
        "Match": matches,
        "Group": {str(number): text for number, text in enumerate(matches)} | found.groupdict(""),
        "Class": dnslib.CLASS.get(record_class),
        "Type": QTYPE.get(kind),
        "Question": {"Name": str(question.qname), "Qtype": question.qtype, "Qclass": question.qclass},
        "Message": {"Id": query.message.header.id},
        "Remote": query.client_address,
    }


async def _respond(template: Template, values: dict[str, object], query: Query) -> Outcome:
    if template.rcode == RCODE.SERVFAIL:
        return chain.failure(RCODE.SERVFAIL, "template")
    response = Response(template.rcode, is_authoritative=True)
    try:
        for records, fills in zip(response.sections, template.sections.values(), strict=True):
            for fill in fills:
                records += record_text.of_line(fill(values))
    except ValueError as error:
        return chain.failure(RCODE.SERVFAIL, "template", f"dns: {error}")
    if query.kind in ("A", "AAAA"):
        for alias in [record for record in response.answers if record.rtype == QTYPE.CNAME]:
            beyond = await query.follow(str(alias.rdata.label))
            response.answers += beyond.answers
            response.is_truncated = beyond.is_truncated
    return Outcome(response, "template")
