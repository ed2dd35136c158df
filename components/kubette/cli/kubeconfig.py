"""`kubette kubeconfig [--path]`: the administrator's kubeconfig of a cluster, for use on the host."""

from typing import Any

from kubette.cli import common_flags
from kubette.cluster.access.admin_kubeconfig import of_cluster
from kubette.component_base.flags import FlagSet
from kubette.machines import layout, spec


def flags() -> FlagSet:
    flag_set = common_flags.flag_set("kubeconfig", "Print the administrator's kubeconfig.")
    flag_set.bool("path", False, "Print the path of the file instead.")
    return flag_set


def run(options: Any) -> int:
    spec.check_name(options.name)
    place = layout.of(options.name)
    path = of_cluster(place, place.load())
    print(path if options.path else path.read_text(), end="\n" if options.path else "")
    return 0
