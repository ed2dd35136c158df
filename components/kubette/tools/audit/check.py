"""Pure: a check, what it finds, and the verdict that follows from that."""

import enum
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from kubette.tools.audit.facts import Facts


class Status(enum.StrEnum):
    """kube-bench's words. INFO: there was nothing to judge."""

    PASS = "PASS"
    FAIL = "FAIL"
    WARN = "WARN"
    INFO = "INFO"


@dataclass(frozen=True, slots=True)
class Shortfall:
    """One place that is not as the benchmark wants it.

    With an `excuse`, the reason why that may be right here, it is a warning.
    """

    where: str
    seen: str
    remedy: str
    excuse: str = ""


# For each thing that was looked at its shortfall, or None. So nothing passes for having been absent.
Look = Callable[[Facts], Iterable[Shortfall | None]]


@dataclass(frozen=True, slots=True)
class Check:
    number: str
    title: str
    look: Look

    def is_under(self, number: str) -> bool:
        """Return whether this is the number of the check or of its section."""
        return f"{self.number}.".startswith(f"{number}.")


@dataclass(frozen=True, slots=True)
class Result:
    number: str
    title: str
    status: Status
    shortfalls: tuple[Shortfall, ...]


def examine(facts: Facts, checks: Iterable[Check]) -> list[Result]:
    return [_result(check, list(check.look(facts))) for check in checks]


def _result(check: Check, looks: list[Shortfall | None]) -> Result:
    shortfalls = sorted(dict.fromkeys(filter(None, looks)), key=lambda one: bool(one.excuse))
    if shortfalls:
        status = Status.WARN if shortfalls[0].excuse else Status.FAIL
    else:
        status = Status.PASS if looks else Status.INFO
    return Result(check.number, check.title, status, tuple(shortfalls))


def by_hand(question: str, remedy: str) -> Look:
    """Return a check that only a person can make."""
    return lambda _: [Shortfall("cluster", question, remedy, "only a person can judge this")]
