"""`kubette restore [FILE]`: take etcd of a running cluster back to a snapshot, after saying what would be lost."""

from kubette.cli import common_flags, questions
from kubette.cluster import lifecycle
from kubette.cluster.progress import Progress
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagSet
from kubette.tools.snapshots import restore

USAGE = "kubette restore [FILE]"


class Options(common_flags.ClusterOptions):
    yes: bool = option.boolean(False, "Do not ask.", shorthand="y")
    dry_run: bool = option.boolean(False, "Print what would be lost and the steps, but change nothing.")
    allow_foreign: bool = option.boolean(
        False, "Accept a snapshot that may be another cluster's, and run its pods with its Secrets."
    )


def flags() -> FlagSet:
    description = "Restore etcd from the snapshot FILE, or from the newest backup."
    return common_flags.flag_set("restore", description, positional=True, options=Options)


def discards(options: Options) -> bool:
    return not options.dry_run


def run(options: Options) -> int:
    lifecycle.interrupt_on_signals()
    words = common_flags.arguments(options, USAGE, 0, 1)

    request = restore.Request(
        file=words[0] if words else None,
        dry_run=options.dry_run,
        confirm=lambda: options.yes or questions.agreed(f'Restore cluster "{options.name}"?'),
        allow_foreign=options.allow_foreign,
    )
    return 0 if restore.run(lifecycle.locate(options.name), request, Progress()) else 1
