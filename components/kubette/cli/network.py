"""`kubette network`: reach the nodes at their own addresses."""

import os
import signal
from typing import NoReturn

from kubette.cli import common_flags
from kubette.cluster.errors import CommandError
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.machines import layout
from kubette.stdx import system_errors
from kubette.stdx.terminal import print_out

_USAGE = """Reach the nodes at their own addresses.

  kubette network run -- COMMAND...   Run a program of this computer inside the cluster's network.
  kubette network connect             Give this computer a route to the machines. This needs root.
  kubette network disconnect          Remove that route."""


def flags() -> FlagSet:
    return common_flags.flag_set("network", _USAGE, positional=True)


def run(options: common_flags.ClusterOptions) -> int:
    from kubette.cluster.access import cluster_network

    cluster_dir = layout.of(options.name)
    match options.args:
        case ["run", *command] if command:
            cluster_network.enter(cluster_dir)
            _execute(command)
        case ["connect"]:
            cluster_network.connect(cluster_dir)
            networks = " and ".join(map(str, cluster_dir.load().networks))
            print_out(f"This computer reaches {networks} until the cluster stops.")
        case ["disconnect"]:
            cluster_network.disconnect(cluster_dir)
        case _:
            raise FlagError("expected 'kubette network run -- COMMAND...', 'connect' or 'disconnect'")
    return 0


def _execute(command: list[str]) -> NoReturn:
    for ignored_by_python in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(ignored_by_python, signal.SIG_DFL)
    try:
        os.execvp(command[0], command)
    except OSError as error:
        raise CommandError(f'cannot run "{command[0]}": {system_errors.cause(error)}') from None
