"""What Go clients notice of a rolling restart, and of an API server that dies silently. This is part of `failover`.

A sample is one client during one restart or death. Several clients go through the same event, so their samples are
not independent, and the tables give the number of events too. Each round has new clients, because an informer's
back-off would otherwise grow until it sleeps through whole restarts.

Upstream's API server waits a minute for open watches before it exits, unless the kubelet kills it after 30 seconds.
That wait is most of a run's time, but must not be shortened: the bookmarks that are sent during it prevent new lists.
"""

import collections
import statistics
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import yaml

from benchmarks import go_clients, hurt_cluster, table
from benchmarks.go_clients import Report
from kubette import Cluster
from kubette.cluster.errors import CommandError
from kubette.stdx import polling
from kubette.tools.chaos import questions, targets
from kubette.tools.chaos.names import API_SERVER, ETCD

# The load balancer needs up to 2.5 s to notice that a server is not ready.
DELAY_FLAG = "--shutdown-delay-duration=4s"
# With these numbers of clients, even a single round has 20 samples.
RESTART_CLIENTS = 7
DEATH_CLIENTS = 20
RESTART_INTERVAL_S = 0.35  # The 28 writers together send up to 80 writes a second.
DEATH_INTERVAL_S = 2.0
LOOK_S = 0.5

DEATH = "API server dies silently"


@dataclass(frozen=True, slots=True)
class Round:
    """The reports of the clients that went through the same `events`, which are restarts or deaths."""

    events: int
    reports: list[Report]


Rounds = Mapping[str, Sequence[Round]]  # by title


class Administrator:
    """Restarts servers as an upgrade does: it changes a static pod's manifest, or runs `systemctl restart`.

    It must run on the cluster's switch.
    """

    def __init__(self, cluster: Cluster, program: Path) -> None:
        self._cluster = cluster
        self._program = program
        self._site = targets.Site(cluster.cluster_dir)
        self._has_units = cluster.config.style == "systemd"
        self._endpoints = {each.name: each.api_endpoint for each in self._site.cluster.control_planes}

    def roll(self, component: str, new_flag: str = "") -> Round:
        """Restart a component on each control plane in turn, while clients work through the load balancer.

        Only the new processes have `new_flag`, so it affects the next round and not this one.
        """
        self._wait_healthy()
        balancer = self._site.cluster.endpoint
        cluster_dir = self._cluster.cluster_dir
        with go_clients.running(self._program, cluster_dir, balancer, RESTART_CLIENTS, RESTART_INTERVAL_S) as clients:
            for machine in self._endpoints:
                self._restart(component, machine, new_flag)
            return Round(len(self._endpoints), clients.finish())

    def cut_power(self) -> Round:
        """Cut the power of the machine to which the clients are connected, as if it held a virtual address.

        The clients bypass the load balancer, which would close their connections. etcd's leader is spared, so that no
        election is in the figures.
        """
        self._wait_healthy()
        survivor = self._cluster.chaos.leader(ETCD)
        victim = next(name for name in self._endpoints if name != survivor)
        address = self._endpoints[victim]
        cluster_dir = self._cluster.cluster_dir
        with (
            go_clients.running(self._program, cluster_dir, address, DEATH_CLIENTS, DEATH_INTERVAL_S) as clients,
            self._cluster.chaos.kill("machine", machine=victim),
        ):
            clients.move_to(self._endpoints[survivor])
            return Round(1, clients.finish())

    def _restart(self, component: str, machine: str, new_flag: str) -> None:
        old = self._site.components(component, [machine])
        if self._has_units:
            self._restart_unit(component, machine, new_flag)
        else:
            self._change_manifest(component, machine, new_flag)
        _wait(lambda: all(each.has_exited for each in old), f"{component} ends on {machine}")
        # The API server of a kubeadm cluster has only the etcd member on its own machine, and must find it again.
        self._wait_serving(machine)

    def _restart_unit(self, component: str, name: str, new_flag: str) -> None:
        machine = self._cluster.machines[name]
        path = machine.root / f"etc/systemd/system/{component}.service"
        if new_flag:
            path.write_text(path.read_text().replace(f"/bin/{component} ", f"/bin/{component} {new_flag} "))
        machine.run(f"systemctl daemon-reload && systemctl restart {component}", timeout=hurt_cluster.GIVE_UP_S)

    def _change_manifest(self, component: str, machine: str, new_flag: str) -> None:
        directory = self._cluster.machines[machine].root / "etc/kubernetes"
        path = directory / f"manifests/{component}.yaml"
        pod = yaml.safe_load(path.read_text())
        pod["metadata"]["annotations"]["restarted-at"] = str(time.time())
        if new_flag:
            pod["spec"]["containers"][0]["command"].append(new_flag)
        # The kubelet must not see half a file.
        draft = directory / path.name
        draft.write_text(yaml.safe_dump(pod))
        draft.replace(path)

    def _wait_healthy(self) -> None:
        for machine in self._endpoints:
            self._wait_serving(machine)

    def _wait_serving(self, machine: str) -> None:
        def serves(component: str) -> bool:
            return any(map(questions.serves, self._site.components(component, [machine])))

        _wait(lambda: serves(ETCD), f"etcd serves on {machine}")
        _wait(lambda: serves(API_SERVER), f"the API server is ready on {machine}")


