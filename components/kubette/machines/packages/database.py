"""A machine's package database on disk: sources, lists and status, in the places and formats of apt and dpkg."""

import contextlib
import fcntl
import filecmp
import os
import re
import struct
from collections.abc import Iterator
from pathlib import Path

from kubette.machines.packages import control_file, dpkg_status, new_machine, repository, sources
from kubette.machines.packages.catalog import Catalog
from kubette.machines.packages.control_file import Stanza
from kubette.machines.packages.sources import Source, SourcesError
from kubette.stdx import files, host_paths, input_files, saved_text

_BACKUP = re.compile(r"(~|\.(disabled|bak|dpkg-[a-z]+|save|orig|distUpgrade))$")
FRONTEND_LOCK = "/var/lib/dpkg/lock-frontend"


class LockedError(Exception):
    """Another process is changing packages. The error has its pid, or 0 if that is unknown."""

    def __init__(self, pid: int) -> None:
        super().__init__(f"held by process {pid}")
        self.pid = pid


def _holder(fd: int) -> int:
    """Return the PID that holds the lock. A struct flock has type, whence, start, length and pid."""
    asked = struct.pack("hhqqi", fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0)
    return int(struct.unpack("hhqqi", fcntl.fcntl(fd, fcntl.F_GETLK, asked)[: len(asked)])[4])


