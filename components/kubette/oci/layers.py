"""Unpacked layers, and the tree that a stack of them makes, read without mounting it.

A layer is a directory with `fs`, its files in the form that overlayfs wants, and `layer.json`. Paths inside a tree
begin with a slash; its root is "".
"""

import errno
import json
import os
import stat
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

SYMLINKS_MAX = 40  # the kernel's own limit
TABLE_BYTES_MAX = 4 << 20


@dataclass(slots=True)
class Description:
    """Holds the metadata of a layer that its files do not show."""

    whiteouts: list[str] = field(default_factory=list)  # what it removes from the layers below
    opaque: list[str] = field(default_factory=list)  # directories that it empties
    implied: list[str] = field(default_factory=list)  # directories of which its archive had only the content
    unmarked: str = ""  # why whiteouts and opaque directories could not be marked for overlayfs
    notes: list[str] = field(default_factory=list)  # what was left out or changed, and why
    bytes: int = 0
    inodes: int = 0


def describe(layer: str) -> Description:
    with open(f"{layer}/layer.json") as file:
        return Description(**json.load(file))


def resolve(path: str, link_at: Callable[[str], str | None]) -> str:
    """Resolve the symlinks in `path` as a process in the tree would, never leaving it (upstream's SecureJoin)."""
    parts = path.split("/")
    done = ""
    links = 0
    while parts:
        part = parts.pop(0)
        if part in ("", "."):
            continue
        if part == "..":
            done = done.rpartition("/")[0]
            continue
        target = link_at(f"{done}/{part}")
        if target is None:
            done = f"{done}/{part}"
            continue
        links += 1
        if links > SYMLINKS_MAX:
            raise OSError(errno.ELOOP, f"too many levels of symbolic links in {path}")
        parts = target.split("/") + parts
        if target.startswith("/"):
            done = ""
    return done


def inside(root: str, path: str) -> str:
    """Resolve `path` under the directory `root`, and return the full path."""
    return root + resolve(path, lambda here: os.readlink(root + here) if os.path.islink(root + here) else None)


class Stack:
    """The layers of an image that can be seen. `layers` has the tree and the description of each, the top one first."""

    def __init__(self, lowest_first: Sequence[str]) -> None:
        self.layers: list[tuple[str, Description]] = []
        # overlayfs refuses a repeated layer, so keep only its upper copy, which covers the lower one. overlayfs also
        # ignores an opaque root, so stop at one.
        for layer in dict.fromkeys(reversed(lowest_first)):
            self.layers.append((f"{layer}/fs", describe(layer)))
            if "" in self.layers[-1][1].opaque:
                break

    def _having(self, path: str) -> list[tuple[str, Description]]:
        """Return the layers that supply a resolved path. A file has one, and a directory may have many."""
        if not path:
            return self.layers
        found: list[tuple[str, Description]] = []
        parent = path.rpartition("/")[0]
        for tree, description in self._having(parent):
            if path in description.whiteouts or os.path.islink(tree + parent):
                break
            if not os.path.lexists(tree + path):
                continue
            if not stat.S_ISDIR(os.lstat(tree + path).st_mode):
                return found or [(tree, description)]
            found.append((tree, description))
            if path in description.opaque:
                break
        return found

    def _link_at(self, path: str) -> str | None:
        return next((os.readlink(tree + path) for tree, _ in self._having(path) if os.path.islink(tree + path)), None)

    def mode(self, path: str) -> int | None:
        """Return the file type and permissions of `path`, following symlinks, or None if it does not exist."""
        path = resolve(path, self._link_at)
        for tree, _ in self._having(path):
            return os.lstat(tree + path).st_mode
        return None

    def text(self, path: str) -> str:
        """Return the content of a small file, or an empty string if it does not exist."""
        path = resolve(path, self._link_at)
        for tree, _ in self._having(path):
            if os.path.isfile(tree + path):
                with open(tree + path, errors="replace") as file:
                    return file.read(TABLE_BYTES_MAX)
        return ""

    def covered_directories(self) -> dict[str, list[int]]:
        """Return the mode, owner and group of the directories that an upper layer only implies. That layer covers them
        with plain directories, but /tmp must keep its permissions.
        """
        covered = {}
        for path in sorted({path for _, description in self.layers[:-1] for path in description.implied}):
            having = self._having(path)
            meant = next((tree for tree, description in having if path not in description.implied), None)
            if meant is not None and _rights(meant + path) != _rights(having[0][0] + path):
                covered[path] = _rights(meant + path)
        return covered


def _rights(path: str) -> list[int]:
    status = os.lstat(path)
    return [stat.S_IMODE(status.st_mode), status.st_uid, status.st_gid]
