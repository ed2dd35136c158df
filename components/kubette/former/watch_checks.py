"""The former result of checking a watch, which had a finished sentence instead of values."""

from collections.abc import Iterator
from typing import NamedTuple

from kubette.tools.check.watch_checks import History, Record, breaches


class Broken(NamedTuple):
    """A promise, how it was broken, and at which event."""

    promise: str
    how: str
    revision: int
    key: bytes = b""

    def __str__(self) -> str:
        return f"watch {self.promise}: {self.how}"


def broken(history: History, record: Record) -> Iterator[Broken]:
    for breach in breaches(history, record):
        yield Broken(breach.promise, breach.describe(), breach.revision, breach.key)
