"""The setting `from_`, which makes a cluster a copy of another one, and the settings that a copy refuses."""

import contextlib
import hashlib
import os
from collections.abc import Iterator, Mapping, Sequence

from kubette.cluster import setting_types
from kubette.cluster.errors import ConfigError

STANDARD_INPUT = "-"
# A copy is one machine without a kubelet, and has no way out.
FIXED: dict[str, object] = {"control_planes": 1, "workers": 0, "style": "systemd", "offline": True}
_FREE = (
    "name",
    "from_",
    "accept_incomplete",
    "kubernetes_version",
    "api_port",
    "machine_network",
    "feature_gates",
    "runtime_config",
    "extra_args",
)
_NO_WAY_OUT = "it must reach nothing"
_NO_PODS = "it runs no pods, and its nodes and networks are those of the original"
_REASONS = {
    **dict.fromkeys(("offline", "egress", "host_ports", "host_login", "mounts"), _NO_WAY_OUT),
    **dict.fromkeys(("api_address", "listen_address", "ports"), "only you may reach it"),
    "context": "its context must not be mistaken for the original's",
    "upstream": "upstream's API server would call the original's webhooks",
}


def as_list(value: object) -> object:
    """Accept one path where a list is expected, and `Path` objects for strings."""
    if isinstance(value, str | os.PathLike):
        value = [value]
    if isinstance(value, list | tuple):
        return [os.fspath(one) if isinstance(one, os.PathLike) else one for one in value]
    return value


def normalized(paths: Sequence[str], directory: str = "") -> tuple[str, ...]:
    """Return absolute paths, because the cluster may be created in another directory. Raises ConfigError."""
    if any(not path or "\0" in path for path in paths):
        raise ConfigError('invalid argument for "--from" flag: it must name a file or a directory')
    return tuple(
        path if path == STANDARD_INPUT else os.path.abspath(os.path.join(directory, os.path.expanduser(path)))
        for path in paths
    )


def check(given: Mapping[str, object]) -> None:
    """Raise ConfigError for a setting that a copy cannot have. `given` are those that the user has asked for."""
    for name, value in given.items():
        if name in _FREE or value is None or (name in FIXED and value == FIXED[name]):
            continue
        why = _REASONS.get(name, _NO_PODS)
        shown = setting_types.text(value) if isinstance(value, str | int) else "it"
        raise ConfigError(f"a copy cannot set {setting_types.camel_case(name)} to {shown}: {why}")


def fingerprint(paths: Sequence[str]) -> str:
    """Return a text that changes when an input does. One that cannot be read is left to the importer to report."""
    total = hashlib.sha256()
    for path in paths:
        for file in _files(path):
            with contextlib.suppress(OSError):
                found = os.stat(0 if file == STANDARD_INPUT else file)
                total.update(repr((file, found.st_ino, found.st_size, found.st_mtime_ns)).encode(errors="replace"))
    return total.hexdigest()


def _files(path: str) -> Iterator[str]:
    yield path
    for directory, inner, names in os.walk(path):
        inner.sort()
        yield from (os.path.join(directory, name) for name in sorted(names))
