"""The programs that no one here wrote and that decide whether ours are right: the machine's etcd, etcdctl, iptables,
curl, ...

The virtual environment holds programs of the same names that are ours, so they are looked for everywhere but there.
kubectl alone is taken from it: that one is upstream's, as a wheel.
"""

import functools
import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NoReturn

import pytest

_OURS = Path(sys.executable).parent
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "kubette")
_INSTALLED = CACHE / "judges/bin"  # Kubernetes 1.34 and Helm, by scripts/test --judges
UPSTREAM = Path(os.environ.get("KUBETTE_TEST_UPSTREAM") or _INSTALLED).absolute()  # Or any other release.
NODE_PACKAGES = CACHE / "node-judges"  # @kubernetes/client-node, by the same command
NEWEST_PYTHON = "python3.14"  # scripts/test --judges installs it, or links to the computer's own.
CURRENT_ETCD = "current-etcd"  # The same command unpacks it. The name "etcd" means the computer's own.
PACKAGES = {
    "etcd": "etcd-server",
    "etcdctl": "etcd-client",
    "iptables-restore": "iptables",
    "curl": "curl",
    "git": "git",
    "ip": "iproute2",
    "openssl": "openssl",
    "ps": "procps",
    "unshare": "util-linux",
    "nsenter": "util-linux",
    "setpriv": "util-linux",
    "systemd-analyze": "systemd",
    "useradd": "passwd",
    "docker-registry": "docker-registry",
    "skopeo": "skopeo",
    "umoci": "umoci",
    "newuidmap": "uidmap",
    "zsh": "zsh",
    "fish": "fish",
    "faketime": "faketime",
    "go": "golang-go",
    "make": "make",
    "mkfs.ext4": "e2fsprogs",
    "ss": "iproute2",
    "strace": "strace",
    "keepalived": "keepalived",
    "haproxy": "haproxy",
    "debootstrap": "debootstrap",
    "ssh": "openssh-client",
    "ansible-playbook": "ansible",
    "prometheus": "prometheus",
    "promtool": "prometheus",
}


@functools.cache  # Every test with a judge asks this for each folder of the PATH.
def _is_ours(folder: str) -> bool:
    return Path(folder).resolve() == _OURS.resolve()


@functools.cache
def _starts_kubette(program: str) -> bool:
    """Return whether this is a script of another installation of kubette, which may be on the PATH too."""
    if not os.access(program, os.R_OK):
        return False
    with open(program, "rb") as script:
        return b"\nfrom kubette." in script.read(4096)


def upstream_release() -> str:
    """Return the release of the programs in `UPSTREAM`. The installed ones need not be asked, and may be absent."""
    if UPSTREAM == _INSTALLED:
        return "v1.34.3"
    return subprocess.check_output([UPSTREAM / "kube-apiserver", "--version"], text=True).split()[-1]


def find(name: str) -> str | None:
    """The program's path, or None."""
    if name == "kubectl":
        return shutil.which(name, path=str(_OURS)) or shutil.which(name)
    if name == NEWEST_PYTHON:
        return shutil.which(name, path=CACHE / name / "bin")
    if name == CURRENT_ETCD:
        return shutil.which("etcd", path=CACHE / name / "bin")
    folders = [folder for folder in os.get_exec_path() if not _is_ours(folder)]
    found = (shutil.which(name, path=folder) for folder in (UPSTREAM, _INSTALLED, *folders, "/usr/sbin", "/sbin"))
    return next((program for program in found if program and not _starts_kubette(program)), None)


def skip_outside_ci(reason: str) -> NoReturn:
    """Skip a test for something that this machine lacks. CI has it, so there the test fails instead."""
    if os.environ.get("CI") == "true":
        pytest.fail(reason, pytrace=False)
    pytest.skip(reason)


def missing(*names: str) -> str:
    """Why a test that needs these programs cannot run; the empty string when it can."""
    absent = [
        f"{name} (Debian: {PACKAGES[name]})" if name in PACKAGES else name for name in names if find(name) is None
    ]
    if not absent:
        return ""
    return f"not on this machine: {', '.join(absent)}; scripts/test --judges installs the judges"
