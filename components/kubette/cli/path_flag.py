"""Flags whose value is a path on the host."""

import os

from kubette.component_base.cli import option


def declare(default: str, help: str) -> str:
    """Declare a flag that expands `~`. The shell leaves it alone after an equals sign, as in `--export=~/logs`."""
    return option.custom(default, os.path.expanduser, help, "string")