class Database:
    """A machine's package database. Files are read whole, and each change is one atomic replacement under the lock."""

    def __init__(self, root: Path = Path("/")) -> None:
        self._root = root
        self._status = root / "var/lib/dpkg/status"
        self._lists = root / "var/lib/apt/lists"

    def dpkg_command(self) -> list[str]:
        """Return the words that run the real dpkg on this database."""
        return ["dpkg"] if self._root == Path("/") else ["dpkg", f"--root={self._root}"]

    def exists(self) -> bool:
        """Return whether this is one of our machines. The commands must not run on the host."""
        return (self._root / repository.RELEASES_DIRECTORY.lstrip("/") / "default").exists()

    def sources(self) -> list[Source]:
        """Return the configured sources. Raises SourcesError."""
        found: list[Source] = []
        parts = (path for path in self._parts() if path.suffix in (".list", ".sources"))
        for path in [self._root / "etc/apt/sources.list", *parts]:
            shown = "/" + str(path.relative_to(self._root))
            try:
                found += sources.read(saved_text.decode(input_files.read(path)), shown)
            except FileNotFoundError:
                continue
            except OSError as error:
                raise SourcesError(f"Unable to read {shown} - open ({error.errno}: {error.strerror})") from None
            except saved_text.TextError as error:
                raise SourcesError(f"Unable to read {shown} ({error})") from None
        return found

    def _parts(self) -> list[Path]:
        """Return the files of sources.list.d whose names apt accepts, in order."""
        folder = self._root / "etc/apt/sources.list.d"
        return sorted(
            path
            for path in folder.glob("*")
            if re.fullmatch(r"[A-Za-z0-9_-][A-Za-z0-9_.-]*", path.name) and path.is_file()
        )

    def notices(self) -> list[str]:
        """Return a notice for each file that is ignored for its extension. Like apt, say nothing of backups."""
        folder = "/etc/apt/sources.list.d/"
        strange = [
            path for path in self._parts() if path.suffix not in (".list", ".sources") and not _BACKUP.search(path.name)
        ]
        why = {path: "an invalid filename extension" if path.suffix else "no filename extension" for path in strange}
        return [
            f"N: Ignoring file '{path.name}' in directory '{folder}' as it has {reason}" for path, reason in why.items()
        ]

    def has_keyring(self, source: Source) -> bool:
        """Return whether a source holds its own key, or has a keyring that exists and is not empty."""
        if "BEGIN PGP PUBLIC KEY BLOCK" in source.signed_by:
            return True
        paths = [self._root / word.lstrip("/") for word in source.signed_by.split() if word.startswith("/")]
        if not paths:
            paths = [self._root / "etc/apt/trusted.gpg", *self._root.glob("etc/apt/trusted.gpg.d/*")]
        if self._root / new_machine.KEYRING in paths:
            paths.append(self._root / new_machine.BUILT_IN_KEYRING)
        return any(path.is_file() and path.stat().st_size > 0 for path in paths)

    def index(self, source: Source) -> str | None:
        """Return a source's index as of the last update, if there is one."""
        try:
            return (self._lists / source.index_file).read_text()
        except OSError:
            return None

    def write_index(self, source: Source, text: str) -> None:
        self._lists.mkdir(parents=True, exist_ok=True)
        files.write_atomic(self._lists / source.index_file, text)

    def forget_indexes_but(self, kept: list[Source]) -> None:
        """Delete the indexes of all other sources, as apt's List-Cleanup does."""
        names = {source.index_file for source in kept}
        for path in self._lists.glob("*_Packages"):
            if path.name not in names:
                path.unlink()

    def forget_archives(self) -> None:
        for path in (self._root / "var/cache/apt/archives").glob("*.deb"):
            path.unlink()

    def status(self) -> dict[str, Stanza]:
        try:
            return {
                stanza["Package"]: stanza
                for stanza in control_file.parse(self._status.read_text(errors="replace"))
                if "Package" in stanza
            }
        except FileNotFoundError:
            return {}

    def catalog(self) -> Catalog:
        """Return the offered and the installed packages. Raises SourcesError."""
        indexes = [
            (source, control_file.parse(text)) for source in self.sources() if (text := self.index(source)) is not None
        ]
        return Catalog(indexes, self.status())

    def number_of_files(self) -> int:
        return sum(path.read_bytes().count(b"\n") for path in (self._root / "var/lib/dpkg/info").glob("*.list"))

    @contextlib.contextmanager
    def lock(self) -> Iterator[None]:
        """Hold dpkg's frontend lock. Raises LockedError if another process has it."""
        path = self._root / FRONTEND_LOCK.lstrip("/")
        path.parent.mkdir(parents=True, exist_ok=True)
        fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o640)
        try:
            try:
                fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)  # a POSIX lock, as dpkg's
            except OSError:
                raise LockedError(_holder(fd)) from None
            yield
        finally:
            os.close(fd)

    def install(self, package: Stanza) -> None:
        """Unpack a package, and then record it. After an interruption in between, installing it again repairs it."""
        for path, text in repository.content(package).items():
            self._write(path, text)
        for path in repository.paths(package):
            self._restore_program(path)
        name = package["Package"]
        self._write(f"/var/lib/dpkg/info/{name}.list", "".join(f"{path}\n" for path in repository.paths(package)))
        self._record(dpkg_status.installed(package))

    def set_hold(self, name: str, hold: bool) -> None:
        self._record(dpkg_status.installed(self.status()[name], hold))

    def _restore_program(self, path: str) -> None:
        """Bring back a program that was removed or damaged. A link stays right when kubette is upgraded or moved."""
        original = f"{host_paths.USR_LAYERS}/programs{path.removeprefix('/usr')}"
        source = self._root / original.lstrip("/")
        target = self._root / path.lstrip("/")
        if not source.is_file() or not os.access(target.parent, os.W_OK):
            return
        if not (os.access(target, os.X_OK) and filecmp.cmp(source, target)):
            target.unlink(missing_ok=True)
            target.symlink_to(original)

    def _write(self, path: str, text: str) -> None:
        target = self._root / path.lstrip("/")
        target.parent.mkdir(parents=True, exist_ok=True)
        files.write_atomic(target, text, durable=True)

    def _record(self, package: Stanza) -> None:
        """Replace one stanza, and leave the others exactly as dpkg wrote them."""
        stanzas = dpkg_status.split(os.fsdecode(self._status.read_bytes()) if self._status.exists() else "")
        stanzas |= dpkg_status.split(control_file.render([package]))
        files.write_atomic(self._status, os.fsencode(dpkg_status.join(stanzas)), durable=True)
