"""Records the baseline of a running cluster, once the cluster has settled."""

import contextlib
from collections.abc import Collection
from pathlib import Path

from kubette.cluster import causes, fault_journal
from kubette.cluster.errors import CommandError
from kubette.etcd_client import EtcdError
from kubette.machines import layout, spec
from kubette.machines.disk import clocks
from kubette.stdx import polling
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools import host_view
from kubette.tools.check import site
from kubette.tools.checkpoints import baseline, live_cluster, machine_images, storage
from kubette.tools.key_space import mirror
from kubette.tools.key_space.keys import KeySpace

# A pod may never become ready. Its state is then part of the checkpoint.
SETTLING_S_MAX = 10.0
# kube-proxy sleeps for up to a second between two rewrites of its rules, and a sleeping process looks idle.
SILENCE_S = 1.1
_RESTART_S_MAX = 60.0


def refusal(cluster: spec.Cluster) -> str:
    """Return why this cluster has no baseline, so that each of its rollbacks boots."""
    if cluster.has_containerd:
        return "the cluster runs the real containerd"
    return ""


def record(cluster_dir: layout.Layout, path: Path, programs: Collection[int]) -> None:
    """Write the baseline to `path`. `programs` are as for `LiveCluster`. Raises CommandError.

    If that replaces the baseline of an earlier boot, the events of this boot are deleted first.
    """
    cluster = cluster_dir.load()
    if refusal(cluster):
        return
    try:
        reached = site.of(cluster_dir)
    except CommandError:
        if cluster.by_hand:  # Nobody has typed `kubeadm init` yet.
            return
        raise
    live = live_cluster.LiveCluster(cluster_dir, programs)

    async def write() -> str:
        try:
            baseline.write(path, await _observe(live, reached, baseline.read(path)))
        except EtcdError as error:
            raise CommandError(f"cannot read etcd: {error}") from None
        return ""

    live_cluster.at_switch(live, write)


def record_if_possible(cluster_dir: layout.Layout, path: Path, programs: Collection[int]) -> str:
    """Like `record`, but return why a broken cluster has no baseline. Its rollbacks then boot, which needs none."""
    try:
        record(cluster_dir, path, programs)
    except CommandError as error:
        causes.check_disk(cluster_dir.root)
        path.unlink(missing_ok=True)
        return str(error)
    return ""


def wait_restarted(stored: storage.Stored) -> None:
    """After the boot of a checkpoint, give what worked in it some time to work again.

    Until then the cluster only looks settled, because its statuses and endpoints predate the boot.
    """
    cluster_dir = stored.cluster_dir
    description = stored.description()
    machines = host_view.status(cluster_dir)["machines"]
    since = min(clocks.read(cluster_dir, machine["name"]).wall_at(machine["startedAt"]) for machine in machines)

    async def wait(reached: site.Site) -> str:
        space = KeySpace(reached.etcd_prefix)
        async with mirror.following(reached.etcd, space) as etcd:
            await polling.until(
                lambda: space.has_restarted(etcd.entries, since, description.ready_pods, description.has_leaders),
                _RESTART_S_MAX,
            )
        return ""

    with contextlib.suppress(CommandError):  # A cluster without etcd gets no baseline anyway.
        reached = site.of(cluster_dir)
        live_cluster.at_switch(live_cluster.LiveCluster(cluster_dir, ()), lambda: wait(reached))


async def _observe(
    live: live_cluster.LiveCluster, reached: site.Site, earlier: baseline.Baseline | None
) -> baseline.Baseline:
    cluster_dir = live.cluster_dir
    space = KeySpace(reached.etcd_prefix)
    since = clocks.read(cluster_dir).wall_at(SYSTEM_CLOCK.host_wall() - SILENCE_S)
    async with mirror.following(reached.etcd, space, since) as etcd:
        timer = live_cluster.IdleTimer(live, etcd)
        # A copy may never settle. It need not, because its rollback restarts the controllers.
        deadline = SYSTEM_CLOCK.monotonic() + (SETTLING_S_MAX if live.runs_pods else 0.0)
        while SYSTEM_CLOCK.monotonic() < deadline:
            await timer.tick()
            was_silent_before = etcd.has_past and not etcd.changes
            if timer.is_quiet() and (was_silent_before or timer.silent_s() >= SILENCE_S):
                if not space.unsettled_pods(etcd.entries):
                    break
                timer.reset()
        if earlier is not None:
            await etcd.carry_out(space.plan_events(earlier.entries, etcd.entries))
        await etcd.catch_up()
        live.make_forget()  # The cluster must continue from a checkpoint just as it does from a rollback.
        return baseline.Baseline(
            outline=baseline.outline(cluster_dir),
            entries=dict(etcd.entries),
            facts=await live.facts(etcd),
            etcd=reached.etcd,
            etcd_prefix=reached.etcd_prefix,
            stored_images=machine_images.stored(cluster_dir),
            catalogue_images={name: machine_images.of_catalogue(cluster_dir, name) for name in live.init_pids},
            pull_records={name: machine_images.pull_records(cluster_dir, name) for name in live.init_pids},
            kubeconfig=cluster_dir.kubeconfig.read_text(),
            last_fault=max((record["id"] for record in fault_journal.read(cluster_dir)), default=0),
            exercise=cluster_dir.lab_file.read_text() if cluster_dir.lab_file.exists() else "",
            logins={name: sorted(each.of_logins) for name, each in live.processes.items()},
            pods={name: each.pod_uids() for name, each in live.processes.items()},
        )
