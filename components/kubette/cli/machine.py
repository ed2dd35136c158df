"""`kubette machine start|stop|reboot|kill|pause|resume NAME`: the power switch.

It takes etcd's quorum away only when it is told to with --force.
"""

from kubette.cli import common_flags
from kubette.cluster import lifecycle, machine_power, quorum
from kubette.cluster.machine_power import SWITCHES
from kubette.component_base import option
from kubette.component_base.flags import FlagError, FlagSet
from kubette.machines import power
from kubette.stdx import moved

USAGE = f"kubette machine {'|'.join(SWITCHES)} NAME"


class Options(common_flags.ClusterOptions):
    timeout: float = option.duration(
        power.STOP_TIMEOUT_S, "How long stop and reboot wait for the machine's own shutdown before the plug is pulled."
    )
    force: bool = option.boolean(False, "Also stop, kill or pause a machine without which etcd has no quorum.")


def flags() -> FlagSet:
    description = f"Power switch of a machine: {USAGE}"
    return common_flags.flag_set("machine", description, positional=True, options=Options)


def run(options: Options) -> int:
    verb, machine = common_flags.arguments(options, USAGE, 2, 2)
    if verb not in SWITCHES:
        raise FlagError(f'unknown command "{verb}" for "kubette machine"')
    if "timeout" in options.changed and verb not in machine_power.SHUTS_DOWN:
        raise FlagError(f"--timeout has no meaning for {verb}")
    if options.force and verb not in quorum.TAKES_AWAY:
        raise FlagError(f"--force has no meaning for {verb}")
    machine_power.switch(lifecycle.locate(options.name), verb, machine, options.timeout, options.force)
    print(f'machine "{machine}" {SWITCHES[verb].done}')
    return 0


__getattr__ = moved.names(__name__)
