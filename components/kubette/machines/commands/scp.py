"""`scp` between the machines of a cluster. It pipes a tar stream between two programs, which `ssh` may start remotely.

    scp -r notes node01:/srv        scp -f -r -- notes  |  ssh root@node01 'scp -t -r -- /srv'

As with the real scp, `-f` (from) and `-t` (to) are for internal use.
"""

import contextlib
import errno
import glob
import os
import re
import shlex
import shutil
import stat
import subprocess
import sys
import tarfile
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import BinaryIO

from kubette.machines.commands import ssh

USAGE = (
    "usage: scp [-346ABCOpqRrsTv] [-c cipher] [-D sftp_server_path] [-F ssh_config]\n"
    "           [-i identity_file] [-J destination] [-l limit] [-o ssh_option] [-P port]\n"
    "           [-S program] [-X sftp_option] source ... target"
)
LETTERS = "346ABCOqRsTv"
WITH_VALUE = "cDFiJloPSX"
OF_USE = "FioPc"  # The other options tunnel, limit bandwidth or start other programs, which is not supported.


@dataclass(frozen=True)
class Place:
    """A source or a target, written `[user@]host:path`. On this machine, `host` is empty."""

    host: str
    path: str


@dataclass
class Order:
    sources: list[Place] = field(default_factory=list)
    target: Place = Place("", "")
    mode: str = ""  # f or t: one end of a copy
    letters: str = ""  # any of the options r, p and d

    @property
    def flags(self) -> list[str]:
        return [f"-{letter}" for letter in self.letters]


def place(word: str) -> Place:
    """Parse a source or a target. A colon ends a host's name, unless it is in brackets or after a slash."""
    if word.startswith("scp://"):
        host, _, path = word.removeprefix("scp://").partition("/")
        return Place(place(f"{host}:").host, path or ".")
    if bracketed := re.fullmatch(r"([^/:]*@|)\[([^/\]]+)\]:(.*)", word, re.DOTALL):
        return Place(bracketed[1] + bracketed[2], bracketed[3] or ".")
    host, colon, path = word.partition(":")
    return Place(host, path or ".") if colon and host and "/" not in host else Place("", word)


def parse(words: Sequence[str]) -> Order:
    """Parse scp's command line. Raises ssh.UsageError."""
    found = Order()
    rest = list(words)
    places = list[str]()
    while rest:
        word = rest.pop(0)
        if word == "--":
            places += rest
            break
        if not word.startswith("-") or word == "-":
            places.append(word)
            continue
        for letter, _ in ssh.options_in(word, rest, WITH_VALUE, OF_USE):
            if letter in "ft":
                found.mode = letter
            elif letter in "rpd":
                found.letters += letter if letter not in found.letters else ""
            elif letter not in LETTERS + OF_USE:
                raise ssh.UsageError(f"unknown option -- {letter}")
    if found.mode == "f":
        found.sources = [Place("", path) for path in places]
    elif found.mode == "t" and len(places) == 1:
        found.target = Place("", places[0])
    elif found.mode or len(places) < 2:
        raise ssh.UsageError("")
    else:
        found.sources = [place(word) for word in places[:-1]]
        found.target = place(places[-1])
    return found


def end(where: str, mode: str, flags: Sequence[str], paths: Iterable[str]) -> list[str]:
    """Return the command for one end of a copy."""
    words = [f"-{mode}", *flags, "--", *paths]
    if not where:
        return [sys.executable, "-I", "-m", "kubette.machines.commands.scp", *words]
    return [
        sys.executable,
        "-I",
        "-m",
        "kubette.machines.commands.ssh",
        *(["-n"] if mode == "f" else []),
        where,
        shlex.join(["scp", *words]),
    ]


def copy(order: Order) -> int:
    """Copy all sources, and return the exit code. Adjacent sources on one machine share a stream."""
    flags = [*order.flags, *(["-d"] if len(order.sources) > 1 else [])]
    failed = 0
    rest = list(order.sources)
    while rest:
        host = rest[0].host
        count = next((number for number, source in enumerate(rest) if source.host != host), len(rest))
        paths = [source.path for source in rest[:count]]
        rest = rest[count:]
        with subprocess.Popen(end(host, "f", order.flags, paths), stdout=subprocess.PIPE) as source:
            sink = subprocess.run(
                end(order.target.host, "t", flags, [order.target.path]), stdin=source.stdout, check=False
            )
        failed |= source.returncode or sink.returncode
    return 1 if failed else 0


