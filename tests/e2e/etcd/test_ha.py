"""Three control planes and a worker: any one machine may fail, and all of them may be rebooted.

One cluster for the file; each test leaves all four machines up.
"""

import json
from collections.abc import Callable
from typing import Any

import pytest

from harness.checks.ordinary_errors import UNDER_FAULTS
from harness.checks.writer import Writer
from harness.clusters import control_plane, real_etcdctl
from harness.clusters.cluster import CONTROL_PLANE, Cluster
from harness.processes.eventually import eventually

pytestmark = pytest.mark.needs("etcdctl")

CONTROL_PLANES = ["controlplane", "controlplane02", "controlplane03"]
MACHINES = [*CONTROL_PLANES, "node01"]
ADDRESSES = {name: f"192.168.56.{11 + n}" for n, name in enumerate(MACHINES)}
# These end when etcd or their lease is out of reach for too long, as upstream's, and are started again.
IMPATIENT = ("kube-apiserver-", "kube-controller-manager-", "kube-scheduler-")
PKI = "/etc/kubernetes/pki/etcd"
ETCDCTL = [
    "env", "ETCDCTL_API=3", "etcdctl", "--endpoints=https://127.0.0.1:2379",
    f"--cacert={PKI}/ca.crt", f"--cert={PKI}/healthcheck-client.crt", f"--key={PKI}/healthcheck-client.key",
]  # fmt: skip


@pytest.fixture(scope="module")
def ha(new_cluster: Callable[..., Cluster]) -> Cluster:
    cluster = new_cluster("ha")
    cluster.up("--control-planes=3", "--workers=1")
    for machine in CONTROL_PLANES:
        real_etcdctl.install(cluster, machine)
    return cluster


def members(ha: Cluster, on: str = "controlplane") -> dict[str, dict[str, Any]]:
    """etcd's members by name, as the real etcdctl lists them. During an election it gets no answer."""
    listed = eventually(lambda: ha.on(on, *ETCDCTL, "member", "list", "-w", "json"))
    return {member["name"]: member for member in json.loads(listed)["members"]}


def statuses(ha: Cluster, on: str) -> dict[str, dict[str, Any]]:
    """The status of every member that answers, by address."""
    done = ha.run("ssh", on, "--", *ETCDCTL, "--command-timeout=2s", "endpoint", "status", "--cluster", "-w", "json")
    assert done.stdout, done.stderr
    answers = json.loads(done.stdout.splitlines()[-1])
    assert answers, done.stderr
    return {one["Endpoint"].removeprefix("https://").partition(":")[0]: one["Status"] for one in answers}


def leader(ha: Cluster, on: str = "controlplane") -> str:
    """The machine of etcd's leader, as soon as all that answer name the same one."""

    def named() -> list[str]:
        found = statuses(ha, on)
        leaders = {status["leader"] for status in found.values()}
        assert len(leaders) == 1, found
        return [
            name
            for name in CONTROL_PLANES
            if ADDRESSES[name] in found and found[ADDRESSES[name]]["header"]["member_id"] in leaders
        ]

    return eventually(named, what="a leader")[0]


def term(ha: Cluster) -> int:
    return int(max(status["raftTerm"] for status in eventually(lambda: statuses(ha, "controlplane")).values()))


def server_addresses(ha: Cluster) -> list[str]:
    """The API servers behind the service `kubernetes`."""
    return sorted(ha.kubectl.jsonpath("{.subsets[*].addresses[*].ip}", "endpoints", "kubernetes").split())


def ready_nodes(ha: Cluster) -> list[str]:
    return sorted(
        node["metadata"]["name"]
        for node in ha.kubectl.json("get", "nodes")["items"]
        if any(c["type"] == "Ready" and c["status"] == "True" for c in node["status"]["conditions"])
    )


def lease(ha: Cluster, name: str) -> dict[str, Any]:
    return dict(ha.kubectl.in_namespace("kube-system").json("get", "lease", name)["spec"])


def is_whole(ha: Cluster) -> bool:
    """Four Ready nodes, three servers, three members that have the same log."""
    found = statuses(ha, "controlplane")
    newest = max(status["raftIndex"] for status in found.values())
    return (
        ready_nodes(ha) == sorted(MACHINES)
        and len(server_addresses(ha)) == 3
        and len(found) == 3
        and all(newest - status["raftAppliedIndex"] < 50 for status in found.values())
    )