def _wait(condition: Callable[[], bool], what: str) -> None:
    if not polling.wait_for(condition, hurt_cluster.GIVE_UP_S, LOOK_S):
        raise CommandError(f"not after {hurt_cluster.GIVE_UP_S:.0f} s: {what}")


Step = tuple[str, Callable[[Administrator], Round]]  # the title of a round, and what is done in it


def plan_restarts(style: str, rounds: int) -> list[Step]:
    etcd = f"{style}: etcd members restart"
    api = f"{style}: API servers restart"
    steps: list[Step] = [(etcd, lambda admin: admin.roll(ETCD))] * rounds
    steps += [(api, lambda admin: admin.roll(API_SERVER))] * (rounds - 1)
    steps += [(api, lambda admin: admin.roll(API_SERVER, DELAY_FLAG))]
    steps += [(f"{api} with {DELAY_FLAG}", lambda admin: admin.roll(API_SERVER))] * rounds
    return steps


def plan_deaths(rounds: int) -> list[Step]:
    return [(DEATH, Administrator.cut_power)] * rounds


def run_step(cluster: Cluster, program: Path, step: Callable[[Administrator], Round]) -> Round:
    return hurt_cluster.call_at_switch(cluster.cluster_dir, lambda: step(Administrator(cluster, program)))


def reports_of(rounds: Sequence[Round]) -> list[Report]:
    reports = []
    for each in rounds:
        reports += each.reports
    return reports


def failures_of(rounds: Sequence[Round]) -> collections.Counter[str]:
    return sum((collections.Counter(each.failures) for each in reports_of(rounds)), collections.Counter())


def figures_of(title: str, rounds: Sequence[Round]) -> dict[str, str]:
    """Return the text of each figure by its name. Counts are totals of all samples."""
    reports = reports_of(rounds)
    if title == DEATH:
        return {
            "a cache is stale for": _spread([each.stale_s for each in reports], "{:.1f} s"),
            "a write without a deadline hangs for": _spread([each.longest_write_s for each in reports], "{:.1f} s"),
            "connections of 20 informers before it": _spread([each.connections for each in reports], "{:g}"),
        }
    return {
        "failed writes": f"{failures_of(rounds).total():,} of {sum(each.writes for each in reports):,}",
        "new lists": f"{sum(each.new_lists for each in reports):,}",
        "longest write": f"{max(each.longest_write_s for each in reports):.1f} s",
    }


def _spread(values: Sequence[float], form: str) -> str:
    return f"{form.format(statistics.median(values))} (at most {form.format(max(values))})"


def _samples(rounds: Sequence[Round]) -> str:
    events = sum(each.events for each in rounds)
    clients = len(rounds[0].reports)
    return f"{events * clients} ({events} x {clients})"


def show(sides: Mapping[str, Rounds]) -> None:
    """Print the sides beside each other, and then the texts of their errors."""
    head = [""]
    rows: dict[str, dict[str, list[str]]] = {}
    for side, measured in sides.items():
        head += [side, "samples (events x clients)"]
        for title, rounds in measured.items():
            for name, figure in figures_of(title, rounds).items():
                rows.setdefault(f"{title}: {name}", {})[side] = [figure, _samples(rounds)]
    lines = [head]
    for name, cells in rows.items():
        line = [name]
        for side in sides:
            line += cells.get(side, ["-", "0"])
        lines.append(line)
    print()
    table.show(lines)
    print()
    for side, measured in sides.items():
        for title, rounds in measured.items():
            for text, count in failures_of(rounds).most_common():
                print(f"{side}, {title}: {count} x {text}")
