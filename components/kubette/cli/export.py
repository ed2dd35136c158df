"""`kubette export DIR`: write what a kubeadm cluster on real servers needs to take this cluster over."""

from pathlib import Path

from kubette.cli import common_flags
from kubette.cluster import lifecycle
from kubette.cluster.progress import Progress
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagSet
from kubette.stdx.printable import multiline
from kubette.stdx.terminal import print_out
from kubette.tools.export import export

USAGE = "kubette export DIR"


class Options(common_flags.ClusterOptions):
    data: bool = option.boolean(
        False, "Also export the data of the volumes, and the loaded images. Machines with volumes pause for a moment."
    )


def flags() -> FlagSet:
    description = (
        "Write a snapshot of etcd, the keys and a kubeadm configuration to the new directory DIR. "
        "Print what does not move, and the steps on the new servers. The cluster keeps running."
    )
    return common_flags.flag_set("export", description, positional=True, options=Options)


def run(options: Options) -> int:
    lifecycle.interrupt_on_signals()
    (directory,) = common_flags.arguments(options, USAGE, 1, 1)
    text = export.export(lifecycle.locate(options.name), Path(directory), Progress(), options.data)
    print_out(f'Exported cluster "{options.name}" to {directory}. Keep it private, because it holds every Secret.', "")
    print_out(multiline(text.removesuffix("\n")))
    return 0
