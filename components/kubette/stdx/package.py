"""Holds this package's version and directory, so that no module imports the top-level package for them."""

import os

VERSION = "0.3.0"
DIRECTORY = os.path.dirname(os.path.dirname(__file__))  # Importing `pathlib` would slow the start of every command.


def real_directory() -> str:
    """Return where the package's files really are. Some installers link each file, and not the directory."""
    return os.path.dirname(os.path.dirname(os.path.realpath(__file__)))
