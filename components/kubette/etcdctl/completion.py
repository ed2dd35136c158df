"""`completion SHELL`, which prints a script for Tab completion. The scripts are our own, and shorter than cobra's."""

from kubette.component_base.cli import shell_scripts
from kubette.component_base.cli.command_tree import Command
from kubette.component_base.cli.flags import FlagSet
from kubette.etcdctl.context import Context


def _flags(flags: FlagSet) -> None:
    flags.bool("no-descriptions", False, "Offer only the names, without a line that explains each.")


def command(name: str) -> Command:
    """Build the command for the program called `name`."""

    def of(shell: str) -> Command:
        def write(context: Context) -> None:
            question = "__completeNoDesc" if context.options.no_descriptions else "__complete"
            print(shell_scripts.script(shell, name, question), end="")

        short = f"Print a script for Tab completion in {shell}"
        long = shell_scripts.explanation(shell, name)
        return Command(shell, short, write, _flags, long=long, args_max=0, bare_use=shell == "bash")

    return Command(
        "completion",
        "Set up Tab completion for your shell",
        lacking_in=("3.5",),
        commands=tuple(of(shell) for shell in shell_scripts.SHELLS),
        long=(
            f"Each subcommand prints a script with which one shell completes the commands and flags of {name}.\n"
            "Its --help says where to put the script."
        ),
    )
