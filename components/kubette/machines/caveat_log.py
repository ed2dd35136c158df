"""Keeps a cluster's caveats in a file on the host, one line of JSON each. The Go package reads that file too.

An event goes away with its namespace, in a rollback, and after an hour. So each is appended here. A full file replaces
the previous one, whose name ends in `.1`. A reader knows a file by its first line, so its position survives that.
"""

import contextlib
import json
from dataclasses import asdict
from pathlib import Path

from kubette.api import caveats
from kubette.apimachinery import k8s
from kubette.component_base import logs

log = logs.logger(__name__)

CAVEATS_PER_FILE = 10_000


def _previous(path: Path) -> Path:
    return path.with_name(f"{path.name}.1")


class Reader:
    """Returns each caveat once."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._positions: dict[bytes, int] = {}  # by a file's first line

    def take(self) -> list[caveats.Caveat]:
        """Return the caveats since the last call."""
        return [*self.take_from(_previous(self._path)), *self.take_from(self._path)]

    def take_from(self, path: Path) -> list[caveats.Caveat]:
        found = []
        with contextlib.suppress(OSError), path.open("rb") as file:  # The first caveat creates the file.
            first = file.readline()
            file.seek(self._positions.get(first, 0))
            for line in file:
                if not line.endswith(b"\n"):  # It is still being written.
                    break
                self._positions[first] = self._positions.get(first, 0) + len(line)
                with contextlib.suppress(ValueError, TypeError):  # A full disk may have cut a line short.
                    found.append(caveats.Caveat(**json.loads(line)))
        return found


class Writer:
    """Appends each event once, however often it is listed."""

    def __init__(self, path: Path) -> None:
        self._path = path
        reader = Reader(path)
        self._in_previous = {caveat.uid for caveat in reader.take_from(_previous(path))}
        self._in_current = {caveat.uid for caveat in reader.take_from(path)}

    def add(self, event: k8s.Event) -> None:
        caveat = caveats.of_event(event)
        if caveat.uid in self._in_current or caveat.uid in self._in_previous:
            return
        try:
            if len(self._in_current) >= CAVEATS_PER_FILE:
                self._rotate()
            with self._path.open("a") as file:
                file.write(json.dumps(asdict(caveat)) + "\n")
        except OSError as error:
            log.warning("Failed to save a caveat", err=error, reason=caveat.reason, object=caveat.object)
            return
        self._in_current.add(caveat.uid)

    def _rotate(self) -> None:
        with contextlib.suppress(FileNotFoundError):  # The user has removed the file.
            self._path.replace(_previous(self._path))
        self._in_previous = self._in_current
        self._in_current = set()
