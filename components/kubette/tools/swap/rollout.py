"""Swaps a component on one machine after another, and goes back on all of them if the new program fails on one.

`cluster.json` changes only at the end, which commits the swap. Until then it names the program to go back to.
"""

import dataclasses
import functools
import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from kubette.cluster import causes, child_process
from kubette.cluster.access import admin_kubeconfig
from kubette.cluster.errors import CommandError, PhaseError
from kubette.cluster.operations import session
from kubette.cluster.operations.operation import TRANSIENT, Operation, Steps
from kubette.cluster.progress import Progress
from kubette.cluster.provision import leader_leases
from kubette.cluster.upstream import etcd_support, inspection, report
from kubette.component_base.installation.foreign_program import ForeignProgram, describe
from kubette.machines import layout, spec
from kubette.machines.disk import clocks, replacements
from kubette.machines.disk.outside_view import Disk
from kubette.machines.isolation import namespaces
from kubette.machines.supervision import power
from kubette.stdx import polling
from kubette.tools.chaos import names, questions
from kubette.tools.chaos.targets import Site
from kubette.tools.swap import health, refusals, runners

LEASE_S = 30.0  # If a stopped leader's lease could not be freed, it has to run out.


@dataclass(frozen=True, slots=True)
class _Instance:
    """The component on one machine."""

    machine: str
    runner: runners.Runner
    previous: ForeignProgram | None


@dataclass
class Swap(Operation):
    """The exchange of one component's program.

    `program` has the fields of a `ForeignProgram`. None stands for the one that the cluster was created with.
    """

    component: str
    program: dict[str, Any] | None
    timeout_s: float
    machines: list[str]
    outcome: str = dataclasses.field(default="", metadata=TRANSIENT)  # the outcome of the rollback

    def command(self) -> str:
        return f"swap {self.component} {self.program['source'] if self.program else '--back'}"

    def steps(self) -> Steps:
        restarts: Steps = {f"restart-{name}": functools.partial(self._restart, name) for name in self.machines}
        return restarts | {"confirm": self._confirm}

    def is_committed(self) -> bool:
        return len(self.done) == len(self.machines) and self._is_stored

    def undo(self) -> None:
        if self.is_resumed and self.cluster_dir.is_running():
            # The command that goes on afterwards must not find itself in the cluster's user namespace.
            child_process.call(lambda: self._go_back(self.machines[: len(self.done) + 1]))
        elif self.cluster_dir.is_running():
            self._go_back(self.rollout.touched)
        self._install()

    @functools.cached_property
    def rollout(self) -> "_Rollout":
        site = Site(self.cluster_dir)
        _enter_user_namespace(site)
        return _Rollout(site, self._wanted(), self.component, self.progress, self.timeout_s)

    @property
    def _is_stored(self) -> bool:
        return self.cluster_dir.load() == self._wanted()

    def _wanted(self) -> spec.Cluster:
        program = ForeignProgram(**self.program) if self.program else None
        return _with_swap(self.cluster_dir.load(), self.component, program)

    def _restart(self, machine: str) -> None:
        self.rollout.restart(machine)

    def _confirm(self) -> None:
        if not self.is_resumed:  # A later command only finishes a swap that is committed.
            self.rollout.confirm()
            self.cluster_dir.save(self._wanted())
        self._install()

    def _install(self) -> None:
        """Give all machines the programs that `cluster.json` names, and delete the others."""
        cluster = self.cluster_dir.load()
        for machine in cluster.machines:
            replacements.install(self.cluster_dir, cluster, machine.name)
        replacements.prune(self.cluster_dir, cluster)

    def _go_back(self, machines: list[str]) -> None:
        if troubles := self.rollout.go_back(machines):
            self.outcome = (
                f'the previous program is back, but not healthy on {", ".join(troubles)}; try "kubette doctor"'
            )
        else:
            self.outcome = "the previous program runs again"
        self.progress.say(f"The swap was given up; {self.outcome}.")


def swap(
    cluster_dir: layout.Layout,
    component: str,
    path: Path | None,
    progress: Progress,
    timeout_s: float = power.SWAP_TIMEOUT_S,
) -> None:
    """Run the program at `path` as a component. With None, run the one that the cluster was created with.

    The process must have a single thread, and stays in the cluster's user namespace. If the program does not become
    healthy, this raises PhaseError with its log.
    """
    component = names.component(component)
    cluster = cluster_dir.load()
    cluster.refuse_if_copy(f"swap {component}")
    _refuse(component, refusals.of_component(cluster, component))
    if not timeout_s > 0:
        _refuse(component, "the timeout must be positive")
    if not cluster_dir.is_running():
        raise CommandError(f'cluster "{cluster.name}" is not running; start it with: kubette up --name {cluster.name}')
    program = None if path is None else inspection.custom(path)
    fields = dataclasses.asdict(program) if program else None
    with session.recovered(cluster_dir, progress) as current:
        machines = [machine.name for machine in report.machines_of(cluster_dir.load(), component)]
        operation = Swap(cluster_dir, progress, component, fields, timeout_s, machines)
        if any(done.arguments() == operation.arguments() for done in current.finished):
            return
        operation.rollout.check(machines)
        try:
            current.run(operation)
        except PhaseError as error:
            message = f"{error}; {operation.outcome}" if operation.outcome else str(error)
            raise PhaseError(error.component, message, error.tail) from None
        for warning in etcd_support.warnings(cluster_dir.load()):
            progress.warn(warning)


def _with_swap(cluster: spec.Cluster, component: str, program: ForeignProgram | None) -> spec.Cluster:
    swapped = {name: other for name, other in cluster.swapped.items() if name != component}
    if program is not None:
        swapped[component] = program
    return dataclasses.replace(cluster, swapped=swapped)


