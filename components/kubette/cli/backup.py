"""`kubette backup [FILE]`: a snapshot of etcd on the host, verified by restoring it into a scratch member."""

from kubette.cli import common_flags
from kubette.cluster import lifecycle
from kubette.cluster.progress import Progress
from kubette.component_base.cli.flags import FlagSet
from kubette.stdx.terminal import print_out
from kubette.tools.snapshots import backup

USAGE = "kubette backup [FILE]"


def flags() -> FlagSet:
    description = (
        "Save a snapshot of etcd to FILE, or else in the cluster's directory. The snapshot is verified by "
        "restoring it into a temporary member."
    )
    return common_flags.flag_set("backup", description, positional=True)


def run(options: common_flags.ClusterOptions) -> int:
    lifecycle.interrupt_on_signals()
    words = common_flags.arguments(options, USAGE, 0, 1)
    print_out(backup.save(lifecycle.locate(options.name), words[0] if words else None, Progress()))
    return 0
