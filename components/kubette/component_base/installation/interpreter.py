"""Finds the directories that machines and containers need to run our programs.

They hold Python, the virtual environment and our source. Python may come from the system, pyenv, uv or conda, and the
virtual environment may be anywhere, even in a home directory. Only these directories are mounted, read-only and at
their own paths.
"""

import os
import sys
import sysconfig
from pathlib import Path

from kubette.component_base.installation import shipped_files
from kubette.stdx import package

# This file adds directories to the environment's import path. `machines/disk/own_python.py` writes it.
PATH_FILE = "kubette.pth"

SYSTEM_TREES = (Path("/usr"), Path("/bin"), Path("/sbin"), Path("/lib"), Path("/lib64"), Path("/nix"))


def hops(executable: Path) -> list[Path]:
    """Return the executable and every symbolic link on the way to the real file."""
    found = [executable]
    for _ in range(40):  # the kernel's own limit
        last = found[-1]
        if not last.is_symlink():
            break
        found.append(Path(os.path.normpath(last.parent / os.readlink(last))))
    return found


def python_hops() -> list[Path]:
    """Return the `hops` of the running interpreter."""
    return hops(Path(sys.executable))


def is_installation(folder: Path) -> bool:
    """Return whether a Python is installed there. ~/.local has only links to one, beside private files."""
    name = f"python{sys.version_info.major}.{sys.version_info.minor}"
    return any((folder / lib / name / "os.py").exists() for lib in ("lib", "lib64"))


def source_trees() -> list[Path]:
    """Return the directory that holds the package and, in a checkout, the manifests and units beside it."""
    named = Path(sysconfig.get_path("purelib"), PATH_FILE)
    more = [Path(line) for line in named.read_text().splitlines()] if named.exists() else []
    return [
        Path(package.real_directory()).parent,
        shipped_files.MANIFESTS.resolve(),
        shipped_files.UNITS.resolve(),
        *more,
    ]


def covering(trees: list[Path]) -> list[Path]:
    """Return the trees that lie neither in another of them nor in a system directory, parents first."""
    chosen: list[Path] = []
    for tree in sorted({*trees}, key=lambda t: len(t.parts)):
        if not any(tree == other or other in tree.parents for other in (*SYSTEM_TREES, *chosen)):
            chosen.append(tree)
    return chosen


def trees() -> list[Path]:
    """Return the directories that a machine needs in addition to the system's."""
    prefixes = [Path(p) for p in (sys.prefix, sys.base_prefix, sys.exec_prefix, sys.base_exec_prefix)]
    prefixes += [hop.parent.parent for hop in python_hops() if is_installation(hop.parent.parent)]
    prefixes += [prefix.resolve() for prefix in prefixes]
    found = [p for p in prefixes if p.is_dir() and p != Path("/") and p != Path.home()]
    return covering([*found, *source_trees()])


def is_shown(path: Path) -> bool:
    """Return whether a machine has this file of the host at the same path."""
    return any(tree in path.parents for tree in (*SYSTEM_TREES, *trees()))


def installed_program(distribution: str, name: str) -> Path:
    """Return the path of an installed program, which is beside Python or in the user's own directory."""
    import importlib.metadata  # Most commands never need this slow import.

    try:
        files = importlib.metadata.files(distribution) or []
    except importlib.metadata.PackageNotFoundError:
        files = []
    beside = Path(sysconfig.get_path("scripts"), name)
    return next((Path(os.path.normpath(str(file.locate()))) for file in files if file.name == name), beside)
