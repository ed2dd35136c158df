"""Saves the data of all volumes as it was at one instant, in one archive for each holder.

The data is copied while the pods run. Their machines then pause while the copy catches up, and the copy is packed
afterwards. It is made on the cluster's own disk, because the export's disk may be slow, or unable to keep owners.
"""

import contextlib
import os
import stat
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.cluster.errors import CommandError
from kubette.cluster.progress import Progress
from kubette.machines import client
from kubette.machines.host.tree_copy import TreeCopy
from kubette.machines.isolation import standstill
from kubette.oci import layers
from kubette.stdx import tar
from kubette.tools.export import tar_stream, transfer, volumes
from kubette.tools.export.facts import Facts


@dataclass(frozen=True, slots=True)
class _Directory:
    """A directory to carry. `path` is what the nodes call it, `source` is where the host sees it."""

    holder: str
    path: str
    source: Path
    copy: Path


def save(facts: Facts, control: client.Control, work: Path, export: Path, progress: Progress) -> dict[str, list[str]]:
    """Write the archives, and return the holders of each volume that they have. `work` is for the copy.

    The caller must be root in the cluster's user namespace.
    """
    pids = control.init_pids() | control.init_pids("paused")
    holders = {}
    sources: dict[str, dict[str, Path]] = {}
    for volume in facts.all(resources.PERSISTENTVOLUMES):
        if found := _locate(facts, volume, pids):
            holders[meta.name(volume)] = list(found)
        for holder, source in found.items():
            sources.setdefault(holder, {})[volumes.directory_of(volume)] = source
    directories: list[_Directory] = []
    for holder, by_path in sources.items():
        for path in volumes.outermost(list(by_path)):
            directories.append(_Directory(holder, path, by_path[path], work / str(len(directories))))
    if directories:
        _copy(directories, control, work, export, progress)
        _pack(directories, export, progress)
    return holders


def _locate(facts: Facts, volume: k8s.PersistentVolume, pids: Mapping[str, int]) -> dict[str, Path]:
    """Return the volume's directories by their holders. Without a node affinity, each node may have its own."""
    path = volumes.directory_of(volume)
    found = {}
    for machine in volumes.machines_for(facts, volume) if path else ():
        if machine not in pids:
            raise CommandError(
                f'machine "{machine}" is not running, and may hold the volume {volumes.describe(volume)}; '
                f"kubette machine start {machine} starts it"
            )
        # The machine's own view includes the directories that are mounted into it.
        source = Path(layers.inside(f"/proc/{pids[machine]}/root", path))
        if source.is_dir():
            found[machine] = source
    sources = list(found.values())
    is_shared = len(sources) > 1 and all(source.samefile(sources[0]) for source in sources)
    return {volumes.SHARED: sources[0]} if is_shared else found


def _copy(
    directories: Sequence[_Directory], control: client.Control, work: Path, export: Path, progress: Progress
) -> None:
    with progress.phase("Copying the volumes"):
        work.mkdir(mode=0o700, parents=True)
        size = sum(_bytes_used(directory.source) for directory in directories)
        transfer.check_room(work, size)
        transfer.check_room(export, size)
        copying = transfer.Transfer(progress, work, size)
        trees = [TreeCopy(directory.source, directory.copy, copying.count) for directory in directories]
        for tree in trees:
            tree.draft()
    holders = {directory.holder for directory in directories}
    machines = None if volumes.SHARED in holders else holders
    copying.hide()
    title = "Pausing their machines, and copying the last changes"
    with progress.phase(title), standstill.of_cluster(control, machines) as mapped:
        for tree in trees:
            tree.finish(mapped)


def _bytes_used(root: Path) -> int:
    """Estimate the size of a tree that may be changing."""
    size = 0
    for parent, _, names in os.walk(root):
        for name in names:
            with contextlib.suppress(OSError):
                found = os.lstat(os.path.join(parent, name))
                size += found.st_blocks * 512 // max(found.st_nlink, 1)
    return size


def _pack(directories: Sequence[_Directory], export: Path, progress: Progress) -> None:
    with progress.phase("Packing the volumes"):
        size = sum(_bytes_used(directory.copy) for directory in directories)
        packing = transfer.Transfer(progress, export, size)
        for holder in {directory.holder for directory in directories}:
            held = [directory for directory in directories if directory.holder == holder]
            with transfer.new_archive(export / volumes.archive_of(holder)) as file:
                packing.write(file, _consume(held))


def _consume(directories: Sequence[_Directory]) -> Iterator[bytes]:
    """Yield the archive of the copies. Each file is deleted once it is packed, so the data is not on the disk twice."""
    packer = tar_stream.Packer(keeps_holes=True)
    for directory in directories:
        for path in tar_stream.walk(str(directory.copy)):
            file = f"{directory.copy}{path}"
            yield from packer.entry(file, directory.path.lstrip("/") + path)
            if stat.S_ISREG(os.lstat(file).st_mode):
                os.unlink(file)
    yield tar.END
