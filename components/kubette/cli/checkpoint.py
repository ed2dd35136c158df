"""`kubette checkpoint [NAME]`: save the state of a running cluster, or list or delete such states."""

import json

from kubette.apimachinery import timestamps
from kubette.cli import common_flags
from kubette.cluster import lifecycle
from kubette.cluster.operations import report
from kubette.cluster.progress import Progress
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.library.cluster import Cluster
from kubette.stdx.tables import table
from kubette.stdx.terminal import print_exact, print_out
from kubette.testing import spawner_client

USAGE = "kubette checkpoint [NAME]"


class Options(common_flags.ClusterOptions):
    list: bool = option.boolean(False, "List the checkpoints with their sizes, oldest first.")
    delete: bool = option.boolean(False, "Delete the checkpoint NAME.")
    output: str = common_flags.output()


def flags() -> FlagSet:
    description = f"Save the state of a running cluster, so that kubette rollback can return to it: {USAGE}"
    return common_flags.flag_set("checkpoint", description, positional=True, options=Options)


def discards(options: Options) -> bool:
    return options.delete


def run(options: Options) -> int:
    common_flags.check_output(options.output)
    if options.list and options.delete:
        raise FlagError("--list and --delete cannot be used together")
    if options.list:
        common_flags.arguments(options, "kubette checkpoint --list", 0, 0)
        _print_list(Cluster.open(options.name), options)
        return 0
    from kubette.tools.checkpoints import taking

    lifecycle.interrupt_on_signals()
    cluster_dir = lifecycle.locate(options.name)
    if options.delete:
        (name,) = common_flags.arguments(options, "kubette checkpoint --delete NAME", 1, 1)
        taking.delete(cluster_dir, name, Progress())
        if options.output:
            print_exact(json.dumps({"name": name}, indent=2))
        else:
            print_out(f'Deleted checkpoint "{name}".')
        return 0
    words = common_flags.arguments(options, USAGE, 0, 1)
    wanted = words[0] if words else None
    if spawner := spawner_client.connect(cluster_dir):  # It has to note which of its programs run.
        name = spawner.call("Checkpoint", name=wanted)
    else:
        name = taking.take(cluster_dir, wanted, (), Progress())
    if options.output:
        print_exact(json.dumps({"name": name}, indent=2))
    else:
        print_out(f'Saved checkpoint "{name}". {report.typed(cluster_dir, f"rollback {name}")} returns to it.')
    return 0


def _print_list(cluster: Cluster, options: Options) -> None:
    from kubette.tools.checkpoints import sizes

    checkpoints = cluster.checkpoints()
    measured = sizes.measure(cluster.cluster_dir) if checkpoints else {}
    rows = [("NAME", "CREATED", "SIZE", "SHARED")]
    documents = []
    for checkpoint in checkpoints:
        created = timestamps.format_time(checkpoint.created)
        own, shared = measured.get(checkpoint.name, sizes.Size())
        rows.append((checkpoint.name, created, f"{own / 1e6:.1f}MB", f"{shared / 1e6:.1f}MB"))
        documents.append({"name": checkpoint.name, "created": created, "sizeBytes": own, "sharedBytes": shared})
    if options.output:
        print_exact(json.dumps(documents, indent=2))
    else:
        print_out(table(rows) if checkpoints else f'Cluster "{cluster.name}" has no checkpoint.')
