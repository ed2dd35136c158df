"""Turns the keywords of `kubette_cluster` into a `ClusterConfig`."""

from collections.abc import Callable, Mapping

from kubette.cluster import copy_settings
from kubette.cluster.config import ClusterConfig
from kubette.cluster.errors import ClusterError, ConfigError
from kubette.component_base.cli.flags import parse_bool
from kubette.machines import spec

DEFAULTS = {"workers": 0}  # one machine is the quickest to boot, and runs pods too
_REFUSED = {
    "name": "each cluster of a test gets its own",
    "api_port": "each cluster of a test gets a free one",
    "retain": "nothing of a test is left behind",
    "machines_only": "a test gets a cluster that is ready",
}
_DESCRIPTORS = ("/dev/stdin", "/dev/fd/", "/proc/self/fd/")
# A keyword also accepts the text of its flag, such as a value from an environment variable.
_PARSERS: dict[str, Callable[[str], object]] = {
    "control_planes": int,
    "workers": int,
    "hollow_nodes": int,
    "offline": parse_bool,
    "host_login": parse_bool,
    "accept_incomplete": parse_bool,
    "host_ports": spec.parse_host_ports,
}


def config(keywords: Mapping[str, object], base: ClusterConfig | None = None) -> ClusterConfig:
    """Return the configuration that a test asks for. Keywords override `base`."""
    settings: dict[str, object] = {} if base is None else base.to_dict()
    if base is None and "machines" not in keywords:
        settings |= DEFAULTS
    for keyword, value in keywords.items():
        settings[keyword] = _parsed(keyword, value)
    check_allowed(settings)
    wanted = ClusterConfig.from_dict(settings)
    # A daemon reads the inputs, and it lacks the caller's descriptors.
    if any(path == copy_settings.STANDARD_INPUT or path.startswith(_DESCRIPTORS) for path in wanted.from_):
        raise ConfigError("cannot make a temporary cluster from a pipe: save the input in a file")
    return wanted


def _parsed(keyword: str, value: object) -> object:
    if keyword not in _PARSERS or value is None:
        return value
    try:
        return _PARSERS[keyword](text(value))
    except ValueError as error:
        raise ConfigError(f"invalid value {value!r} for {keyword}: {error}") from None


def check_allowed(keywords: Mapping[str, object]) -> None:
    for keyword in keywords.keys() & _REFUSED.keys():
        raise ClusterError(f"kubette_cluster takes no {keyword}: {_REFUSED[keyword]}")


def text(value: object) -> str:
    if isinstance(value, list | tuple):
        return ",".join(map(str, value))
    return str(value).lower() if isinstance(value, bool) else str(value)
