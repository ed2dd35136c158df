"""`kubette fork NAME`: start a copy of a cluster beside it, with its own port and context."""

import os

from kubette.cli import announcement, common_flags
from kubette.cluster import lifecycle
from kubette.cluster.access import kubeconfig_file
from kubette.cluster.progress import Progress
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagSet

USAGE = "kubette fork NAME"


class Options(common_flags.ClusterOptions):
    api_port: int = option.integer(
        0,
        "The port of the copy's API on the host's loopback, or 0 for any free port. The default is the next free port "
        "after the original's.",
    )


def flags() -> FlagSet:
    description = f"Copy a cluster, running or not, and start the copy beside it: {USAGE}"
    return common_flags.flag_set("fork", description, positional=True, options=Options)


def run(options: Options) -> int:
    lifecycle.interrupt_on_signals()
    (name,) = common_flags.arguments(options, USAGE, 1, 1)
    common_flags.check_api_port(options.api_port)
    source = lifecycle.locate(options.name)
    target = lifecycle.locate(name)
    before = kubeconfig_file.current_context(dict(os.environ))
    progress = Progress()
    changes = {"api_port": options.api_port if "api-port" in options.changed else None}
    cluster = lifecycle.fork(source, target, changes, progress, kubeconfig=announcement.users_kubeconfig())
    announcement.describe(target, cluster, progress, before)
    from kubette.tools.doctor import last_healthy  # It loads the API client, which `--help` does not need.

    last_healthy.remember(target, cluster)
    return 0
