"""Prepares what lies between the host's /usr and a machine's own changes, apart from our programs.

All machines of a cluster share these layers, and each start of the cluster makes them again. So they follow the host,
and a machine's disk holds only what its user has changed.
"""

import contextlib
import os
import shutil
import stat
from collections.abc import Iterable
from pathlib import Path

from kubette.component_base.installation import interpreter

MASK = "mask"
# The programs in this tree cover the host's only if their directory is read-only, because dpkg cannot unpack there.
IF_READ_ONLY = "if-read-only"
LOCAL_PROGRAMS = "usr/local/bin"
# These configure the host's own boot.
_OF_HOSTS_BOOT = (
    "usr/lib/systemd/system",
    "usr/lib/sysctl.d",
    "usr/lib/tmpfiles.d",
    "usr/lib/modules-load.d",
    "usr/local/lib/systemd/system",
    "usr/local/lib/sysctl.d",
    "usr/local/lib/tmpfiles.d",
    "usr/local/lib/modules-load.d",
)
# Guides copy files there without creating the directory first.
EXPECTED = ("usr/local/sbin", "usr/local/share/ca-certificates")
# Packages and guides put files into these directories below /usr. All of the host's would take a second to prepare.
_COMMON = """
    * local/* local/lib/* local/lib/python3*/*-packages local/share/* local/share/man/man?
    lib/*-linux-* lib/*.d lib/cni lib/mime/packages lib/modules lib/pkgconfig lib/python3/dist-packages
    lib/systemd/system-* lib/systemd/user lib/udev/rules.d libexec/cni libexec/docker/cli-plugins
    share/applications share/apport/package-hooks share/bash-completion/completions share/bug share/ca-certificates
    share/doc share/doc-base share/fish/vendor_completions.d share/info share/keyrings share/licenses
    share/dbus-1/* share/lintian/overrides share/locale share/man/man? share/menu share/misc share/perl5 share/pixmaps
    share/pkgconfig share/vim/addons share/vim/registry share/zsh/vendor-completions
"""
_SETUID_PROGRAMS = ("usr/bin/su", "usr/bin/passwd")


def is_python_in_local_programs() -> bool:
    """Return whether the interpreter is in /usr/local/bin, as it is in the official Python images."""
    return any(hop.is_relative_to(f"/{LOCAL_PROGRAMS}") for hop in interpreter.python_hops())


def hidden_directories() -> tuple[str, ...]:
    """Return the directories in which a machine does not see the host's files."""
    return _OF_HOSTS_BOOT if is_python_in_local_programs() else (*_OF_HOSTS_BOOT, LOCAL_PROGRAMS)


def prepare(layer: Path, mount_points: Iterable[str]) -> None:
    """Complete the tree that `programs.write_layer` has made. `mount_points` are those of the user's mounts."""
    for directory in (*hidden_directories(), *EXPECTED):
        (layer / directory).mkdir(parents=True, exist_ok=True)
    for directory in hidden_directories():
        # An overlay stops merging directories at a layer that has a file of that name.
        stop = layer / MASK / directory
        stop.parent.mkdir(parents=True, exist_ok=True)
        stop.touch()
    if os.stat("/usr").st_uid != 0:
        _adopt_directories(layer, mount_points)
        _adopt_setuid_programs(layer)


def _adopt_directories(layer: Path, mount_points: Iterable[str]) -> None:
    """Give the common directories to the machine's root.

    The host's root has no ID in an ordinary user's cluster, so nobody may write into its directories. But a merged
    directory has the owner that it has in its topmost layer.
    """
    wanted = [Path(point).parent for point in mount_points]
    for pattern in _COMMON.split():
        wanted += Path("/usr").glob(pattern) if "*" in pattern or "?" in pattern else [Path("/usr", pattern)]
    for path in wanted:
        # A directory in the layer would hide a link of the host's.
        real = Path(os.path.realpath(path))
        while not os.path.isdir(real):
            real = real.parent
        if real.is_relative_to("/usr"):
            (layer / real.relative_to("/")).mkdir(parents=True, exist_ok=True)


def _adopt_setuid_programs(layer: Path) -> None:
    """Copy the programs that ordinary accounts need. The kernel ignores the setuid bit of an owner without an ID."""
    for name in _SETUID_PROGRAMS:
        with contextlib.suppress(FileNotFoundError, PermissionError):
            if os.lstat(f"/{name}").st_mode & stat.S_ISUID:
                shutil.copyfile(f"/{name}", layer / name)
                (layer / name).chmod(0o4755)
