"""A copy of this checkout, with the files from which a user installs kubette."""

import shutil
from pathlib import Path

ROOT = Path(__file__).parents[3]
_FILES = (".gitattributes", "pyproject.toml", "README.md", "LICENSE")


def built_directories() -> tuple[str, ...]:
    """Return the directories without which the package cannot be built."""
    import wheel_contents  # It imports setuptools, which would slow down the collection of all tests.

    return ("components", *wheel_contents.DIRECTORIES)


def copy_checkout(target: Path, *, with_bytecode: bool) -> None:
    ignored = ["*.egg-info"] if with_bytecode else ["*.egg-info", "__pycache__"]
    for name in (*built_directories(), "requirements", "scripts"):
        shutil.copytree(ROOT / name, target / name, symlinks=True, ignore=shutil.ignore_patterns(*ignored))
    for name in _FILES:
        shutil.copy(ROOT / name, target)
