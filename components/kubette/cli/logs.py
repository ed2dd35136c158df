"""`kubette logs MACHINE [UNIT]`: the journal of a machine, also of one that is off. `--export` saves all logs."""

from pathlib import Path

from kubette.cli import common_flags, path_flag
from kubette.cluster.access import journal
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.library.cluster import Cluster
from kubette.stdx.terminal import print_err, print_out


class Options(common_flags.ClusterOptions):
    follow: bool = option.boolean(False, "Show new lines as they come.", shorthand="f")
    tail: int = option.integer(0, "Show only this many of the last lines. 0 shows all.", shorthand="n")
    export: str = path_flag.declare(
        "", "Write all journals, pod logs, events and the doctor's report to this directory."
    )


def flags() -> FlagSet:
    description = (
        "Show the journal of a machine or of one unit: kubette logs MACHINE [UNIT]\n"
        "Or save the logs of the whole cluster, running or not: kubette logs --export DIR"
    )
    return common_flags.flag_set("logs", description, positional=True, options=Options)


def run(options: Options) -> int:
    if "export" in options.changed:
        return _export(options)
    machine, *unit = common_flags.arguments(options, "kubette logs MACHINE [UNIT]", 1, 2)
    cluster_dir = Cluster.open(options.name).cluster_dir
    return journal.show(cluster_dir, cluster_dir.full_name(machine), "".join(unit), options.tail, options.follow)


def _export(options: Options) -> int:
    from kubette.tools.log_export import export

    if not options.export:
        raise FlagError("--export needs a directory")
    if options.args or options.follow or options.tail:
        raise FlagError("--export saves the whole cluster's logs, so it takes no machine, --follow or --tail")
    for missing in export.export(Cluster.open(options.name).cluster_dir, Path(options.export)):
        print_err(f"Warning: not exported: {missing}")
    print_out(f'Exported the logs of cluster "{options.name}" to {options.export}')
    return 0
