"""Knows what kubette puts into a cluster's directory, and recognises the unmarked clusters of earlier releases."""

import json
import os
import re
from pathlib import Path

# A purge leaves every top-level entry that is not listed here.
DIRECTORIES = (
    "backups",
    "chaos",
    "checkpoints",
    "clock",
    "copying",
    "foreign-programs",
    "forked-mounts",
    "guard",
    "kubectl-cache",
    "logs",
    "machines",
    "pages",
    "private-images",
    "programs",
    "python",
    "replacements",
    "shared-volumes",
)
# They are removed in this order. The last ones tell the next command what it has found.
FILES = (
    "control.sock",
    "images.sock",
    "ssh.sock",
    "lab.sock",
    "lab.json",
    "exam.json",
    "exam.lock",
    "last-healthy.json",
    "restore.json",
    "owner",
    "kubeconfig.lock",
    "kubeconfig",
    "lock",
    "cluster.json",
    "operation.json",
    "up.lock",
)
_TEMPORARY = re.compile(r"\.(.+)\.\d+\.tmp")
_CLIENT_KEY = re.compile(r"tmp[a-z0-9_]{8}")
_STATE_KEYS = {"name", "kubernetesVersion", "style", "apiPort", "initialized", "joined", "machines"}
_READ_BYTES_MAX = 4 << 20
# Each of these files is ours if it contains the text.
_TRACES = {
    "programs/usr/bin/systemctl": b"kubette",
    "python/lib*/python*/site-packages/kubette.pth": b"/",
    "machines/*/etc/fstab": b"by kubette",
    "machines/*/etc/cni/net.d/10-kubette.conflist": b"cniVersion",
}


def is_own_entry(entry: Path) -> bool:
    """Return whether kubette makes this top-level entry of a cluster's directory."""
    if entry.name in DIRECTORIES:
        return not os.path.isfile(entry)
    if _CLIENT_KEY.fullmatch(entry.name):  # The client behind `Cluster.api_client` writes these.
        return _read(entry).startswith(b"-----BEGIN ")
    temporary = _TEMPORARY.fullmatch(entry.name)
    name = temporary[1] if temporary else entry.name
    return name in FILES and not os.path.isdir(entry)


def removal_order(entry: Path) -> int:
    return FILES.index(entry.name) if entry.name in FILES else -1


def is_cluster(directory: Path) -> bool:
    """Return whether the contents prove that this is a cluster, or what a killed command has left of one."""
    try:
        return _has_state(directory) or _is_remnant(directory)
    except OSError:
        return False


def _has_state(directory: Path) -> bool:
    try:
        state = json.loads(_read(directory / "cluster.json"))
    except (ValueError, RecursionError):
        return False
    if not isinstance(state, dict) or not state.keys() >= _STATE_KEYS:
        return False
    # A copy of the file that a user has saved somewhere does not make that place a cluster.
    return state["name"] == directory.name or (directory / "machines").is_dir() or _has_lock(directory)


def _is_remnant(directory: Path) -> bool:
    """Return whether a directory is the remnant of a cluster.

    Any two of three signs are enough: the lock, a file that only kubette writes, and the absence of other files.
    """
    has_lock = _has_lock(directory)
    has_trace = _has_trace(directory)
    if has_lock and has_trace:
        return True
    return (has_lock or has_trace) and all(map(is_own_entry, directory.iterdir()))


def _has_lock(directory: Path) -> bool:
    lock = directory / "up.lock"
    return lock.is_file() and lock.stat().st_size == 0


def _has_trace(directory: Path) -> bool:
    for pattern, text in _TRACES.items():
        if any(text in _read(file) for file in directory.glob(pattern)):
            return True
    return (directory / "logs/supervisor.log").exists() and any(directory.glob("logs/*.console.log"))


def _read(path: Path) -> bytes:
    try:
        if not path.is_file():  # Opening a named pipe would block.
            return b""
        with path.open("rb") as file:
            return file.read(_READ_BYTES_MAX)
    except OSError:
        return b""
