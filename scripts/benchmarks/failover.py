"""How long clients notice the death of etcd's leader, of an API server, of a leading manager and of a whole control
plane; with the checker beside it. A killed process closes its connections, but a machine without power is silent.

Writes are sent at a steady rate, whether earlier ones are answered or not: the figures are the cluster's, not those of
a client's timeout. A round has one kill of each kind, so that a run which is ended early has them all. The next kill
comes when all that was killed serves again.

restarts.py adds what Go clients notice of planned restarts and of a silent death.

Through the load balancer, the write gap is the longest time between acknowledged writes. The error window is the span
of failed writes if that is longer. The benchmark compacts etcd itself, and fails if a pod on the worker restarts.
Upstream's programs are measured too if they are installed, or if --upstream names them. The kubelets and the load
balancer are kubette's on both sides.
"""

import asyncio
import contextlib
import itertools
import json
import math
import random
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from benchmarks import go_clients, hurt_cluster, restarts, table
from benchmarks.hurt_cluster import until
from harness.kube_api import current_etcd
from kubette import Chaos, ChaosError, Cluster, ClusterError
from kubette.client import resources, rest
from kubette.cluster.errors import CommandError
from kubette.cluster.upstream import source
from kubette.etcd_client import EtcdError
from kubette.machines import layout
from kubette.stdx.tasks import Scope
from kubette.tools.check import processes, site
from kubette.tools.check.api_server import ApiServer
from kubette.tools.check.etcd_server import EtcdServer
from kubette.tools.check.servers import NoAnswer, Server

WRITE_EVERY_S = 0.05
SILENT_AFTER_S = 0.2  # A write that is sent sooner after a fault began may still have reached the machine.
API_CLIENTS = 6  # each with its own connections, which the load balancer spreads
STEADY_WRITES = 20  # The cluster counts as healthy after this many acknowledged writes in a row.
MANAGERS = ("kube-controller-manager", "kube-scheduler")
LEASE_FLAGS = (
    "--leader-elect-lease-duration=5s",
    "--leader-elect-renew-deadline=3.5s",
    "--leader-elect-retry-period=1s",
)
BYSTANDERS = 2
ROUNDS_BETWEEN_COMPACTIONS = 8  # some five minutes


FIGURES = {
    "etcd": "etcd's leader killed: next acknowledged write",
    "api": "API server killed: error window",
    "manager": "leading manager or scheduler killed: work goes on",
    "machine": "machine of etcd's leader killed: write gap",
}
# The kind "machine" yields these figures too.
MORE_FIGURES = {
    "machine-errors": "machine of etcd's leader killed: error window",
    "machine-etcd": "machine of etcd's leader killed: next write that etcd acknowledges",
    "machine-manager": "machine of etcd's leader killed: its leading manager's or scheduler's work goes on",
}
Figures = dict[str, float]
GO_KINDS = ("restart-kubeadm", "restart-systemd", "silence")
KINDS = (*FIGURES, *GO_KINDS)


@dataclass(slots=True)
class Write:
    """One write. Like a fault, it has Unix times. `ended` is 0 while it is in flight."""

    sent: float
    ended: float = 0.0
    is_acknowledged: bool = False
    error: str = ""


def next_acknowledged_s(writes: Sequence[Write], killed: float) -> float:
    return min(each.ended for each in writes if each.is_acknowledged and each.sent >= killed) - killed


def gap_s(writes: Sequence[Write], killed: float) -> float:
    """The longest time without an acknowledgement."""
    times = sorted(each.ended for each in writes if each.is_acknowledged)
    return max(later - max(earlier, killed) for earlier, later in itertools.pairwise(times) if later > killed)


def error_window_s(writes: Sequence[Write], killed: float) -> float:
    """Return the time from the first failed write to the last, or the gap if writes hung instead."""
    failed = [each for each in writes if each.ended > killed and not each.is_acknowledged]
    window_s = max(each.ended for each in failed) - max(killed, min(each.sent for each in failed)) if failed else 0.0
    return max(window_s, gap_s(writes, killed))


def percentile(values: Sequence[float], share: float) -> float:
    return sorted(values)[math.ceil(share * len(values)) - 1]


