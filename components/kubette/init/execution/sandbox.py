"""Builds a service's sandbox in a new mount namespace. The forked process does it, so init's mounts stay as they are.

A read-only path includes all mounts below it. Writable paths are bind-mounted onto themselves.
"""

import os
import stat
from pathlib import Path

from kubette.init.unit_files.sandbox_settings import Sandbox
from kubette.kernel import mount_table, syscalls
from kubette.kernel.syscalls import MS_BIND, MS_NODEV, MS_NOEXEC, MS_NOSUID, MS_RDONLY, MS_REC, MS_REMOUNT, MS_SLAVE

_KEPT = MS_NOSUID | MS_NODEV | MS_NOEXEC  # A user namespace may not clear these when it remounts.
_API = ("/proc", "/sys", "/dev")
TEMPORARY = ("/tmp", "/var/tmp")


def private_directory(name: str, invocation_id: str) -> str:
    """Return where the service's own /tmp is, seen from outside."""
    return f"systemd-private-{invocation_id}-{name}"


def enter(sandbox: Sandbox, private: str) -> None:
    """Put this process into the sandbox. Raises an OSError that names the path."""
    if sandbox.has_mounts:
        with syscalls.errors_about("mount namespace"):
            syscalls.unshare(syscalls.CLONE_NEWNS)
        _mount("none", "/", MS_REC | MS_SLAVE)  # The machine's later mounts still arrive, and none of ours goes back.
        # The sources are opened first, because the following mounts may cover them.
        sources = {
            bind: os.open(bind.source, os.O_PATH)
            for bind in sandbox.binds
            if not bind.optional or os.path.exists(bind.source)
        }
        if sandbox.private_tmp:
            for directory in TEMPORARY:
                _mount(f"{directory}/{private}/tmp", directory, MS_BIND)
        for path in _present(sandbox.empty):
            _mount("tmpfs", path, 0, "tmpfs")
        for bind, fd in sources.items():
            _make_place(fd, bind.target)
            _mount(f"/proc/self/fd/{fd}", bind.target, MS_BIND | MS_REC)
            os.close(fd)
            if bind.read_only:
                _set_read_only(bind.target, True)
        for path in _present(sandbox.hidden):
            if os.path.isdir(path):
                _mount("tmpfs", path, MS_RDONLY, "tmpfs", "mode=000,size=4k")
            else:
                _mount("/dev/null", path, MS_BIND)
        writable = [*_present(sandbox.read_write), *(TEMPORARY if sandbox.private_tmp else ())]
        for path in _present(sandbox.read_only):
            if not os.path.ismount(path):  # Only a mount point can be remounted read-only.
                _mount(path, path, MS_BIND | MS_REC)
            for mount_point in _mounts_below(path):
                if not mount_point.startswith(_API) and mount_point not in writable:
                    _set_read_only(mount_point, True)
        for path in writable:
            _mount(path, path, MS_BIND | MS_REC)
            _set_read_only(path, False)
    if sandbox.no_new_privileges:
        syscalls.prctl(syscalls.PR_SET_NO_NEW_PRIVS, 1)


def _present(paths: tuple[str, ...]) -> list[str]:
    """Return the paths, except the optional ones that are missing."""
    return [path.removeprefix("-") for path in paths if not path.startswith("-") or os.path.exists(path[1:])]


def _make_place(source: int, target: str) -> None:
    if os.path.exists(target):
        return
    if stat.S_ISDIR(os.fstat(source).st_mode):
        os.makedirs(target)
    else:
        os.makedirs(os.path.dirname(target), exist_ok=True)
        Path(target).touch()


def _mounts_below(path: str) -> list[str]:
    """Return the mount points at and below a path, each once."""
    return sorted({mount.point for mount in mount_table.read() if mount.point == path or mount.is_below(path)})


def _set_read_only(path: str, is_read_only: bool) -> None:
    try:
        kept = os.statvfs(path).f_flag & _KEPT
    except OSError:
        return  # covered by another mount
    _mount("none", path, MS_BIND | MS_REMOUNT | kept | (MS_RDONLY if is_read_only else 0))


def _mount(source: str, target: str, flags: int, kind: str = "", data: str = "") -> None:
    with syscalls.errors_about(target):
        syscalls.mount(source, target, kind, flags, data)
