"""The file `operation.json`, which lists a cluster's unfinished operations, the oldest first.

There can be several, because a stopped cluster has to be started before its interrupted restore can be dealt with.
An empty file lists none. Only the holder of the cluster's lock writes the file.
"""

import dataclasses
import json
import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from kubette.machines import layout, spec
from kubette.stdx import files
from kubette.stdx.mappings import without_keys

# Format 1 recorded a restore in a file of its own, with finer steps. These are the last ones of today's steps.
_FORMER_RESTORE_FILE = "restore.json"
_FORMER_RESTORE_STEPS = {"prepare": "restore", "stop": "stop-etcd", "switch": "switch", "start": "start-apiserver"}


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


@dataclasses.dataclass(slots=True)
class FormerRestore:
    """The content of format 1's `restore.json`."""

    identity: str
    snapshot: str
    keys: int
    done: list[str] = dataclasses.field(default_factory=list)


_DAMAGED = Entry("unknown", "")


def path(cluster_dir: layout.Layout) -> Path:
    return cluster_dir.root / "operation.json"


def read(cluster_dir: layout.Layout) -> list[Entry]:
    """Read the journal. A damaged file gives one unknown operation, so the cluster can still be stopped and purged."""
    try:
        entries = [_entry(fields) for fields in json.loads(path(cluster_dir).read_bytes() or b"[]")]
    except (FileNotFoundError, NotADirectoryError):
        entries = _former_changes(cluster_dir)
    except (ValueError, TypeError, KeyError):
        entries = [_DAMAGED]
    if any(entry.kind == "restore" for entry in entries):  # A migration may have been cut short.
        return entries
    return entries + _former_restore(cluster_dir)


def write(cluster_dir: layout.Layout, entries: Sequence[Entry]) -> None:
    if entries:
        text = json.dumps([dataclasses.asdict(entry) for entry in entries], indent=2)
        files.write_atomic(path(cluster_dir), text + "\n", durable=True)
    else:
        with path(cluster_dir).open("wb") as file:  # Emptying a file works on a full disk.
            os.fsync(file.fileno())
    (cluster_dir.root / _FORMER_RESTORE_FILE).unlink(missing_ok=True)


def _entry(fields: dict[str, Any]) -> Entry:
    entry = Entry(**fields)
    if entry.kind == "restore":  # Version 0.2.0 also recorded whose snapshot it is.
        entry = dataclasses.replace(entry, arguments=without_keys(entry.arguments, ("whose", "uid")))
    return dataclasses.replace(entry, steps=tuple(entry.steps), done=tuple(entry.done))


def _former_restore(cluster_dir: layout.Layout) -> list[Entry]:
    file = cluster_dir.root / _FORMER_RESTORE_FILE
    try:
        stored = FormerRestore(**json.loads(file.read_bytes()))
        started = file.stat().st_mtime
    except (FileNotFoundError, NotADirectoryError):
        return []
    except (ValueError, TypeError):
        return [_DAMAGED]
    done = tuple(step for step, last in _FORMER_RESTORE_STEPS.items() if last in stored.done)
    arguments = {"snapshot": stored.snapshot, "identity": stored.identity, "keys": stored.keys}
    command = f"restore {stored.snapshot}"
    return [Entry("restore", command, arguments, tuple(_FORMER_RESTORE_STEPS), done, started=started)]


def _former_changes(cluster_dir: layout.Layout) -> list[Entry]:
    """Derive the interrupted operations from `cluster.json`, because format 1 had no journal."""
    try:
        cluster = cluster_dir.load()
    except spec.SpecError:
        return []
    if not cluster.is_set_up:
        return [Entry("start", "up")] if cluster_dir.is_running() else []
    entries = []
    for machine in cluster.unjoined:
        # A kubelet that has credentials but no Node was refused, and another try would only delay the start.
        has_tried = (cluster_dir.machine_root(machine.name) / "etc/kubernetes/kubelet.conf").exists()
        arguments = {"names": [machine.name], "must_finish": not has_tried}
        entries.append(Entry("machine-add", f"machine add {machine.name}", arguments, done=("prepare",)))
    for name in cluster.leaving:
        command = f"machine remove {name}"
        entries.append(Entry("machine-remove", command, {"name": name}, done=("drain",)))
    return entries
