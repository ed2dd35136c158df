"""Pure: the result of a rehearsal, and its form in JSON."""

import dataclasses
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

from kubette.rehearsal.findings import Finding, Severity, Verdict, verdict


@dataclass(frozen=True, slots=True)
class Dip:
    """The ready pods of a workload that a wave has disturbed. `cause` is empty if some were merely replaced."""

    workload: str
    before: int
    lowest: int
    after: int
    cause: str


@dataclass(frozen=True, slots=True)
class Wave:
    """Nodes that are drained or lost together. A drain `ends` when they are empty, and an outage when all is back."""

    name: str
    nodes: list[str]
    ends: bool
    seconds: int
    dips: list[Dip]
    held: list[str] = field(default_factory=list)  # the workloads whose pods do not leave in a drain
    etcd: str = ""  # what becomes of its quorum in an outage


@dataclass(frozen=True, slots=True)
class Report:
    """What a rehearsal has found, with the same fields as its JSON. Each job fills in those that apply to it.

    `subject` says what was rehearsed, and `facts` what was read. `findings` and `accepted` are lists of `Finding`.
    An upgrade has `steps`. A restore has `changes`, which lists the objects that are `lost`, `reverted` and `returned`.

    A drain or an outage has each workload's `ready` pods at the start, and `waves`. A wave has `nodes`, `ends`,
    `seconds` and `dips`. A dip has a `workload`, its ready pods `before`, at the `lowest` and `after`, and a `cause`.
    """

    subject: str
    facts: list[str]
    findings: list[Finding]
    accepted: list[Finding] = field(default_factory=list)
    ready: dict[str, int] = field(default_factory=dict)
    waves: list[Wave] = field(default_factory=list)
    steps: list[str] = field(default_factory=list)
    changes: dict[str, list[str]] = field(default_factory=dict)

    @property
    def verdict(self) -> Verdict:
        """The verdict, which is `works`, `fails` or `undecided`. Accepted findings do not count."""
        return verdict(self.findings)


def accepting(report: Report, names: Iterable[str]) -> Report:
    """Return the report with the named findings set aside, and the others in the order of their severity."""
    wanted = set(names)
    accepted = [one for one in report.findings if one.name in wanted]
    others = [one for one in report.findings if one.name not in wanted]
    for name in sorted(wanted - {one.name for one in accepted}):
        cause = "You have accepted a finding of this name, but there is none."
        others.append(Finding(Severity.NOTE, "not-found", name, cause, "Check its spelling, or stop accepting it."))
    others.sort(key=lambda one: list(Severity).index(one.severity))
    return dataclasses.replace(report, findings=others, accepted=accepted)


def to_json(report: Report) -> dict[str, Any]:
    made = {"verdict": report.verdict, **dataclasses.asdict(report)}
    for key, findings in (("findings", report.findings), ("accepted", report.accepted)):
        made[key] = [{"name": one.name, **dataclasses.asdict(one)} for one in findings]
    return made


def from_json(document: dict[str, Any]) -> Report:
    fields = {one.name: document[one.name] for one in dataclasses.fields(Report)}
    for key in ("findings", "accepted"):
        fields[key] = [_finding(**one) for one in document[key]]
    fields["waves"] = [_wave(**one) for one in document["waves"]]
    return Report(**fields)


def _finding(name: str, severity: str, **texts: str) -> Finding:
    return Finding(Severity(severity), **texts)


def _wave(dips: list[dict[str, Any]], **others: Any) -> Wave:
    return Wave(dips=[Dip(**one) for one in dips], **others)
