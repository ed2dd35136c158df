"""Swaps a component on one machine after another, and goes back on all of them if the new program fails on one.

`cluster.json` changes only at the end. So after a swap that was killed, the next `kubette up` starts the old program.
"""

import dataclasses
import os
import signal
from dataclasses import dataclass
from pathlib import Path

from kubette.cluster import lifecycle
from kubette.cluster.access import polling
from kubette.cluster.errors import CommandError, PhaseError
from kubette.cluster.progress import Progress
from kubette.cluster.upstream import inspection, report
from kubette.component_base import replacement
from kubette.component_base.foreign_program import ForeignProgram, describe
from kubette.machines import clocks, layout, namespaces, power, replacements, spec
from kubette.tools.chaos import names, questions
from kubette.tools.chaos.targets import Site
from kubette.tools.swap import health, refusals, runners

LEASE_S = 30.0  # A stopped leader's lease has to run out before the new program can lead.


@dataclass(frozen=True, slots=True)
class _Instance:
    """The component on one machine."""

    machine: str
    runner: runners.Runner
    previous: ForeignProgram | None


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
    _refuse(component, refusals.of_component(cluster, component))
    if not timeout_s > 0:
        _refuse(component, "the timeout must be positive")
    if not cluster_dir.is_running():
        raise CommandError(f'cluster "{cluster.name}" is not running; start it with: kubette up --name {cluster.name}')
    program = None if path is None else inspection.custom(path)
    with lifecycle.locked(cluster_dir):
        site = Site(cluster_dir)
        wanted = _with_swap(cluster_dir.load(), component, program)
        try:
            if program is not None:
                replacements.keep(cluster_dir, program)
            _enter_user_namespace(site)
            _Rollout(site, wanted, component, progress, timeout_s).run()
        finally:
            replacements.prune(cluster_dir, cluster_dir.load())


def _with_swap(cluster: spec.Cluster, component: str, program: ForeignProgram | None) -> spec.Cluster:
    swapped = {name: other for name, other in cluster.swapped.items() if name != component}
    if program is not None:
        swapped[component] = program
    return dataclasses.replace(cluster, swapped=swapped)


def _refuse(component: str, reason: str) -> None:
    if reason:
        raise CommandError(f"cannot swap {component}: {reason}")


def _enter_user_namespace(site: Site) -> None:
    """An ordinary user can ask the components only from there."""
    if os.geteuid() != 0:
        with open(f"/proc/{site.call('Status')['pid']}/ns/user") as namespace:
            namespaces.setns(namespace.fileno(), namespaces.CLONE_NEWUSER)


class _Rollout:
    """`wanted` is the cluster's state after the swap."""

    def __init__(self, site: Site, wanted: spec.Cluster, component: str, progress: Progress, timeout_s: float) -> None:
        self._site = site
        self._wanted = wanted
        self._component = component
        self._program = wanted.foreign_programs.get(component)
        self._progress = progress
        self._timeout_s = timeout_s

    def run(self) -> None:
        instances = [self._instance(machine.name) for machine in report.machines_of(self._wanted, self._component)]
        self._check(instances)
        is_elected = health.is_elected(self._site, self._component)
        touched: list[_Instance] = []
        try:
            for instance in instances:
                touched.append(instance)
                self._start(instance, self._program, self._timeout_s)
            self._confirm(instances, is_elected)
        except BaseException as error:
            outcome = self._go_back(touched)
            if isinstance(error, PhaseError):
                raise PhaseError(error.component, f"{error}; {outcome}", error.tail) from None
            self._progress.say(f"The swap was given up; {outcome}.")
            raise
        self._site.cluster_dir.save(self._wanted)
        for machine in self._wanted.machines:
            replacements.select(self._site.cluster_dir, machine.name, self._component, self._program)

    def _instance(self, machine: str) -> _Instance:
        cluster_dir = self._site.cluster_dir
        status = self._site.machines()[machine]
        if status["state"] != "running":
            _refuse(self._component, f'machine "{machine}" is {status["state"]}, so its health cannot be checked')
        if not os.path.isdir(f"/proc/{status['pid']}/root{replacement.DIRECTORY}"):
            _refuse(self._component, "an earlier release of kubette started this cluster; run kubette down and up")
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
            """If no member serves, there is no quorum to lose, and the swap may be the repair."""
            silent[:] = [i.machine for i in instances if not health.serves(self._site, i.machine, names.ETCD)]
            return len(silent) in (0, len(instances))

        if not polling.wait_for(is_safe, self._timeout_s):
            _refuse(names.ETCD, f"its member on {silent[0]} is not healthy, so stopping another could cost the quorum")
        if self._program is None:
            return
        for member in self._site.components(names.ETCD):
            manifest = self._site.cluster_dir.machine_root(member.machine) / "etc/kubernetes/manifests/etcd.yaml"
            is_probed_at_livez = manifest.exists() and b"/livez" in manifest.read_bytes()
            _refuse(names.ETCD, refusals.of_etcd(questions.etcd_version(member), self._program, is_probed_at_livez))

    def _start(self, instance: _Instance, program: ForeignProgram | None, timeout_s: float) -> None:
        with self._progress.phase(f"Starting {self._component} on {instance.machine}: {describe(program)}"):
            replacements.select(self._site.cluster_dir, instance.machine, self._component, program)
            instance.runner.restart()
            if failure := health.wait(self._site, instance.machine, self._component, instance.runner, timeout_s):
                raise self._failed(instance, failure)

    def _confirm(self, instances: list[_Instance], is_elected: bool) -> None:
        """Check that one instance leads, and that none has exited since its turn."""
        has_leader = True
        if is_elected:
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

    def _go_back(self, touched: list[_Instance]) -> str:
        """Start the previous programs again, the failed machine first. Return how that went."""
        handler = signal.signal(signal.SIGINT, signal.SIG_IGN)  # A second Ctrl-C must not leave the component down.
        troubles = []
        try:
            for instance in reversed(touched):
                try:
                    self._start(instance, instance.previous, max(self._timeout_s, power.SWAP_TIMEOUT_S))
                except CommandError:
                    troubles.append(instance.machine)
        finally:
            signal.signal(signal.SIGINT, handler)
        if troubles:
            return f'the previous program is back, but not healthy on {", ".join(troubles)}; try "kubette doctor"'
        return "the previous program runs again"
