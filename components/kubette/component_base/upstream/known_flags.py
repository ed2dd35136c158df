"""Pure: adds the flags that upstream has and a program does not declare, so that none of them is "unknown".

It also says which flags a release lacks, because a program declares the flags of all releases.
"""

import functools
from collections.abc import Iterator
from dataclasses import dataclass, replace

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
_OLDEST_KUBERNETES_MINOR = 30
_OLDEST_ETCD = (3, 5)  # No cluster has an older one, so the table does not say which flags those lack.
# The values and the feature gates that etcd's minor releases refuse, although others take them.
_LACKING_IN_ETCD = {
    6: ("v2-deprecation=not-yet", "discovery-fallback=proxy", "FastLeaseKeepAlive", "PriorityRequest"),
    7: ("v2-deprecation=not-yet", "discovery-fallback=proxy"),
}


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
    since_patch: int = 0
    is_kept: bool = False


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
            since_patch=int(details.get("patch", 0)),
            is_kept="kept" in details,
        )


@functools.cache  # etcd asks several times while it starts, and each call reads the whole table.
def of_release(program: str, minor: int = 0) -> tuple[Row, ...]:
    """Return the flags that upstream's program has in this minor release, or in any release if none is given."""
    if minor:
        return tuple(row for row in of_release(program) if row.since <= minor <= row.until)
    return tuple(row for row in rows() if program in row.programs)


def lacking(program: str, release: tuple[int, ...]) -> set[str]:
    """Return the settings that only other releases of a program have. `release` has three numbers.

    A setting is the name of a flag, a flag with one value as in `name=value`, or the name of a feature gate.
    """
    if program not in PROGRAMS.values() or not release or (program == "etcd" and release < _OLDEST_ETCD):
        return set()
    _, minor, patch = release
    present = {row.name for row in of_release(program, minor) if (row.since, row.since_patch) <= (minor, patch)}
    others = _LACKING_IN_ETCD.get(minor, ()) if program == "etcd" else ()
    return {row.name for row in of_release(program)}.difference(present).union(others)


def long_gone(program: str) -> set[str]:
    """Return the flags that a program of Kubernetes declares although none of our releases has them."""
    return {row.name for row in of_release(program) if row.until < _OLDEST_KUBERNETES_MINOR}


def stand_ins(program: str, minor: int = 0) -> list[Flag]:
    """Return a flag for each row. It checks its value, and then reports or refuses it."""
    kept = [row for row in of_release(program) if row.is_kept and row.until < minor]
    return [_stand_in(row) for row in (*of_release(program, minor), *kept) if row.name not in _OF_THE_PARSER]


def _stand_in(row: Row) -> Flag:
    parse = flag_types.parser(row.kind)
    if row.section == Support.IDLE.value:
        notice = Notice(support.NO_EFFECT, f"--{row.name}", row.reason)
        text = f"Has no effect in kubette: {row.reason}."
        flag = Flag(row.name, row.kind, None, text, parse, is_hidden=row.is_hidden, notices=lambda _: [notice])
        if row.kind == "ignored":  # It takes any value or none. Nobody must mistake etcd's -v for klog's.
            return replace(flag, kind="bool", attribute="ignored")
        return flag
    reason = row.reason or "this is not implemented"

    def refuse(text: str) -> object:
        value = parse(text)
        if text and value not in map(parse, row.accepted):
            only = f" (it accepts only {' or '.join(row.accepted)})" if row.accepted else ""
            raise ValueError(support.refusal(reason + only))
        return value

    return Flag(row.name, row.kind, None, f"Not supported by kubette: {reason}.", refuse, is_hidden=row.is_hidden)
