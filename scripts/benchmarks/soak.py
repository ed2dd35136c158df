"""Hours of mixed load and random faults, with the checker beside them: does anything break, does anything grow?

The storm comes in rounds. After each the cluster is healed and counted, so that like is compared with like. Growth is
from the end of the first quarter to the end, each taken from several counts. A process that is killed loses its leak,
so those that lived through all of it are shown apart.
"""

import asyncio
import contextlib
import itertools
import os
import random
import statistics
import time
from collections import Counter
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple

import psutil

from benchmarks import hurt_cluster, table
from harness.checks import log_check, ordinary_errors
from kubette import Chaos, ChaosError, ClusterError
from kubette.client import resources, rest
from kubette.cluster import fault_journal
from kubette.machines import client, layout
from kubette.tools.chaos import player
from kubette.tools.check import site

ROUNDS, COUNTS = 24, 3  # COUNTS samples are combined for each point in time.
ROUND_S_MIN = 20.0
CHANGE_EVERY_S, REST_S = 2.0, 5.0
CHANGES_BETWEEN_SWEEPS = 10
GROWTH_MAX = 0.05
SYSTEM = (
    "etcd",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "kubelet",
    "kube-proxy",
    "containerd",
    "coredns",
    "init",
)


class Use(NamedTuple):
    role: str
    megabytes: float
    descriptors: int


Count = dict[tuple[int, float], Use]  # by pid and start


def count(cluster_dir: layout.Layout) -> Count:
    """The cluster's own processes, without the load's pods.

    Memory is the share of anonymous pages: files come and go with the page cache.
    """
    with client.Control(cluster_dir) as control:
        supervisor = psutil.Process(control.status()["pid"])
    found: Count = {}
    for process in (supervisor, *supervisor.children(recursive=True)):
        with contextlib.suppress(psutil.Error, OSError, IndexError):
            words = " ".join(process.cmdline()).split()
            role = (
                {"cluster": "supervisor"}.get(words[1], words[1])
                if words[0] == "kubette:"
                else os.path.basename(words[0])
            )
            if role in SYSTEM or words[0] == "kubette:":
                kilobytes = Path(f"/proc/{process.pid}/smaps_rollup").read_text().partition("Pss_Anon:")[2].split()[0]
                found[process.pid, process.create_time()] = Use(role, int(kilobytes) / 1024, process.num_fds())
    return found


async def change(api: rest.Client, rng: random.Random, turn: int) -> None:
    """Make one everyday change, of a kind that leaves nothing to pile up."""
    name = f"load-{rng.randrange(4)}"
    match rng.choice(("scale", "scale", "roll", "service", "job", "secret", "evict")):
        case "scale":
            await api.patch(resources.DEPLOYMENTS, "default", "web", {"spec": {"replicas": rng.randint(1, 4)}})
        case "roll":
            await api.patch(
                resources.DEPLOYMENTS,
                "default",
                "web",
                {"spec": {"template": {"metadata": {"annotations": {"turn": str(turn)}}}}},
            )
        case "service" if rng.random() < 0.5:
            await api.delete(resources.SERVICES, "default", name)
        case "service":
            await api.apply(resources.SERVICES, hurt_cluster.service(name, "web"))
        case "job":
            pod = {"restartPolicy": "Never", "containers": [{"name": "job", "image": "busybox", "command": ["true"]}]}
            await api.create(
                resources.JOBS,
                "default",
                {"metadata": {"name": name}, "spec": {"ttlSecondsAfterFinished": 5, "template": {"spec": pod}}},
            )
        case "secret":
            await api.apply(
                resources.SECRETS,
                {"metadata": {"name": name, "namespace": "default"}, "stringData": {"turn": str(turn) * 200}},
            )
        case "evict":
            for pod in (await api.list(resources.PODS, "default", label_selector="app=web", limit=1))["items"]:
                await api.delete(resources.PODS, "default", pod["metadata"]["name"])


async def sweep_events(api: rest.Client) -> None:
    """Delete the events. They would pile up, because each new etcd leader restarts their one-hour leases."""
    for namespace in ("default", "kube-system"):
        await api.delete_collection(resources.EVENTS, namespace)


def load(where: site.Site, seed: int) -> site.Work:
    async def work(stop: asyncio.Event, begun: Callable[[], None]) -> None:
        rng = random.Random(seed)
        async with rest.Client(where.balanced, timeout_s=5.0) as api:
            web = hurt_cluster.deployment("web", 2, terminationGracePeriodSeconds=2)
            web["spec"]["revisionHistoryLimit"] = 2
            await hurt_cluster.until(lambda: api.apply(resources.DEPLOYMENTS, web), "a Deployment is taken")
            await hurt_cluster.until(
                lambda: api.apply(resources.SERVICES, hurt_cluster.service("web", "web")), "a Service is taken"
            )
            begun()
            for turn in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
                with contextlib.suppress(*rest.FAILURES):
                    await change(api, rng, turn)
                with contextlib.suppress(*rest.FAILURES):
                    if turn % CHANGES_BETWEEN_SWEEPS == 0:
                        await sweep_events(api)
                await asyncio.sleep(CHANGE_EVERY_S)

    return work


