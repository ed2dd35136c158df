"""Decides which files an export may write in its directory, which can hold the user's own files too.

A hidden file lists what exports have written there. A name is listed before its file is made, so that an interrupted
export can be repeated.
"""

import os
from pathlib import Path

from kubette.machines.host import ownership

LIST_FILE = ".exported-by-kubette"
_VERSION = rb"kubette \S+, Kubernetes \S+\n\Z"
_OF_EARLIER_RELEASES = (
    "version.txt",
    "status.json",
    "doctor.txt",
    "missing.txt",
    "events.txt",
    "nodes.txt",
    "pods.txt",
    "host/*.log",
    "*/journal.log",
    "*/kubelet.log",
    "*/containerd.log",
    "*/pods/*/*/*",
)


class Target:
    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._list = directory / LIST_FILE
        version = directory / "version.txt"
        directory.mkdir(parents=True, exist_ok=True)
        ownership.check_output(version, _VERSION)
        ownership.check_output(self._list, rb"version\.txt\0")
        self._names: set[str] = set()
        if not version.exists():  # `rm DIR/*` leaves the list behind, and it then proves nothing.
            self._list.write_bytes(b"")
        elif self._list.exists():
            self._names.update(os.fsdecode(self._list.read_bytes()).split("\0"))
        elif version.stat().st_size:
            self._adopt_earlier_export()

    def reserve(self, name: str) -> Path:
        """Return the path of a file that may be written. Raises OwnershipError if something else is there."""
        path = self._directory / name
        for part in (Path(name), *Path(name).parents[:-1]):
            if (self._directory / part).is_symlink():
                raise ownership.refusal("write", self._directory / part)
        if name not in self._names:
            if path.exists():
                raise ownership.refusal("write", path)
            self._record([name])
        path.parent.mkdir(parents=True, exist_ok=True)
        return path

    def _adopt_earlier_export(self) -> None:
        names = []
        for pattern in _OF_EARLIER_RELEASES:
            names += [str(path.relative_to(self._directory)) for path in self._directory.glob(pattern)]
        self._record(names)

    def _record(self, names: list[str]) -> None:
        with self._list.open("ab") as file:
            file.writelines(os.fsencode(name) + b"\0" for name in names)
        self._names.update(names)