def test_three_members_and_three_servers_behind_one_endpoint(ha: Cluster) -> None:
    # The kubelets of the joined control planes have just been started again, and may say once more that they are not
    # ready.
    eventually(lambda: ready_nodes(ha), lambda ready: ready == sorted(MACHINES))
    listed = members(ha)
    assert sorted(listed) == CONTROL_PLANES
    assert not any(member.get("isLearner") for member in listed.values())
    for name, member in listed.items():
        assert member["clientURLs"] == [f"https://{ADDRESSES[name]}:2379"]
        assert member["peerURLs"] == [f"https://{ADDRESSES[name]}:2380"]
    eventually(
        lambda: leader(ha, "controlplane03") == leader(ha, "controlplane02"), what="one leader, wherever one asks"
    )
    eventually(lambda: server_addresses(ha), lambda found: found == [ADDRESSES[name] for name in CONTROL_PLANES])
    # kubectl's endpoint on the host and the workers' are the same three servers; a control plane's kubelet asks the one
    # beside it.
    assert f"https://127.0.0.1:{ha.api_port}" in ha.kubectl("config", "view")
    for name in MACHINES:
        server = ADDRESSES[name] if name in CONTROL_PLANES else "192.168.56.10"
        assert f"server: https://{server}:6443" in ha.on(name, "cat", "/etc/kubernetes/kubelet.conf")
    eventually(
        lambda: ha.on("controlplane02", *ETCDCTL, "endpoint", "status", "--cluster", "-w", "table"),
        lambda table: table.replace(" ", "").count("|true|") == 1,  # one leader, no learner
    )
    system = ha.kubectl.in_namespace("kube-system")
    wanted = sorted(f"{component}-{name}" for name in CONTROL_PLANES for component in CONTROL_PLANE)
    # A kubelet shows its static pods when they run already.
    eventually(
        lambda: sorted(system.jsonpath("{.items[*].metadata.name}", "pods", "-l", "tier=control-plane").split()),
        lambda seen: seen == wanted,
    )


@pytest.mark.timeout(1500)
def test_any_machine_of_three_is_killed_and_no_acknowledged_write_is_lost(ha: Cluster) -> None:
    """Each in turn, the leader first; kubectl goes on, and the machine comes back as the member it was."""
    identities = {name: member["ID"] for name, member in members(ha).items()}
    remaining = list(CONTROL_PLANES)
    while remaining:
        eventually(lambda: is_whole(ha), timeout_s=60, what="four machines up")
        current = leader(ha)
        victim = current if current in remaining else remaining[0]
        remaining.remove(victim)
        survivor = next(name for name in CONTROL_PLANES if name != victim)
        with Writer(ha.kubeconfig, f"without-{victim}") as writer:
            ha("machine", "kill", victim)
            writer.goes_on()
            eventually(lambda: control_plane.is_up(ha, "kube-apiserver"), what="kubectl is answered")
            assert ha.status()["machines"][CONTROL_PLANES.index(victim)]["state"] == "off"
            alive = [ADDRESSES[name] for name in CONTROL_PLANES if name != victim]
            eventually(lambda alive=alive: server_addresses(ha) == alive, what="the dead server is no endpoint")  # type: ignore[misc]
            assert leader(ha, survivor) != victim
            ha.kubectl("create", "deployment", f"without-{victim}", "--image=nginx", "--replicas=2")
            # Where controller manager and scheduler led on the dead machine, another one's lease comes first.
            ha.kubectl("rollout", "status", f"deployment/without-{victim}", "--timeout=120s", timeout_s=130)
            for component in ("kube-controller-manager", "kube-scheduler"):
                assert not lease(ha, component)["holderIdentity"].startswith(f"{victim}_")
            ha("machine", "start", victim)
            eventually(lambda: is_whole(ha), timeout_s=120, what="the machine is back")
            writer.goes_on()
        assert writer.lost() == set()
        assert {name: member["ID"] for name, member in members(ha, victim).items()} == identities


