"""Mounts a machine's /usr, /bin and /lib, which show the host's files and never change them.

/usr is an overlay. From the top, its layers are the machine's own directory `usr`, our programs and unit files, a mask
(`usr_layers`) and the host's /usr. There are two fallbacks:

- The kernel refuses an ordinary user an overlay of a directory that has mounts below it, as /usr/lib has under WSL.
  The other main directories then get an overlay each.
- An old kernel refuses an ordinary user every overlay, and some file systems cannot hold an upper layer. /usr is then
  read-only, apart from a few directories in /usr/local.

Hosts differ here. /usr/sbin may be a link or missing, and a host without systemd has no directory for unit files.
"""

import contextlib
import os
import shutil
from pathlib import Path

from kubette.kernel import syscalls
from kubette.machines.disk import overlays, usr_layers
from kubette.machines.disk.usr_layers import LOCAL_PROGRAMS
from kubette.machines.isolation import namespaces
from kubette.stdx import host_paths

UNITS = "usr/lib/systemd/system"
RUNTIME_UNITS = "run/systemd/system"
PROGRAM_DIRECTORIES = ("usr/bin", "usr/sbin")
NOTICE = "run/motd.dynamic"
_PARTS = (*PROGRAM_DIRECTORIES, "usr/local", "usr/share", "usr/libexec", "usr/lib", "usr/lib/systemd")


