"""Pure: what a rehearsal has found, and the verdict that follows from it."""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum


class Severity(StrEnum):
    FAILS = "fails"
    UNDECIDED = "undecided"  # A guess or a missing input could decide the verdict.
    NOTE = "note"


class Verdict(StrEnum):
    WORKS = "works"
    FAILS = "fails"
    UNDECIDED = "undecided"


@dataclass(frozen=True, slots=True)
class Finding:
    """One thing that would go wrong. Its `severity` is `fails`, `undecided` or `note`.

    `subject` is the object, and `stage` the release or the wave. `cause` and `change` are sentences without secrets.
    """

    severity: Severity
    rule: str  # such as `removed-flag`
    subject: str  # such as `deployment/shop/web` or `kube-apiserver/server1`
    cause: str
    change: str
    stage: str = ""  # when it bites, such as `1.35` or `zone a`

    @property
    def name(self) -> str:
        """The name by which a user accepts it. It stays the same from one night's backup to the next."""
        return f"{self.rule}:{self.subject}"


def verdict(findings: Iterable[Finding]) -> Verdict:
    severities = {one.severity for one in findings}
    if Severity.FAILS in severities:
        return Verdict.FAILS
    return Verdict.UNDECIDED if Severity.UNDECIDED in severities else Verdict.WORKS
