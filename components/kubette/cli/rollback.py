"""`kubette rollback [NAME]`: discard everything that has happened to a cluster since a checkpoint."""

import json
import os

from kubette.cli import common_flags
from kubette.cluster import lifecycle
from kubette.cluster.operations import report
from kubette.cluster.progress import Progress
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagSet
from kubette.machines import layout
from kubette.stdx.terminal import print_exact, print_out
from kubette.testing import spawner_client
from kubette.tools.checkpoints import storage

USAGE = "kubette rollback [NAME]"


class Options(common_flags.ClusterOptions):
    reboot: bool = option.boolean(False, "Boot the checkpoint's disks, even if the processes could keep running.")
    output: str = common_flags.output()


def flags() -> FlagSet:
    description = f"Discard everything that has happened since the checkpoint NAME, or since the newest one: {USAGE}"
    return common_flags.flag_set("rollback", description, positional=True, options=Options)


def discards(options: Options) -> bool:
    return True


def run(options: Options) -> int:
    common_flags.check_output(options.output)
    lifecycle.interrupt_on_signals()
    words = common_flags.arguments(options, USAGE, 0, 1)
    cluster_dir = lifecycle.locate(options.name)
    report.load(cluster_dir)
    name = storage.find(cluster_dir, words[0] if words else None).name
    reason = _roll_back(cluster_dir, name, options.reboot)
    if options.output:
        print_exact(json.dumps({"name": name, "rebooted": bool(reason), "reason": reason}, indent=2))
    else:
        print_out(f'Cluster "{options.name}" is back at checkpoint "{name}".')
    return 0


def _roll_back(cluster_dir: layout.Layout, name: str, reboot: bool) -> str:
    """Return why the checkpoint's disks were booted. The imports are late, because a spawner makes them needless."""
    spawner = spawner_client.connect(cluster_dir)
    if spawner is None:
        from kubette.library import rollbacks

        return rollbacks.roll_back(cluster_dir, name, (), reboot, Progress(), _kubeconfig_to_renew(cluster_dir))
    reason: str = spawner.call("Rollback", name=name, reboot=reboot)
    if reason and (kubeconfig := _kubeconfig_to_renew(cluster_dir)):
        from kubette.cluster import boots

        boots.add_context(cluster_dir, kubeconfig)
    return reason


def _kubeconfig_to_renew(cluster_dir: layout.Layout) -> str:
    from kubette.cluster.access import kubeconfig_file

    return kubeconfig_file.path_to_renew(cluster_dir, dict(os.environ))