async def steady(writes: Sequence[Write], since: float) -> None:
    async def is_steady() -> bool:
        ended = list(itertools.takewhile(lambda each: each.ended, (each for each in writes if each.sent >= since)))
        return len(ended) >= STEADY_WRITES and all(each.is_acknowledged for each in ended[-STEADY_WRITES:])

    try:
        await until(is_steady, "writes are acknowledged")
    except CommandError as error:
        raise CommandError(
            f"{error}; {next((each.error for each in reversed(writes) if each.error), 'none has failed')}"
        ) from None


@contextlib.asynccontextmanager
async def writing(clients: Sequence[Server]) -> AsyncIterator[list[Write]]:
    writes: list[Write] = []

    async def write(number: int) -> None:
        writes.append(one := Write(time.time()))
        try:
            await clients[number % len(clients)].put(f"probe-{number % 100}", str(one.sent))
            one.is_acknowledged = True
        except NoAnswer as error:
            one.error = str(error)
        one.ended = time.time()

    async def keep_writing() -> None:
        for number in itertools.count():
            scope.start(write(number))
            await asyncio.sleep(WRITE_EVERY_S)

    try:
        async with Scope() as scope:
            scope.start(keep_writing())
            await steady(writes, 0.0)
            yield writes
    finally:
        for client in clients:
            await client.close()


