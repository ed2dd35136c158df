"""A machine's /usr, /bin and /lib: read-only views of the host's, with our programs and unit files laid over them.

Hosts differ here. /usr/sbin may be a link or missing, and a host without systemd has no directory for unit files.
"""

import contextlib
import os
import shutil
from pathlib import Path

from kubette.component_base.installation import interpreter
from kubette.kernel import syscalls
from kubette.machines.isolation import namespaces
from kubette.stdx import host_paths

UNITS = "usr/lib/systemd/system"
RUNTIME_UNITS = "run/systemd/system"
LOCAL_PROGRAMS = "usr/local/bin"
PROGRAM_DIRECTORIES = ("usr/bin", "usr/sbin")


def assemble(root: Path, layer: Path) -> None:
    """Mount the system directories below `root`. `layer` is the tree that `programs.write_layer` has made."""
    # The machine's own /usr/local/bin is about to disappear below the host's /usr.
    own_programs = os.open(root / LOCAL_PROGRAMS, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    _show_host_directories(root)
    for directory in (LOCAL_PROGRAMS, UNITS):
        _add_mount_point(root, layer, directory)
    _lay_programs(root, layer, Path(f"/proc/self/fd/{own_programs}"))
    os.close(own_programs)


def lay_units(root: Path, layer: Path) -> None:
    """Put our unit files in the place of the host's. Call it when the machine's /run is mounted."""
    if (root / UNITS).is_dir():
        namespaces.bind(layer / UNITS, root / UNITS, read_only=True)
    else:
        shutil.copytree(layer / UNITS, root / RUNTIME_UNITS)


def _show_host_directories(root: Path) -> None:
    for name in host_paths.SYSTEM_DIRECTORIES:
        source = Path("/", name)
        target = root / name
        if source.is_symlink():
            if not target.is_symlink():
                target.symlink_to(os.readlink(source))
        elif source.is_dir():
            target.mkdir(exist_ok=True)
            namespaces.bind(source, target, read_only=True)


def _add_mount_point(root: Path, layer: Path, directory: str) -> None:
    """If the host lacks `directory`, lay our tree over the nearest directory that it has."""
    if (root / directory).is_dir():
        return
    nearest = next(parent for parent in Path(directory).parents if (root / parent).is_dir())
    # A kernel may refuse the overlay. The callers then do without the directory.
    with contextlib.suppress(OSError):
        _mount_overlay(root / nearest, layer / nearest, "/" / nearest)


def _mount_overlay(target: Path, upper: Path, lower: Path) -> None:
    # A colon or a comma in a path is part of the overlay's own syntax.
    quoted = [str(path).replace("\\", "\\\\").replace(":", "\\:").replace(",", "\\,") for path in (upper, lower)]
    namespaces.mount("overlay", target, "overlay", syscalls.MS_RDONLY, f"lowerdir={':'.join(quoted)}")


def _lay_programs(root: Path, layer: Path, own_programs: Path) -> None:
    """Lay our programs over /usr/bin and /usr/sbin, and show the machine's own /usr/local/bin."""
    directories = [directory for directory in PROGRAM_DIRECTORIES if (layer / directory).is_dir()]
    try:
        for directory in directories:
            _mount_overlay(root / directory, layer / directory, Path("/", directory))
    except OSError:
        for directory in directories:
            _copy_programs(layer / directory, own_programs)
            _cover_host_programs(layer / directory, root / directory)
    _copy_programs(layer / LOCAL_PROGRAMS, own_programs)
    if not (root / LOCAL_PROGRAMS).is_dir():
        return
    if any(hop.is_relative_to(f"/{LOCAL_PROGRAMS}") for hop in interpreter.python_hops()):
        # The interpreter itself is there, as in the official Python images. It has to stay in sight.
        with contextlib.suppress(OSError):
            _mount_overlay(root / LOCAL_PROGRAMS, own_programs, Path("/", LOCAL_PROGRAMS))
    else:
        namespaces.bind(own_programs, root / LOCAL_PROGRAMS)


def _copy_programs(source: Path, own_programs: Path) -> None:
    """Copy programs into the machine's /usr/local/bin. What the user has put there stays."""
    for program in source.iterdir():
        copy = own_programs / program.name
        if not os.path.lexists(copy) or _is_older_program(copy):
            copy.unlink(missing_ok=True)
            shutil.copy2(program, copy, follow_symlinks=False)


def _cover_host_programs(source: Path, target: Path) -> None:
    """Mount our programs over the host's of the same name, because unit files start them from /usr/bin."""
    for program in source.iterdir():
        of_host = target / program.name
        if of_host.is_file() and not of_host.is_symlink():
            namespaces.bind(program, of_host, read_only=True)


def _is_older_program(path: Path) -> bool:
    """Return whether an earlier boot put it there, for a Python or a directory that may be gone."""
    if path.is_symlink():
        return True
    with path.open("rb") as file:
        head = file.read(4096)
    return head.startswith(b"#!") and b"kubette" in head
