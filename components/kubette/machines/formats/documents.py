"""Reads the host's other files of a cluster or a checkpoint in today's format, and writes nothing.

For a damaged file, each function raises one of `DAMAGE`.
"""

import json
from pathlib import Path
from typing import Any

from kubette.machines import layout
from kubette.stdx import package
from kubette.stdx.mappings import without_keys

Document = dict[str, Any]

DAMAGE = (ValueError, TypeError, KeyError, AttributeError)
RESTORE_FILE = "restore.json"  # Format 1 had no journal, and recorded a restore here.

# Format 1 had finer steps. These are the last ones of each of today's steps.
_RESTORE_STEPS = {"prepare": "restore", "stop": "stop-etcd", "switch": "switch", "start": "start-apiserver"}
_DROPPED_ARGUMENTS = {"restore": ("whose", "uid"), "machine-add": ("must_finish",)}


def operations(cluster_dir: layout.Layout) -> list[Document]:
    """Return the entries of `operation.json`."""
    stored = _read(cluster_dir.journal_file)
    entries: list[Document] = json.loads(stored or b"[]")
    if cluster_dir.stored_format() >= 5:
        return entries
    if stored is None:
        entries = _removals_of_format_1(cluster_dir)
    if not any(entry["kind"] == "restore" for entry in entries):
        entries += _restore_of_format_1(cluster_dir.root / RESTORE_FILE)
    # An addition that had to be finished may have the user's files on its machine, so it must not be rolled back.
    entries = [entry for entry in entries if not entry["arguments"].get("must_finish")]
    for entry in entries:
        entry["arguments"] = without_keys(entry["arguments"], _DROPPED_ARGUMENTS.get(entry["kind"], ()))
    return entries


def _removals_of_format_1(cluster_dir: layout.Layout) -> list[Document]:
    return [
        {"kind": "machine-remove", "command": f"machine remove {name}", "arguments": {"name": name}, "done": ["drain"]}
        for name in cluster_dir.load().leaving
    ]


def _restore_of_format_1(path: Path) -> list[Document]:
    stored = _read(path)
    if stored is None:
        return []
    restore = json.loads(stored)
    entry = {
        "kind": "restore",
        "command": f"restore {restore['snapshot']}",
        "arguments": {name: restore[name] for name in ("snapshot", "identity", "keys")},
        "steps": list(_RESTORE_STEPS),
        "done": [step for step, last in _RESTORE_STEPS.items() if last in restore.get("done", ())],
        "started": path.stat().st_mtime,
    }
    return [entry]


def attempt(cluster_dir: layout.Layout) -> Document | None:
    """Return the content of `lab.json`, or None if no exercise is set up."""
    stored = _read(cluster_dir.lab_file)
    if stored is None:
        return None
    record: Document = json.loads(stored)
    if cluster_dir.stored_format() >= 5 or "source" in record:
        return record
    # The first records had only the name of one of our exercises.
    name = record["active"]
    text = _read(Path(package.real_directory(), "tools/lab/exercises", f"{name}.yaml"))
    if text is None:
        return None
    import yaml

    document = yaml.safe_load(text.replace(b"snapshot-last-night.db", b"snapshot-pre-boot.db"))
    source = {"key": name, "name": name, "documents": [document]}
    return {"active": name, "source": source, "hints": record["hints"], "is_set_up": True}


def description(path: Path, disks: layout.Layout, image_store: Path) -> Document:
    """Return the content of a checkpoint's `checkpoint.json`. Raises FileNotFoundError."""
    found: Document = without_keys(json.loads(path.read_bytes()), ("image_names",))
    if disks.stored_format() < 6:
        from kubette.machines.formats import loaded_images

        found["stored_images"] = loaded_images.on_all_machines(image_store, found["stored_images"])
    return found


def baseline(path: Path) -> Document:
    """Return the content of a checkpoint's `baseline.json`. Raises FileNotFoundError."""
    return without_keys(json.loads(path.read_bytes()), ("survey_version",))


def _read(path: Path) -> bytes | None:
    try:
        return path.read_bytes()
    except (FileNotFoundError, NotADirectoryError):
        return None
