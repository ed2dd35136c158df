"""`kubeadm completion bash|zsh`: scripts that ask kubeadm itself for the possible next words."""

from kubette.component_base.cli import shell_scripts
from kubette.component_base.cli.command_tree import Command
from kubette.component_base.cli.flags import FlagError
from kubette.kubeadm.cli.options import Options

SHELLS = ("bash", "zsh")


def show(options: Options) -> None:
    if not options.args:
        raise FlagError("shell not specified")
    if len(options.args) > 1:
        raise FlagError("too many arguments; expected only the shell type")
    if options.args[0] not in SHELLS:
        raise FlagError(f'unsupported shell type "{options.args[0]}"')
    print(shell_scripts.script(options.args[0], "kubeadm", "__complete"), end="")


COMPLETION = Command("completion SHELL", "Print a script for Tab completion in bash or zsh", show, choices=SHELLS)
