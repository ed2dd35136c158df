"""Pure: the report. It says what fails, which errors repeat, what has changed, and then what the rules have found.

The evidence is cut short, so that the first finding is on the first screen too. The JSON has everything.
"""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Any, NamedTuple

from kubette.apimachinery import timestamps
from kubette.stdx.printable import multiline, printable
from kubette.tools.doctor import errors
from kubette.tools.doctor.changes import Change
from kubette.tools.doctor.commands import listed
from kubette.tools.doctor.conditions import host, restores
from kubette.tools.doctor.facts import Need, Outcome, Probe
from kubette.tools.doctor.finding import ERROR, NOTE, Condition, Finding, faults
from kubette.tools.doctor.log_causes import shortened
from kubette.tools.doctor.reading import grouped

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
_LINES_MAX = 3  # of a short section, or of the symptoms in one paragraph
# The lines for errors, events and changes together. Without a known cause they may fill the first screen.
_EVIDENCE_LINES = 9
_EVIDENCE_LINES_WITHOUT_CAUSE = 16
_UNCUT = 1_000_000
_BACKGROUND = ("stand-in-image", "caveat")  # A cluster that works has these notes too.


@dataclass(frozen=True, slots=True)
class Observed:
    """What the doctor shows without judging it. `healthy_age_s` is None if the cluster was never seen healthy."""

    entries: Sequence[errors.Entry] = ()
    probes: Sequence[Probe] = ()
    api_error: str = ""
    healthy_age_s: float | None = None
    changes: Sequence[Change] = ()
    earlier_changes: Sequence[Change] = ()  # the last ones before that, if no file has changed since
    obstacles: Mapping[str, str] = field(default_factory=dict)  # machine → its settings that can stop packets
    events: Sequence[errors.Entry] = ()
    uncompared: Sequence[str] = ()  # what could not be read, now or for the record


class _Section(NamedTuple):
    """A part of the evidence. One without lines is a single sentence."""

    id: str
    heading: str
    lines: Sequence[str] = ()
    left_out: int = 0


def text(cluster: str, findings: Sequence[Finding], checked: int, observed: Observed) -> str:
    """Return the evidence, then a paragraph for each fault, then the notes."""
    lines = [_verdict(cluster, findings, checked), *_evidence(findings, observed)]
    for alike in grouped(faults(findings), _kind).values():
        first = alike[0]
        symptoms = list(dict.fromkeys(each.what for each in alike))
        places = listed(each.where for each in alike)
        lines += ["", f"{'✗' if first.severity == ERROR else '!'} {places}  [{first.id}]"]
        lines += [f"    seen: {what}" for what in (symptoms if places == first.where else symptoms[:_LINES_MAX])]
        lines += [f"    why:  {first.why}", *_advice(first)]
    notes = [finding for finding in findings if finding.severity == NOTE]
    if notes and faults(findings):
        lines.append("")
    background = [note for note in notes if faults(findings) and note.id in _BACKGROUND]
    for alike in grouped((note for note in notes if note not in background), _kind).values():
        lines += [*(f"note: {note.where}: {note.what}  [{note.id}]" for note in alike), *_advice(alike[0])]
    if background:
        lines.append(f"note: -o json lists the stand-ins and caveats of {listed(note.where for note in background)}")
    return printable(*lines)


def _kind(finding: Finding) -> Finding:
    """Return what the findings of one paragraph share: their cause and their advice, and for pods their workload."""
    pod = finding.where.removeprefix("pod/").partition(" ")[0] if finding.where.startswith("pod/") else ""
    return replace(finding, where=pod.partition("-")[0], what="", remedy=finding.remedy.replace(pod, ""))


