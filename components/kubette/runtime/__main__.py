"""The program `containerd`: kubette's embedded runtime under the name, socket and flags of the one it stands in for."""

import sys
from collections.abc import Sequence
from pathlib import Path

from kubette.component_base import logs, run
from kubette.component_base.cli import flags, option
from kubette.component_base.node import init_client
from kubette.runtime import config


class Options(flags.Options):
    """The command line of containerd."""

    address: str = option.string(
        "/run/containerd/containerd.sock", "Address for containerd's GRPC server", shorthand="a"
    )
    root: str = option.string("/var/lib/containerd", "containerd root directory")
    state: str = option.string("/run/containerd", "containerd state directory")
    log_level: str = option.string(
        "info", "Set the logging level [trace, debug, info, warn, error, fatal, panic]", shorthand="l"
    )
    init_socket: str = option.string(init_client.SOCKET_PATH, "Control socket of the machine's init")
    cni_conf_dir: str = option.string("/etc/cni/net.d", "Directory of CNI network configurations")
    cni_bin_dir: str = option.string("/opt/cni/bin", "Directory of CNI plugins")
    default_cni: bool = option.boolean(True, "Configure the built-in pod network when the node gets its pod CIDR")
    cni_state_dir: str = option.string("/var/lib/cni/networks", "Directory of address reservations")
    netns_dir: str = option.string("/run/netns", "Directory where network namespaces are pinned")
    v: int = option.verbosity()


FLAGS = option.flag_set(
    Options, "containerd", "kubette's container runtime: CRI on containerd's socket, containers as units of init."
)

_LEVELS = {"trace": 6, "debug": 4, "info": 0, "warn": 0, "error": 0, "fatal": 0, "panic": 0}
VERSION_LINE = f"containerd (kubette) v{config.RUNTIME_VERSION}"


async def serve(options: Options) -> None:
    """Validate once, then run."""
    if options.log_level not in _LEVELS:
        raise run.StartupError(f'not a valid logrus Level: "{options.log_level}"')
    logs.set_verbosity(max(options.v, _LEVELS[options.log_level]))
    from kubette.runtime import app

    await app.serve(
        config.Settings(
            address=options.address.removeprefix("unix://"),
            root=Path(options.root),
            state=Path(options.state),
            init_socket=options.init_socket,
            cni_configuration=Path(options.cni_conf_dir),
            cni_state=Path(options.cni_state_dir),
            network_namespaces=Path(options.netns_dir),
            cni_programs=(Path(options.cni_bin_dir), *config.Settings().cni_programs[1:]),
            has_default_cni=options.default_cni,
        )
    )


def main(argv: Sequence[str] | None = None) -> int:
    return run.run(FLAGS, argv, serve, VERSION_LINE)


if __name__ == "__main__":
    sys.exit(main())
