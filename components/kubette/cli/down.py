"""`kubette down`: power off every machine, and with --purge remove the cluster's data too."""

import os

from kubette.cli import common_flags
from kubette.cluster import config, lifecycle
from kubette.cluster.access import kubeconfig_file
from kubette.cluster.errors import CommandError
from kubette.component_base import option
from kubette.component_base.flags import FlagSet
from kubette.machines import layout, spec
from kubette.stdx import moved


class Options(common_flags.ClusterOptions):
    purge: bool = option.boolean(False, "Remove the cluster's data and its kubeconfig context as well.")


def flags() -> FlagSet:
    description = "Stop a cluster. Its data stays, and kubette up brings the same cluster back."
    return common_flags.flag_set("down", description, options=Options)


def run(options: Options) -> int:
    cluster_dir = lifecycle.locate(options.name)
    with lifecycle.turn_to_stop(cluster_dir):
        if not cluster_dir.exists() and not cluster_dir.is_running():
            raise CommandError(f'no cluster "{options.name}" found')
        _stop(cluster_dir, options)
    return 0


def _stop(cluster_dir: layout.Layout, options: Options) -> None:
    was_running = lifecycle.stop(cluster_dir)
    print(f'Cluster "{options.name}" {"stopped" if was_running else "was not running"}.')
    if options.purge:
        context = _context(cluster_dir)
        lifecycle.purge(cluster_dir)
        kubeconfig_file.remove(kubeconfig_file.default_path(dict(os.environ)), context)
        print(f'Cluster "{options.name}" removed.')


def _context(cluster_dir: layout.Layout) -> str:
    try:
        return cluster_dir.load().context
    except spec.SpecError:  # cluster.json is damaged.
        return config.plan(config.ClusterConfig(name=cluster_dir.root.name)).context


__getattr__ = moved.names(__name__)
