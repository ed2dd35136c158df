"""`kubette ssh NAME [-- COMMAND...]`: a login shell or a command on a machine, as root; the command's exit status is
passed on.

Everything after NAME belongs to the command, as with ssh: `kubette ssh node01 ls -l` needs no `--`.
"""

import os
from collections.abc import Sequence

from kubette.cli import common_flags
from kubette.cluster.access.on_machines import init_pid
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.machines import layout
from kubette.machines.errors import ClusterError
from kubette.machines.isolation import enter


class Options(common_flags.ClusterOptions):
    stdio: bool = option.boolean(False, "Be an SSH server on the standard streams. The output of ssh-config uses this.")


def flags() -> FlagSet:
    description = "Open a login shell or run a command on a machine: kubette ssh NAME [-- COMMAND...]"
    return common_flags.flag_set("ssh", description, positional=True, options=Options)


def parse(words: Sequence[str]) -> Options:
    """Parse the command line, in which flags end at the machine's name."""
    rest = list(words)
    own = []
    while rest and rest[0].startswith("-"):
        own.append(rest.pop(0))
        if own[-1] == "--name" and rest:
            own.append(rest.pop(0))
    options = flags().parse_as(Options, own)
    options.args = rest
    return options


def run(options: common_flags.ClusterOptions) -> int:
    if not options.args:
        raise FlagError("expected 'kubette ssh NAME [-- COMMAND...]', got no machine")
    name, *command = options.args
    if command[:1] == ["--"]:
        command = command[1:]
    machine = layout.of(options.name).full_name(name)
    if not getattr(options, "stdio", False):  # A program may pass options that it has made without this flag.
        return enter.run(init_pid(options.name, machine), command)
    if command or os.isatty(0):
        raise FlagError("--stdio is for the ProxyCommand of ssh, and takes no command; run kubette ssh-config")
    return _serve_ssh(options.name, machine)


def _serve_ssh(cluster: str, machine: str) -> int:
    from kubette.machines.sshd import connection

    try:
        pid = init_pid(cluster, machine)
    except ClusterError as error:
        connection.refuse(str(error))
        return 1
    return enter.run(pid, connection.serve, terminal=False)
