"""How a script in Python comes to the Python that has what it needs, whoever calls it:
that of `scripts/install --dev`.
"""

import os
import subprocess
import sys
from pathlib import Path

SCRIPTS = Path(__file__).resolve().parent


def enter() -> None:
    """Return in that Python, or begin the script again there."""
    marker = Path(sys.prefix, ".kubette-installed")
    if not marker.exists() or not marker.read_text().endswith("dev\n"):
        installed = subprocess.run([SCRIPTS / "install", "--dev"], stdout=subprocess.PIPE, text=True, check=False)
        if installed.returncode:
            sys.exit(installed.returncode)  # it has said why
        folder = installed.stdout.strip()
        os.execv(f"{folder}/bin/python", [f"{folder}/bin/python", *sys.argv])
