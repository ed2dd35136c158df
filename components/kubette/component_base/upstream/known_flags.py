"""Pure: adds the flags that upstream has and a program does not declare, so that none of them is "unknown".

The table is read only when a command line has such a flag, or asks for help.
"""

import functools
from collections.abc import Iterator
from dataclasses import dataclass

from kubette.component_base.cli.flags import Flag, Notice
from kubette.component_base.upstream import flag_types, support, tables
from kubette.component_base.upstream.support import Support

PROGRAMS = {
    "A": "kube-apiserver",
    "C": "kube-controller-manager",
    "S": "kube-scheduler",
    "K": "kubelet",
    "P": "kube-proxy",
    "E": "etcd",
}
_OF_THE_PARSER = ("help", "version")


@dataclass(frozen=True, slots=True)
class Row:
    """What is known of one flag. The fields are explained in `flags.txt`."""

    programs: tuple[str, ...]
    name: str
    kind: str
    section: str
    reason: str
    since: int
    until: int
    shorthand: str
    is_hidden: bool
    accepted: tuple[str, ...]


def rows() -> Iterator[Row]:
    """Yield every row of the table."""
    for line in support.lines(tables.FLAGS):
        letters, name, kind, *words = line.text.split()
        details = dict(word.partition("=")[::2] for word in words)
        yield Row(
            programs=tuple(PROGRAMS[letter] for letter in letters),
            name=name,
            kind=kind,
            section=line.section,
            reason=line.reason,
            since=int(details.get("since", 0)),
            until=int(details.get("until", 99)),
            shorthand=details.get("short", ""),
            is_hidden="hidden" in details,
            accepted=tuple(details["accepts"].split(",")) if "accepts" in details else (),
        )


@functools.cache  # etcd asks several times while it starts, and each call reads the whole table.
def of_release(program: str, minor: int = 0) -> tuple[Row, ...]:
    """Return the flags that upstream's program has in this minor release. etcd's rows name no release."""
    return tuple(row for row in rows() if program in row.programs and row.since <= minor <= row.until)


def stand_ins(program: str, minor: int = 0) -> list[Flag]:
    """Return a flag for each row. It checks its value, and then reports or refuses it."""
    return [_stand_in(row) for row in of_release(program, minor) if row.name not in _OF_THE_PARSER]


def _stand_in(row: Row) -> Flag:
    parse = flag_types.parser(row.kind)
    if row.section == Support.IDLE.value:
        notice = Notice(support.NO_EFFECT, f"--{row.name}", row.reason)
        text = f"Has no effect in kubette: {row.reason}."
        return Flag(row.name, row.kind, None, text, parse, is_hidden=row.is_hidden, notices=lambda _: [notice])
    reason = row.reason or "this is not implemented"

    def refuse(text: str) -> object:
        value = parse(text)
        if text and value not in map(parse, row.accepted):
            only = f" (it accepts only {' or '.join(row.accepted)})" if row.accepted else ""
            raise ValueError(support.refusal(reason + only))
        return value

    return Flag(row.name, row.kind, None, f"Not supported by kubette: {reason}.", refuse, is_hidden=row.is_hidden)
