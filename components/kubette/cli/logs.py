"""`kubette logs MACHINE [UNIT]`: the journal of a machine, also of one that is off."""

import subprocess

from kubette.cli import common_flags
from kubette.cluster.access import journal
from kubette.cluster.errors import CommandError
from kubette.component_base import option
from kubette.component_base.flags import FlagSet
from kubette.library.cluster import Cluster


class Options(common_flags.ClusterOptions):
    follow: bool = option.boolean(False, "Show new lines as they come.", shorthand="f")
    tail: int = option.integer(0, "Show this many last lines (0: all).", shorthand="n")


def flags() -> FlagSet:
    description = "Show the journal of a machine or of one unit: kubette logs MACHINE [UNIT]"
    return common_flags.flag_set("logs", description, positional=True, options=Options)


def run(options: Options) -> int:
    machine, *unit = common_flags.arguments(options, "kubette logs MACHINE [UNIT]", 1, 2)
    cluster_dir = Cluster.open(options.name).cluster_dir
    cluster_dir.load().machine(machine)
    root = cluster_dir.machine_root(machine)
    if not (root / "var/log/journal").is_dir():
        raise CommandError(f'machine "{machine}" was never started')
    return subprocess.run(journal.command(root, "".join(unit), options.tail, options.follow), check=False).returncode
