"""The files in the directory of a recorded trial."""

import dataclasses
import json
from pathlib import Path

from judging.copies.nights import Night
from judging.copies.outcomes import Outcome
from judging.copies.trials import Action

SNAPSHOT = "snapshot.db"
DUMP = "dump.yaml"
RECORD = "record.json"


@dataclasses.dataclass(frozen=True, slots=True)
class Record:
    """What a replay needs besides the cluster's files. It does not depend on the generator, which may change."""

    seed: int
    action: Action
    faults: dict[str, str]
    outcome: Outcome
    night: Night

    @property
    def source(self) -> str:
        """The file from which the copy is made."""
        return DUMP if self.seed % 2 else SNAPSHOT


def save(record: Record, directory: Path) -> None:
    (directory / RECORD).write_text(json.dumps(dataclasses.asdict(record), indent=1))


def load(directory: Path) -> Record:
    fields = json.loads((directory / RECORD).read_text())
    action = Action(**fields["action"])
    return Record(fields["seed"], action, fields["faults"], Outcome(**fields["outcome"]), Night(**fields["night"]))


def recorded_seeds(trials: Path) -> list[int]:
    """The directory of an unfinished or discarded trial has a suffix."""
    names = [path.parent.name for path in trials.glob(f"*/{RECORD}")]
    return sorted(int(name) for name in names if name.isdecimal())
