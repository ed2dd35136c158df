"""Ordinary users that root makes or becomes for a test."""

import contextlib
import fcntl
import os
import subprocess
from collections.abc import Iterator

import psutil
import pytest

from harness.clusters.cluster import KUBETTE


def as_nobody() -> tuple[str, ...]:
    """Return what to put before a command. The test is skipped if that user cannot run kubette."""
    prefix = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "env", "-C", "/", "HOME=/nonexistent")
    if subprocess.run([*prefix, "test", "-r", KUBETTE], check=False).returncode:
        pytest.skip("another user cannot read this checkout")
    return prefix


@contextlib.contextmanager
def temporary(name: str) -> Iterator[None]:
    """Whoever holds the lock has the name, so a user that exists already is left from a run that was killed."""
    with open(f"/run/lock/{name}-user", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        _remove(name)
        # A run removes clusters by their paths even after it has released the name, so two runs must not share a home.
        home = f"/home/{name}-{os.getpid()}"
        subprocess.run(["useradd", "--create-home", f"--home-dir={home}", "--shell=/bin/bash", name], check=True)
        try:
            yield
        finally:
            _remove(name)


def as_user(name: str) -> tuple[str, ...]:
    """Return what to put before a command, so that it runs in that user's home. More variables may follow."""
    home = os.path.expanduser(f"~{name}")
    unset = ("--unset=VIRTUAL_ENV", "--unset=XDG_CACHE_HOME")
    variables = (f"HOME={home}", f"USER={name}")
    return ("runuser", "-u", name, "--", "env", "-C", home, *unset, *variables)


def processes_of(name: str) -> list[str]:
    """Return the command lines of the user's processes, whichever IDs they have inside their namespaces."""
    found = []
    for process in psutil.process_iter(["username", "status", "cmdline"]):
        if process.info["username"] == name and process.info["status"] != psutil.STATUS_ZOMBIE:
            found.append(" ".join(process.info["cmdline"] or []))
    return found


def _remove(name: str) -> None:
    for command in (["pkill", "-KILL", "-U", name], ["userdel", "--remove", "--force", name]):
        subprocess.run(command, check=False, capture_output=True)
