"""Pure: what the doctor says: a condition is a kind of trouble, a finding is one case of it."""

from collections.abc import Callable, Iterable
from dataclasses import asdict, dataclass

from kubette.tools.doctor.facts import Facts

ERROR = "error"
WARNING = "warning"
NOTE = "note"  # worth knowing, but no fault: the cluster counts as healthy


@dataclass(frozen=True, slots=True)
class Seen:
    """One case: where, what was seen (upstream's words where there are any), why that is so, and what to type."""

    where: str
    what: str
    why: str
    remedy: str


@dataclass(frozen=True, slots=True)
class Condition:
    """One row of the doctor's table. `id` is stable: scripts and tests name it."""

    id: str
    severity: str
    title: str
    find: Callable[[Facts], Iterable[Seen]]


@dataclass(frozen=True, slots=True)
class Finding:
    id: str
    severity: str
    where: str
    what: str
    why: str
    remedy: str

    def to_json(self) -> dict[str, str]:
        return asdict(self)


def examine(facts: Facts, conditions: Iterable[Condition]) -> list[Finding]:
    """Return every case of every condition: errors, warnings, then notes, each in the table's order."""
    found = [
        Finding(condition.id, condition.severity, seen.where, seen.what, seen.why, seen.remedy)
        for condition in conditions
        for seen in condition.find(facts)
    ]
    return sorted(dict.fromkeys(found), key=lambda finding: (ERROR, WARNING, NOTE).index(finding.severity))


def faults(findings: Iterable[Finding]) -> list[Finding]:
    return [finding for finding in findings if finding.severity != NOTE]
