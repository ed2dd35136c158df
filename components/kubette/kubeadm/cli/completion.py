"""`kubeadm completion bash|zsh`: scripts that ask kubeadm itself for the possible next words."""

from kubette.component_base.cli import shell_scripts
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.kubeadm.cli import command_line
from kubette.kubeadm.cli.command_line import Command

SHELLS = ("bash", "zsh")


def show(flag_set: FlagSet, words: list[str]) -> int:
    options = command_line.parse(flag_set, words, arguments=len(words))
    if not options.args:
        raise FlagError("shell not specified")
    if len(options.args) > 1:
        raise FlagError("too many arguments; expected only the shell type")
    if options.args[0] not in SHELLS:
        raise FlagError(f'unsupported shell type "{options.args[0]}"')
    print(shell_scripts.script(options.args[0], "kubeadm", "__complete"), end="")
    return 0


COMMANDS = {
    "completion": Command(show, None, "Print a script for Tab completion in bash or zsh"),
}