def assemble(root: Path, layer: Path) -> None:
    """Mount the system directories below `root`, whose /run is mounted. `layer` is the cluster's shared tree."""
    # The machine's own /usr is about to be covered.
    descriptor = os.open(root / "usr", os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    own_usr = Path(f"/proc/self/fd/{descriptor}")
    if any((layer / LOCAL_PROGRAMS).iterdir()):
        with contextlib.suppress(OSError):  # The user has removed the directory.
            _copy_programs(layer / LOCAL_PROGRAMS, _own_directory(own_usr, LOCAL_PROGRAMS))
    _show_host_directories(root)
    _show_layer(root, "programs", layer / "usr")
    if not _maybe_make_writable(root, layer, own_usr, "usr"):
        namespaces.bind("/usr", root / "usr", read_only=True)
    elif overlays.is_on_overlay(Path("/usr")):
        _show_layers_to_runtime(root, layer, own_usr)
    parts = [part for part in _PARTS if (root / part).is_dir() and not (root / part).is_symlink()]
    for part in parts:
        if not _is_writable(root / part):
            _maybe_make_writable(root, layer, own_usr, part)
    if read_only := [part for part in ("usr", *parts) if not _is_writable(root / part)]:
        _lay_read_only(root, layer, own_usr)
        (root / NOTICE).write_text(_notice(read_only))
    os.close(descriptor)


def _show_host_directories(root: Path) -> None:
    for name in host_paths.SYSTEM_DIRECTORIES:
        source = Path("/", name)
        target = root / name
        if name == "usr":
            continue
        if source.is_symlink():
            with contextlib.suppress(OSError):
                target.rmdir()  # The host may have merged this directory into /usr since the last boot.
            if not os.path.lexists(target):
                target.symlink_to(os.readlink(source))
        elif source.is_dir():
            target.mkdir(exist_ok=True)
            namespaces.bind(source, target, read_only=True)


def _is_writable(directory: Path) -> bool:
    return directory.is_dir() and not os.statvfs(directory).f_flag & os.ST_RDONLY


def _own_directory(own_usr: Path, directory: str) -> Path:
    """Return a directory of the machine's own /usr, and create it if needed. A link could lead to the host's files."""
    path = own_usr
    for name in Path(directory).parts[1:]:
        path /= name
        if path.is_symlink():
            raise NotADirectoryError(f"cannot use /{directory}: the path has a symbolic link")
        path.mkdir(exist_ok=True)
    return path


def _maybe_make_writable(root: Path, layer: Path, own_usr: Path, directory: str) -> bool:
    lowers = [top / directory for top in (layer, layer / usr_layers.MASK, Path("/")) if (top / directory).is_dir()]
    try:
        overlays.mount_writable(root, directory, _own_directory(own_usr, directory), lowers)
    except OSError:
        return False
    # An overlay does not show what is mounted below its layers.
    skipped = [Path(hidden) for hidden in usr_layers.hidden_directories()]
    for point in sorted(syscalls.submounts(f"/{directory}")):
        path = Path(point).relative_to("/")
        if any(map(path.is_relative_to, skipped)) or (layer / path).is_file():
            continue
        skipped.append(path)
        with contextlib.suppress(OSError):  # The user has removed the mount point.
            namespaces.bind(point, root / path, read_only=True)
    return True


def _show_layers_to_runtime(root: Path, layer: Path, own_usr: Path) -> None:
    """Expose the layers of /usr, so that the runtime can build a container's /usr from them.

    Overlays stack only two deep, and ours may already be the second.
    """
    _show_layer(root, "own", own_usr)
    _show_layer(root, "mask", layer / usr_layers.MASK / "usr")
    _show_layer(root, "host", Path("/usr"))
    lowers = [f"{host_paths.USR_LAYERS}/{name}" for name in ("own", "programs", "mask", "host")]
    (root / host_paths.USR_LOWERDIR.lstrip("/")).write_text(":".join(lowers))


def _show_layer(root: Path, name: str, source: Path) -> None:
    target = root / host_paths.USR_LAYERS.lstrip("/") / name
    target.mkdir(parents=True)
    namespaces.mount(source, target, flags=syscalls.MS_BIND)
    namespaces.make_read_only(target)


def _notice(read_only: list[str]) -> str:
    """Return what a login says about a fallback."""
    if "usr/share" in read_only and "usr/bin" in read_only:
        return (
            "/usr is read-only on this machine, because the kernel refused a writable overlay. That needs Linux 5.11,\n"
            "and KUBETTE_HOME on a local file system that is not an overlay itself.\n"
        )
    names = ", ".join(f"/{name}" for name in read_only)
    return f"The host has mounts below these directories, so they are read-only on this machine: {names}\n"


def lay_units(root: Path, layer: Path) -> None:
    """Put our unit files into the machine's /run if its /usr has no place for them."""
    if not (root / UNITS).is_dir() and not (root / RUNTIME_UNITS).exists():
        shutil.copytree(layer / UNITS, root / RUNTIME_UNITS, symlinks=True)


def _lay_read_only(root: Path, layer: Path, own_usr: Path) -> None:
    """Add our programs and unit files to those directories that have got no writable overlay."""
    for directory in (LOCAL_PROGRAMS, UNITS):
        _add_mount_point(root, layer, directory)
    for directory in PROGRAM_DIRECTORIES:
        if (layer / directory).is_dir() and not _is_writable(root / directory):
            _lay_programs(root, layer, directory, _own_directory(own_usr, LOCAL_PROGRAMS))
    if not _is_writable(root / "usr/local"):
        _show_own_local_directories(root, own_usr)
    lay_units(root, layer)
    for directory in usr_layers.hidden_directories():
        if (root / directory).is_dir() and not _is_writable(root / directory) and directory != LOCAL_PROGRAMS:
            namespaces.bind(layer / directory, root / directory, read_only=True)


def _add_mount_point(root: Path, layer: Path, directory: str) -> None:
    """If the host lacks `directory`, lay our tree over the nearest directory that it has."""
    if (root / directory).is_dir():
        return
    nearest = next(parent for parent in Path(directory).parents if (root / parent).is_dir())
    # A kernel may refuse the overlay. The callers then do without the directory.
    with contextlib.suppress(OSError):
        overlays.mount_read_only(root / nearest, [layer / nearest, "/" / nearest])


def _lay_programs(root: Path, layer: Path, directory: str, own_programs: Path) -> None:
    ours = [top / directory for top in (layer, layer / usr_layers.IF_READ_ONLY) if (top / directory).is_dir()]
    try:
        overlays.mount_read_only(root / directory, [*ours, Path("/", directory)])
    except OSError:
        for source in ours:
            _copy_programs(source, own_programs)
            _cover_host_programs(source, root / directory)


def _show_own_local_directories(root: Path, own_usr: Path) -> None:
    for directory in usr_layers.EXPECTED:
        with contextlib.suppress(OSError):  # The host lacks the directory.
            own = _own_directory(own_usr, directory)
            if os.listdir(own) or not os.listdir(root / directory):
                namespaces.bind(own, root / directory)
    if not (root / LOCAL_PROGRAMS).is_dir():
        return
    own_programs = _own_directory(own_usr, LOCAL_PROGRAMS)
    if usr_layers.is_python_in_local_programs():
        with contextlib.suppress(OSError):
            overlays.mount_read_only(root / LOCAL_PROGRAMS, [own_programs, Path("/", LOCAL_PROGRAMS)])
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
    if not path.is_file():
        return False
    with path.open("rb") as file:
        head = file.read(4096)
    return head.startswith(b"#!") and b"kubette" in head
