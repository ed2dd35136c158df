"""Rehearses recorded trials, and reports how well the rehearsals have predicted them."""

from collections import Counter
from collections.abc import Sequence
from pathlib import Path

import kubette
from judging.copies import nights, records
from judging.copies.replaying import AGREEING_SHARE_MIN

UNDECIDED_SHARE_MAX = 3 / 30


def rehearse_all(directories: Sequence[Path]) -> bool:
    """Print the report, and return whether the rehearsals pass."""
    marks = Counter(map(_judge, directories))
    count = len(directories)
    false_passes = marks[nights.FALSE_PASS]
    undecided = marks[nights.UNDECIDED]
    print(f"{marks[nights.AGREES]} of {count} trials agree. False passes: {false_passes}. Undecided: {undecided}.")
    is_close = marks[nights.AGREES] / count >= AGREEING_SHARE_MIN and undecided / count <= UNDECIDED_SHARE_MAX
    return is_close and not false_passes


def _judge(directory: Path) -> str:
    record = records.load(directory)
    real = record.night
    report = kubette.rehearse(
        "drain" if real.drained else "outage",
        directory / record.source,
        nodes=real.drained,
        zone=record.action.zone or "",
        accept=[f"down:{nights.KNOWN}"],
    )
    zero = {dip.workload for wave in report.waves for dip in wave.dips if not dip.lowest}
    mark = nights.mark(real, report.verdict, zero)
    action = f"drain {', '.join(real.drained)}" if real.drained else record.action
    print(f"{mark} {record.seed} ({action}, from {record.source}): {report.verdict}", flush=True)
    hanging = [wave.name for wave in report.waves if wave.held]
    if mark != nights.AGREES or hanging != real.hanging:
        print(f"    real: zero {real.reaching_zero}, hanging {real.hanging}, failed Jobs {real.failed_jobs}")
        print(f"    ours: zero {sorted(zero)}, hanging {hanging}")
        print(*(f"    {one.severity} {one.name}: {one.cause}" for one in report.findings), sep="\n")
    return mark
