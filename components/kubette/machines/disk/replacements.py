"""The foreign programs of a cluster, on the host.

The cluster keeps its own copy of each, named by its checksum, so it does not depend on the file that it came from.
Each machine has a directory of links to those copies, which it sees as `replacement.DIRECTORY`. These directories are
written again from `cluster.json` at each start.
"""

import contextlib
import dataclasses
import hashlib
import json
import os
import shutil
from pathlib import Path

from kubette.component_base.installation import copy_marker, foreign_program, replacement
from kubette.component_base.installation.foreign_program import ForeignProgram
from kubette.machines import layout, spec
from kubette.stdx import files, system_errors


def checksum(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def keep(cluster_dir: layout.Layout, program: ForeignProgram) -> None:
    """Copy a program from its source into the cluster, unless it is there. Raises SpecError."""
    copy = cluster_dir.foreign_programs / program.sha256
    if copy.exists():
        return
    partial = copy.with_suffix(".partial")
    try:
        copy.parent.mkdir(exist_ok=True)
        shutil.copyfile(program.source, partial)
        if checksum(partial) != program.sha256:
            raise spec.SpecError(f"cannot copy {program.source} into the cluster: the file has changed")
        partial.chmod(0o755)
        with partial.open("rb") as file:
            os.fsync(file.fileno())
        partial.rename(copy)
        files.fsync_directory(copy.parent)
    except OSError as error:
        cause = system_errors.cause(error)
        raise spec.SpecError(f"cannot copy {program.source} into the cluster: {cause}") from None
    finally:
        partial.unlink(missing_ok=True)


def share(source: layout.Layout, target: layout.Layout, cluster: spec.Cluster) -> None:
    """Give a fork the programs of its original."""
    for sha256 in _needed(cluster):
        target.foreign_programs.mkdir(exist_ok=True)
        _link(source.foreign_programs / sha256, target.foreign_programs / sha256)


def prune(cluster_dir: layout.Layout, cluster: spec.Cluster) -> None:
    """Remove the copies that the cluster no longer refers to."""
    for copy in cluster_dir.foreign_programs.glob("*"):
        if copy.name not in _needed(cluster):
            copy.unlink()


def install(cluster_dir: layout.Layout, cluster: spec.Cluster, machine: str) -> None:
    """Make a machine run the programs that `cluster` names. Raises SpecError."""
    for component in foreign_program.COMPONENTS:
        select(cluster_dir, machine, component, cluster.foreign_programs.get(component))
    if cluster.is_copy:
        cluster_dir.replacements(machine).mkdir(parents=True, exist_ok=True)
        files.write_atomic(cluster_dir.replacements(machine) / copy_marker.NAME, cluster.name)


def select(cluster_dir: layout.Layout, machine: str, component: str, program: ForeignProgram | None) -> None:
    """Choose the program for a component's next start on a machine. None stands for ours."""
    directory = cluster_dir.replacements(machine)
    description = replacement.description_file(directory, component)
    if program is None:
        description.unlink(missing_ok=True)
        (directory / component).unlink(missing_ok=True)
        return
    keep(cluster_dir, program)
    directory.mkdir(parents=True, exist_ok=True)
    _link(cluster_dir.foreign_programs / program.sha256, directory / component)
    files.write_atomic(description, json.dumps(dataclasses.asdict(program)), durable=True)


def selected(cluster_dir: layout.Layout, machine: str, component: str) -> ForeignProgram | None:
    """Return the program that a machine starts for a component. None stands for ours."""
    return replacement.find(component, cluster_dir.replacements(machine))


def outdated(cluster: spec.Cluster) -> list[str]:
    """Return the components whose upstream program has been rebuilt since the cluster copied it."""
    found = []
    for component, program in cluster.upstream_programs.items():
        with contextlib.suppress(OSError):  # The cluster does not need the original.
            if checksum(Path(program.source)) != program.sha256:
                found.append(component)
    return found


def _needed(cluster: spec.Cluster) -> set[str]:
    return {program.sha256 for program in (*cluster.upstream_programs.values(), *cluster.swapped.values())}


def _link(source: Path, target: Path) -> None:
    """Replace `target` atomically. A process that runs the old file keeps it."""
    staged = target.with_name(f".{target.name}")
    staged.unlink(missing_ok=True)
    try:
        staged.hardlink_to(source)
    except OSError:  # Not every file system has hard links.
        shutil.copy(source, staged)
    staged.rename(target)
    staged.unlink(missing_ok=True)  # Renaming does nothing if both names already are the same file.
