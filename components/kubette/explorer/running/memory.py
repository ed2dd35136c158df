"""Keeps what a search has learnt for the next call: its undisturbed runs, and how far it has come.

It is in the user's cache, which outlives the cluster and which CI systems save. So it holds no secret, and the salt of
its digests is elsewhere. A memory that cannot be read or written only costs time.
"""

import contextlib
import functools
import hashlib
import os
import pickle
import secrets
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from kubette.cluster.errors import ClusterError
from kubette.explorer.decisions import concealment
from kubette.explorer.decisions.recording import Recording
from kubette.explorer.running import known_secrets
from kubette.machines.host import user_cache
from kubette.stdx import files

FILES_MAX = 100  # The oldest go first.
RUNS_MAX = 8
_RUNS = ".recordings"
_PROGRESS = ".results"
SALT_VARIABLE = "KUBETTE_EXPLORER_SALT"  # Workers in other processes get it, and so may a CI job that resumes.


@functools.cache
def salt() -> str:
    """Return this project's salt for the digests of Secrets, without which their reader could try passwords."""
    if inherited := os.environ.get(SALT_VARIABLE):
        return inherited
    secret = secrets.token_bytes()
    if directory := user_cache.state_directory("explorer"):
        with contextlib.suppress(OSError, ClusterError):  # The next call then remembers nothing.
            user_cache.make(directory)
            with user_cache.opened(directory):
                if not (directory / "salt").exists():
                    files.write_atomic(directory / "salt", secret, 0o600)
                secret = (directory / "salt").read_bytes() or secret
    return hashlib.sha256(secret + os.getcwdb()).hexdigest()


@functools.cache
def _source_digest() -> str:
    """Return a digest of the explorer's code, because another release may record other things in other classes."""
    digest = hashlib.sha256()
    for path in sorted(Path(__file__).parents[1].glob("*/*.py")):
        digest.update(path.read_bytes())
    return digest.hexdigest()


class Memory:
    """The memory of one scenario. `identity` tells it from the user's others."""

    def __init__(self, *identity: object) -> None:
        self._key = hashlib.sha256(repr([os.getcwd(), identity, _source_digest(), salt()]).encode()).hexdigest()[:32]
        self._directory = user_cache.directory("explorer")
        user_cache.remove_retired()

    def runs(self) -> list[Recording]:
        return self._load(_RUNS)

    def keep_runs(self, runs: Sequence[Recording]) -> None:
        self._store(_RUNS, list(runs[:RUNS_MAX]))

    def progress(self) -> list[Any]:
        """Return what the last search has left for one that resumes it."""
        return self._load(_PROGRESS)

    def keep_progress(self, entries: Sequence[object]) -> None:
        self._store(_PROGRESS, list(entries))

    def _load(self, suffix: str) -> list[Any]:
        try:
            with user_cache.opened(self._directory) as directory:  # No other user can have written these files.
                descriptor = os.open(f"{self._key}{suffix}", os.O_RDONLY, dir_fd=directory)
            with open(descriptor, "rb") as file:
                return list(pickle.load(file))
        except Exception:  # Unpickling a damaged file can raise almost anything.
            return []

    def _store(self, suffix: str, content: list[Any]) -> None:
        if self._directory is None:
            return
        pickled = pickle.dumps(concealment.concealed(content, known_secrets.mask()))
        with contextlib.suppress(OSError, ClusterError):
            user_cache.make(self._directory)
            with user_cache.opened(self._directory):
                files.write_atomic(self._directory / f"{self._key}{suffix}", pickled, 0o600)
            kept = [path for path in self._directory.iterdir() if path.suffix in (_RUNS, _PROGRESS)]
            for path in sorted(kept, key=os.path.getmtime)[:-FILES_MAX]:
                path.unlink()
