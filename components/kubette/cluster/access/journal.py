"""Reads a machine's journal from its files on the host, so the machine need not be running."""

import subprocess
import sys
from pathlib import Path

from kubette.cluster.errors import CommandError
from kubette.machines import layout

READ_TIMEOUT_S = 30.0


def command(root: Path, unit: str = "", lines: int = 0, follow: bool = False) -> list[str]:
    """The command line for the machine whose root is `root`; `lines` 0 means all."""
    words = [sys.executable, "-P", "-m", "kubette.init.commands.journalctl"]
    words += ["--no-pager", "-D", str(root / "var/log/journal")]
    words += ["-u", unit] if unit else []
    words += ["-f"] if follow else []
    words += ["-n", str(lines)] if lines > 0 else []
    return words


def show(cluster_dir: layout.Layout, machine: str, unit: str, lines: int, follow: bool) -> int:
    """Print the journal, and return the exit code of journalctl."""
    cluster_dir.load().machine(machine)  # It raises for an unknown name.
    root = cluster_dir.machine_root(machine)
    if not (root / "var/log/journal").is_dir():
        raise CommandError(f'machine "{machine}" was never started')
    if unit and not follow and tail(root, unit, 1) == ["-- No entries --"]:
        raise CommandError(f'the journal of machine "{machine}" has nothing from a unit "{unit}"')
    return subprocess.run(command(root, unit, lines, follow), check=False).returncode


def tail(root: Path, unit: str, lines: int = 20) -> list[str]:
    """Return the last lines of a unit, as far as they can be read."""
    try:
        done = subprocess.run(
            command(root, unit, lines), capture_output=True, text=True, timeout=READ_TIMEOUT_S, check=False
        )
    except (OSError, subprocess.TimeoutExpired):
        return []
    return done.stdout.splitlines()[-lines:]
