"""Reads the state of a machine's `ssh.service`. Only the Hard Way's machines have that unit (`server_files`)."""

import re
from pathlib import Path

STOPPED = "refused"
NO_ROOT_LOGIN = "denied"


def refusal(root: Path, user: str) -> str:
    """Return why the machine with this root directory refuses a login, or "" if it does not."""
    settings = root / "run/sshd_config"
    if settings.is_symlink():
        return STOPPED
    found = re.search(rb"(?im)^\s*PermitRootLogin\s+(\S+)", settings.read_bytes()) if settings.is_file() else None
    return NO_ROOT_LOGIN if user == "root" and found and found[1] == b"no" else ""
