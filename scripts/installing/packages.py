"""Reads and repairs what is installed in this Python's virtual environment."""

import csv
import ensurepip
import re
import shlex
import shutil
import sys
import sysconfig
import zipfile
from collections.abc import Collection, Iterator
from pathlib import Path

DIRECTORY = Path(sysconfig.get_path("purelib"))
# No cluster imports these, and they are over a third of the source. tests/unit/harness/test_installing.py checks that.
_NOT_FOR_CLUSTERS = re.compile(r"(setuptools|pygments|.+/tests)/")


def locked_names(lock: Path) -> set[str]:
    return {_normalized(name) for name in re.findall(r"^([\w.-]+)==", lock.read_text(), re.MULTILINE)}


def modules(names: Collection[str]) -> list[str]:
    """Return the source files of these packages, relative to `DIRECTORY`."""
    found = []
    for metadata in _metadata_directories(names):
        found += [file for file in _recorded_files(metadata) if file.endswith(".py")]
    return found


def is_for_clusters(module: str) -> bool:
    return not _NOT_FOR_CLUSTERS.match(module)


def forget_unfinished(names: Collection[str]) -> None:
    """Remove the metadata of packages that an interruption has left in part. uv and pip would take them for whole."""
    for metadata in _metadata_directories(names):
        files = [file for file in _recorded_files(metadata) if not file.endswith(".pyc")]
        # An installer's last step is to add its own files to the wheel's record.
        is_finished = f"{metadata.name}/INSTALLER" in files
        if not is_finished or not all((DIRECTORY / file).exists() for file in files):
            shutil.rmtree(metadata)


def maybe_unpack_pip() -> bool:
    """Install the pip that comes with Python, if its wheel can be found. ensurepip would take seconds for that."""
    # Debian and Fedora keep the wheel in a directory of their own.
    for place in (sysconfig.get_config_var("WHEEL_PKG_DIR"), Path(ensurepip.__file__).with_name("_bundled")):
        if place and (wheels := sorted(Path(place).glob("pip-*.whl"))):
            with zipfile.ZipFile(wheels[-1]) as archive:
                archive.extractall(DIRECTORY)
            _write_pip_commands()
            return True
    return False


def _write_pip_commands() -> None:
    for name in ("pip", "pip3", f"pip{sysconfig.get_python_version()}"):
        command = Path(sysconfig.get_path("scripts"), name)
        command.write_text(f'#!/bin/sh\nexec {shlex.quote(sys.executable)} -P -m pip "$@"\n')
        command.chmod(0o755)


def _metadata_directories(names: Collection[str]) -> Iterator[Path]:
    for metadata in sorted(DIRECTORY.glob("*.dist-info")):
        if _normalized(metadata.name.partition("-")[0]) in names:
            yield metadata


def _recorded_files(metadata: Path) -> list[str]:
    try:
        with (metadata / "RECORD").open(newline="", encoding="utf-8") as record:
            return [row[0] for row in csv.reader(record) if row]
    except FileNotFoundError:
        return []


def _normalized(name: str) -> str:
    return re.sub(r"[-_.]+", "-", name).lower()
