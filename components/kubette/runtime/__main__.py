"""The program `containerd`: kubette's embedded runtime under the name, socket and flags of the one it stands in for."""

import dataclasses
import sys
from collections.abc import Sequence
from pathlib import Path

from kubette.component_base import logs, run
from kubette.component_base.cli import flags, option
from kubette.component_base.configuration.containerd import document, known
from kubette.component_base.installation import copy_marker
from kubette.component_base.node import init_client
from kubette.runtime import config, config_toml

log = logs.logger(__name__)


class Options(flags.Options):
    """The command line of containerd."""

    config: str = option.string(
        config_toml.PATH, "The TOML file with the runtime's settings, such as the sandbox image", shorthand="c"
    )
    address: str = option.string(
        "/run/containerd/containerd.sock",
        "The socket on which the kubelet, crictl and ctr reach the runtime",
        shorthand="a",
    )
    root: str = option.string("/var/lib/containerd", "Where to keep what must survive a reboot")
    state: str = option.string("/run/containerd", "Where to keep what matters only until a reboot")
    log_level: str = option.string(
        "info", "The least serious lines to log: trace, debug, info, warn, error, fatal or panic", shorthand="l"
    )
    init_socket: str = option.string(init_client.SOCKET_PATH, "Control socket of the machine's init")
    cni_conf_dir: str = option.string("/etc/cni/net.d", "Directory of CNI network configurations")
    cni_bin_dir: str = option.string("/opt/cni/bin", "Directory of CNI plugins")
    default_cni: bool = option.boolean(True, "Configure the built-in pod network when the node gets its pod CIDR")
    cni_state_dir: str = option.string("/var/lib/cni/networks", "Directory of address reservations")
    netns_dir: str = option.string("/run/netns", "Directory where network namespaces are pinned")
    v: int = option.verbosity()


FLAGS = option.flag_set(
    Options,
    "containerd",
    "kubette's container runtime: CRI on containerd's socket, containers as units of init.\n"
    "The commands `config default`, `config dump` and `config migrate` print a configuration.",
    positional=True,
)

_LEVELS = {"trace": 6, "debug": 4, "info": 0, "warn": 0, "error": 0, "fatal": 0, "panic": 0}
VERSION_LINE = f"containerd (kubette) v{config.RUNTIME_VERSION}"


class _Refusal(run.StartupError):
    """A startup error that prints a plain line, because containerd does not use klog."""

    def report(self) -> int:
        print(f"containerd: {self}", file=sys.stderr)
        return 1


def _configured(options: Options) -> document.Values:
    if "config" not in options.changed and not Path(options.config).exists():
        return known.OF_MACHINE
    return config_toml.read(Path(options.config))


def _command_output(options: Options) -> str:
    match options.args:
        case ["config", "default"]:
            return document.text(known.DEFAULTS)
        case ["config", "dump" | "migrate"]:
            return document.text(known.DEFAULTS | _configured(options))
    raise ValueError(f"No help topic for '{' '.join(options.args)}'")


def _settings(options: Options, values: document.Values) -> config.Settings:
    """Return the settings from the file and the flags. An explicit flag overrides the file."""
    of_file = config_toml.settings(values)
    given = options.changed
    cni_programs = (Path(options.cni_bin_dir), *config.CNI_PROGRAMS_OF_HOST)
    return dataclasses.replace(
        of_file,
        address=options.address.removeprefix("unix://") if "address" in given else of_file.address,
        root=Path(options.root),
        state=Path(options.state) if "state" in given else of_file.state,
        init_socket=options.init_socket,
        cni_configuration=Path(options.cni_conf_dir) if "cni-conf-dir" in given else of_file.cni_configuration,
        cni_state=Path(options.cni_state_dir),
        network_namespaces=Path(options.netns_dir) if "netns-dir" in given else of_file.network_namespaces,
        cni_programs=cni_programs if "cni-bin-dir" in given else of_file.cni_programs,
        has_default_cni=options.default_cni,
    )


async def serve(options: Options) -> None:
    """Check the flags and the file, and then run."""
    try:
        if options.args:
            print(_command_output(options), end="")
            return
        values = _configured(options)
        settings = _settings(options, values)
    except ValueError as error:
        raise _Refusal(str(error)) from error
    level = options.log_level if "log-level" in options.changed else str(values.get(("debug", "level")) or "info")
    if level not in _LEVELS:
        raise _Refusal(f'not a valid logrus Level: "{level}"')
    logs.set_verbosity(max(options.v, _LEVELS[level]))
    for keys in known.unknown(values):
        log.warning("Ignoring unknown key in TOML", file=options.config, key=document.dotted(keys))
    if failure := known.plugin_failure(values):
        log.warning("failed to load plugin", error=failure[1], id=failure[0])
    from kubette.runtime import app

    await app.serve(settings)


def main(argv: Sequence[str] | None = None) -> int:
    copy_marker.exit_if_set("containerd")
    return run.run(FLAGS, argv, serve, VERSION_LINE)


if __name__ == "__main__":
    sys.exit(main())
