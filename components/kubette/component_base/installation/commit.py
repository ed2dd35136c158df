"""Finds the commit from which this installation was made."""

import functools
import json
import os
import re
import subprocess
from pathlib import Path

DIGITS = 12
GIT_TIMEOUT_S = 10.0
_STAMP = "component_base/installation/commit.txt"


def find(package_directory: str, notes_changes: bool = True) -> str:
    """Return the short hash, or an empty string if it is unknown.

    With `notes_changes`, which is much slower, the hash ends in `-dirty` if a checkout has changes.
    """
    directory = Path(package_directory)
    for source in (functools.partial(_of_checkout, notes_changes=notes_changes), _of_archive, _of_git_url):
        try:
            if found := source(directory):
                return found
        except (OSError, ValueError, subprocess.SubprocessError):
            continue  # git may be missing, and it refuses another user's repository.
    return ""


def _of_checkout(directory: Path, notes_changes: bool) -> str:
    checkout = directory.parent.parent
    # git would search upwards, and find the project that holds the user's virtual environment.
    if directory.parent.name != "components" or not (checkout / ".git").exists():
        return ""
    found = _shortened(_git(checkout, "rev-parse", "HEAD"))
    if found and notes_changes and _git(checkout, "status", "--porcelain", "--untracked-files=no"):
        return f"{found}-dirty"
    return found


def _git(checkout: Path, *words: str) -> str:
    # In a hook, these variables name another repository.
    variables = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}
    command = ["git", "--no-optional-locks", *words]
    done = subprocess.run(command, cwd=checkout, env=variables, capture_output=True, timeout=GIT_TIMEOUT_S, check=True)
    return os.fsdecode(done.stdout).strip()


def _of_archive(directory: Path) -> str:
    """Return the commit that a source archive names.

    `git archive` fills in this file, and releases are built from its output.
    """
    return _shortened((directory / _STAMP).read_text().strip())


def _of_git_url(directory: Path) -> str:
    """Return the commit that the installer has recorded for a git URL (PEP 610)."""
    for record in directory.parent.glob("kubette-*.dist-info/direct_url.json"):
        match json.loads(record.read_text()):
            case {"vcs_info": {"commit_id": str(found)}}:
                return _shortened(found)
    return ""


def _shortened(text: str) -> str:
    return text[:DIGITS] if re.fullmatch(r"[0-9a-f]{40,64}", text) else ""
