"""The files of a machine that say how it is set up.

The host can read them while the machine is off. But in an ordinary user's cluster, only a process on the machine can
read those of its other accounts, and sees their true owners.
"""

import os
import re
import stat
from collections.abc import Iterable
from pathlib import Path

from kubette.machines.disk.outside_view import Disk
from kubette.program_options.definitions.static_pods import MANIFESTS
from kubette.stdx import saved_text
from kubette.tools.doctor import manifests
from kubette.tools.doctor.facts import UNLISTED, File

FILE_BYTES_MAX = 1 << 20
# Read whole, by pattern below a machine's root; units may be replaced in /etc.
PATTERNS = (
    *("etc/kubernetes/*", "etc/kubernetes/*/*", "etc/kubernetes/pki/etcd/*"),
    *("etc/cni/net.d/*", "etc/containerd/config.toml"),
    *(f"var/lib/kubelet/{name}" for name in ("*.yaml", "*.env", "*.crt", "*.key", "kubeconfig", "pki/*")),
    *("var/lib/kubernetes/*", "var/lib/kube-proxy/*", "etc/etcd/*"),
    *("etc/systemd/system/*.service", "etc/systemd/system/*.service.d/*.conf", "usr/lib/systemd/system/kube*.service"),
    *("usr/lib/systemd/system/kubelet.service.d/*.conf", "etc/default/*", "root/.kube/config", "etc/hostname"),
    *("etc/haproxy/*.cfg", "etc/keepalived/*.conf", "etc/nginx/*.conf"),
)
_NAMED_BY_FLAG = re.compile(r"--[\w-]*(?:file|certificate|authority|key|config)[= ](/\S+)")


def read(root: Path, patterns: Iterable[str] = PATTERNS) -> dict[str, File]:
    """Read a machine's files, keyed by their absolute paths on it. Symlinks are resolved within the machine."""
    paths = (path for pattern in patterns for path in sorted(root.glob(pattern)))
    return {f"/{path.relative_to(root)}": file for path in paths if (file := _read_file(root, path))}


def read_own(root: Path = Path("/")) -> dict[str, File]:
    """Read the files of this machine, and also those that its components' flags name in any other directory."""
    # A package's unit says nothing about how the user has set the machine up.
    found = read(root, (pattern for pattern in PATTERNS if not pattern.startswith("usr/")))
    for command in manifests.commands(Disk(root), {}).values():
        for path in _NAMED_BY_FLAG.findall(" ".join(command)):
            if not path.endswith(".log") and (file := _read_file(root, root / path.lstrip("/"))):
                found[path] = file
    return found


def _read_file(root: Path, path: Path) -> File | None:
    try:
        real = Disk(root).path(f"/{path.relative_to(root)}")
        status = real.stat()
        if not stat.S_ISREG(status.st_mode):
            return None
        with real.open("rb") as file:
            text = saved_text.decode_leniently(file.read(FILE_BYTES_MAX))
    except PermissionError:
        return File(mode=0) if os.path.lexists(path) else None  # It must not be reported as missing.
    except OSError:
        return None
    return File("" if "\0" in text else text, stat.S_IMODE(status.st_mode), status.st_uid)


def read_folders(root: Path) -> dict[str, File]:
    """Read the directories whose owner, mode or absence matters. `text` lists their entries."""
    found = {}
    database, _ = Disk(root).etcd_directories()
    named = [MANIFESTS, database.removesuffix("/member/snap")] if database.endswith("/member/snap") else [MANIFESTS]
    for path in (*(root / each.lstrip("/") for each in named), *root.glob("var/lib/etcd*"), *root.glob("opt/etcd*")):
        try:
            status = path.stat()
            entries = "\n".join(sorted(os.listdir(path))) if os.access(path, os.R_OK) else UNLISTED
        except OSError:
            continue
        found["/" + path.relative_to(root).as_posix()] = File(entries, stat.S_IMODE(status.st_mode), status.st_uid)
    return found
