"""Pure: the report. It says what fails, which errors repeat, what has changed, and then what the rules have found.

The first three sections are cut short, so that the first finding is on the first screen too. The JSON has everything.
"""

import itertools
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from kubette.apimachinery import timestamps
from kubette.stdx._printable import printable
from kubette.tools.doctor import _errors, conditions
from kubette.tools.doctor._changes import Change
from kubette.tools.doctor._commands import listed
from kubette.tools.doctor.conditions import foreign_data, host
from kubette.tools.doctor.facts import Need, Outcome, Probe
from kubette.tools.doctor.finding import ERROR, NOTE, Condition, Finding, faults
from kubette.tools.doctor.log_causes import shortened

_TRIED = {
    Need.WRITE: "dry runs of writes",
    Need.LIST: "lists",
    Need.CLIENT: "reads with the components' credentials",
    Need.SERVICE: "connections to Services",
    Need.LOOKUP: "lookups of Services",
    Need.POD_TRAFFIC: "connections from pods",
    Need.POD_PORT: "connections to pods' ports",
    Need.LOGS: "reads of pods' logs",
    Need.CONTROLLERS: "checks of leases and statuses",
}
_FAILURES_MAX = 3
# The lines for errors and changes together. Without a known cause they may fill the first screen.
_EVIDENCE_LINES = 10
_EVIDENCE_LINES_WITHOUT_CAUSE = 17


@dataclass(frozen=True, slots=True)
class _Observed:
    """What the doctor shows without judging it. `healthy_age_s` is None if the cluster was never seen healthy."""

    entries: Sequence[_errors.Entry] = ()
    api_error: str = ""
    healthy_age_s: float | None = None
    changes: Sequence[Change] = ()
    earlier_changes: Sequence[Change] = ()  # the last ones before that, if no file has changed since
    obstacles: Mapping[str, str] = field(default_factory=dict)  # machine → its settings that can stop packets


def text(
    cluster: str,
    findings: Sequence[Finding],
    checked: int,
    probes: Sequence[Probe] = (),
    observed: _Observed | None = None,
) -> str:
    """Return the evidence, then a paragraph for each fault, then each note with its remedy."""
    lines = [f'Cluster "{cluster}": {_verdict(findings, checked)}.', *_evidence(findings, probes, observed)]
    # Findings that differ only in their symptom share a paragraph.
    for finding, alike in itertools.groupby(faults(findings), lambda each: replace(each, what="")):
        mark = "✗" if finding.severity == ERROR else "!"
        lines += ["", f"{mark} {finding.where}  [{finding.id}]", *(f"    seen: {each.what}" for each in alike)]
        lines += [f"    why:  {finding.why}", *_advice(finding)]
    notes = [finding for finding in findings if finding.severity == NOTE]
    if notes and faults(findings):
        lines.append("")
    for note in notes:
        lines += [f"note: {note.where}: {note.what}  [{note.id}]", *_advice(note)]
    # A line feed in a quotation could forge a line of advice.
    return "\n".join(line.replace("\n", " ") for line in _printable(lines))


