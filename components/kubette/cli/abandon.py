"""`kubette abandon`: give up an operation that was interrupted or cannot succeed."""

from kubette.cli import common_flags, questions
from kubette.cluster import lifecycle
from kubette.cluster.progress import Progress
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagSet
from kubette.stdx.terminal import print_out


class Options(common_flags.ClusterOptions):
    yes: bool = option.boolean(False, "Do not ask, even if the rollback loses data.", shorthand="y")
    force: bool = option.boolean(False, "Forget the operation without a rollback, and leave the cluster as it is.")


def flags() -> FlagSet:
    description = "Roll back an operation that was interrupted or cannot succeed. kubette status shows it."
    return common_flags.flag_set("abandon", description, options=Options)


def discards(options: Options) -> bool:
    return True


def run(options: Options) -> int:
    def confirm(loss: str) -> bool:
        return options.yes or questions.agreed(f"warning: {loss}. Go on?")

    if lifecycle.abandon(lifecycle.locate(options.name), Progress(), confirm, options.force):
        return 0
    print_out("aborted: the operation stays unfinished")
    return 1
