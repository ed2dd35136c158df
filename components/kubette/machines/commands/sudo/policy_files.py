"""Reads /etc/sudoers with the files that it includes."""

import re
import stat
from collections.abc import Iterator
from pathlib import Path

from kubette.machines.commands.sudo import sudoers
from kubette.stdx import input_files, saved_text

SUDOERS = Path("/etc/sudoers")
_DEPTH_MAX = 8


def load(path: Path = SUDOERS, checks_owner: bool = True) -> sudoers.Policy:
    """Load the policy. A file that cannot be read or trusted is listed among its mistakes."""
    mistakes: list[str] = []
    policy = sudoers.parse(list(_lines(path, mistakes, 0, checks_owner)))
    policy.mistakes += mistakes
    return policy


def _lines(path: Path, mistakes: list[str], depth: int, checks_owner: bool) -> Iterator[sudoers.Line]:
    try:
        text = _read(path, depth, checks_owner)
    except (OSError, ValueError) as error:
        cause = f"unable to open {path}: {error.strerror}" if isinstance(error, OSError) else error
        mistakes.append(f"sudo: {cause}")
        return
    for line in re.finditer(r"(?:\\\n|.)+", text):
        if include := re.fullmatch(r"\s*[@#]include(dir)?\s+(\S+)\s*", line[0]):
            named = path.parent / include[2]
            for included in _files_in(named) if include[1] else [named]:
                yield from _lines(included, mistakes, depth + 1, checks_owner)
        else:
            number = text.count("\n", 0, line.start()) + 1
            yield sudoers.Line(f"{path}:{number}", line[0].replace("\\\n", " "))


def _files_in(directory: Path) -> list[Path]:
    """List a directory's policy files. Like sudo, skip the backups of editors and package managers."""
    return sorted(path for path in directory.glob("*[!~]") if "." not in path.name)


def _read(path: Path, depth: int, checks_owner: bool) -> str:
    status = path.stat()
    if depth > _DEPTH_MAX:
        raise ValueError(f"{path}: too many levels of includes")
    if checks_owner and status.st_uid != 0:
        raise ValueError(f"{path} is owned by uid {status.st_uid}, should be 0")
    if checks_owner and status.st_mode & stat.S_IWOTH:
        raise ValueError(f"{path} is world writable")
    return saved_text.decode_leniently(input_files.read(path))
