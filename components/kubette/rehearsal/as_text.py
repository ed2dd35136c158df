"""Pure: a report as text. Its first line is the verdict."""

from collections.abc import Iterator

from kubette.rehearsal import wording
from kubette.rehearsal.findings import Finding
from kubette.rehearsal.report import Report, Wave
from kubette.stdx.printable import Printable, paragraphs, printable

_PASSING_DIPS_MAX = 12


def render(report: Report) -> Printable:
    parts = [[wording.headline(report)], *map(_finding, report.findings)]
    if report.accepted:
        parts.append(["Accepted:", *(f"  {one.name}" for one in report.accepted)])
    if report.waves:
        parts.append([*(line for wave in report.waves for line in _wave(wave)), *filter(None, [wording.total(report)])])
    if report.steps:
        parts.append(["Steps:", *(f"{number:>3}. {step}" for number, step in enumerate(report.steps, 1))])
    for key, names in report.changes.items():
        parts.append([f"{wording.CHANGES[key]} ({len(names)}){':' if names else '.'}", *(f"  {one}" for one in names)])
    parts.append(report.facts)
    return paragraphs(*(printable(*lines) for lines in parts if lines))


def _finding(finding: Finding) -> list[str]:
    stage = f"  [{finding.stage}]" if finding.stage else ""
    return [f"{wording.MARKS[finding.severity]} {finding.name}{stage}", f"  {finding.cause}", f"  → {finding.change}"]


def _wave(wave: Wave) -> Iterator[str]:
    yield f"{wave.name}: {wording.result(wave)}"
    passing = sorted((one for one in wave.dips if not one.cause), key=lambda one: one.lowest / one.before)
    shown = [*(one for one in wave.dips if one.cause), *passing[:_PASSING_DIPS_MAX]]
    width = max((len(one.workload) for one in shown), default=0)
    yield from (f"  {one.workload:<{width}}   {wording.lowest(one)}" for one in shown)
    if others := passing[_PASSING_DIPS_MAX:]:
        yield f"  and {len(others)} more that lose no greater share; -o json lists them"
