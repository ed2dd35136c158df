"""The jobs `drain` and `outage`: they choose the waves, play them, and gather the report."""

import functools
import re
from collections import defaultdict
from collections.abc import Callable, Sequence

from kubette.api import caveats
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.importer.gaps import Gaps
from kubette.importer.reading.errors import InputError
from kubette.importer.survey import Survey
from kubette.rehearsal.findings import Finding
from kubette.rehearsal.night import control_plane, doubts, drain, kubectl_drain, outage, outcome
from kubette.rehearsal.night.stage import Played, Stage
from kubette.rehearsal.report import Report
from kubette.rehearsal.wording import counted

Tell = Callable[[str], None]
_ZONE_LABELS = ("topology.kubernetes.io/zone", "failure-domain.beta.kubernetes.io/zone")


def rehearse_drain(survey: Survey, gaps: Gaps, names: Sequence[str], at_once: int, tell: Tell) -> Report:
    nodes = _checked(survey, names) or _in_order(survey)
    waves = [nodes[start : start + at_once] for start in range(0, len(nodes), at_once)]
    stage = Stage(survey, gaps, drain.SILENCE_S, tell)
    played = []
    for number, wave in enumerate(waves, 1):
        stage.witness.begin_wave(f"wave {number} of {len(waves)}")
        played.append(stage.simulation.play(drain.play(stage, wave, is_last=number == len(waves))))
    subject = f"Draining {nodes[0] if len(nodes) == 1 else counted(len(nodes), 'node')}"
    facts = [f"Each wave was cordoned, drained with {kubectl_drain.FLAGS}, and uncordoned."]
    return _report(stage, subject, facts, played, is_drain=True)


def rehearse_outage(survey: Survey, gaps: Gaps, names: Sequence[str], zone: str, tell: Tell) -> Report:
    losses = _losses(survey, _checked(survey, names), zone)
    plane = control_plane.of(survey)
    stage = Stage(survey, gaps, outage.SILENCE_S, tell)
    played = []
    for number, (name, nodes) in enumerate(losses.items(), 1):
        stage.witness.begin_wave(f"outage {number} of {len(losses)}")
        played.append(stage.simulation.play_aside(functools.partial(outage.play, stage, plane, name, nodes)))
    loses_zones = any(name.startswith("zone ") for name in losses)
    each = "any one zone" if loses_zones else "any one node"
    subject = f"Losing {next(iter(losses)) if len(losses) == 1 else each}"
    report = _report(stage, subject, [], played, is_drain=False)
    report.findings.extend(filter(None, [plane.doubt(loses_zones)]))
    return report


def _report(stage: Stage, subject: str, facts: list[str], played: Sequence[Played], is_drain: bool) -> Report:
    found: list[tuple[str, Finding]] = []
    moved: dict[str, k8s.Pod] = {}
    for one in played:
        found += [(one.wave.name, finding) for finding in one.findings]
        moved |= one.moved
    findings = [*outcome.merged(found), *doubts.of_moves(stage.survey, stage.gaps, moved, is_drain)]
    if down := [name for name, count in stage.ready.items() if not count]:
        facts = [*facts, f"These were down before, and do not count: {caveats.abridged(down)}."]
    return Report(subject, facts, findings, ready=stage.ready, waves=[one.wave for one in played])


def _checked(survey: Survey, names: Sequence[str]) -> list[str]:
    """Return the names without kubectl's prefix. Raises InputError."""
    known = {one.name for one in survey.entries("nodes")}
    if not known:
        raise InputError("cannot rehearse this: the input has no nodes")
    nodes = list(dict.fromkeys(re.sub(r"^(no|nodes?)/", "", name) for name in names))
    if unknown := [name for name in nodes if name not in known]:
        raise InputError(f'cannot find node "{unknown[0]}": the input has {caveats.abridged(sorted(known))}')
    return nodes


def _in_order(survey: Survey) -> list[str]:
    """Return all nodes as an upgrade takes them: the control planes first, and `node2` before `node10`."""
    first = control_plane.of(survey).api_servers

    def rank(name: str) -> tuple[bool, str]:
        return name not in first, re.sub(r"\d+", lambda digits: digits[0].zfill(20), name)

    return sorted((one.name for one in survey.entries("nodes")), key=rank)


def _losses(survey: Survey, nodes: Sequence[str], zone: str) -> dict[str, list[str]]:
    """Return the nodes of each outage, by its name. A node without a zone is lost by itself. Raises InputError."""
    if nodes:
        return {", ".join(nodes): list(nodes)}
    zones = {meta.name(node): _zone_of(node) for node in survey.objects("nodes")}
    losses = defaultdict(list)
    for name in _in_order(survey):
        losses[f"zone {zones[name]}" if zones[name] else name].append(name)
    if not zone:
        return dict(losses)
    if zone not in zones.values():
        known = caveats.abridged(filter(None, zones.values())) or "none"
        raise InputError(f'cannot find zone "{zone}": the input has {known}')
    return {f"zone {zone}": losses[f"zone {zone}"]}


def _zone_of(node: Object) -> str:
    return next(filter(None, map(meta.labels(node).get, _ZONE_LABELS)), "")