def _printable(value: Any) -> Any:
    """Clean every text of a report, because anyone who can write an event or a log may be quoted in it."""
    if isinstance(value, dict):
        return {key: _printable(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_printable(item) for item in value]
    return multiline(value) if isinstance(value, str) else value


def _verdict(cluster: str, findings: Sequence[Finding], checked: int) -> str:
    verdict = f"no failure found ({checked} conditions looked for)"
    if faults(findings):
        errors = sum(1 for finding in findings if finding.severity == ERROR)
        verdict = f"{_count(errors, 'error')}, {_count(len(faults(findings)) - errors, 'warning')}"
    elif any(finding.id == host.BUSY for finding in findings):
        verdict = "no fault was found, but the doctor could not tell whether everything works"
    return f'Cluster "{cluster}": {verdict}.'


def _has_cause(findings: Sequence[Finding]) -> bool:
    """Return whether a rule has proved a cause. A warning does not explain an error."""
    gravest = [finding for finding in findings if finding.severity == ERROR] or faults(findings)
    return not all(finding.is_symptom for finding in gravest)


def _evidence(findings: Sequence[Finding], observed: Observed) -> list[str]:
    room = _EVIDENCE_LINES if _has_cause(findings) else _EVIDENCE_LINES_WITHOUT_CAUSE
    lines = []
    for section in _sections(findings, observed, room, _LINES_MAX):
        more = f" ({section.left_out} more with -o json)" if section.left_out > 0 else ""
        lines.append(f"{section.heading}{more}:" if section.lines else section.heading)
        lines += [f"  {line}" for line in section.lines]
    return lines


def _sections(findings: Sequence[Finding], observed: Observed, room: int, lines_max: int) -> list[_Section]:
    # The user must read this finding first, and the errors of the other cluster's objects would only invite repairs.
    if any(finding.id == restores.foreign_data.id for finding in findings):
        return []
    has_failure = bool(faults(findings))
    if _has_cause(findings) or not (has_failure or observed.entries):
        observed = replace(observed, earlier_changes=())
    obstacles = [f"{machine} has {shortened(text)}" for machine, text in observed.obstacles.items()]
    events = [_entry(event) for event in observed.events]
    room -= len(obstacles[:lines_max]) + len(events[:lines_max])
    changes = _changed(observed, has_failure, max(2, room - min(len(observed.entries), room // 2 + 1)))
    shown = errors.most_telling(observed.entries, max(2, room - sum(len(each.lines) for each in changes)))
    sections = _cut("fails", "What fails", _failed(observed.probes, observed.api_error), lines_max)
    if not has_failure:
        sections = _worked(observed.probes)
    for name, heading in (("errors", "Errors that still repeat"), ("exits", "Recent crashes")):
        entries = [entry for entry in observed.entries if entry.is_exit == (name == "exits")]
        lines = [_entry(entry) for entry in entries if entry in shown]
        sections += [_Section(name, heading, lines, len(entries) - len(lines))] if lines else []
    sections += _cut("events", "Recent events of what fails", events, lines_max)
    sections += [*changes, *_cut("obstacles", "Settings that can stop packets", obstacles, lines_max)]
    if has_failure and all(finding.is_symptom for finding in faults(findings)) and not events:
        sections.append(_Section("cause", "The cause is unknown. These findings only say what was seen:"))
    return sections


def _cut(name: str, heading: str, lines: Sequence[str], lines_max: int) -> list[_Section]:
    return [_Section(name, heading, lines[:lines_max], len(lines) - lines_max)] if lines else []


def _worked(probes: Sequence[Probe]) -> list[_Section]:
    worked = {probe.need for probe in probes if probe.outcome is Outcome.WORKED}
    worked -= {probe.need for probe in probes if probe.outcome is Outcome.FAILED}
    named = ", ".join(_TRIED[need] for need in Need if need in worked)
    return [_Section("works", f"These were tried and work: {named}.")] if worked else []


def _failed(probes: Sequence[Probe], api_error: str) -> list[str]:
    lines = [f"a request for the API server's version: {shortened(api_error)}"] if api_error else []
    for need in Need:
        tried = [probe for probe in probes if probe.need is need and probe.outcome is not Outcome.UNTRIED]
        if failed := [probe for probe in tried if probe.outcome is Outcome.FAILED]:
            first = " on ".join(filter(None, (failed[0].subject, failed[0].machine)))
            lines.append(f"{len(failed)} of {len(tried)} {_TRIED[need]}; {first}: {shortened(failed[0].detail)}")
    return lines


def _entry(entry: errors.Entry) -> str:
    when = _ago(entry.last_age_s)
    if entry.count > 1:
        when = f"{entry.count} times, from {_ago(entry.first_age_s).removesuffix(' ago')} to {when}"
    where = " on ".join(filter(None, (listed(entry.sources), listed(entry.machines))))
    return f"{where}, {when}: {entry.text}"


def _changed(observed: Observed, has_failure: bool, room: int) -> list[_Section]:
    changes = [*observed.changes, *observed.earlier_changes]
    if not changes and not has_failure:
        return []
    if observed.healthy_age_s is None:
        return [_Section("changes", "There is no record of this cluster in a healthy state to compare with.")]
    since = f"since the cluster was last seen healthy, {_ago(observed.healthy_age_s)}"
    unknown = f"The doctor could not compare {listed(observed.uncompared)}."
    if not changes:
        subject = f"{unknown} Nothing else that it" if observed.uncompared else "Nothing that the doctor"
        return [_Section("changes", f"{subject} records has changed {since}.")]
    share = max(2, room // len(changes) - 1)  # One rewritten file must not push the others out.
    lines = []
    for change in changes:
        when = " before that time" if change in observed.earlier_changes else ""
        lines.append(f"{' on '.join(filter(None, (change.path, listed(change.machines))))}: {change.what}{when}")
        lines += [f"  {shortened(line)}" for line in change.lines[:share]]
    left_out = sum(1 + len(change.lines) for change in changes) - len(lines[:room])
    section = _Section("changes", f"What has changed {since}", lines[:room], left_out)
    return [section, _Section("uncompared", unknown)] if observed.uncompared else [section]


def _ago(age_s: float) -> str:
    return f"{timestamps.human_duration(max(0.0, age_s))} ago"


def _advice(finding: Finding) -> list[str]:
    lines = [f"    do:   {finding.remedy}"] if finding.remedy else []
    if cure := finding.cure:
        lines.append(f"    on:   {cure.machine or 'your computer'}")
        if cure.caution:
            lines.append(f"    note: {cure.caution}")
    return lines


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"


def document(cluster: str, findings: Sequence[Finding], checked: int, observed: Observed) -> dict[str, object]:
    sections = _sections(findings, observed, _UNCUT, _UNCUT)
    fields = {
        "cluster": cluster,
        "healthy": not faults(findings),
        "findings": [finding.to_json() for finding in faults(findings)],
        "notes": [finding.to_json() for finding in findings if finding.severity == NOTE],
        "probes": [asdict(probe) for probe in observed.probes],
        "errors": [asdict(entry) for entry in observed.entries],
        "last_healthy_age_s": observed.healthy_age_s,
        "changes": [asdict(change) for change in observed.changes],
        "earlier_changes": [asdict(change) for change in observed.earlier_changes],
        "obstacles": dict(observed.obstacles),
        "has_cause": _has_cause(findings),
        "evidence": _evidence(findings, observed),
        "verdict": _verdict(cluster, findings, checked),
        "sections": [{"id": each.id, "heading": each.heading, "lines": each.lines} for each in sections],
        "events": [asdict(event) for event in observed.events],
        "uncompared": observed.uncompared,
    }
    return dict(_printable(fields))


def known(conditions: Sequence[Condition]) -> list[tuple[str, str, str]]:
    """Return the table of conditions, for `--list`."""
    return [("ID", "SEVERITY", "CONDITION"), *((c.id, c.severity, c.title) for c in conditions)]
