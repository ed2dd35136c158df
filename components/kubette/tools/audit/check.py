"""Pure: a check, what it finds, and the verdict that follows from that."""

import enum
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from kubette.tools.audit.facts import Facts


class Status(enum.StrEnum):
    """The statuses that kube-bench uses. INFO means that there was nothing to check."""

    PASS = "PASS"
    FAIL = "FAIL"
    WARN = "WARN"
    INFO = "INFO"


@dataclass(frozen=True, slots=True)
class Shortfall:
    """One place that does not meet the benchmark.

    An `excuse` says why that may be acceptable here, and turns the failure into a warning.
    """

    where: str
    seen: str
    remedy: str
    excuse: str = ""


# Each examined item gives its shortfall or None. So a check that found nothing to examine does not pass.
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
