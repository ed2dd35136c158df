"""`kubette completion SHELL`: prints a script that asks `kubette __complete` what may come next (`candidates.py`)."""

from kubette.cli import common_flags
from kubette.component_base.cli import shell_scripts
from kubette.component_base.cli.flags import FlagError, FlagSet, Options
from kubette.stdx.terminal import print_exact

USAGE = f"kubette completion {'|'.join(shell_scripts.SHELLS)}"


def flags() -> FlagSet:
    description = (
        f"Print a script with which Tab completes kubette's commands, flags and names: {USAGE}\n"
        "For bash, put this line into ~/.bashrc: source <(kubette completion bash)"
    )
    return common_flags.flag_set("completion", description, positional=True, options=Options)


def run(options: Options) -> int:
    (shell,) = common_flags.arguments(options, USAGE, 1, 1)
    if shell not in shell_scripts.SHELLS:
        raise FlagError(f'unknown shell "{shell}"; the shells are {", ".join(shell_scripts.SHELLS)}')
    print_exact(shell_scripts.script(shell, "kubette", "__complete"), end="")
    return 0
