"""`kubette machine`: add or remove a machine, or use its power switch.

The switch takes etcd's quorum away only when it is told to with --force.
"""

from kubette.cli import common_flags
from kubette.cluster import lifecycle, machine_power, quorum
from kubette.cluster.machine_config import MachineConfig
from kubette.cluster.machine_power import SWITCHES
from kubette.cluster.progress import Progress
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.machines import attachments
from kubette.machines.supervision import power
from kubette.stdx.terminal import print_out

USAGE = f"kubette machine {'|'.join(SWITCHES)} NAME"
VERBS = ("add", "remove", *SWITCHES)
_VERBS_OF_FLAG = {
    "timeout": (*machine_power.SHUTS_DOWN, "remove"),
    "force": (*quorum.TAKES_AWAY, "remove"),
    **dict.fromkeys(("control-plane", "label", "taint", "mount", "port", "cpus", "memory"), ("add",)),
}


class Options(common_flags.ClusterOptions):
    timeout: float = option.duration(
        power.STOP_TIMEOUT_S,
        (
            "How long stop and reboot wait for a clean shutdown before they cut the power. For remove, it limits "
            "the drain, and the default is 5m."
        ),
    )
    force: bool = option.boolean(
        False,
        (
            "Stop, kill or pause a machine even if etcd loses its quorum. Remove a machine despite local "
            "volumes, pods without a controller and disruption budgets."
        ),
    )
    control_plane: bool = option.boolean(False, "Add a control plane instead of a worker.")
    label: dict[str, str] = option.mapping(help="Labels of the added node, as KEY=VALUE.")
    taint: list[str] = option.strings(help="Taints of the added node, as KEY[=VALUE]:EFFECT.")
    mount: list[str] = option.array(f"A host path on the added machine, as {attachments.MOUNT_SYNTAX}.")
    port: list[str] = option.array(f"A host port that leads to the added machine, as {attachments.PORT_SYNTAX}.")
    cpus: int = option.integer(0, "The number of CPUs that the added node reports.")
    memory: str = option.string("", "The memory that the added node reports, such as 4Gi.")


def flags() -> FlagSet:
    description = (
        "Add a machine to a running cluster: kubette machine add [NAME]\n"
        "Drain a machine and delete it with its disk: kubette machine remove NAME\n"
        f"Use the power switch of a machine: {USAGE}\n"
        "A start returns when the node is Ready."
    )
    return common_flags.flag_set("machine", description, positional=True, options=Options)


def discards(options: Options) -> bool:
    return options.args[:1] == ["remove"]


def run(options: Options) -> int:
    verb = options.args[0] if options.args else ""
    if verb not in ("", *VERBS):
        raise FlagError(f'unknown command "{verb}" for "kubette machine"')
    for flag, verbs in _VERBS_OF_FLAG.items():
        if verb and flag in options.changed and verb not in verbs:
            raise FlagError(f"--{flag} has no meaning for {verb}")
    if verb == "add":
        _add(options)
    elif verb == "remove":
        _remove(options)
    else:
        _, machine = common_flags.arguments(options, USAGE, 2, 2)
        cluster_dir = lifecycle.locate(options.name)
        machine = cluster_dir.full_name(machine)
        proof = machine_power.switch(cluster_dir, verb, machine, options.timeout, options.force)
        print_out(f'machine "{machine}" {SWITCHES[verb].done}')
        if proof:
            print_out(proof)
        if verb == "start":
            machine_power.wait_ready(cluster_dir, machine, Progress())
    return 0


def _add(options: Options) -> None:
    _, *names = common_flags.arguments(options, "kubette machine add [NAME]", 1, 2)
    wanted = MachineConfig(
        role="control-plane" if options.control_plane else "worker",
        name=names[0] if names else None,
        labels=options.label,
        taints=options.taint if "taint" in options.changed else None,
        mounts=options.mount,
        ports=options.port,
        cpus=options.cpus if "cpus" in options.changed else None,
        memory=options.memory or None,
    )
    lifecycle.interrupt_on_signals()
    machine = lifecycle.add_machine(lifecycle.locate(options.name), wanted, Progress())
    print_out(f'machine "{machine.name}" added')


def _remove(options: Options) -> None:
    _, machine = common_flags.arguments(options, "kubette machine remove NAME", 2, 2)
    timeout_s = options.timeout if "timeout" in options.changed else power.DRAIN_TIMEOUT_S
    if timeout_s <= 0:
        raise FlagError("--timeout must be positive for remove")
    lifecycle.interrupt_on_signals()
    cluster_dir = lifecycle.locate(options.name)
    machine = cluster_dir.full_name(machine)
    lifecycle.remove_machine(cluster_dir, machine, Progress(), timeout_s, options.force)
    print_out(f'machine "{machine}" removed')
