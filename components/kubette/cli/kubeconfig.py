"""`kubette kubeconfig [--path]`: the administrator's kubeconfig of a cluster, for use on the host."""

from kubette.cli import common_flags
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagSet
from kubette.library.cluster import Cluster
from kubette.stdx.terminal import print_exact, print_path


class Options(common_flags.ClusterOptions):
    path: bool = option.boolean(False, "Print the path of the file instead.")


def flags() -> FlagSet:
    description = "Print the administrator's kubeconfig."
    return common_flags.flag_set("kubeconfig", description, options=Options)


def run(options: Options) -> int:
    path = Cluster.open(options.name).kubeconfig
    if options.path:
        print_path(path)
    else:
        print_exact(path.read_text(), end="")
    return 0