class Killer:
    """Runs on the cluster's switch. Each kind has a method, which kills once and returns the seconds."""

    def __init__(self, where: site.Site, api: rest.Client) -> None:
        self._site, self._api, self._chaos = where, api, Chaos(where.cluster_dir)
        self._revision = 0

    async def etcd(self, _: int) -> Figures:
        async with writing([self._etcd_client()]) as writes, self._killed("etcd", leader=True) as killed:
            await steady(writes, killed)
        return {"etcd": next_acknowledged_s(writes, killed)}

    async def api(self, turn: int) -> Figures:
        machine = list(self._site.servers)[turn % len(self._site.servers)]
        async with writing(self._api_clients()) as writes:
            async with self._killed("kube-apiserver", machine=machine) as killed:
                await steady(writes, killed)
            await steady(writes, time.time())  # its return must go unnoticed too
        return {"api": error_window_s(writes, killed)}

    async def machine(self, turn: int) -> Figures:
        """Cut the power of a machine that has both etcd's leader and a leading manager, which is the worst case."""
        machine = await asyncio.to_thread(self._chaos.leader, MANAGERS[turn % 2])
        await self._move_etcd_leader(machine)
        # The writes end before the machine boots, because they would only slow it down.
        async with (
            contextlib.AsyncExitStack() as fault,
            writing(self._api_clients()) as writes,
            writing([self._etcd_client()]) as etcd_writes,
        ):
            killed = await fault.enter_async_context(self._killed("machine", machine=machine))
            takeover_s = await self._takeover_s(turn, killed)
            await steady(writes, killed)
            await steady(etcd_writes, killed)
            return {
                "machine": gap_s(writes, killed),
                "machine-errors": error_window_s(writes, killed),
                "machine-etcd": next_acknowledged_s(etcd_writes, killed + SILENT_AFTER_S) + SILENT_AFTER_S,
                "machine-manager": takeover_s,
            }

    async def _move_etcd_leader(self, machine: str) -> None:
        async with self._site.members[machine].client() as member:
            status = await member.status()
        if status.leader == status.header.member_id:
            return
        access = self._site.etcd
        command = [sys.executable, "-m", "kubette.etcdctl", "move-leader", f"{status.header.member_id:x}"]
        command += [f"--endpoints={','.join(access.urls)}", f"--cacert={access.ca_file}"]
        command += [f"--cert={access.cert_file}", f"--key={access.key_file}"]
        done = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True)
        if done.returncode:
            raise CommandError(f"cannot move etcd's leader to {machine}: {done.stderr.strip()}")

    async def manager(self, turn: int) -> Figures:
        async with self._killed(MANAGERS[turn % 2], leader=True) as killed:
            return {"manager": await self._takeover_s(turn, killed)}

    async def _takeover_s(self, turn: int, killed: float) -> float:
        """Return the seconds from the kill of a leading manager until its successor does some work.

        The work is to write the status of a Deployment without pods, or to report a pod as unschedulable.
        """
        component, name = MANAGERS[turn % 2], f"work-{time.time_ns()}"
        work = hurt_cluster.deployment(name, 0, nodeSelector={"nowhere": "true"})
        resource, body = (
            (resources.PODS, {**work, "spec": work["spec"]["template"]["spec"]})
            if turn % 2
            else (resources.DEPLOYMENTS, work)
        )

        # The short timeouts keep our own connection to a dead machine out of the figure.
        async def is_taken() -> object:
            with contextlib.suppress(TimeoutError):
                return await asyncio.wait_for(self._api.apply(resource, body), 1.0)
            return None

        async def is_done() -> object:
            return (await self._api.get(resource, "default", name, timeout="1s")).get("status", {}).get("conditions")

        await until(is_taken, "work is taken")
        await until(is_done, f"another {component} works")
        taken_s = time.time() - killed
        with contextlib.suppress(*rest.FAILURES):
            await self._api.delete(resource, "default", name)
        return taken_s

    def _etcd_client(self) -> Server:
        urls = self._site.etcd.urls
        return EtcdServer("", self._site.etcd._replace(urls=tuple(random.sample(urls, len(urls)))), "failover")

    def _api_clients(self) -> list[Server]:
        return [ApiServer("", self._site.balanced, "default") for _ in range(API_CLIENTS)]

    @contextlib.asynccontextmanager
    async def _killed(self, target: str, **where: Any) -> AsyncIterator[float]:
        fault = await asyncio.to_thread(self._chaos.kill, target, **where)
        yield fault.time
        await asyncio.to_thread(fault.heal)

    async def compact(self) -> None:
        """Compact etcd up to the revision of the previous call. No API server lives long enough here to do that."""
        async with self._site.etcd.client(timeout_s=30.0) as etcd:
            with contextlib.suppress(EtcdError):  # An API server may have compacted after all.
                earlier, self._revision = self._revision, (await etcd.range(b"/")).header.revision
                if earlier:
                    await etcd.compact(earlier)

    async def start_bystanders(self) -> None:
        """Start the pods that must survive every kill."""

        async def are_ready() -> bool:
            await asyncio.sleep(0.5)
            await self._api.apply(resources.SERVICES, hurt_cluster.service("bystander", "bystander"))
            made = await self._api.apply(resources.DEPLOYMENTS, hurt_cluster.deployment("bystander", BYSTANDERS))
            return bool(made["status"].get("readyReplicas") == BYSTANDERS)

        await until(are_ready, "pods run on the worker")

    async def shorten_leases(self) -> None:
        for machine, manager in itertools.product(self._site.servers, MANAGERS):
            path = self._site.cluster_dir.machine_root(machine) / f"etc/kubernetes/manifests/{manager}.yaml"
            line = "    - --leader-elect=true\n"
            path.write_text(path.read_text().replace(line, line + "".join(f"    - {flag}\n" for flag in LEASE_FLAGS)))

        async def are_short() -> bool:
            await asyncio.sleep(0.5)
            leases = [await self._api.get(resources.LEASES, "kube-system", manager) for manager in MANAGERS]
            pods, _ = await self._api.list_all(
                resources.PODS, "kube-system", label_selector=f"component in ({','.join(MANAGERS)})"
            )
            anew = [
                pod
                for pod in pods
                if LEASE_FLAGS[0] in pod["spec"]["containers"][0]["command"] and pod["status"].get("phase") == "Running"
            ]
            return all(lease["spec"].get("leaseDurationSeconds") == 5 for lease in leases) and len(anew) == len(
                MANAGERS
            ) * len(self._site.servers)

        await until(
            are_short, "the managers run with leases of 5 s, which a machine with much other work lets them lose"
        )

    def bystanders(self) -> set[tuple[int, int]]:
        found = processes.running(
            self._site.cluster_dir, {name: pid for name, (_, pid) in self._site.machines().items()}
        )
        return {(each.pid, each.started) for each in found if each.pod.startswith("default/bystander-")}


