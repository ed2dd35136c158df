"""Recognises our own programs. init has their imports already, so it starts them warm, by a fork without exec."""

import os
from collections.abc import Mapping

from kubette.component_base.installation import programs


def entry_point_of(executable: str, known: Mapping[str, str]) -> str:
    """Return `module:function` if the executable is the script of a `known` program, or else an empty string."""
    entry = known.get(os.path.basename(executable), "")
    if not entry:
        return ""
    try:
        with open(executable, "rb") as file:
            return entry if programs.is_script_of(file.read(programs.HEAD_BYTES), entry) else ""
    except OSError:
        return ""
