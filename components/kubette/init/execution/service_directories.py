"""Manages a service's RuntimeDirectory=, StateDirectory= and similar directories (systemd.exec(5))."""

import contextlib
import os
from collections.abc import Mapping, Sequence
from pathlib import Path

from kubette.init.execution import accounts
from kubette.init.unit_files.service_spec import ServiceSpec
from kubette.stdx import tree_removal

_BASES = {
    "RuntimeDirectory": "/run",
    "StateDirectory": "/var/lib",
    "CacheDirectory": "/var/cache",
    "LogsDirectory": "/var/log",
    "ConfigurationDirectory": "/etc",
}
_VARIABLES = {
    "RuntimeDirectory": "RUNTIME_DIRECTORY",
    "StateDirectory": "STATE_DIRECTORY",
    "CacheDirectory": "CACHE_DIRECTORY",
    "LogsDirectory": "LOGS_DIRECTORY",
    "ConfigurationDirectory": "CONFIGURATION_DIRECTORY",
}


def environment(spec: ServiceSpec) -> dict[str, str]:
    variables = {}
    for kind, names in spec.directories.items():
        variables[_VARIABLES[kind]] = ":".join(f"{_BASES[kind]}/{name}" for name in names)
    return variables


def prepare(spec: ServiceSpec, bases: Mapping[str, str] = _BASES) -> None:
    """Create the directories, and give all but the configuration to the service's user. Raises OSError."""
    owner = accounts.owner(spec.user, spec.group)
    for kind, names in spec.directories.items():
        for name in names:
            path = Path(bases[kind], name)
            path.mkdir(parents=True, exist_ok=True)
            path.chmod(spec.directory_modes[kind])
            if owner is not None and kind != "ConfigurationDirectory":
                _give(path, *owner)


def _give(path: Path, uid: int, gid: int) -> None:
    """Change the owner of a directory tree. The walk is slow, so skip it if the top directory has that owner."""
    status = path.stat()
    if (status.st_uid, status.st_gid) == (uid, gid):
        return
    for folder, _, files in os.walk(path):
        for each in (folder, *(os.path.join(folder, file) for file in files)):
            os.chown(each, uid, gid, follow_symlinks=False)


def remove(spec: ServiceSpec, will_run_again: bool) -> None:
    """Remove the runtime directories after a run, unless RuntimeDirectoryPreserve= keeps them."""
    if spec.preserve_runtime_directory == "yes" or (spec.preserve_runtime_directory == "restart" and will_run_again):
        return
    for name in spec.directories.get("RuntimeDirectory", ()):
        with contextlib.suppress(OSError):
            tree_removal.remove(Path(_BASES["RuntimeDirectory"], name))


def clean(spec: ServiceSpec, what: Sequence[str]) -> bool:
    """Remove the directories of some kinds, such as `cache`, `state` or `all`.

    Return whether the service has any of them. Raises ValueError and OSError.
    """
    kinds = [kind for word in what for kind in (_BASES if word == "all" else [f"{word.capitalize()}Directory"])]
    if not _BASES.keys() >= set(kinds):
        raise ValueError(f"Invalid resource type: {','.join(what)}")
    named = [(Path(_BASES[kind]), name) for kind in kinds for name in spec.directories.get(kind, ())]
    for base, name in named:
        if (base / name).is_dir() and base.resolve() in (base / name).resolve().parents:
            tree_removal.remove(base / name)
    return bool(named)
