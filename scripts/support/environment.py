"""Makes a script run in the Python environment of `scripts/install --dev`, whichever Python has started it."""

import os
import subprocess
import sys
from pathlib import Path

SCRIPTS = Path(__file__).resolve().parents[1]


def enter() -> None:
    """Return if this is that environment's Python. Otherwise restart the script there."""
    marker = Path(sys.prefix, ".kubette-installed")
    if not marker.exists() or not marker.read_text().endswith("dev\n"):
        installed = subprocess.run([SCRIPTS / "install", "--dev"], stdout=subprocess.PIPE, text=True, check=False)
        if installed.returncode:
            sys.exit(installed.returncode)  # The installer has printed the reason.
        folder = installed.stdout.strip()
        os.execv(f"{folder}/bin/python", [f"{folder}/bin/python", *sys.argv])