def measure(duration_s: float, seed: int) -> bool:
    round_s = max(duration_s / ROUNDS, ROUND_S_MIN)
    counts: list[tuple[float, Count]] = []
    failures: list[str] = []
    with hurt_cluster.running() as cluster_dir:
        recording = hurt_cluster.Recording(cluster_dir)
        logs = log_check.Logs()
        with (
            recording.on(),
            site.at_switch(cluster_dir, load(site.of(cluster_dir), seed)) as errand,
            contextlib.suppress(KeyboardInterrupt),
        ):
            errand.wait_begun()
            began = time.monotonic()
            while time.monotonic() - began < duration_s:
                if failure := storm(cluster_dir, seed + len(counts), round_s - REST_S):
                    failures.append(failure)
                    print(failure, flush=True)
                time.sleep(REST_S)  # connections that the faults have cut are made again
                logs.collect(cluster_dir.root.parent)  # A container's log goes after its second restart.
                counts.append((time.monotonic() - began, now := count(cluster_dir)))
                megabytes, descriptors = (
                    sum(use.megabytes for use in now.values()),
                    sum(use.descriptors for use in now.values()),
                )
                print(
                    (
                        f"after {counts[-1][0]:5.0f} s: {len(now)} processes, {megabytes:.0f} MB, "
                        f"{descriptors} descriptors"
                    ),
                    flush=True,
                )
        hits = Counter(
            entry["fault"] for entry in fault_journal.read(cluster_dir) if entry["event"] == fault_journal.HIT
        )
        print(
            f"\n{hits.total()} faults hit ({', '.join(f'{number} {kind}' for kind, number in hits.most_common())}); "
            f"{len(failures)} storms failed\n"
        )
        has_no_leak = len(counts) > 1 and show(counts)
        logs.collect(cluster_dir.root.parent, is_last=True)
        surprises = logs.take_surprises(ordinary_errors.UNDER_FAULTS)
        for surprise in surprises:
            print(f"FAULT {surprise}")
        return recording.judge() and has_no_leak and not failures and not surprises


def storm(cluster_dir: layout.Layout, seed: int, duration_s: float) -> str:
    """Run a storm, and return the reason if it fails."""
    chaos = Chaos(cluster_dir)
    failure = ""
    try:
        player.check_whole(chaos)
        player.play(chaos, player.storm(cluster_dir.load(), seed, round(duration_s), (), True), lambda _: None)
    except ClusterError as error:
        failure = f"storm with seed {seed}: {error}"
    except KeyboardInterrupt:
        chaos.heal()  # the checker's last look needs the whole cluster
        raise
    try:
        chaos.heal()
    except ChaosError as error:
        return f"after the storm with seed {seed}: {error}"
    return failure


def show(counts: Sequence[tuple[float, Count]]) -> bool:
    quarter = next(index for index, (at, _) in enumerate(counts) if at >= counts[-1][0] / 4 or index == len(counts) - 2)
    size = min(COUNTS, (len(counts) - quarter) // 2)
    early, late = [each for _, each in counts[quarter : quarter + size]], [each for _, each in counts[-size:]]
    survivors = set(early[0]) & set(late[-1])
    rows: dict[str, Callable[[tuple[int, float], Use], bool]] = {
        role: lambda _, use, role=role: use.role == role
        for role in sorted({use.role for each in early for use in each.values()})
    }
    judged = {
        f"the {len(survivors)} that were never killed": lambda process, _: process in survivors,
        "all": lambda *_: True,
    }
    lines = [["", f"memory at {counts[quarter][0]:.0f} s", "at the end", "growth", "descriptors", "at the end"]]
    is_flat = has_no_more = True
    for title, counts_for in (rows | judged).items():
        uses = [
            [[use for process, use in each.items() if counts_for(process, use)] for each in moment]
            for moment in (early, late)
        ]
        before, after = (statistics.median(sum(use.megabytes for use in each) for each in moment) for moment in uses)
        had, has = ([sum(use.descriptors for use in each) for each in moment] for moment in uses)
        growth = after / before - 1 if before else 0.0
        lines.append(
            [
                title,
                f"{before:.0f} MB",
                f"{after:.0f} MB",
                f"{growth:+.1%}",
                f"{min(had)} to {max(had)}",
                f"{min(has)} to {max(has)}",
            ]
        )
        if title in judged:
            # Connections come and go. They count as growing only if the minimum at the end exceeds the earlier maximum.
            is_flat, has_no_more = is_flat and growth < GROWTH_MAX, has_no_more and min(has) <= max(had)
    table.show(lines)
    if size < COUNTS:
        print("\nToo short a run for a verdict on growth.")
        return True
    print()
    print(f"Memory grew by less than {GROWTH_MAX:.0%}." if is_flat else f"Memory grew by {GROWTH_MAX:.0%} or more.")
    print("The number of descriptors did not grow." if has_no_more else "The number of descriptors grew.")
    return is_flat and has_no_more
