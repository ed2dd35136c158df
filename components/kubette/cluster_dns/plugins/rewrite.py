"""The plugin rewrite. A rule may change a query, and may name changes for the response to it."""

import copy
import functools
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace

import dnslib
from dnslib import QTYPE, RCODE

from kubette.cluster_dns import chain, messages
from kubette.cluster_dns.chain import Handler, Outcome, Plugin, Query
from kubette.cluster_dns.messages import Response
from kubette.cluster_dns.plugins.name_patterns import Replacer

# The field of each type of record that holds a name.
_NAME_FIELDS = {
    QTYPE.CNAME: "label",
    QTYPE.NS: "label",
    QTYPE.PTR: "label",
    QTYPE.MX: "label",
    QTYPE.SRV: "target",
    QTYPE.SOA: "mname",
}

Change = Callable[[Response], Awaitable[Response]]


@dataclass(frozen=True, slots=True)
class Rewritten:
    query: Query
    changes: Sequence[Change] = ()


@dataclass(frozen=True, slots=True)
class Rule:
    """One rewrite rule.

    `apply` returns None for a query that the rule does not match, and raises ValueError for a bad result.
    """

    apply: Callable[[Query], Rewritten | None]
    continues: bool


def rewriting(rules: Sequence[Rule]) -> Plugin:
    async def serve(query: Query, following: Handler) -> Outcome:
        try:
            rewritten = _apply(rules, query)
            outcome = await following(rewritten.query)
            response = outcome.response
            for change in reversed(rewritten.changes):
                response = await change(response)
        except ValueError as error:
            return chain.failure(RCODE.SERVFAIL, "rewrite", f"invalid name after rewrite: {error}")
        return replace(outcome, response=response)

    return serve


def _apply(rules: Sequence[Rule], query: Query) -> Rewritten:
    changes: list[Change] = []
    for rule in rules:
        if rewritten := rule.apply(query):
            query = rewritten.query
            changes += rewritten.changes
            if not rule.continues:
                break
    return Rewritten(query, changes)


def _of_each_record(change: Callable[[dnslib.RR], None]) -> Change:
    """Return a change that edits a copy of each record, because a plugin may keep the originals."""

    def changed(record: dnslib.RR) -> dnslib.RR:
        own = dnslib.RR(record.rname, record.rtype, record.rclass, record.ttl, copy.copy(record.rdata))
        change(own)
        return own

    async def apply(response: Response) -> Response:
        answers, authority, additional = (list(map(changed, section)) for section in response.sections)
        return replace(response, answers=answers, authority=authority, additional=additional)

    return apply


def _replace_field(holder: object, name: str, replacer: Replacer) -> None:
    if (new := replacer(str(getattr(holder, name)))) is not None:
        setattr(holder, name, messages.label(new))


def renaming_owners(replacer: Replacer) -> Change:
    return _of_each_record(functools.partial(_replace_field, name="rname", replacer=replacer))


def renaming_values(replacer: Replacer) -> Change:
    def change(record: dnslib.RR) -> None:
        if record.rtype in _NAME_FIELDS:
            _replace_field(record.rdata, _NAME_FIELDS[record.rtype], replacer)

    return _of_each_record(change)


def bounding_ttl(shortest_s: int, longest_s: int) -> Change:
    def change(record: dnslib.RR) -> None:
        record.ttl = min(max(record.ttl, shortest_s), longest_s)

    return _of_each_record(change)


def replacing_rcode(old: int, new: int) -> Change:
    async def apply(response: Response) -> Response:
        return replace(response, rcode=new) if response.rcode == old else response

    return apply


def redirecting_alias(query: Query, replacer: Replacer) -> Change:
    """Point the first alias that matches at another name, and look that name up."""

    async def apply(response: Response) -> Response:
        aliases = [record for record in response.answers if record.rtype == QTYPE.CNAME]
        for number, alias in enumerate(aliases):
            target = replacer(str(alias.rdata.label))
            if target is None:
                continue
            redirected = dnslib.RR(alias.rname, QTYPE.CNAME, ttl=alias.ttl, rdata=dnslib.CNAME(messages.label(target)))
            beyond = await query.follow(target)
            answers = [*aliases[:number], redirected, *beyond.answers]
            return replace(response, answers=answers, is_truncated=beyond.is_truncated)
        return response

    return apply
