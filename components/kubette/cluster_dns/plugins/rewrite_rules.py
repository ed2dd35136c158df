"""Reads the directive `rewrite [continue|stop] FIELD ...` into a rule."""

import itertools
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from kubette.cluster_dns import corefile, messages
from kubette.cluster_dns.chain import Query
from kubette.cluster_dns.corefile import Directive
from kubette.cluster_dns.plugins import name_patterns, rewrite
from kubette.cluster_dns.plugins.name_patterns import Replacer, absolute
from kubette.cluster_dns.plugins.rewrite import Change, Rewritten

_TTL_S_MAX = 2**31 - 1
_TTL_RANGE = re.compile(r"(\d{0,10})(-?)(\d{0,10})", re.ASCII)

Apply = Callable[[Query], Rewritten | None]


def of_directive(directive: Directive) -> rewrite.Rule:
    """Read one rule. Raises CorefileError. The words of a rule may also be in the directive's block."""
    words = [*directive.arguments, *itertools.chain.from_iterable(directive.block)]
    mode = words.pop(0).lower() if words and words[0].lower() in ("continue", "stop") else "stop"
    with directive.reading():
        if not words:
            raise ValueError("no rule type specified for rewrite")
        return rewrite.Rule(_rule(words[0].lower(), words[1:]), continues=mode == "continue")


def _rule(kind: str, words: list[str]) -> Apply:
    match kind:
        case "name":
            return _name_rule(words)
        case "type" | "class":
            return _question_rule(kind, words)
        case "ttl":
            matches = _matcher(kind, words, value_count=1)
            return _response_rule(matches, _ttl_change(words[-1]))
        case "rcode":
            matches = _matcher(kind, words, value_count=2)
            return _response_rule(matches, rewrite.replacing_rcode(_rcode(words[-2]), _rcode(words[-1])))
        case "cname":
            return _alias_rule(words)
        case "edns0":
            raise ValueError(corefile.lacking("the rule type edns0"))
        case "answer":
            raise ValueError("response rewrites must begin with a name rule")
    raise ValueError(f'invalid rule type "{kind}"')


def _match_kind(rule: str, word: str) -> str:
    if word.lower() not in name_patterns.KINDS:
        raise ValueError(
            f"{rule} rule supports only exact, prefix, suffix, substring, and regex name matching, received: {word}"
        )
    return word.lower()


@dataclass(slots=True)
class _Answers:
    """The changes that a name rule makes to the response. `is_automatic` undoes the change of the name."""

    is_automatic: bool = False
    renames_owners: bool = False
    changes: list[Change] = field(default_factory=list)


def _name_rule(words: list[str]) -> Apply:
    if len(words) < 2:
        raise ValueError("too few arguments for a name rule")
    word, old, new, *rest = ["exact", *words] if len(words) == 2 else words
    kind = _match_kind("name", word)
    old = old if kind == "regex" else absolute(old)
    new = absolute(new)
    replacer = name_patterns.replacer(kind, old, new)
    answers = _answers(kind, rest)

    def apply(query: Query) -> Rewritten | None:
        asked = absolute(query.name)
        name = replacer(asked)
        if name is None:
            return None
        changes = list(answers.changes)
        if answers.is_automatic or kind == "exact":
            undo = name_patterns.zone_replacer(name, asked)
            if kind == "suffix":
                undo = name_patterns.replacer(kind, new, old)
            changes = [rewrite.renaming_owners(undo), rewrite.renaming_values(undo), *changes]
        return Rewritten(query.asking(name), changes)

    return apply


def _answers(kind: str, words: list[str]) -> _Answers:
    answers = _Answers()
    if words and words[0] != "answer":
        raise ValueError(f"exceeded the number of arguments for a non-answer rule argument for {kind} rule")
    while words:
        match words[1:] if words[0] == "answer" else words:
            case ["auto", *words]:
                answers.is_automatic = True
            case ["name", old, new, *words]:
                answers.renames_owners = True
                answers.changes.append(rewrite.renaming_owners(name_patterns.replacer("regex", old, absolute(new))))
            case ["value", old, new, *words]:
                answers.changes.append(rewrite.renaming_values(name_patterns.replacer("regex", old, absolute(new))))
            case ["name" | "value" as part, *_]:
                raise ValueError(f"{part} answer rule for {kind} rule: 2 arguments required")
            case [other, *_]:
                raise ValueError(f'invalid type "{other}" for answer rule for {kind} rule')
            case _:
                raise ValueError(f"type missing for answer rule for {kind} rule")
    if answers.is_automatic and answers.renames_owners:
        raise ValueError("auto name answer rule cannot be combined with explicit name answer rules")
    return answers


def _question_rule(kind: str, words: list[str]) -> Apply:
    if len(words) != 2:
        raise ValueError(f"{kind} rules must have exactly two arguments")
    numbers = messages.TYPES if kind == "type" else messages.CLASSES
    for word in words:
        if word.upper() not in numbers:
            raise ValueError(f'invalid {kind} "{word.upper()}"')
    old = numbers[words[0].upper()]
    new = numbers[words[1].upper()]

    def apply(query: Query) -> Rewritten | None:
        if kind == "type":
            return Rewritten(query.asking(kind=new)) if query.message.q.qtype == old else None
        return Rewritten(query.asking(record_class=new)) if query.message.q.qclass == old else None

    return apply


def _matcher(rule: str, words: Sequence[str], value_count: int) -> Replacer:
    """Read `[KIND] NAME`, which comes before the rule's values."""
    match words[:-value_count]:
        case [name]:
            return name_patterns.replacer("exact", absolute(name), "")
        case [word, name]:
            kind = _match_kind(rule, word)
            return name_patterns.replacer(kind, name if kind == "regex" else absolute(name), "")
    amount = "few" if len(words) <= value_count else "many"
    raise ValueError(f"too {amount} ({len(words)}) arguments for a {rule} rule")


def _response_rule(matches: Replacer, change: Change) -> Apply:
    return lambda query: None if matches(absolute(query.name)) is None else Rewritten(query, [change])


def _ttl_change(word: str) -> Change:
    """Parse the value of a ttl rule, which is one TTL or a range of which either end may be left out."""
    found = _TTL_RANGE.fullmatch(word)
    if found and word.strip("-"):
        shortest_s = int(found[1] or 0)
        longest_s = int(found[3] or _TTL_S_MAX) if found[2] else shortest_s
        if shortest_s <= longest_s < 2**32:
            return rewrite.bounding_ttl(shortest_s, longest_s)
    raise ValueError(f"invalid TTL '{word}' for a ttl rule")


def _rcode(word: str) -> int:
    if word.isdecimal() and int(word) <= 23:
        return int(word)
    if word.upper() not in messages.RCODES:
        raise ValueError(f"invalid RCODE '{word}' for a rcode rule")
    return messages.RCODES[word.upper()]


def _alias_rule(words: list[str]) -> Apply:
    if len(words) not in (2, 3):
        raise ValueError(f"too few ({len(words)}) arguments for a cname rule")
    word, old, new = ["exact", *words][-3:]
    kind = _match_kind("cname", word)
    normalize = absolute if kind == "exact" else str.lower
    replacer = name_patterns.replacer(kind, normalize(old), normalize(new))
    return lambda query: Rewritten(query, [rewrite.redirecting_alias(query, replacer)])