def _complain(path: object, error: OSError | str) -> None:
    print(f"scp: {path}: {error if isinstance(error, str) else error.strerror}", file=sys.stderr)


def give(paths: Sequence[str], recursive: bool, out: BinaryIO) -> int:
    """Write the files as a tar stream. Unreadable files are reported and skipped."""
    unread: list[OSError] = []
    with tarfile.open(fileobj=out, mode="w|", dereference=True) as stream:
        for path in paths:
            path = os.path.expanduser(path)
            for name in (sorted(glob.glob(path)) if not os.path.lexists(path) else []) or [path]:
                try:
                    if os.path.isdir(name) and not recursive:
                        raise OSError(errno.EINVAL, "not a regular file")
                    first = os.path.basename(name.rstrip("/")) or "."
                    _add(stream, name, first)
                    for folder, folders, files in (
                        os.walk(name, followlinks=True, onerror=unread.append) if os.path.isdir(name) else ()
                    ):
                        for each in [*folders, *files]:
                            file = os.path.join(folder, each)
                            _add(stream, file, os.path.join(first, os.path.relpath(file, name)))
                except OSError as error:
                    unread.append(error)
                    unread[-1].filename = error.filename or name
    for each_error in unread:
        _complain(each_error.filename, each_error)
    return 1 if unread else 0


def _add(stream: tarfile.TarFile, file: str, name: str) -> None:
    if not stat.S_ISREG(os.stat(file).st_mode):
        if os.path.isdir(file):
            stream.add(file, name, recursive=False)
        return  # Skip devices, sockets and pipes.
    with open(file, "rb") as content:
        information = stream.gettarinfo(name, name, content)
        # hard links too are copied
        information.type = tarfile.REGTYPE
        information.linkname = ""
        information.size = os.fstat(content.fileno()).st_size
        stream.addfile(information, content)


def take(target: str, must_be_folder: bool, preserve: bool, stream: BinaryIO) -> int:
    """Unpack a tar stream into `target` if that is a directory, or else under that name."""
    target = os.path.expanduser(target)
    if must_be_folder:
        with contextlib.suppress(OSError):  # Since OpenSSH 9, scp creates the directory for several files.
            os.mkdir(target)
    into = os.path.isdir(target)
    if must_be_folder and not into:
        _complain(target, "Not a directory" if os.path.exists(target) else "No such file or directory")
        return 1
    code = 0
    folders = list[tuple[str, float]]()
    try:
        with tarfile.open(fileobj=stream, mode="r|") as members:
            for member in members:
                first, _, below = member.name.partition("/")
                if ".." in (first, *below.split("/")):
                    raise tarfile.TarError(f"unexpected file name: {member.name}")
                path = os.path.join(target, *([first] if into else []), *([below] if below else []))
                try:
                    _put(members, member, path, preserve)
                except OSError as error:
                    _complain(path, error)
                    code = 1
                if member.isdir():
                    folders.append((path, member.mtime))
    except tarfile.ReadError:  # The other end has already reported the error.
        return 1
    except tarfile.TarError as error:
        _complain("protocol error", str(error))
        return 1
    for path, time in reversed(folders) if preserve else []:
        os.utime(path, (time, time))
    return code


def _put(members: tarfile.TarFile, member: tarfile.TarInfo, path: str, preserve: bool) -> None:
    if member.isdir():
        os.makedirs(path, exist_ok=True)
    else:
        content = members.extractfile(member)
        assert content is not None
        with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, member.mode & 0o777), "wb") as file:
            shutil.copyfileobj(content, file)
    if preserve:
        os.chmod(path, member.mode & 0o7777)
        os.utime(path, (member.mtime, member.mtime))


def main(argv: Sequence[str] | None = None) -> int:
    """Run scp, and return its exit code."""
    try:
        order = parse(sys.argv[1:] if argv is None else argv)
        if order.mode == "f":
            return give([source.path for source in order.sources], "r" in order.letters, sys.stdout.buffer)
        if order.mode == "t":
            return take(order.target.path, "d" in order.letters, "p" in order.letters, sys.stdin.buffer)
        return copy(order)
    except ssh.UsageError as error:
        print("\n".join(filter(None, [str(error), USAGE])), file=sys.stderr)
        return 1
    except (BrokenPipeError, KeyboardInterrupt):
        os.dup2(os.open(os.devnull, os.O_WRONLY), 1)  # The other end has already reported the error.
        return 1


if __name__ == "__main__":
    sys.exit(main())
