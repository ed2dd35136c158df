"""Points libfaketime at a cluster's clock, and finds out whether a running program's libfaketime reads that clock.

If its file is missing, libfaketime silently keeps the real time. So a loaded library proves nothing.
"""

import contextlib
from collections.abc import Mapping, Sequence
from pathlib import Path

from kubette.machines import layout
from kubette.machines.disk import clocks
from kubette.oci import layers
from kubette.stdx import clock
from kubette.tools.host_view import read_text

_VARIABLE = "FAKETIME_TIMESTAMP_FILE"
_ON_MACHINES = f"{clock.FOLDER}/{clocks.FAKETIME}"


def for_host(
    cluster_dir: layout.Layout, command: Sequence[str], variables: Mapping[str, str]
) -> tuple[list[str], dict[str, str]]:
    """Return a spawned program's command and variables, with the host's path of the offset in place of a machine's."""
    path = str(clocks.folder(cluster_dir) / clocks.FAKETIME)
    words = [word.replace(f"{_VARIABLE}={_ON_MACHINES}", f"{_VARIABLE}={path}") for word in command]
    adapted = dict(variables)
    if adapted.get(_VARIABLE, _ON_MACHINES) == _ON_MACHINES:
        adapted[_VARIABLE] = path
    return words, adapted


def is_loaded(pid: int) -> bool:
    return "/libfaketime" in read_text(f"/proc/{pid}/maps")


def mistake(cluster_dir: layout.Layout, pid: int) -> str | None:
    """Return why a process that has loaded libfaketime does not get the cluster's time, or None if it does."""
    entries = read_text(f"/proc/{pid}/environ").split("\0")
    variables = dict(entry.split("=", 1) for entry in entries if "=" in entry)
    if "LD_PRELOAD" not in variables:  # Servers such as nginx write their title over the variables, so we cannot tell.
        return None
    if variables.get("FAKETIME"):
        return "FAKETIME overrides the cluster's time"
    path = variables.get(_VARIABLE)
    if not path:
        return f"libfaketime needs {_VARIABLE}"
    if not _is_clock_file(cluster_dir, pid, path):
        return f"libfaketime does not find the cluster's clock at {path}"
    return None


def _is_clock_file(cluster_dir: layout.Layout, pid: int, path: str) -> bool:
    """Return whether a process's path leads into a clock's directory. A mount of the file alone misses each step."""
    of_cluster = clocks.folder(cluster_dir)
    with contextlib.suppress(OSError):  # The directory does not exist for this process.
        file = Path(layers.inside(f"/proc/{pid}/root", path))
        folders = [of_cluster, *of_cluster.glob("machines/*")]
        return file.name == clocks.FAKETIME and any(map(file.parent.samefile, folders))
    return False
