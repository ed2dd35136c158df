"""`chaos/journal.jsonl` in a cluster's directory: a line for every fault that hit, and one for its healing.

A line has `id`, `time` (the host's), `event` (armed, hit, lapsed, healed), `fault`, `machines`, `component`,
`peers`, `command` and `proof`. `boot` tells one run of the cluster from the next, and `memo` is what healing needs to
know. Only the daemon writes.
"""

import fcntl
import json
from pathlib import Path
from typing import Any

from kubette.kernel import proc_stat
from kubette.machines import client, layout
from kubette.stdx import files, polling

Record = dict[str, Any]
ARMED = "armed"
HIT = "hit"
LAPSED = "lapsed"  # The fault has stopped holding, although nobody has healed it.
HEALED = "healed"
DAEMON_END_TIMEOUT_S = 10.0
BYTES_MAX = 8 << 20  # some ten thousand faults


def folder(cluster_dir: layout.Layout) -> Path:
    return cluster_dir.root / "chaos"


def path(cluster_dir: layout.Layout) -> Path:
    return folder(cluster_dir) / "journal.jsonl"


def read(cluster_dir: layout.Layout) -> list[Record]:
    """Return the records, oldest first. Lines that a full disk or a kill has torn are skipped."""
    try:
        lines = path(cluster_dir).read_bytes().splitlines()
    except FileNotFoundError:
        return []
    records = []
    for line in lines:
        try:
            record = json.loads(line)
        except ValueError:
            continue
        if isinstance(record, dict) and {"id", "event"} <= record.keys():
            records.append(record)
    return records


def append(cluster_dir: layout.Layout, record: Record) -> None:
    """Add a record. Raises OSError. A line that a full disk has torn is removed, or it would spoil the next one."""
    line = json.dumps(record).encode() + b"\n"
    with path(cluster_dir).open("ab", buffering=0) as file:
        size = file.tell()
        try:
            while line:
                line = line[file.write(line) :]
        except OSError:
            file.truncate(size)
            raise


def shorten(cluster_dir: layout.Layout) -> None:
    """Drop the older half of a journal that is too long."""
    if path(cluster_dir).exists() and path(cluster_dir).stat().st_size > BYTES_MAX:
        files.write_atomic(path(cluster_dir), path(cluster_dir).read_bytes()[-BYTES_MAX // 2 :].partition(b"\n")[2])


def boot_of(supervisor_pid: int) -> str:
    """Return an id for this run of the cluster: the supervisor's pid and its start time."""
    stat = proc_stat.read(supervisor_pid)
    return f"{supervisor_pid}:{stat.started if stat else 0}"


def in_force(cluster_dir: layout.Layout) -> list[Record]:
    """Return the newest record of each fault that is not healed. No fault outlasts its cluster's power."""
    records = read(cluster_dir)
    healed = {record["id"] for record in records if record["event"] == HEALED}
    unhealed = {record["id"]: record for record in records if record["id"] not in healed}.values()
    if not unhealed or not cluster_dir.is_running():
        return []
    with client.Control(cluster_dir) as control:
        boot = boot_of(control.status()["pid"])
    return [record for record in unhealed if record.get("boot") == boot]


def daemon_socket(cluster_dir: layout.Layout) -> Path:
    return folder(cluster_dir) / "daemon.sock"


def daemon_lock(cluster_dir: layout.Layout) -> Path:
    """Return the file that the daemon locks as long as it lives."""
    return folder(cluster_dir) / "lock"


def wait_for_daemon(cluster_dir: layout.Layout) -> None:
    """Wait until a stopped cluster's daemon has healed its disk faults and exited."""

    def is_gone() -> bool:
        try:
            with daemon_lock(cluster_dir).open() as lock:
                fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except OSError as error:
            return not isinstance(error, BlockingIOError)
        return True

    polling.wait_for(is_gone, DAEMON_END_TIMEOUT_S)


def summary(record: Record) -> str:
    return f"fault {record['id']} {record['event']}: {record['proof']}"
