"""Keeps a cluster's caveats in a file on the host, one line of JSON each. The Go package reads that file too.

An event goes away with its namespace, in a rollback, and after an hour. This file only grows, so a reader's position
stays valid.
"""

import contextlib
import json
from dataclasses import asdict
from pathlib import Path

from kubette.api import caveats
from kubette.apimachinery import k8s
from kubette.component_base import logs

log = logs.logger(__name__)

CAVEATS_MAX = 100_000  # Later ones are only events.


class Reader:
    """Returns each caveat once."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._position = 0

    def take(self) -> list[caveats.Caveat]:
        """Return the caveats since the last call."""
        found = []
        with contextlib.suppress(OSError), self._path.open("rb") as file:  # The first caveat creates the file.
            file.seek(self._position)
            for line in file:
                if not line.endswith(b"\n"):  # It is still being written.
                    break
                self._position += len(line)
                with contextlib.suppress(ValueError, TypeError):  # A full disk may have cut a line short.
                    found.append(caveats.Caveat(**json.loads(line)))
        return found


class Writer:
    """Appends each event once, however often it is listed."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._written = {caveat.uid for caveat in Reader(path).take()}

    def add(self, event: k8s.Event) -> None:
        caveat = caveats.of_event(event)
        if caveat.uid in self._written or len(self._written) >= CAVEATS_MAX:
            return
        try:
            with self._path.open("a") as file:
                file.write(json.dumps(asdict(caveat)) + "\n")
        except OSError as error:
            log.warning("Failed to save a caveat", err=error, reason=caveat.reason, object=caveat.object)
            return
        self._written.add(caveat.uid)
