"""The power switch of a machine. It takes away etcd's quorum only when it is forced to."""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from kubette.cluster import fault_journal, quorum
from kubette.cluster.access import on_machines
from kubette.cluster.errors import CommandError, NotReadyError, PhaseError
from kubette.cluster.progress import Progress
from kubette.machines import client, layout, spec
from kubette.machines.disk import power_cut_reports
from kubette.machines.supervision import power


class Switch(NamedTuple):
    method: str  # the supervisor's method
    done: str


SWITCHES = {
    "start": Switch("StartMachine", "started"),
    "stop": Switch("StopMachine", "stopped"),
    "reboot": Switch("RebootMachine", "rebooted"),
    "kill": Switch("KillMachine", "killed"),
    "pause": Switch("PauseMachine", "paused"),
    "resume": Switch("ResumeMachine", "resumed"),
}
LOOK_TIMEOUT_S = 10.0
SHUTS_DOWN = ("stop", "reboot")  # These wait for the machine's own shutdown.
_HAS_ETCD = "cat /proc/[0-9]*/comm 2>/dev/null | grep -qx etcd"


def switch(
    cluster_dir: layout.Layout,
    verb: str,
    machine: str,
    timeout_s: float = power.STOP_TIMEOUT_S,
    force: bool = False,
) -> str:
    """Start, stop, reboot, kill, pause or resume a machine. The calling process must have a single thread.

    Return the proof of a power cut under the fault `lose-unsynced`, or else nothing.
    """
    with client.Control(cluster_dir) as control:
        init_pid = control.machine(machine)["pid"]  # It raises for an unknown name.
        if verb in quorum.TAKES_AWAY and not force:
            members = [member.name for member in cluster_dir.load().etcd_members]
            if machine in members and (reason := quorum.refusal(verb, machine, members, serving(control, members))):
                raise CommandError(reason)
        parameters = {"timeout": timeout_s} if verb in SHUTS_DOWN else {}
        control.call(SWITCHES[verb].method, name=machine, **parameters)
    ended = {machine: init_pid} if verb in (*SHUTS_DOWN, "kill") else {}
    return power_cut_reports.proof(power_cut_reports.read(cluster_dir, ended))


def wait_ready(cluster_dir: layout.Layout, name: str, progress: Progress) -> None:
    """Wait until the node of a machine that was started is Ready, if it can be. Raises NotReadyError."""
    from kubette.cluster.provision import styles

    cluster = cluster_dir.load()
    with client.Control(cluster_dir) as control:
        running = control.init_pids()
    machine = cluster.machine(name)
    if fault_journal.in_force(cluster_dir) or not _can_be_ready(cluster, machine, running):
        return
    try:
        styles.of(cluster)(cluster_dir, cluster, progress).wait_restarted(machine)
    except PhaseError as error:
        raise NotReadyError(cluster_dir.root.name, error) from None


def _can_be_ready(cluster: spec.Cluster, machine: spec.Machine, running: Collection[str]) -> bool:
    """Return whether a node can become Ready. A user who starts machines one by one must not wait for the API."""
    is_node = machine.name in cluster.joined and machine in cluster.staying and not machine.found.is_reset
    members = cluster.etcd_members
    has_quorum = sum(member.name in running for member in members) > len(members) // 2
    reached = cluster.servers if cluster.uses_load_balancer else [cluster.first_server]
    return is_node and has_quorum and any(server.name in running for server in reached)


def serving(control: client.Control, machines: Sequence[str]) -> set[str]:
    """Return those of the machines on which etcd is running."""
    asked = {name: on_machines.start(pid, [_HAS_ETCD]) for name, pid in control.init_pids().items() if name in machines}
    return {name for name, started in asked.items() if on_machines.finish(started, LOOK_TIMEOUT_S).code == 0}
