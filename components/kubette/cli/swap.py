"""`kubette swap COMPONENT PROGRAM`: run another program as one component of a running cluster."""

from pathlib import Path

from kubette.cli import common_flags
from kubette.cluster import lifecycle
from kubette.cluster.progress import Progress
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagSet
from kubette.component_base.installation import foreign_program
from kubette.machines.supervision import power
from kubette.stdx.terminal import print_out

USAGE = "kubette swap COMPONENT PROGRAM|--back"


class Options(common_flags.ClusterOptions):
    back: bool = option.boolean(False, "Return to the program that the cluster was created with.")
    timeout: float = option.duration(power.SWAP_TIMEOUT_S, "How long the program may take to become healthy.")


def flags() -> FlagSet:
    description = f"Run another program as one component, machine by machine, and go back if it fails: {USAGE}"
    return common_flags.flag_set("swap", description, positional=True, options=Options)


def run(options: Options) -> int:
    from kubette.tools.chaos import names
    from kubette.tools.swap import rollout

    lifecycle.interrupt_on_signals()
    count = 1 if options.back else 2
    words = common_flags.arguments(options, USAGE, count, count)
    component = names.component(words[0])
    path = None if options.back else Path(words[1]).absolute()
    cluster_dir = lifecycle.locate(options.name)
    rollout.swap(cluster_dir, component, path, Progress(), options.timeout)
    print_out(f"{component} is now {foreign_program.describe(cluster_dir.load().foreign_programs.get(component))}")
    return 0