def test_a_reboot_of_all_machines_brings_back_the_same_cluster(ha: Cluster) -> None:
    everything = (
        "nodes,namespaces,deployments,replicasets,pods,services,configmaps,secrets,serviceaccounts,clusterroles"
    )

    def objects() -> set[str]:
        listed = ha.kubectl(
            "get",
            everything,
            "-A",
            "-o",
            "jsonpath={range .items[*]}{.kind}/{.metadata.name}={.metadata.uid}{'\\n'}{end}",
        )
        # A control plane's mirror Pods are made anew by their kubelets only when a manifest changed.
        return set(listed.split())

    def restarts() -> dict[str, int]:
        pods = ha.kubectl("get", "pods", "-A", "-o", "json")
        return {
            pod["metadata"]["name"]: pod["status"]["containerStatuses"][0]["restartCount"]
            for pod in json.loads(pods)["items"]
        }

    ha.kubectl("create", "deployment", "survivor", "--image=nginx", "--replicas=2")
    ha.kubectl("rollout", "status", "deployment/survivor", "--timeout=60s")
    before, count_before, identities = objects(), restarts(), members(ha)
    ha("down")
    assert not ha.status()["running"]
    ha.up()
    assert objects() == before
    assert members(ha).keys() == identities.keys()
    assert {m["ID"] for m in members(ha).values()} == {m["ID"] for m in identities.values()}
    ha.kubectl("rollout", "status", "deployment/survivor", "--timeout=60s")

    def started_again(now: dict[str, int]) -> bool:
        if now.keys() != count_before.keys():
            return False
        more = {name: now[name] - count_before[name] for name in now}
        return all(starts == 1 or (starts > 1 and name.startswith(IMPATIENT)) for name, starts in more.items())

    eventually(restarts, started_again, 120, what="each container started once more")
    eventually(lambda: ready_nodes(ha), lambda ready: ready == sorted(MACHINES))


def test_one_of_three_paused_is_out_of_the_way_and_comes_back(ha: Cluster) -> None:
    """A machine that hangs keeps its connections open: nobody may wait for it."""
    eventually(lambda: is_whole(ha), timeout_s=60, what="four machines up")
    victim = leader(ha)
    with Writer(ha.kubeconfig, "paused") as writer:
        ha("machine", "pause", victim)
        # Without the next one there would be no quorum.
        other = next(name for name in CONTROL_PLANES if name != victim)
        refused = ha.run("machine", "kill", other)
        assert (
            refused.returncode,
            f"1 of its 3 members would run, and 2 must ({victim} is away already)" in refused.stderr,
        ) == (1, True), refused.stderr
        assert ha.status()["machines"][CONTROL_PLANES.index(other)]["state"] == "running"
        writer.goes_on()
        eventually(lambda: control_plane.is_up(ha, "kube-apiserver"), what="kubectl is answered")
        ha("machine", "resume", victim)
        eventually(lambda: is_whole(ha), timeout_s=60, what="the machine is back")
    assert writer.lost() == set()


def test_the_leader_is_killed_one_is_cut_off_and_its_disk_is_full_and_writes_go_on(ha: Cluster) -> None:
    with Writer(ha.kubeconfig, "chaos") as writer:
        before = term(ha)
        ha("chaos", "kill", "etcd", "--leader")
        eventually(lambda: term(ha), lambda now: now > before, what="an election")
        writer.goes_on()
        ha("chaos", "heal")
        ha("chaos", "partition", "cp1", "/", "cp2,cp3")
        assert ha.run("ssh", "controlplane", "--", *ETCDCTL, "--command-timeout=1s", "get", "health").returncode != 0
        ha("chaos", "heal")
        ha.on("controlplane", *ETCDCTL, "get", "health")
        ha("chaos", "disk", "cp1", "full")
        eventually(
            lambda: ha.on("controlplane", "cat /var/log/pods/*etcd*/etcd/*").lower(),
            lambda log: "no space left on device" in log,
        )
        writer.goes_on()
        ha("chaos", "heal")
    assert writer.lost() == set()
    eventually(lambda: is_whole(ha), timeout_s=120)


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.logs(*UNDER_FAULTS)
def test_no_acknowledged_write_is_lost_in_a_storm(ha: Cluster) -> None:
    with Writer(ha.kubeconfig, "storm") as writer:
        assert "faults hit and are healed" in ha("chaos", "storm", "--seed", "7", "--for", "10m", timeout_s=1500)
        writer.goes_on()
    assert writer.lost() == set()
    eventually(lambda: is_whole(ha), timeout_s=120)
