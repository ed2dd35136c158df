"""Pure: a report as one HTML page, which needs no other file and runs no script."""

from collections.abc import Iterable, Iterator, Sequence
from html import escape

from kubette.rehearsal import wording
from kubette.rehearsal.findings import Finding
from kubette.rehearsal.report import Dip, Report, Wave
from kubette.stdx.printable import printable

_STYLE = """
:root { color-scheme: light dark; --line: light-dark(#d5d9df, #3a414b); --dim: light-dark(#59626e, #a3adba);
  --works: light-dark(#1a7340, #5cc98a); --fails: light-dark(#c0271f, #ff8178); --note: var(--dim);
  --undecided: light-dark(#8f5b00, #e9b44c); --ready: light-dark(#b5dfc4, #27543a);
  --short: light-dark(#f3cf87, #7a5a1c) }
body { font: 15px/1.5 system-ui, sans-serif; max-width: 72rem; margin: 2rem auto; padding: 0 1rem }
h1 { font-size: 1.6rem; color: var(--tone) }
h2 { font-size: 1.15rem; margin: 2rem 0 .5rem }
p, article { overflow-wrap: anywhere }
.works { --tone: var(--works) } .fails { --tone: var(--fails) } .undecided { --tone: var(--undecided) }
.note { --tone: var(--note) } .dim { color: var(--dim) }
article { border-left: 4px solid var(--tone); padding: .1rem .9rem; margin: .9rem 0; break-inside: avoid }
article h3 { font: 600 .95rem ui-monospace, monospace; margin: .2rem 0; color: var(--tone) }
article p { margin: .2rem 0 }
.wide { overflow-x: auto }
table { border-collapse: collapse }
th, td { text-align: left; vertical-align: top; padding: .25rem 1rem .25rem 0; border-bottom: 1px solid var(--line) }
td { color: var(--tone) }
.night td { vertical-align: middle }
.night th { font: .85rem ui-monospace, monospace; vertical-align: middle; white-space: nowrap; color: var(--tone) }
svg { display: block; font: 12px system-ui, sans-serif; text-anchor: middle; fill: CanvasText }
.ready { fill: var(--ready) } .short { fill: var(--short) } .zero { fill: var(--fails) } .zero + text { fill: Canvas }
"""
_POLICY = "default-src 'none'; style-src 'unsafe-inline'"
_CHART_WIDTH = 780
_SLOT_MAX = 130
_SLOT_MIN = 4
_LABELLED_SLOT_MIN = 24
_HEIGHT = 26
_SHARE_OF_DIP = 0.7  # The rest of a wave's slot shows the count afterwards.


def render(report: Report) -> str:
    headline = _text(wording.headline(report))
    head = [
        '<!doctype html><html lang="en"><meta charset="utf-8">',
        '<meta name="viewport" content="width=device-width">',
        f'<meta http-equiv="Content-Security-Policy" content="{_POLICY}">',
        f"<title>{headline}</title><style>{_STYLE}</style>",
        f'<main><h1 class="{report.verdict}">{headline}</h1>',
        f'<p class="dim">{"<br>".join(map(_text, report.facts))}</p>',
    ]
    return "\n".join([*head, *_sections(report), "</main></html>\n"])


def _text(text: str) -> str:
    return escape(printable(text))


def _sections(report: Report) -> Iterator[str]:
    for title, findings in (("Findings", report.findings), ("Accepted", report.accepted)):
        if findings:
            yield f"<h2>{title}</h2>{''.join(map(_finding, findings))}"
    if report.waves:
        yield from _chart(report)
        yield from _waves(report)
    if report.steps:
        yield f"<h2>Steps</h2><ol>{_items(report.steps)}</ol>"
    for key, names in report.changes.items():
        yield f"<h2>{wording.CHANGES[key]} ({len(names)})</h2><ul>{_items(names)}</ul>"


def _items(texts: Sequence[str]) -> str:
    return "".join(f"<li>{_text(text)}</li>" for text in texts)


def _finding(finding: Finding) -> str:
    stage = f' <span class="dim">{_text(finding.stage)}</span>' if finding.stage else ""
    title = f"<h3>{wording.MARKS[finding.severity]} {_text(finding.name)}{stage}</h3>"
    body = f"<p>{_text(finding.cause)}</p><p><b>What to do:</b> {_text(finding.change)}</p>"
    return f'<article class="{finding.severity}">{title}{body}</article>'


