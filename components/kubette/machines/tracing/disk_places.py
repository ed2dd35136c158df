"""Pure: decides whether a file that some process sees lies on the bad part of a machine's disk.

One file has many paths: a claim's directory is mounted in the pod's directory, and from there in a container. So we
compare *places*, which are paths within a file system. What is written to an overlay also has the place of its upper
directory.
"""

import posixpath
import re
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from kubette.kernel import mount_entries

LOGS = "/var/log"  # It is spared unless it is named, because one wants to read what the fault did.
_IN_MEMORY = {
    "autofs", "binfmt_misc", "bpf", "cgroup", "cgroup2", "configfs", "debugfs", "devpts", "devtmpfs", "efivarfs",
    "fusectl", "hugetlbfs", "mqueue", "nsfs", "proc", "pstore", "ramfs", "securityfs", "selinuxfs", "sysfs", "tmpfs",
    "tracefs",
}  # fmt: skip
_REMOTE = {"fuse", "fuseblk", "nfs", "nfs4", "cifs", "ceph"}
# A machine's own overlays are mounted here. Each keeps its changes at the same path of the machine's disk.
_OWN_OVERLAYS = ("/usr", "/var/lib/dpkg")


class Place(NamedTuple):
    device: str
    path: str

    def contains(self, other: "Place") -> bool:
        return self.device == other.device and is_below(other.path, self.path)


class Mount(NamedTuple):
    """Shows the directory `root` of a device at `point`. `upper` is where an overlay writes."""

    number: int
    device: str
    root: str
    point: str
    kind: str
    upper: str

    def place_of(self, path: str) -> Place:
        below = path.removeprefix(self.point).strip("/")
        return Place(self.device, posixpath.join(self.root, below) if below else self.root)


def parse_mounts(mountinfo: str) -> list[Mount]:
    mounts = []
    for entry in mount_entries.parse(mountinfo):
        options = dict(option.partition("=")[::2] for option in entry.file_system_options)
        # The overlay has an escape of its own, which some kernels show.
        upper = re.sub(r"\\(.)", r"\1", options.get("upperdir", ""))
        mounts.append(Mount(entry.number, entry.device, entry.root, entry.point, entry.kind.partition(".")[0], upper))
    return mounts


def mount_at(mounts: Iterable[Mount], path: str) -> Mount | None:
    """Return the mount that shows a path without links. A later mount covers the earlier ones."""
    found = None
    for mount in mounts:
        if is_below(path, mount.point) and (found is None or len(mount.point) >= len(found.point)):
            found = mount
    return found


def is_below(path: str, folder: str) -> bool:
    return f"{path}/".startswith(folder.rstrip("/") + "/")


class Area:
    """The places that a fault on `folder` covers. `mounts` are the machine's own."""

    def __init__(self, mounts: Sequence[Mount], folder: str) -> None:
        self._mounts = mounts
        root = mount_at(mounts, "/")
        self._root_device = root.device if root else ""
        self._root = root.root.rstrip("/") if root else ""
        self._own_overlays = {mount.device: mount.point for mount in reversed(mounts) if _is_own_overlay(mount)}
        self._covered = self._places_from(folder)
        self._spared = [] if is_below(folder, LOGS) else self._places_from(LOGS)

    def is_remote(self, mount: Mount) -> bool:
        """Return whether a server holds the files. It may be a traced process, so the tracer must not wait for it."""
        return mount.kind in _REMOTE and mount.device != self._root_device

    def is_disk(self, mount: Mount) -> bool:
        # A machine's root is its disk, even if the host keeps it in memory.
        return mount.device == self._root_device or not (mount.kind in _IN_MEMORY or mount.kind in _REMOTE)

    def covers(self, mount: Mount, path: str) -> bool:
        """Judge a path of any process of the machine, which leads into this mount."""
        places = [mount.place_of(path)]
        if upper := mount.upper and mount_at(self._mounts, mount.upper):
            places.append(upper.place_of(mount.upper + places[0].path))
        return _contain_any(self._covered, places) and not _contain_any(self._spared, places)

    def own_path(self, mount: Mount, path: str) -> str:
        """Return where a process's file is stored below the machine's directory on the host.

        Return an empty string for any other file, such as one that is mounted from the host or a container's own.
        """
        place = mount.place_of(path)
        if place.device in self._own_overlays:
            return self._own_overlays[place.device] + place.path.rstrip("/")
        if place.device == self._root_device and is_below(place.path, self._root):
            return place.path.removeprefix(self._root) or "/"
        return ""

    def _places_from(self, folder: str) -> list[Place]:
        """Return the place of a directory, and those of the disks that are mounted below it."""
        places = []
        own = mount_at(self._mounts, folder)
        for mount in self._mounts:
            if not self.is_disk(mount):
                continue
            if mount is own:
                places.append(mount.place_of(folder))
            elif is_below(mount.point, folder):
                places.append(Place(mount.device, mount.root))
        return places


def _is_own_overlay(mount: Mount) -> bool:
    return bool(mount.upper) and mount.root == "/" and any(is_below(mount.point, each) for each in _OWN_OVERLAYS)


def _contain_any(folders: Iterable[Place], places: Sequence[Place]) -> bool:
    return any(folder.contains(place) for folder in folders for place in places)
