"""`kubette rollback [NAME]`: discard everything that has happened to a cluster since a checkpoint."""

import os

from kubette.cli import announcement, common_flags
from kubette.cluster import lifecycle
from kubette.cluster.access import kubeconfig_file
from kubette.cluster.operations import report
from kubette.cluster.progress import Progress
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagSet
from kubette.library import rollbacks
from kubette.tools.checkpoints import storage

USAGE = "kubette rollback [NAME]"


class Options(common_flags.ClusterOptions):
    reboot: bool = option.boolean(False, "Boot the checkpoint's disks, even if the processes could keep running.")


def flags() -> FlagSet:
    description = f"Discard everything that has happened since the checkpoint NAME, or since the newest one: {USAGE}"
    return common_flags.flag_set("rollback", description, positional=True, options=Options)


def run(options: Options) -> int:
    lifecycle.interrupt_on_signals()
    words = common_flags.arguments(options, USAGE, 0, 1)
    cluster_dir = lifecycle.locate(options.name)
    context = report.load(cluster_dir).context
    name = storage.find(cluster_dir, words[0] if words else None).name
    # Writing the context also selects it, and a rollback must not lead kubectl to another cluster.
    is_current = kubeconfig_file.current_context(dict(os.environ)) == context
    kubeconfig = announcement.users_kubeconfig() if is_current else ""
    rollbacks.roll_back(cluster_dir, name, (), options.reboot, Progress(), kubeconfig)
    print(f'Cluster "{options.name}" is back at checkpoint "{name}".')
    return 0
