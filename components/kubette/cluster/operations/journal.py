"""The file `operation.json`, which lists a cluster's unfinished operations, the oldest first.

There can be several, because a stopped cluster has to be started before its interrupted restore can be dealt with.
An empty file lists none. Only the holder of the cluster's lock writes the file.
"""

import dataclasses
import json
import os
from collections.abc import Mapping, Sequence
from typing import Any

from kubette.machines import layout
from kubette.machines.formats import documents
from kubette.stdx import files


@dataclasses.dataclass(frozen=True, slots=True)
class Entry:
    """One operation. `pid` is the process that worked on it last, and `started` is the host's Unix time."""

    kind: str
    command: str
    arguments: Mapping[str, Any] = dataclasses.field(default_factory=dict)
    steps: tuple[str, ...] = ()
    done: tuple[str, ...] = ()
    is_undoing: bool = False
    pid: int = 0
    started: float = 0.0

    def __str__(self) -> str:
        return f'"kubette {self.command}"' if self.command else "an unknown operation"


_DAMAGED = Entry("unknown", "")


def read(cluster_dir: layout.Layout) -> list[Entry]:
    """Read the journal. A damaged file gives one unknown operation, so the cluster can still be stopped and purged."""
    try:
        return [_entry(fields) for fields in documents.operations(cluster_dir)]
    except documents.DAMAGE:
        return [_DAMAGED]


def write(cluster_dir: layout.Layout, entries: Sequence[Entry]) -> None:
    if entries:
        text = json.dumps([dataclasses.asdict(entry) for entry in entries], indent=2)
        files.write_atomic(cluster_dir.journal_file, text + "\n", durable=True)
    else:
        with cluster_dir.journal_file.open("wb") as file:  # Emptying a file works on a full disk.
            os.fsync(file.fileno())


def _entry(fields: dict[str, Any]) -> Entry:
    entry = Entry(**fields)
    return dataclasses.replace(entry, steps=tuple(entry.steps), done=tuple(entry.done))
