"""`kubette ssh NAME [-- COMMAND...]`: a login shell or a command on a machine, as root; the command's exit status is
passed on.

Everything after NAME belongs to the command, as with ssh: `kubette ssh node01 ls -l` needs no `--`.
"""

from collections.abc import Sequence

from kubette.cli import common_flags
from kubette.cluster.access.on_machines import init_pid
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.machines import layout


def flags() -> FlagSet:
    description = "Open a login shell or run a command on a machine: kubette ssh NAME [-- COMMAND...]"
    return common_flags.flag_set("ssh", description, positional=True)


def parse(words: Sequence[str]) -> common_flags.ClusterOptions:
    """Parse the command line, in which flags end at the machine's name."""
    rest = list(words)
    own = []
    while rest and rest[0].startswith("-"):
        own.append(rest.pop(0))
        if own[-1] == "--name" and rest:
            own.append(rest.pop(0))
    options = flags().parse_as(common_flags.ClusterOptions, own)
    options.args = rest
    return options


def run(options: common_flags.ClusterOptions) -> int:
    if not options.args:
        raise FlagError("expected 'kubette ssh NAME [-- COMMAND...]', got no machine")
    name, *command = options.args
    if command[:1] == ["--"]:
        command = command[1:]
    pid = init_pid(options.name, layout.of(options.name).full_name(name))
    from kubette.machines.isolation import enter

    return enter.run(pid, command)
