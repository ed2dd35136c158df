"""Runs the trials of some seeds, and counts their outcomes."""

import contextlib
import functools
import random
import subprocess
import tempfile
from collections import Counter
from collections.abc import Iterable, Iterator
from pathlib import Path

from harness.session import isolation
from judging.upgrades import setups, trials
from judging.upgrades.bare_programs import BarePrograms
from judging.upgrades.setups import Offer, Setup
from judging.upgrades.trials import Failure, Outcome
from judging.upgrades.whole_server import WholeServer

_ATTEMPTS_MAX = 8
_FALSE_FAILURES_SHARE_MAX = 2 / 60


class Judge:
    """Plays seeds on the bare programs, or on the first of `servers`."""

    def __init__(self, programs: dict[int, Path], servers: Path | None, scratch: Path) -> None:
        self._scratch = scratch
        self._programs = programs
        self._servers = servers
        self._offer = functools.cache(self._ask_for_offer)

    def run(self, seeds: Iterable[int]) -> bool:
        """Print each trial and the counts, and return whether the rehearsal has passed."""
        counts: Counter[str] = Counter()
        for seed in seeds:
            setup, outcome = self._play(seed)
            counts[outcome.judgement] += 1
            print(f"seed {seed}: 1.{setup.start} to 1.{setup.target}: {outcome.judgement}")
            lines = [f"trap: {trap}" for trap in setup.traps]
            lines += [f"real: {outcome.failure or 'works'}"]
            lines += [f"ours: {one.stage} {one.severity} {one.name}" for one in outcome.found]
            print(*(f"    {line}" for line in lines), sep="\n", flush=True)
        print(", ".join(f"{judgement}: {count}" for judgement, count in sorted(counts.items())))
        return not counts["FALSE PASS"] and counts["FALSE FAILURE"] <= counts.total() * _FALSE_FAILURES_SHARE_MAX

    def _play(self, seed: int) -> tuple[Setup, Outcome]:
        """Play the seed's first setup that works in the release with which it starts."""
        rng = random.Random(seed)
        for _ in range(_ATTEMPTS_MAX):
            setup = setups.generate(rng, sorted(self._programs), self._offer)
            with self._bare_programs() as (machine, directory):
                try:
                    trials.prepare(machine, setup)
                except Failure as failure:
                    print(f"seed {seed}: drawing again, because 1.{setup.start} refuses {setup.traps}: {failure}")
                    continue
                if self._servers is None:
                    return setup, trials.play(machine, setup, directory, uses_dump=seed % 2 == 1)
            server = WholeServer(self._programs, self._servers)
            trials.prepare(server, setup)
            with tempfile.TemporaryDirectory(dir=self._scratch) as scratch:
                return setup, trials.play(server, setup, Path(scratch), uses_dump=seed % 2 == 1)
        raise Failure(f"seed {seed} has no setup that works")

    def _ask_for_offer(self, minor: int) -> Offer:
        with self._bare_programs() as (machine, _):
            trials.prepare(machine, Setup(minor, minor))
            return machine.offer()

    @contextlib.contextmanager
    def _bare_programs(self) -> Iterator[tuple[BarePrograms, Path]]:
        with isolation.sealed(), tempfile.TemporaryDirectory(dir=self._scratch) as scratch:
            subprocess.run(["ip", "address", "add", setups.ADDRESS, "dev", "lo"], check=True)
            with contextlib.closing(BarePrograms(self._programs, Path(scratch), self._scratch)) as machine:
                yield machine, Path(scratch)
