"""Finds out which release of etcd was chosen for this process."""

import os
from pathlib import Path

from kubette.component_base.version import ETCD_RELEASE_FILE
from kubette.program_options.etcd import release_choice


def chosen() -> str:
    """Return the release of the container's image or of the machine's etcd, or nothing if there is neither."""
    try:
        installed = Path(ETCD_RELEASE_FILE).read_text(errors="replace")
    except OSError:
        installed = ""
    return release_choice.chosen(os.environ, installed)
