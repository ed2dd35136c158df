"""`kubette shim kind`: print the path of a program that takes kind's commands and manages kubette's clusters."""

from kubette.cli import common_flags
from kubette.cluster import host_programs
from kubette.component_base.cli.flags import FlagError, FlagSet, Options
from kubette.stdx.terminal import print_path


def flags() -> FlagSet:
    description = "Print the path of a kind-compatible command, which is alone in its directory: kubette shim kind"
    return common_flags.flag_set("shim", description, positional=True, options=Options)


def run(options: Options) -> int:
    (name,) = common_flags.arguments(options, "kubette shim kind", 1, 1)
    if name != "kind":
        raise FlagError(f'unknown shim "{name}"; the only one is kind')
    print_path(host_programs.kind())
    return 0
