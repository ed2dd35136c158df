"""The two places where a failure is played: the servers of `scripts/servers`, and a kubette cluster.

Each moves the calling process into a network that has no way out.
"""

import contextlib
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Protocol

from emulated_hosts.commands import run
from harness.session import isolation
from judging.recoveries.failures import Failure
from kubette import Cluster
from kubette.machines.go_clock import program
from reference_servers import fleet, hardware

SCRIPT_S_MAX = 600


class Site(Protocol):
    nodes: dict[str, str]  # The keys are the machines of a failure.
    server: str

    def run(self, machine: str, script: str) -> subprocess.CompletedProcess[str]: ...
    def load(self, archive: Path) -> None: ...
    def cut_power(self, machine: str) -> None: ...
    def power_on(self, machine: str) -> None: ...
    def partition(self, machine: str) -> None: ...
    def reconnect(self, machine: str) -> None: ...
    def set_clock(self, machine: str, offset_s: int) -> None: ...


class Servers:
    def __init__(self, directory: Path, nodes: dict[str, str], server: str) -> None:
        self._directory = directory
        self.nodes = nodes
        self.server = server

    def run(self, machine: str, script: str) -> subprocess.CompletedProcess[str]:
        command = fleet.ssh_command(self._directory, self.nodes[machine], script)
        return subprocess.run(command, input="", capture_output=True, text=True, timeout=SCRIPT_S_MAX, check=False)

    def load(self, archive: Path) -> None:
        for name in self.nodes.values():
            command = fleet.ssh_command(self._directory, name, "ctr --namespace=k8s.io images import -")
            subprocess.run(command, input=archive.read_bytes(), capture_output=True, check=True)

    def cut_power(self, machine: str) -> None:
        hardware.cut_power(self._directory, self.nodes[machine])

    def power_on(self, machine: str) -> None:
        hardware.power_on(self._directory, self.nodes[machine])

    def partition(self, machine: str) -> None:
        self._filter(machine, "--append")

    def reconnect(self, machine: str) -> None:
        self._filter(machine, "--delete")

    def _filter(self, machine: str, verb: str) -> None:
        """Only ssh from the switch gets through."""
        switch = f"{fleet.NETWORK}.1"
        for rule in (f"PREROUTING -i eth0 ! -s {switch}", f"POSTROUTING -o eth0 ! -d {switch}"):
            run(fleet.ssh_command(self._directory, self.nodes[machine], f"iptables -t mangle {verb} {rule} -j DROP"))

    def set_clock(self, machine: str, offset_s: int) -> None:
        """The servers share the host's clock. So the kubelet gets the function with which kubette moves Go's time."""
        for pid in hardware.processes(self._directory, self.nodes[machine], "kubelet"):
            kubelet = program.examine(pid)
            assert kubelet
            assert kubelet.maybe_give_clock(0)
            kubelet.move_clock(offset_s * 10**9, step_ns=0)


class Kubette:
    def __init__(self, cluster: Cluster, nodes: dict[str, str]) -> None:
        self._cluster = cluster
        self.nodes = nodes
        self.server = cluster.server

    def run(self, machine: str, script: str) -> subprocess.CompletedProcess[str]:
        return self._cluster.machines[self.nodes[machine]].run("bash", "-c", script, timeout=SCRIPT_S_MAX, check=False)

    def load(self, archive: Path) -> None:
        self._cluster.load(archive)

    def cut_power(self, machine: str) -> None:
        self._cluster.machines[self.nodes[machine]].kill(force=True)

    def power_on(self, machine: str) -> None:
        self._cluster.machines[self.nodes[machine]].start()

    def partition(self, machine: str) -> None:
        self._cluster.chaos.partition(self.nodes[machine])

    def reconnect(self, machine: str) -> None:
        self._cluster.chaos.heal()

    def set_clock(self, machine: str, offset_s: int) -> None:
        self._cluster.chaos.heal()
        if offset_s:
            self._cluster.chaos.clock(offset_s, machine=self.nodes[machine])


@contextlib.contextmanager
def servers(failure: Failure, scratch: Path) -> Iterator[Site]:
    directory = scratch / "servers"
    try:
        names = fleet.start(directory, len(failure.machines))
        fleet.make_cluster(directory, names, failure.control_planes)
        hardware.plug_into_switch(directory)
        # The last worker never fails together with one of several control planes, so its load balancer stays.
        address = f"1{len(names)}:8443" if failure.control_planes > 1 else "11:6443"
        yield Servers(directory, dict(zip(failure.machines, names, strict=True)), f"https://{fleet.NETWORK}.{address}")
    finally:
        fleet.remove(directory)


@contextlib.contextmanager
def kubette(failure: Failure, scratch: Path, release: str) -> Iterator[Site]:
    with (
        isolation.sealed(),
        Cluster.create(
            home=scratch / "home",
            control_planes=failure.control_planes,
            workers=failure.workers,
            kubernetes_version=release,
            offline=True,
        ) as cluster,
    ):
        yield Kubette(cluster, dict(zip(failure.machines, cluster.machines, strict=True)))