@dataclass(frozen=True, slots=True)
class Run:
    """The figures of one cluster. `holds` is the checker's verdict."""

    title: str
    times: dict[str, list[float]]
    restarted: int
    failure: str
    holds: bool
    is_complete: bool  # Ctrl-C has not ended it.


@dataclass(frozen=True, slots=True)
class Plan:
    """What to measure. `kills` and `limit_s` apply to the kinds in FIGURES, and `rounds` to GO_KINDS."""

    only: Sequence[str]
    kills: int
    limit_s: float
    rounds: int


def measure(plan: Plan, upstream: str = "") -> bool:
    """Measure kubette's programs, and then upstream's in the same way.

    Return whether our clusters survived: no violation, no wrong cache, no restarted pod and no early end.
    """
    if not upstream or source.is_release(upstream):  # A release is downloaded with its own etcd.
        return _compare(plan, upstream)
    directory = Path(source.normalized(upstream))
    if not (directory / "kube-apiserver").exists():
        sys.exit(f"error: cannot find kube-apiserver in {directory}")
    with current_etcd.added_to(directory) as programs:
        return _compare(plan, str(programs))


def _compare(plan: Plan, upstream: str) -> bool:
    if not upstream:
        print("Upstream's programs are not measured; --upstream names a directory with them, or a release.")
    has_survived = True
    if any(kind in GO_KINDS for kind in plan.only):
        with tempfile.TemporaryDirectory(prefix="kubette-go-") as directory:
            try:
                has_survived = _compare_go_clients(plan, upstream, go_clients.build(Path(directory)))
            except (ClusterError, CommandError) as error:
                sys.exit(f"error: {error}")
            except KeyboardInterrupt:
                sys.exit("The run was interrupted.")
    if kinds := [kind for kind in plan.only if kind in FIGURES]:
        has_survived &= _compare_kills(plan.kills, kinds, plan.limit_s, upstream)
    return has_survived


def _compare_go_clients(plan: Plan, upstream: str, program: Path) -> bool:
    sides: dict[str, dict[str, list[restarts.Round]]] = {}
    has_survived = True
    try:
        for style in ("kubeadm", "systemd"):
            steps = _plan_steps(plan, style)
            if not steps:
                continue
            has_survived &= _run_steps(steps, style, "", program, sides)
            if upstream:
                _run_steps(steps, style, upstream, program, sides)
    finally:
        if sides:
            restarts.show(sides)
    return has_survived


def _plan_steps(plan: Plan, style: str) -> list[restarts.Step]:
    steps = []
    if f"restart-{style}" in plan.only:
        steps += restarts.plan_restarts(style, plan.rounds)
    if "silence" in plan.only and style == "kubeadm":  # The style makes no difference to a power cut.
        steps += restarts.plan_deaths(plan.rounds)
    return steps


def _run_steps(
    steps: Sequence[restarts.Step],
    style: str,
    upstream: str,
    program: Path,
    sides: dict[str, dict[str, list[restarts.Round]]],
) -> bool:
    """Add the rounds of a new cluster to `sides`. Return whether all of them ended with the right caches."""
    with hurt_cluster.running(upstream, style) as cluster_dir:
        side = _title(cluster_dir, upstream)
        Chaos(cluster_dir).leader()  # starts the chaos daemon, from the host
        began = time.monotonic()
        are_caches_right = True
        for title, step in steps:
            try:
                done = restarts.run_step(Cluster(cluster_dir), program, step)
            except CommandError as error:
                print(f"The run ended early ({side}, {title}): {error}", flush=True)
                return False
            sides.setdefault(side, {}).setdefault(title, []).append(done)
            said = ", ".join(map(" ".join, restarts.figures_of(title, [done]).items()))
            print(f"after {time.monotonic() - began:.0f} s, {title}: {said}", file=sys.stderr, flush=True)
            for report in done.reports:
                if report.wrong:
                    are_caches_right = False
                    print(f"A cache is wrong ({side}, {title}): {report.wrong}", flush=True)
        return are_caches_right


def _title(cluster_dir: layout.Layout, upstream: str) -> str:
    return f"upstream {cluster_dir.load().kubernetes_version}" if upstream else "kubette"


