"""`kubette down`: power off every machine, and with --purge remove the cluster's data too."""

import contextlib
import os

from kubette.cli import common_flags
from kubette.cluster import lifecycle
from kubette.cluster.access import kubeconfig_file
from kubette.cluster.errors import CommandError
from kubette.cluster.operations import report, session
from kubette.cluster.progress import Progress
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagSet
from kubette.machines import confinement, layout, stopped_processes
from kubette.stdx.terminal import print_out
from kubette.testing import spawner_client


class Options(common_flags.ClusterOptions):
    purge: bool = option.boolean(False, "Remove the cluster's data and its kubeconfig context as well.")


def flags() -> FlagSet:
    description = "Stop a cluster. Its data stays, and kubette up brings the same cluster back."
    return common_flags.flag_set("down", description, options=Options)


def discards(options: Options) -> bool:
    return options.purge


def run(options: Options) -> int:
    if confinement.fork():
        print_out("This is a trial of kubette explore, which removes its cluster itself.")
        return 0
    cluster_dir = lifecycle.locate(options.name)
    progress = Progress()
    stopped_processes.resume(cluster_dir)
    _stop_programs(cluster_dir)
    try:
        with session.locked(cluster_dir, progress):
            _stop(cluster_dir, options, progress)
    except session.NoClusterError:
        if options.purge and lifecycle.maybe_remove_contexts(cluster_dir, kubeconfig_file.all_paths(dict(os.environ))):
            print_out(f'Cluster "{options.name}" was already removed, and now its context is too.')
            return 0
        stranger = f"; kubette did not make {cluster_dir.root}" if os.path.lexists(cluster_dir.root) else ""
        raise session.NoClusterError(f'no cluster "{options.name}" found{stranger}') from None
    for line in report.lines(cluster_dir):
        progress.say(f"note: {line}.")
    return 0


def _stop_programs(cluster_dir: layout.Layout) -> None:
    """Let the programs from `kubette spawn` end while they still have their API.

    This comes before the lock, for which their spawner may be waiting.
    """
    if spawner := spawner_client.connect(cluster_dir):
        with contextlib.suppress(CommandError):  # The spawner has just ended, and its programs with it.
            spawner.call("StopAll")


def _stop(cluster_dir: layout.Layout, options: Options, progress: Progress) -> None:
    was_running = lifecycle.stop(cluster_dir, progress=progress)
    print_out(f'Cluster "{options.name}" {"stopped" if was_running else "was not running"}.')
    if options.purge:
        lifecycle.purge(cluster_dir, progress, kubeconfig_file.all_paths(dict(os.environ)))
        print_out(f'Cluster "{options.name}" removed.')