def _refuse(component: str, reason: str) -> None:
    if reason:
        raise CommandError(f"cannot swap {component}: {reason}")


def _enter_user_namespace(site: Site) -> None:
    """Enter the cluster's user namespace, because an ordinary user can reach the components only from there."""
    if os.geteuid() != 0:
        namespaces.join_user_namespace(site.call("Status")["pid"])


class _Rollout:
    """Takes a swap through the machines. `wanted` is the cluster's state after the swap."""

    def __init__(self, site: Site, wanted: spec.Cluster, component: str, progress: Progress, timeout_s: float) -> None:
        self._site = site
        self._wanted = wanted
        self._component = component
        self._program = wanted.foreign_programs.get(component)
        self._progress = progress
        self._timeout_s = timeout_s
        self._instances: dict[str, _Instance] = {}
        self._is_elected = False
        self.touched: list[str] = []

    def check(self, machines: list[str]) -> None:
        """Look at the component before the first restart, and refuse a swap that cannot work."""
        self._instances = {machine: self._instance(machine) for machine in machines}
        self._check(list(self._instances.values()))
        self._is_elected = health.is_elected(self._site, self._component)

    def restart(self, machine: str) -> None:
        if self._program is not None:
            replacements.keep(self._site.cluster_dir, self._program)
        self.touched.append(machine)
        self._start(self._instances[machine], self._program, self._timeout_s)

    def _instance(self, machine: str) -> _Instance:
        cluster_dir = self._site.cluster_dir
        status = self._site.machines()[machine]
        if status["state"] != "running":
            _refuse(self._component, f'machine "{machine}" is {status["state"]}, so its health cannot be checked')
        runner = runners.of(cluster_dir, self._wanted, machine, status["pid"], self._component)
        return _Instance(machine, runner, replacements.selected(cluster_dir, machine, self._component))

    def _check(self, instances: list[_Instance]) -> None:
        is_back = self._component not in self._wanted.swapped
        if is_back and self._wanted == self._site.cluster and all(i.previous == self._program for i in instances):
            _refuse(f"{self._component} back", f"it has not been swapped, and is {describe(self._program)}")
        if self._program is not None:
            for instance in instances:
                clock = clocks.read(self._site.cluster_dir, instance.machine)
                _refuse(self._component, refusals.of_clock(instance.machine, clock))
        if self._component == names.ETCD:
            self._check_etcd(instances)

    def _check_etcd(self, instances: list[_Instance]) -> None:
        silent: list[str] = []

        def is_safe() -> bool:
            """Return whether all members serve, or none. With none there is no quorum to lose, and a swap may help."""
            silent[:] = [i.machine for i in instances if not health.serves(self._site, i.machine, names.ETCD)]
            return len(silent) in (0, len(instances))

        if not polling.wait_for(is_safe, self._timeout_s):
            _refuse(names.ETCD, f"its member on {silent[0]} is not healthy, so stopping another could cost the quorum")
        if self._program is None:
            return
        for member in self._site.components(names.ETCD):
            is_probed_at_livez = (
                "/livez" in Disk(self._site.cluster_dir.machine_root(member.machine)).definition("etcd").text
            )
            _refuse(names.ETCD, refusals.of_etcd(questions.etcd_version(member), self._program, is_probed_at_livez))

    def _start(self, instance: _Instance, program: ForeignProgram | None, timeout_s: float) -> None:
        with self._progress.phase(f"Starting {self._component} on {instance.machine}: {describe(program)}"):
            replacements.select(self._site.cluster_dir, instance.machine, self._component, program)
            instance.runner.restart()
            if self._is_elected:
                self._release_lease(instance.machine)
            if failure := health.wait(self._site, instance.machine, self._component, instance.runner, timeout_s):
                raise self._failed(instance, failure)

    def _release_lease(self, machine: str) -> None:
        """Free the lease if the process that has just ended still holds it, as a controller manager does."""
        site = self._site
        ended = {site.cluster.machine(machine).node_name: clocks.now(site.cluster_dir, machine)}
        kubeconfig = admin_kubeconfig.of_cluster(site.cluster_dir, site.cluster)
        leader_leases.release(kubeconfig, ended, [self._component])

    def confirm(self) -> None:
        """Check that one instance leads, and that none has exited since its turn."""
        instances = list(self._instances.values())
        has_leader = True
        if self._is_elected:
            with self._progress.phase(f"Waiting for a leading {self._component}"):
                has_leader = health.wait_leader(self._site, self._component, LEASE_S + self._timeout_s)
        for instance in instances:
            if instance.runner.state() is not runners.State.RUNNING:
                raise self._failed(instance, "exited")
        if not has_leader:
            raise self._failed(instances[0], "did not become the leader")

    def _failed(self, instance: _Instance, failure: str) -> PhaseError:
        where = f"{self._component} on {instance.machine}"
        return PhaseError(where, f"the new {where} {failure}", instance.runner.log() or ["(it wrote nothing)"])

    def go_back(self, machines: list[str]) -> list[str]:
        """Start the previous program again, on the last machine first. Return those where it is not healthy."""
        previous = self._site.cluster.foreign_programs.get(self._component)
        troubles = []
        for machine in reversed(machines):
            try:
                self._start(self._instance(machine), previous, max(self._timeout_s, power.SWAP_TIMEOUT_S))
            except CommandError:
                causes.check_disk(self._site.cluster_dir.root)  # Then the rollback has to be repeated later.
                troubles.append(machine)
        return troubles
