"""Carries a service's sandbox out: a mount namespace of its own, made by the process that is about to become the
service.

What is mounted read-only stays so for whatever is mounted below it; paths that may be written are mounted once more on
themselves.
"""

import ctypes
import os
import stat
from pathlib import Path

from kubette.init.sandbox_settings import Sandbox

_CLONE_NEWNS = 0x20000
_PR_SET_NO_NEW_PRIVS = 38
_RDONLY = 1
_REMOUNT = 32
_BIND = 4096
_REC = 16384
_SLAVE = 1 << 19
_KEPT = 2 | 4 | 8  # nosuid, nodev, noexec: who has them may not let them go
_API = ("/proc", "/sys", "/dev")
TEMPORARY = ("/tmp", "/var/tmp")


def private_directory(name: str, invocation_id: str) -> str:
    """Where the service's own /tmp is, seen from outside."""
    return f"systemd-private-{invocation_id}-{name}"


def enter(sandbox: Sandbox, private: str) -> None:
    """Raises OSError that names the path."""
    if sandbox.has_mounts:
        libc = ctypes.CDLL(None, use_errno=True)
        if libc.unshare(_CLONE_NEWNS):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), "mount namespace")
        _mount("none", "/", _REC | _SLAVE)
        # Sources are what they were before anything lay over them.
        sources = {
            bind: os.open(bind.source, os.O_PATH)
            for bind in sandbox.binds
            if not bind.optional or os.path.exists(bind.source)
        }
        if sandbox.private_tmp:
            for directory in TEMPORARY:
                _mount(f"{directory}/{private}/tmp", directory, _BIND)
        for path in _present(sandbox.empty):
            _mount("tmpfs", path, 0, "tmpfs")
        for bind, fd in sources.items():
            _make_place(fd, bind.target)
            _mount(f"/proc/self/fd/{fd}", bind.target, _BIND | _REC)
            os.close(fd)
            if bind.read_only:
                _set_read_only(bind.target, True)
        for path in _present(sandbox.hidden):
            if os.path.isdir(path):
                _mount("tmpfs", path, _RDONLY, "tmpfs", "mode=000,size=4k")
            else:
                _mount("/dev/null", path, _BIND)
        writable = [*_present(sandbox.read_write), *(TEMPORARY if sandbox.private_tmp else ())]
        for path in _present(sandbox.read_only):
            if not os.path.ismount(path):
                _mount(path, path, _BIND | _REC)
            for mount_point in _mounts_below(path):
                if not mount_point.startswith(_API) and mount_point not in writable:
                    _set_read_only(mount_point, True)
        for path in writable:
            _mount(path, path, _BIND | _REC)
            _set_read_only(path, False)
    if sandbox.no_new_privileges:
        ctypes.CDLL(None).prctl(_PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)


def _present(paths: tuple[str, ...]) -> list[str]:
    """Without those that may be missing, and are."""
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
    """The mount points at and below a path, each once."""
    with open("/proc/self/mountinfo") as file:
        mount_points = {line.split()[4].replace("\\040", " ") for line in file}
    below = path.rstrip("/") + "/"
    return sorted(mount_point for mount_point in mount_points if mount_point == path or mount_point.startswith(below))


def _set_read_only(path: str, is_read_only: bool) -> None:
    try:
        kept = os.statvfs(path).f_flag & _KEPT
    except OSError:
        return  # covered by another mount
    _mount("none", path, _BIND | _REMOUNT | kept | (_RDONLY if is_read_only else 0))


def _mount(source: str, target: str, flags: int, kind: str = "", data: str = "") -> None:
    libc = ctypes.CDLL(None, use_errno=True)
    words = [text.encode() if text else None for text in (source, target, kind)]
    if libc.mount(words[0], words[1], words[2], ctypes.c_ulong(flags), data.encode() or None):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), target)
