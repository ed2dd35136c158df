"""What the real systemd says of unit files: `systemd-analyze verify`, in a root directory of its own where the programs
they start exist.
"""

import shutil
import subprocess
from pathlib import Path

from harness.session import judges

PROGRAMS = (
    "etcd",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "kubelet",
    "kube-proxy",
    "containerd",
    "kubette-modules-load",
    "kubette-python",
    "sh",
    "sysctl",
    "systemd-tmpfiles",
    "uname",
)
VENDOR, INSTALLED = "usr/lib/systemd/system", "etc/systemd/system"


def make_root(root: Path) -> Path:
    """systemd's own units, and a program for each name."""
    shutil.copytree(Path("/") / VENDOR, root / VENDOR, symlinks=True)
    for folder in ("usr/bin", "usr/local/bin"):
        (root / folder).mkdir(parents=True)
        for program in PROGRAMS:
            (root / folder / program).write_text("#!/bin/sh\n")
            (root / folder / program).chmod(0o755)
    (root / INSTALLED).mkdir(parents=True)
    return root


def install(root: Path, units: list[Path]) -> list[Path]:
    """Unit files with their drop-ins, as an administrator would copy them."""
    for unit in units:
        shutil.copy(unit, root / INSTALLED)
        if unit.with_name(f"{unit.name}.d").is_dir():
            shutil.copytree(unit.with_name(f"{unit.name}.d"), root / INSTALLED / f"{unit.name}.d")
    return [root / INSTALLED / unit.name for unit in units]


def verify(root: Path, units: list[Path]) -> str:
    """What systemd-analyze has to say of units below `root`; nothing when all is well."""
    command = [
        judges.find("systemd-analyze") or "systemd-analyze",
        "verify",
        "--man=no",
        f"--root={root}",
        *map(str, units),
    ]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    return done.stdout + done.stderr + ("" if done.returncode == 0 else f"exit code {done.returncode}")
