"""Checks the type of a hostPath volume, or creates the path, as the pod asks (volume/hostpath)."""

import os
import stat
from pathlib import Path

from kubette.api import changes
from kubette.apimachinery import k8s
from kubette.component_base import version
from kubette.kubelet.volumes.payloads import VolumeError
from kubette.stdx import host_paths, kmsg

_CHECKS = {
    "Directory": (stat.S_ISDIR, "directory"),
    "File": (stat.S_ISREG, "file"),
    "Socket": (stat.S_ISSOCK, "socket file"),
    "CharDevice": (stat.S_ISCHR, "character device"),
    "BlockDevice": (stat.S_ISBLK, "block device"),
}


def prepare(source: k8s.HostPathVolumeSource) -> Path:
    """Prepare a hostPath volume and return the path to bind. Raises VolumeError and OSError."""
    path = Path(source["path"])
    kind = source.get("type") or ""
    if kind.endswith("OrCreate"):
        substitute = Path(host_paths.locate(str(path)))
        if substitute != path:
            substitute.parent.mkdir(parents=True, exist_ok=True)
        path = substitute
    if kind == "DirectoryOrCreate":
        path.mkdir(parents=True, exist_ok=True, mode=0o755)
        kind = "Directory"
    elif kind == "FileOrCreate":
        if not path.exists():
            path.touch(mode=0o644)
        kind = "File"
    if not kind:
        return path
    if kind not in _CHECKS:
        raise VolumeError(f"{kind} is an invalid volume type")
    check, noun = _CHECKS[kind]
    try:
        mode = os.stat(path).st_mode
    except FileNotFoundError:
        raise _mismatch(path, noun, None) from None
    if str(path) == kmsg.PATH and stat.S_ISREG(mode):  # A machine's kernel log is a file that acts as the device.
        mode = stat.S_IFCHR
    if not check(mode):
        raise _mismatch(path, noun, mode)
    return path


def _mismatch(path: Path, noun: str, mode: int | None) -> VolumeError:
    """Return the error for a path that has another type. `mode` is None if it does not exist."""
    if not changes.HOST_PATH_ERROR_NAMES_TYPE.is_in(version.minor()):
        return VolumeError(f"hostPath type check failed: {path} is not a {noun}")
    cause = f'path "{path}" does not exist'
    if mode is not None:
        for kind, (check, _) in _CHECKS.items():
            if check(mode):
                return VolumeError(f"hostPath type check failed: {path} is not a {noun}, it's a {kind}")
        cause = "only recognise file, directory, socket, block device and character device"
    return VolumeError(f"hostPath type check failed, {path} is not a {noun}, unable to determine its type: {cause}")