def _waves(report: Report) -> Iterator[str]:
    yield f'<h2>Waves</h2><p>{wording.total(report)}</p><div class="wide"><table>'
    yield "<tr><th>Wave<th>Nodes<th>Result<th>Down, or short while the nodes are away"
    for number, wave in enumerate(report.waves, 1):
        result = f'<td class="{"works" if wave.ends else "fails"}">{_text(wording.result(wave))}'
        notable = [_text(f"{one.workload}: {wording.lowest(one)}") for one in wave.dips if one.cause]
        yield f"<tr><td>{number}<td>{_text(wave.name)}{result}<td>{'<br>'.join(notable)}"
    yield "</table></div>"


def _chart(report: Report) -> Iterator[str]:
    """Draw a row for each workload, with those that fall furthest first."""
    waves = report.waves
    slot = max(_SLOT_MIN, min(_SLOT_MAX, _CHART_WIDTH // len(waves)))
    dips: dict[str, dict[int, Dip]] = {name: {} for name in report.ready}
    for index, wave in enumerate(waves):
        for dip in wave.dips:
            dips.setdefault(dip.workload, {})[index] = dip
    shares = {name: _lowest_share(own.values()) for name, own in dips.items()}
    yield '<h2>Ready pods</h2><p class="dim">Each wave shows the lowest count, and then the count afterwards.</p>'
    yield f'<div class="wide"><table class="night"><tr><th>Workload<th>Ready<th>Lowest<th>{_axis(waves, slot)}'
    for name in sorted(dips, key=lambda name: (shares[name], name)):
        ready = report.ready.get(name, 0)
        lowest = min((one.lowest for one in dips[name].values()), default=ready)
        drawing = _svg(slot * len(waves), _HEIGHT, "".join(_row(ready, dips[name], waves, slot)))
        tone = ' class="fails"' if not shares[name] else ""
        yield f"<tr{tone}><th>{_text(name)}<td>{ready}<td>{lowest}<td>{drawing}"
    yield "</table></div>"


def _lowest_share(dips: Iterable[Dip]) -> float:
    return min((one.lowest / one.before for one in dips), default=1.0)


def _svg(width: int, height: int, content: str) -> str:
    return f'<svg width="{width}" height="{height}">{content}</svg>'


def _axis(waves: Sequence[Wave], slot: int) -> str:
    """Name the waves if their names fit, and otherwise number as many as fit."""
    do_names_fit = all(len(wave.name) * 7 < slot for wave in waves)
    step = -(-_LABELLED_SLOT_MIN // slot)
    labels = []
    for index in range(0, len(waves), step):
        label = _text(waves[index].name) if do_names_fit else index + 1
        labels.append(f'<text x="{(index + _SHARE_OF_DIP / 2) * slot:.0f}" y="12">{label}</text>')
    return _svg(slot * len(waves), 16, "".join(labels))


def _row(ready: int, dips: dict[int, Dip], waves: Sequence[Wave], slot: int) -> Iterator[str]:
    top = max([1, ready, *(max(one.before, one.after) for one in dips.values())])

    def bar(start: float, end: float, count: int, tone: str, title: str = "") -> str:
        height = _HEIGHT * (1 if tone == "zero" else count / top)
        place = f'x="{start * slot:.0f}" y="{_HEIGHT - height:.0f}" width="{(end - start) * slot:.0f}"'
        hint = f"<title>{_text(title)}</title>" if title else ""
        return f'<rect class="{tone}" {place} height="{height:.0f}">{hint}</rect>'

    position = 0
    level = ready
    for index, dip in dips.items():
        middle = index + _SHARE_OF_DIP
        yield bar(position, index, level, _tone(level, ready))
        yield bar(
            index, middle, dip.lowest, _tone(dip.lowest, dip.before), f"{waves[index].name}: {wording.lowest(dip)}"
        )
        if slot >= _LABELLED_SLOT_MIN:
            yield f'<text x="{(index + _SHARE_OF_DIP / 2) * slot:.0f}" y="{_HEIGHT - 8}">{dip.lowest}</text>'
        yield bar(middle, index + 1, dip.after, _tone(dip.after, dip.before))
        position = index + 1
        level = ready if waves[index].etcd else dip.after  # Each outage begins with the whole cluster.
    yield bar(position, len(waves), level, _tone(level, ready))


def _tone(count: int, full: int) -> str:
    if count >= full:
        return "ready"
    return "short" if count else "zero"
