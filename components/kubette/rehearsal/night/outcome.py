"""Pure: turns the counts of a wave into its dips and its findings."""

import dataclasses
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from kubette.api import caveats
from kubette.api.drains import Cause
from kubette.rehearsal.findings import Finding, Severity
from kubette.rehearsal.night import causes, workloads
from kubette.rehearsal.night.workloads import Tally
from kubette.rehearsal.report import Dip

_PREEMPTED = Cause("preemption", "Pods of a higher priority take its room.", "Add a node, or raise its priority.")
_ALONE = Cause("one replica", "It has only one ready pod.", "Run two replicas on different nodes, with a budget.")
_UNPROTECTED = Cause(
    "no budget keeps one", "All of its ready pods are evicted at once.", "Give it a budget with maxUnavailable: 1."
)
_TOGETHER = Cause(
    "not spread", "All of its ready pods are lost together.", "Spread them with topologySpreadConstraints."
)


@dataclass(frozen=True, slots=True)
class Shortage:
    """A workload that stays below its count for as long as the nodes are away."""

    ready: int
    cause: Cause


def shortages(tally: Tally, refusals: Mapping[str, str], reason: Cause | None = None) -> dict[str, Shortage]:
    """Return what is missing now. `reason` is a cause that holds for all workloads."""
    found = {}
    for workload, before in tally.before.items():
        if workloads.is_serving(workload) and tally.count(workload) < before:
            cause = reason or causes.of_shortage(tally, workload, refusals.get(workload, ""))
            found[workload] = Shortage(tally.count(workload), cause)
    return found


def dips(tally: Tally, short: Mapping[str, Shortage], preempted: set[str], is_drain: bool) -> list[Dip]:
    found = []
    for workload, before in sorted(tally.before.items()):
        lowest = tally.lowest[workload]
        if not workloads.is_serving(workload) or lowest == before:
            continue
        if workload in short:
            label = short[workload].cause.label
        elif workload in preempted:
            label = _PREEMPTED.label
        else:
            label = "" if lowest else _why_down(before, False, is_drain).label
        found.append(Dip(workload, before, lowest, tally.count(workload), label))
    return found


def findings(found: Iterable[Dip], short: Mapping[str, Shortage], is_drain: bool) -> Iterator[Finding]:
    """Yield a finding for each workload that has gone down, or that has not come back although its node has."""
    for dip in found:
        shortage = short.get(dip.workload)
        if shortage and shortage.ready == 0:
            span = "and stays down when the node is back" if is_drain and not dip.after else "until its node is back"
            text = f"It is down {span}. {shortage.cause.text}"
            yield Finding(Severity.FAILS, "stays-down", dip.workload, text, shortage.cause.change)
        elif dip.lowest == 0:
            cause = _why_down(dip.before, dip.cause == _PREEMPTED.label, is_drain)
            text = f"It is down until a replacement is ready. {cause.text}"
            yield Finding(Severity.FAILS, "down", dip.workload, text, cause.change)
        elif is_drain and shortage and dip.after < dip.before:
            text = f"It is left with {dip.after} of its {dip.before} ready pods. {shortage.cause.text}"
            yield Finding(Severity.NOTE, "stays-short", dip.workload, text, shortage.cause.change)


def _why_down(before: int, is_preempted: bool, is_drain: bool) -> Cause:
    if is_preempted:
        return _PREEMPTED
    if before == 1:
        return _ALONE
    return _UNPROTECTED if is_drain else _TOGETHER


def of_jobs(failed: Mapping[str, str]) -> Iterator[Finding]:
    """Yield the Jobs that fail. A CronJob's run is in the backup by chance, and its next one comes by itself."""
    for job, message in failed.items():
        severity = Severity.NOTE if workloads.kind_of(job) == "cronjob" else Severity.FAILS
        text = f"The Job fails for good when it loses a pod ({message})."
        change = "Let it finish first, or give it a podFailurePolicy that ignores DisruptionTarget."
        yield Finding(severity, "job-fails", job, text, change)


def merged(found: Iterable[tuple[str, Finding]]) -> list[Finding]:
    """Return the first finding of each name and severity, with all the waves in which it has come up."""
    firsts: dict[tuple[str, Severity], Finding] = {}
    waves = defaultdict(list)
    for wave, finding in found:
        firsts.setdefault((finding.name, finding.severity), finding)
        waves[finding.name, finding.severity].append(wave)
    return [dataclasses.replace(one, stage=caveats.abridged(waves[key])) for key, one in firsts.items()]
