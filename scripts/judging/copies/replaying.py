"""Replays recorded trials on copies, and reports how well the copies have predicted them."""

import dataclasses
import os
import tempfile
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from judging.copies import manifests, observing, outcomes, records
from judging.copies.observing import Kubectl, TrialError
from kubette.api import caveats
from kubette.machines import caveat_log

AGREEING_SHARE_MIN = 28 / 30


@dataclasses.dataclass(frozen=True, slots=True)
class Replay:
    """`outcome` is None if the copy has failed. `remarks` then says why, and otherwise names any stalled work."""

    record: records.Record
    outcome: outcomes.Outcome | None
    remarks: Sequence[str] = ()
    caveats: Sequence[str] = ()

    @property
    def agrees(self) -> bool:
        return self.outcome is not None and outcomes.agree(self.record.outcome, self.outcome)

    @property
    def is_false_pass(self) -> bool:
        return self.outcome is not None and outcomes.is_false_pass(self.record.outcome, self.outcome)

    def lines(self) -> list[str]:
        record = self.record
        title = f"{record.seed} ({record.action}, from {record.source})"
        if self.outcome is None:
            return [f"NOT REPLAYED {title}", *self.remarks]
        if self.agrees:
            return [f"agrees {title}: {self.outcome}", *self.remarks]
        lines = [
            f"{'FALSE PASS' if self.is_false_pass else 'DIFFERENT'} {title}",
            f"real: {record.outcome}; ready: {record.outcome.ready}",
            f"copy: {self.outcome}; ready: {self.outcome.ready}",
            *self.remarks,
        ]
        if self.is_false_pass:
            lines += [f"caveat: {each}" for each in self.caveats] or ["The copy has no caveat."]
        return lines


def replay_all(kubette: Path, directories: Sequence[Path], jobs: int) -> bool:
    """Print the report, and return whether the copies pass."""
    replays = []
    with ThreadPoolExecutor(jobs) as pool:
        for each in pool.map(lambda directory: replay(kubette, directory), directories):
            print(*each.lines(), sep="\n    ", flush=True)
            replays.append(each)
    agreeing = sum(each.agrees for each in replays)
    false_passes = sum(each.is_false_pass for each in replays)
    print(f"{agreeing} of {len(replays)} trials agree. False passes: {false_passes}.")
    return passes(replays)


def passes(replays: Sequence[Replay]) -> bool:
    """Only a reader can tell whether a caveat names the reason of a false pass. This demands that there is one."""
    if any(each.is_false_pass and not each.caveats for each in replays):
        return False
    return sum(each.agrees for each in replays) / len(replays) >= AGREEING_SHARE_MIN


def replay(kubette: Path, directory: Path) -> Replay:
    record = records.load(directory)
    name = f"trial-{record.seed}"
    with tempfile.TemporaryDirectory(prefix="copy-") as scratch:
        home = Path(scratch, "home")
        kubectl = Kubectl(Path(scratch, "kubeconfig"))
        env = {
            **os.environ,
            "KUBETTE_HOME": str(home),
            "KUBECONFIG": str(kubectl.kubeconfig),
            "KUBETTE_OFFLINE": "true",
        }

        def lose_zone() -> None:
            zone = f"--selector={manifests.ZONE}={record.action.zone}"
            kubectl("annotate", "nodes", zone, "--overwrite", "hollow.kubette.io/state=Unreachable")

        try:
            source = str(directory / record.source)
            flags = ["--name", name, "--api-port", "0", "--from", source, "--accept-incomplete"]
            observing.run([str(kubette), "up", *flags], env=env)
            log = Path(scratch, "drain.log")
            outcome, doubts = observing.run_action(kubectl, record.action, record.faults, lose_zone, log)
            found = caveats.merged(caveat_log.Reader(home / name / "logs/caveats.jsonl").take())
            return Replay(record, outcome, doubts, [str(each) for each in found])
        except TrialError as error:
            return Replay(record, None, [str(error)])
        finally:
            if (home / name).exists():
                observing.run([str(kubette), "down", "--name", name, "--purge"], env=env)