def _compare_kills(kills: int, only: Sequence[str], limit_s: float, upstream: str) -> bool:
    runs = [_measure_cluster(kills, only, limit_s, "")]
    if upstream and runs[0].is_complete:
        print(flush=True)
        try:
            runs.append(_measure_cluster(kills, only, limit_s, upstream))
        except ClusterError as error:
            show(runs)
            sys.exit(f"error: {error}")
    show(runs)
    ours = runs[0]
    if not any(ours.times.values()):
        print("No failover was measured.")
        return False
    return ours.holds and not ours.restarted and not ours.failure


def _measure_cluster(kills: int, only: Sequence[str], limit_s: float, upstream: str) -> Run:
    is_complete = False
    with hurt_cluster.running(upstream) as cluster_dir:
        where, recording, results = (
            site.of(cluster_dir),
            hurt_cluster.Recording(cluster_dir),
            cluster_dir.root / "failover.json",
        )

        async def work(stop: asyncio.Event, begun: Callable[[], None]) -> None:
            times: dict[str, list[float]] = {}
            async with rest.Client(where.balanced, timeout_s=5.0) as api:
                killer, failure = Killer(where, api), ""
                await killer.start_bystanders()
                if "manager" in only or "machine" in only:
                    await killer.shorten_leases()
                before, began = killer.bystanders(), time.monotonic()
                try:
                    for turn in itertools.takewhile(
                        lambda _: not stop.is_set() and time.monotonic() - began < limit_s, range(kills)
                    ):
                        if turn % ROUNDS_BETWEEN_COMPACTIONS == 0:
                            await killer.compact()
                        for kind in only:
                            await asyncio.sleep(random.random())  # Avoid running in step with any timer.
                            figures = await getattr(killer, kind)(turn)
                            for name, seconds in figures.items():
                                times.setdefault(name, []).append(seconds)
                        said = ", ".join(f"{kind} {each[-1]:.2f} s" for kind, each in times.items())
                        print(
                            f"round {turn + 1} of {kills}, after {time.monotonic() - began:.0f} s: {said}",
                            file=sys.stderr,
                            flush=True,
                        )
                except (ChaosError, CommandError, EtcdError) as error:
                    failure = str(error)
                results.write_text(
                    json.dumps({"times": times, "restarted": len(before - killer.bystanders()), "failure": failure})
                )

        Chaos(cluster_dir).leader()  # starts the chaos daemon, from the host
        try:
            with recording.on(), site.at_switch(cluster_dir, work) as errand, contextlib.suppress(KeyboardInterrupt):
                errand.wait()
                is_complete = True
        except CommandError as error:
            sys.exit(f"error: {error}")
        title = _title(cluster_dir, upstream)
        return Run(title, holds=recording.judge(), is_complete=is_complete, **json.loads(results.read_text()))


def show(runs: Sequence[Run]) -> None:
    """Print the runs side by side, and the ratio of their medians."""
    head = [""]
    for run in runs:
        head += _head(run)
    lines = [head + ["p50: kubette ÷ upstream"] * len(runs[1:])]
    for kind, values in runs[0].times.items():
        line = [(FIGURES | MORE_FIGURES)[kind]]
        for run in runs:
            line += _cells(run.times.get(kind, ()))
        for run in runs[1:]:
            theirs = run.times.get(kind)
            line.append(f"{percentile(values, 0.5) / percentile(theirs, 0.5):.2f}" if theirs else "-")
        lines.append(line)
    print()
    table.show(lines)
    print()
    for run in runs:
        print(f"Pods on the worker that were restarted ({run.title}): {run.restarted} of {BYSTANDERS}")
        if run.failure:
            print(f"The run ended early ({run.title}): {run.failure}")


def _head(run: Run) -> list[str]:
    return [f"{run.title}: kills", "p50", "p99", "longest"]


def _cells(values: Sequence[float]) -> list[str]:
    if not values:
        return ["0", "-", "-", "-"]
    figures = (percentile(values, 0.5), percentile(values, 0.99), max(values))
    return [str(len(values)), *(table.shown(each, "s") for each in figures)]
