"""`kubette why pod/web`: node by node, which plugin refuses the pod and which scores it gets."""

import json

from kubette.cli import common_flags
from kubette.cluster.errors import CommandError
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.library.cluster import Cluster
from kubette.stdx.terminal import print_err, print_exact, print_out
from kubette.tools import why

USAGE = "kubette why pod/NAME"


class Options(common_flags.ClusterOptions):
    namespace: str = option.string("default", "The namespace of the pod.", shorthand="n")
    output: str = option.string("", "Output format: wide (every node of a large cluster) or json.", shorthand="o")


def flags() -> FlagSet:
    description = f"Show which nodes reject a pod, and how the others score: {USAGE}"
    return common_flags.flag_set("why", description, positional=True, options=Options)


def run(options: Options) -> int:
    common_flags.check_output(options.output, ("json", "wide"))
    (target,) = common_flags.arguments(options, USAGE, 1, 1)
    kind, _, name = target.rpartition("/")
    if kind.lower() not in ("", "po", "pod", "pods") or not name:
        raise FlagError(f"expected '{USAGE}', got \"{target}\"")
    cluster = Cluster.open(options.name)
    if not cluster.is_running:
        raise CommandError(f'cluster "{options.name}" is stopped; kubette up --name {options.name} starts it')
    answer = why.explain(cluster.cluster_dir, options.namespace, name)
    if options.output == "json":
        print_exact(json.dumps(answer, indent=2))
    else:
        print_out(why.render(answer, options.output == "wide"))
    if scheduler := cluster.cluster_dir.load().foreign_programs.get("kube-scheduler"):
        print_err(
            f"note: the cluster's scheduler ({scheduler}) cannot be asked for its reasons. "
            "This is how kubette's scheduler decides with the same configuration."
        )
    return 0
