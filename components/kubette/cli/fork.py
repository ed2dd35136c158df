"""`kubette fork NAME`: start a fork of a cluster beside it, with its own port and context."""

import os
from collections.abc import Iterator

from kubette.cli import announcement, common_flags
from kubette.cluster import lifecycle
from kubette.cluster.access import kubeconfig_file
from kubette.cluster.progress import Progress
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagSet
from kubette.machines import spec

USAGE = "kubette fork NAME"


class Options(common_flags.ClusterOptions):
    api_port: int = option.integer(
        0,
        "The port of the fork's API on the host's loopback, or 0 for any free port. The default is the next free port "
        "after the original's.",
    )


def flags() -> FlagSet:
    description = f"Start a second cluster from the disks of this one, whether it runs or not: {USAGE}"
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
    # These load the API client, which `--help` does not need.
    from kubette.tools.addons import commands as addons
    from kubette.tools.doctor import last_healthy

    addons.adapt_to_fork(target)
    for line in _differences(source.load(), cluster):
        progress.say(line)
    announcement.describe(target, cluster, progress, before)
    last_healthy.remember(target, cluster)
    return 0


def _differences(original: spec.Cluster, fork: spec.Cluster) -> Iterator[str]:
    """Say where the user finds the fork's own files and ports."""
    for old, new in zip(original.all_mounts, fork.all_mounts, strict=False):
        if new != old:
            yield f"The fork mounts its own copy of {old.host_path}, which is {new.host_path}."
    for old_port, port in zip(original.all_ports, fork.all_ports, strict=False):
        yield f"The fork has port {port.host_port}/{port.protocol} in place of {old_port.host_port}."
