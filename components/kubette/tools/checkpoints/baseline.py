"""The state that a rollback in place has to reach, and the file that holds it."""

import base64
import dataclasses
import gzip
import json
import zlib
from collections.abc import Iterable, Mapping
from pathlib import Path

from kubette.cluster import fault_journal
from kubette.machines import layout
from kubette.machines.disk import clocks
from kubette.machines.formats import documents
from kubette.stdx import files
from kubette.tools import host_view
from kubette.tools.check.etcd_server import Access
from kubette.tools.checkpoints import machine_images
from kubette.tools.key_space.keys import Entry


@dataclasses.dataclass(frozen=True, slots=True)
class Baseline:
    """A baseline is valid only as long as the machines keep running. After a boot, the checkpoint gets a new one.

    `outline` has facts that no rollback in place can change, and `facts` has those of each machine. Those under the
    empty name are about etcd and the gateway. `last_fault` is the number of the newest fault so far.
    """

    outline: dict[str, str]
    facts: dict[str, dict[str, str]]
    entries: dict[bytes, Entry]
    etcd: Access
    etcd_prefix: str
    stored_images: machine_images.Held
    catalogue_images: dict[str, str]
    pull_records: dict[str, dict[str, str]]
    kubeconfig: str
    last_fault: int
    exercise: str  # The content of lab.json.
    logins: dict[str, list[str]]  # These of the facts are about logins.
    pods: dict[str, dict[str, str]]  # Each container's process has a pod UID.


def outline(cluster_dir: layout.Layout) -> dict[str, str]:
    """Return facts about a running cluster, each under the sentence that reports its change."""
    status = host_view.status(cluster_dir)
    found = {
        "the cluster was restarted": fault_journal.boot_of(status["pid"]),
        "the cluster's machines, programs or settings have changed": json.dumps(cluster_dir.load().to_json()),
        "the clock was moved": repr(clocks.read(cluster_dir)),
    }
    for machine in status["machines"]:
        name = machine["name"]
        found[f"machine {name} was stopped or rebooted"] = f"{machine['pid']} {machine['startedAt']}"
        found[f"the clock of {name} was moved"] = repr(clocks.read(cluster_dir, name))
    return found


def write(path: Path, baseline: Baseline) -> None:
    document = {field.name: getattr(baseline, field.name) for field in dataclasses.fields(baseline)}
    document["entries"] = _rows(baseline.entries)
    files.write_atomic(path, json.dumps(document), 0o600)


def read(path: Path) -> Baseline | None:
    """Return the baseline, or None if this release cannot use it or it is missing. The rollback then boots instead."""
    try:
        document = documents.baseline(path)
        document["entries"] = _entries(document["entries"])
        urls, *certificates = document["etcd"]
        document["etcd"] = Access(tuple(urls), *certificates)
        return Baseline(**document)
    except (FileNotFoundError, *documents.DAMAGE):
        return None


def write_keys(path: Path, entries: Mapping[bytes, Entry]) -> None:
    files.write_atomic(path, gzip.compress(json.dumps(_rows(entries)).encode(), 1), 0o600)


def read_keys(path: Path) -> dict[bytes, Entry] | None:
    try:
        return _entries(json.loads(gzip.decompress(path.read_bytes())))
    except (FileNotFoundError, gzip.BadGzipFile, EOFError, zlib.error, ValueError):
        return None


def _rows(entries: Mapping[bytes, Entry]) -> list[tuple[str, str, int, int]]:
    return [(_encoded(key), _encoded(entry.value), entry.created, entry.lease) for key, entry in entries.items()]


def _entries(rows: Iterable[tuple[str, str, int, int]]) -> dict[bytes, Entry]:
    return {base64.b64decode(key): Entry(base64.b64decode(value), made, lease) for key, value, made, lease in rows}


def _encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()
