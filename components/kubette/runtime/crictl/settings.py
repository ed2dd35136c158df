"""crictl's own settings: its global flags, its environment variables, `/etc/crictl.yaml` and `crictl config`."""

import os
from pathlib import Path
from typing import Any

from kubette.component_base.cli import flags, option
from kubette.component_base.configuration import config_file
from kubette.cri import services
from kubette.runtime.crictl import output
from kubette.runtime.crictl.client import Failure, log, warn_of_difference
from kubette.runtime.crictl_options import Options
from kubette.stdx import go_integers

DEFAULT_FILE = "/etc/crictl.yaml"
_DEFAULTS: dict[str, Any] = {
    "runtime-endpoint": "",
    "image-endpoint": "",
    "timeout": 0,
    "debug": False,
    "pull-image-on-create": False,
    "disable-pull-on-run": False,
}
_TIMEOUT_S = 2.0


class GlobalOptions(flags.Options):
    """The flags that come before the command."""

    config: str = option.string(
        "", f"The file with crictl's own settings, such as the endpoints (default: {DEFAULT_FILE})", shorthand="c"
    )
    debug: bool = option.boolean(False, "Print every request and response", shorthand="D")
    runtime_endpoint: str = option.string(
        services.SOCKET, "The runtime's socket, such as unix:///run/containerd/containerd.sock", shorthand="r"
    )
    image_endpoint: str = option.string("", "The socket for images, if it is not the runtime's", shorthand="i")
    timeout: float = option.duration(_TIMEOUT_S, "How long to wait for the runtime before giving up")
    version: bool = option.boolean(False, "Show which release crictl is", shorthand="v")


def path_of(options: GlobalOptions) -> str:
    return options.config or os.environ.get("CRI_CONFIG_FILE") or DEFAULT_FILE


def read(path: str) -> dict[str, Any]:
    """Return every setting of the file. Only the default file may be missing."""
    if path == DEFAULT_FILE and not os.path.exists(path):
        return dict(_DEFAULTS)
    try:
        document = config_file.read_document(path) or {}
    except config_file.ConfigFileError as error:
        raise Failure(f"load config file: {error}") from None
    if not isinstance(document, dict):
        raise Failure(f"load config file: {path} does not hold a mapping")
    given = {key: _parsed(key, str(value)) for key, value in document.items() if value is not None}
    return _DEFAULTS | given


def complete(options: GlobalOptions, stored: dict[str, Any]) -> None:
    """Fill in what the flags leave open, first from the environment and then from the file."""
    if "runtime-endpoint" not in options.changed:
        from_environment = os.environ.get("CONTAINER_RUNTIME_ENDPOINT")
        options.runtime_endpoint = from_environment or stored["runtime-endpoint"] or services.SOCKET
    if "image-endpoint" not in options.changed:
        options.image_endpoint = os.environ.get("IMAGE_SERVICE_ENDPOINT") or stored["image-endpoint"]
    if "timeout" not in options.changed:
        options.timeout = float(stored["timeout"])
    if options.timeout <= 0:
        options.timeout = _TIMEOUT_S
    if "debug" not in options.changed:
        options.debug = stored["debug"]


def configure(path: str, options: Options) -> str:
    """Run `crictl config`."""
    if path != DEFAULT_FILE and not os.path.exists(path):
        warn_of_difference("refuses a --config file that does not exist")
    stored = read(path) if os.path.exists(path) else dict(_DEFAULTS)
    if "get" in options.changed:
        _check_name(options.get)
        return _text(stored[options.get])
    if "list" in options.changed:
        return output.table(["KEY", "VALUE"], [[key, _text(value)] for key, value in stored.items()])
    assignments = options.set
    if not assignments and len(options.args) == 2:
        log("INFO", f'No --get, --set or --list provided, setting key "{options.args[0]}" to value "{options.args[1]}"')
        assignments = ["=".join(options.args)]
    if not assignments:
        raise Failure("use --get, --set or --list")
    for assignment in assignments:
        key, separator, text = assignment.partition("=")
        if not separator:
            raise Failure(f"incorrectly specified option: {assignment}")
        stored[key] = _parsed(key, text)
    import yaml

    Path(path).write_text(yaml.safe_dump(stored, sort_keys=False))
    return ""


def _check_name(key: str) -> None:
    if key not in _DEFAULTS:
        raise Failure(f"no configuration option named {key}")


def _parsed(key: str, text: str) -> bool | int | str:
    _check_name(key)
    try:
        if isinstance(_DEFAULTS[key], bool):
            return flags.parse_bool(text)
        return go_integers.atoi(text) if key == "timeout" else text
    except ValueError as error:
        raise Failure(f"parse {key} value '{text}': {error}") from None


def _text(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)