def _printable(value: Any) -> Any:
    """Clean every text of a report, because anyone who can write an event or a log may be quoted in it."""
    if isinstance(value, dict):
        return {key: _printable(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_printable(item) for item in value]
    return printable(value) if isinstance(value, str) else value


def _verdict(findings: Sequence[Finding], checked: int) -> str:
    if faults(findings):
        errors = sum(1 for finding in findings if finding.severity == ERROR)
        return f"{_count(errors, 'error')}, {_count(len(faults(findings)) - errors, 'warning')}"
    if any(finding.id == host.BUSY for finding in findings):
        return "no fault was found, but the doctor could not tell whether everything works"
    return f"no failure found ({checked} conditions looked for)"


def _has_cause(findings: Sequence[Finding]) -> bool:
    """Return whether a rule has proved a cause. A warning does not explain an error."""
    gravest = [finding for finding in findings if finding.severity == ERROR] or faults(findings)
    return any(finding.cure or finding.id not in conditions._SYMPTOMS for finding in gravest)


def _evidence(findings: Sequence[Finding], probes: Sequence[Probe], observed: _Observed | None) -> list[str]:
    # The user must read this finding first, and the errors of the other cluster's objects would only invite repairs.
    if any(finding.id == foreign_data.ID for finding in findings):
        return []
    observed = observed or _Observed()
    has_failure = bool(faults(findings))
    room = _EVIDENCE_LINES if _has_cause(findings) else _EVIDENCE_LINES_WITHOUT_CAUSE
    if _has_cause(findings) or not (has_failure or observed.entries):
        observed = replace(observed, earlier_changes=())
    obstacles = [f"{machine} has {shortened(text)}" for machine, text in observed.obstacles.items()]
    obstacles = _section("Settings that can stop packets", obstacles[:_FAILURES_MAX], len(obstacles) - _FAILURES_MAX)
    room -= len(obstacles)
    changes = _changed(observed, has_failure, room - min(len(observed.entries), room // 2 + 1))
    entries = _errors.most_telling(observed.entries, room - len(changes[1:]))
    lines = _failed(probes, observed.api_error) if has_failure else _worked(probes)
    heading = "Errors that still repeat, and recent restarts, the oldest first"
    lines += _section(heading, [_entry(entry) for entry in entries], len(observed.entries) - len(entries))
    lines += [*changes, *obstacles]
    if (has_failure or entries) and not _has_cause(findings):
        lines.append("The cause is unknown." + (" These findings only say what was seen:" if has_failure else ""))
    return lines


def _section(heading: str, lines: Sequence[str], left_out: int) -> list[str]:
    more = f" ({left_out} more with -o json)" if left_out > 0 else ""
    return [f"{heading}{more}:", *(f"  {line}" for line in lines)] if lines else []


def _worked(probes: Sequence[Probe]) -> list[str]:
    worked = {probe.need for probe in probes if probe.outcome is Outcome.WORKED}
    worked -= {probe.need for probe in probes if probe.outcome is Outcome.FAILED}
    return [f"These were tried and work: {', '.join(_TRIED[n] for n in Need if n in worked)}."] if worked else []


def _failed(probes: Sequence[Probe], api_error: str) -> list[str]:
    lines = [f"a request for the API server's version: {shortened(api_error)}"] if api_error else []
    for need in Need:
        tried = [probe for probe in probes if probe.need is need and probe.outcome is not Outcome.UNTRIED]
        if failed := [probe for probe in tried if probe.outcome is Outcome.FAILED]:
            first = " on ".join(filter(None, (failed[0].subject, failed[0].machine)))
            lines.append(f"{len(failed)} of {len(tried)} {_TRIED[need]}; {first}: {shortened(failed[0].detail)}")
    return _section("What fails", lines[:_FAILURES_MAX], len(lines) - _FAILURES_MAX)


def _entry(entry: _errors.Entry) -> str:
    when = _ago(entry.last_age_s)
    if entry.count > 1:
        when = f"{entry.count} times, from {_ago(entry.first_age_s).removesuffix(' ago')} to {when}"
    where = " on ".join(filter(None, (listed(entry.sources), listed(entry.machines))))
    return f"{where}, {when}: {entry.text}"


def _changed(observed: _Observed, has_failure: bool, room: int) -> list[str]:
    if observed.healthy_age_s is None:
        return ["There is no record of this cluster in a healthy state to compare with."] if has_failure else []
    since = f"since the cluster was last seen healthy, {_ago(observed.healthy_age_s)}"
    changes = [*observed.changes, *observed.earlier_changes]
    if not changes:
        return [f"Nothing that the doctor records has changed {since}."] if has_failure else []
    share = max(2, room // len(changes) - 1)  # One rewritten file must not push the others out.
    lines = []
    for change in changes:
        when = " before that time" if change in observed.earlier_changes else ""
        lines.append(f"{' on '.join(filter(None, (change.path, listed(change.machines))))}: {change.what}{when}")
        lines += [f"  {shortened(line)}" for line in change.lines[:share]]
    left_out = sum(1 + len(change.lines) for change in changes) - len(lines[:room])
    return _section(f"What has changed {since}", lines[:room], left_out)


def _ago(age_s: float) -> str:
    return f"{timestamps.human_duration(max(0.0, age_s))} ago"


def _advice(finding: Finding) -> list[str]:
    lines = [f"    do:   {finding.remedy}"]
    if cure := finding.cure:
        lines.append(f"    on:   {cure.commands[0].machine or 'your computer'}")
        if cure.caution:
            lines.append(f"    note: {cure.caution}")
    return lines


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"


def document(
    cluster: str, findings: Sequence[Finding], probes: Sequence[Probe] = (), observed: _Observed | None = None
) -> dict[str, object]:
    observed = observed or _Observed()
    fields = {
        "cluster": cluster,
        "healthy": not faults(findings),
        "findings": [finding.to_json() for finding in faults(findings)],
        "notes": [finding.to_json() for finding in findings if finding.severity == NOTE],
        "probes": [asdict(probe) for probe in probes],
        "errors": [asdict(entry) for entry in observed.entries],
        "last_healthy_age_s": observed.healthy_age_s,
        "changes": [asdict(change) for change in observed.changes],
        "earlier_changes": [asdict(change) for change in observed.earlier_changes],
        "obstacles": dict(observed.obstacles),
        "has_cause": _has_cause(findings),
        "evidence": _evidence(findings, probes, observed),
    }
    return dict(_printable(fields))


def known(conditions: Sequence[Condition]) -> list[tuple[str, str, str]]:
    """Return the table of conditions, for `--list`."""
    return [("ID", "SEVERITY", "CONDITION"), *((c.id, c.severity, c.title) for c in conditions)]
