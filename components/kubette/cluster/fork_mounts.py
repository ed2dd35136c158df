"""Gives a fork its own copy of the files that the original's machines may write through a mount.

A read-only mount stays shared, unless it lies in a directory that is copied. So does whatever holds no files, such as a
socket, a character device or /sys.
"""

import dataclasses
import os
import shutil
import stat
from collections.abc import Iterator, Mapping
from pathlib import Path

from kubette.cluster.errors import CommandError
from kubette.machines import attachments, layout, os_errors, spec

Copies = Mapping[Path, Path]  # The keys are real paths on the host, and none lies inside another.

ADVICE = "a fork gets a copy of each writable mount, so mount it with :ro, or mount less"
_BLOCK_BYTES = 512


def choose(original: spec.Cluster, fork_dir: layout.Layout) -> Copies:
    """Return where each writable file or directory is to be copied. Raises CommandError for one that cannot be."""
    writable = {Path(os.path.realpath(mount.host_path)) for mount in original.all_mounts if not mount.read_only}
    sources = {path for path in writable if _holds_files(path, fork_dir)}
    outermost = sorted(path for path in sources if sources.isdisjoint(path.parents))
    # The number keeps equal names apart, and the name tells the user which copy it is.
    return {path: fork_dir.forked_mounts / str(number) / path.name for number, path in enumerate(outermost)}


def _holds_files(path: Path, fork_dir: layout.Layout) -> bool:
    mode = path.stat().st_mode
    if stat.S_ISBLK(mode):  # It is writable even through a read-only mount.
        raise CommandError(f"cannot fork a cluster that mounts the disk {path}, because the fork would write to it")
    if fork_dir.root.resolve().is_relative_to(path):
        raise CommandError(f"cannot copy {path}, because it holds the fork itself; {ADVICE}")
    is_of_kernel = shutil.disk_usage(path).total == 0
    return (stat.S_ISDIR(mode) or stat.S_ISREG(mode)) and not is_of_kernel


def check_room(copies: Copies, fork_dir: layout.Layout) -> None:
    """Raise CommandError if the copies would fill the disk. Counting ends there, however large a mount is."""
    disk = shutil.disk_usage(fork_dir.root)
    room = disk.free - os_errors.FREE_BYTES_MIN
    for source in copies:
        for size in _sizes(source):
            room -= size
            if disk.total and room < 0:  # A disk without a fixed size reports a total of zero.
                free = f"{disk.free >> 20} MB that are free in {fork_dir.root.parent}"
                raise CommandError(f"{source} does not fit into the {free}; {ADVICE}")


def _sizes(source: Path) -> Iterator[int]:
    yield source.stat().st_blocks * _BLOCK_BYTES
    for directory, _, names in os.walk(source):
        for name in names:
            try:
                yield os.lstat(os.path.join(directory, name)).st_blocks * _BLOCK_BYTES
            except FileNotFoundError:  # The original is running.
                continue


def redirected(cluster: spec.Cluster, copies: Copies) -> spec.Cluster:
    """Return the cluster with mounts that show the copies."""

    def redirect(mount: attachments.Mount) -> attachments.Mount:
        path = Path(os.path.realpath(mount.host_path))
        for source, copy in copies.items():
            # The copy of a directory has no sockets.
            if path.is_relative_to(source) and (path.is_dir() or path.is_file()):
                return dataclasses.replace(mount, host_path=str(copy / path.relative_to(source)))
        return mount

    machines = [dataclasses.replace(each, mounts=tuple(map(redirect, each.mounts))) for each in cluster.machines]
    return dataclasses.replace(cluster, mounts=tuple(map(redirect, cluster.mounts)), machines=tuple(machines))
