"""Plays failures on several clusters at once, saves their timelines, and prints how kubette's differ."""

import collections
import contextlib
import dataclasses
import functools
import io
import json
import os
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Iterator, Sequence
from pathlib import Path

from emulated_hosts.commands import BuildError
from judging.recoveries import playing, sites, timelines
from judging.recoveries.failures import Failure
from judging.recoveries.timelines import Timeline
from kubette import KubetteError
from kubette.stdx import forking

OURS = "kubette"
REAL = ("servers-1", "servers-2")
# A cluster's start takes most of its CPU time, so the starts are spread out.
START_GAP_S = 45
SERIES_MAX = 8
TOLERANCE_S = 15


@dataclasses.dataclass(frozen=True, slots=True)
class Run:
    failure: Failure
    side: str
    release: str
    directory: Path

    @property
    def path(self) -> Path:
        return self.directory / f"{self.side}-{self.release}" / f"{self.failure.name}.json"

    def site(self, scratch: Path) -> contextlib.AbstractContextManager[sites.Site]:
        if self.side == OURS:
            return sites.kubette(self.failure, scratch, self.release)
        return sites.servers(self.failure, scratch)

    def saved(self) -> Timeline | None:
        try:
            timeline = Timeline(**json.loads(self.path.read_text()))
        except (FileNotFoundError, ValueError):
            return None
        return timeline if timeline.recipe == self.failure.recipe else None


def observe(runs: Sequence[Run], jobs: int) -> None:
    """Save the timeline of each run. One that could not be played has none afterwards."""
    for run in runs:
        run.path.parent.mkdir(parents=True, exist_ok=True)
        run.path.unlink(missing_ok=True)
    children: set[int] = set()
    try:
        for series in _series(runs):
            if len(children) == jobs:
                children.discard(os.wait()[0])
            elif children:
                time.sleep(START_GAP_S)
            children.add(forking.start(functools.partial(_observe_reporting, series)))
        while children:
            children.discard(os.wait()[0])
    finally:  # Ctrl-C reaches the children too, and they need time to delete their clusters.
        for child in children:
            os.waitpid(child, 0)


def _series(runs: Sequence[Run]) -> Iterator[list[Run]]:
    """Group the runs that can use one cluster in turn, because its start costs as much CPU time as a failure."""
    alike = collections.defaultdict(list)
    for run in runs:
        alike[run.side, *run.failure.machines].append(run)
    for group in alike.values():
        for first in range(0, len(group), SERIES_MAX):
            yield group[first : first + SERIES_MAX]


def _observe_reporting(series: list[Run]) -> None:
    """A run that fails is left out, and the next one gets a new cluster."""
    while series:
        try:
            _observe_in_turn(series)
        except (BuildError, KubetteError, OSError, subprocess.SubprocessError) as error:
            failed = series.pop(0)
            print(f"{failed.failure.name} on {failed.side}: {error}", file=sys.stderr, flush=True)
        except Exception:  # A forked child would otherwise exit silently.
            traceback.print_exc()
            return


def _observe_in_turn(series: list[Run]) -> None:
    """Remove each run from the list when it is saved."""
    with contextlib.ExitStack() as stack:
        stack.enter_context(contextlib.redirect_stdout(io.StringIO()))  # The servers tell of their start.
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="/var/tmp")))
        site = stack.enter_context(series[0].site(scratch))
        playing.load_image(site, scratch)
        while series:
            run = series[0]
            run.path.write_text(json.dumps(dataclasses.asdict(playing.play(run.failure, site))))
            print(f"Observed {run.failure.name} on {run.side}.", file=sys.stderr, flush=True)
            del series[0]
            if series:
                playing.clean_up(site)


def report(failures: Sequence[Failure], release: str, directory: Path) -> bool:
    """Print the differences, and return whether all failures were observed and each difference has its reason."""
    same = 0
    explained = 0
    for failure in failures:
        ours = Run(failure, OURS, release, directory).saved()
        real = [timeline for side in REAL if (timeline := Run(failure, side, release, directory).saved())]
        if not ours or len(real) < len(REAL):
            print(f"NOT OBSERVED {failure.name}")
            continue
        found = timelines.differences(ours, real, failure.ends_s, TOLERANCE_S)
        reasons = {reason for each in found if (reason := failure.reason_for(each))}
        if unknown := [each for each in found if not failure.reason_for(each)]:
            print(f"DIFFERENT {failure.name}", *unknown, sep="\n    ")
        elif reasons:
            print(f"KNOWN {failure.name}", *sorted(reasons), sep="\n    ")
            explained += 1
        else:
            same += 1
    print(f"{same} of {len(failures)} failures go as on real servers, and {explained} differ only for known reasons.")
    return same + explained == len(failures)
