"""Rows E14-E16: etcd of several members, each a process of node01 as the course's `controller-0=…,controller-1=…` has
them. Of three control planes: test_ha.py.

The members speak plain HTTP on ports of their own; the client is the real one. At the end E11's unit, on two machines
and with certificates.
"""

import re
from collections.abc import Iterator, Sequence

import pytest

from harness.clusters import control_plane, real_etcdctl
from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually

pytestmark = [pytest.mark.needs("etcdctl"), pytest.mark.style("systemd")]
FOLDER = "/tmp/members"
SILENT = "--command-timeout=2s --dial-timeout=1s"
PATIENT = "--command-timeout=20s"  # behind SILENT: for what cannot be asked again, since it may have been done


class Members:
    """controller-0 … as processes; each in a directory of its own."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.more = ""  # flags of all
        real_etcdctl.install(cluster, "node01")

    def typed(self, line: str) -> str:
        return self._cluster.typed("node01", f"mkdir -p {FOLDER} && cd {FOLDER}; {line}")

    def refused(self, line: str) -> str:
        return self._cluster.refused("node01", f"cd {FOLDER}; {line}")

    @staticmethod
    def client(n: int) -> str:
        return f"http://127.0.0.1:{12379 + 100 * n}"

    @staticmethod
    def peer(n: int) -> str:
        return f"http://127.0.0.1:{12380 + 100 * n}"

    def initial_cluster(self, numbers: Sequence[int]) -> str:
        return ",".join(f"controller-{n}={self.peer(n)}" for n in numbers)

    def flags(self, n: int, initial_cluster: str, state: str = "new") -> str:
        return (
            f"--name controller-{n} --initial-advertise-peer-urls {self.peer(n)} --listen-peer-urls {self.peer(n)} "
            f"--listen-client-urls {self.client(n)} --advertise-client-urls {self.client(n)} --initial-cluster-token "
            f"etcd-cluster-0 --initial-cluster {initial_cluster} --initial-cluster-state {state}{self.more}"
        )

    def start(self, *numbers: int, initial: Sequence[int] = (), state: str = "new") -> None:
        """`etcd …` of each; waits until each one answers, also a learner."""
        initial_cluster = self.initial_cluster(initial or numbers)
        lines = [
            f"(etcd {self.flags(n, initial_cluster, state)} >>log-{n} 2>&1 </dev/null & echo $! >pid-{n})"
            for n in numbers
        ]
        self.typed("; ".join(lines))
        for n in numbers:
            ask = f"etcdctl --endpoints={self.client(n)} {SILENT} endpoint status 2>&1 || tail -n 3 log-{n}"
            eventually(
                lambda ask=ask: self.typed(ask),
                lambda said: f"{self.client(n)}, " in said,
                40,
                f"controller-{n} answers",
            )  # type: ignore[misc]

    def kill(self, *numbers: int) -> None:
        self.typed("; ".join(f"kill -9 $(cat pid-{n}); tail --pid=$(cat pid-{n}) -f /dev/null" for n in numbers))

    def etcdctl(self, words: str, *numbers: int) -> str:
        return f"etcdctl --endpoints={','.join(self.client(n) for n in numbers)} {SILENT} {words}"

    def ask(self, words: str, *numbers: int) -> str:
        """The client's answer, once there is one: a busy machine may lose its leader at any time, and with it what was
        asked.
        """
        line = f"{self.etcdctl(words, *numbers)} 2>complaints || {{ cat complaints; exit 1; }}"
        return eventually(lambda: self.typed(line), timeout_s=40, what=words)

    def leaders(self, asked: int) -> list[int]:
        """Those that `endpoint status --cluster` shows as leaders."""
        table = self.typed(self.etcdctl("endpoint status --cluster -w table 2>/dev/null || true", asked))
        rows = [[cell.strip() for cell in line.split("|")[1:-1]] for line in table.splitlines() if "http://" in line]
        return [(int(row[0].rpartition(":")[2]) - 12379) // 100 for row in rows if row[4] == "true"]

    def clear(self) -> None:
        self._cluster.typed("node01", f"cat {FOLDER}/pid-* 2>/dev/null | xargs -r kill -9 2>/dev/null; rm -rf {FOLDER}")


@pytest.fixture
def members(style: str, cluster: Cluster) -> Iterator[Members]:
    made = Members(cluster)
    yield made
    made.clear()


def test_e14_e15_three_members_have_one_leader_and_survive_one(members: Members) -> None:
    members.start(0, 1, 2)
    first = eventually(lambda: members.leaders(0), lambda found: len(found) == 1)[0]
    assert members.ask("put key1 value1", 0, 1, 2) == "OK\n"
    others = [n for n in (0, 1, 2) if n != first]
    # What one has acknowledged any other one reads at once: reads are linearizable.
    for n in (0, 1, 2):
        members.ask(f"put from {n}", n)
        assert [members.ask("get from --print-value-only", m) for m in (0, 1, 2)] == [f"{n}\n"] * 3
    members.kill(first)
    eventually(
        lambda: members.typed(members.etcdctl("put key1 value2", *others)),
        lambda said: said == "OK\n",
        20,
        "a write after the next election",
    )
    (second,) = eventually(lambda: members.leaders(others[0]), lambda found: len(found) == 1)
    assert second != first
    # Two of three are gone: no writes, no linearizable reads; what the last one has can be read as that.
    last = next(n for n in others if n != second)
    # it knows that this is decided; alone it would not learn it any more
    assert members.ask("get key1", last) == "key1\nvalue2\n"
    members.kill(second)
    eventually(
        lambda: members.refused(members.etcdctl("put key1 value3", last)),
        lambda said: "context deadline exceeded" in said or "etcdserver" in said,
    )
    members.refused(members.etcdctl("get key1", last))
    assert members.typed(members.etcdctl("get key1 --consistency=s", last)) == "key1\nvalue2\n"
    members.start(first, second, initial=(0, 1, 2))
    # Nobody knows what became of value3: it was not acknowledged, and it is in the log of the last one.
    eventually(lambda: members.typed(members.etcdctl("put key1 value4", 0, 1, 2)), lambda said: said == "OK\n", 20)
    assert members.ask("get key1", first) == "key1\nvalue4\n"


def test_e15_two_members_lose_writes_with_one_of_them(members: Members) -> None:
    members.start(0, 1)
    members.ask("put key1 value1", 0)
    members.kill(1)
    members.refused(members.etcdctl("put key1 value2", 0))
    assert members.typed(members.etcdctl("get key1 --consistency=s", 0)) == "key1\nvalue1\n"


def test_e15_a_wrong_or_missing_peer_is_refused(members: Members) -> None:
    """In etcd's words; the members that agree go on without the one that does not."""
    start = "timeout 60 etcd {} 2>&1"
    members.typed("true")
    missing = members.refused(start.format(members.flags(0, members.initial_cluster([1, 2])))).replace("\\", "")
    assert 'couldn\'t find local name "controller-0" in the initial cluster configuration' in missing
    wrong = members.refused(
        start.format(members.flags(0, members.initial_cluster([0, 1]).replace(members.peer(0), "http://127.0.0.1:1")))
    )
    assert "but missing from --initial-advertise-peer-urls=http://127.0.0.1:12380" in wrong
    members.start(0)
    stranger = members.refused(start.format(members.flags(1, members.initial_cluster([0, 1]), "existing")))
    assert "error validating peerURLs" in stranger
    assert "member count is unequal" in stranger


def test_e14_e16_members_are_added_promoted_moved_and_removed(members: Members) -> None:
    def listed(form: str = "table") -> str:
        return members.ask(f"member list -w {form}", 0)

    def row(name: str, wanted: str) -> list[str]:
        """Once `wanted` is in it: the member that is asked may hear of a change a moment after the others."""

        def cells() -> list[str]:
            return next(
                (
                    [cell.strip() for cell in line.split("|")[1:-1]]
                    for line in listed().splitlines()
                    if f" {name} " in line
                ),
                [],
            )

        return eventually(cells, lambda found: wanted in found, what=f"{name} with {wanted}")

    # one leader, on a busy machine too: who changes the members has to hear whether it was done
    members.more = " --election-timeout=5000"
    members.start(0, 1, 2)
    for n in (3, 4):
        # etcd lets nobody join before its voters have been connected for five seconds.
        add = members.etcdctl(
            f"{PATIENT} member add controller-{n} --learner --peer-urls={members.peer(n)} 2>&1 || true", 0, 1, 2
        )
        said = eventually(lambda add=add: members.typed(add), lambda said: "added to cluster" in said, 60)  # type: ignore[misc]
        assert re.search(r"Member +[0-9a-f]{15,16} added to cluster +[0-9a-f]{15,16}", said)
        assert 'ETCD_INITIAL_CLUSTER_STATE="existing"' in said
        members.start(n, initial=range(n + 1), state="existing")
        identity = row(f"controller-{n}", "true")[0]  # IS LEARNER
        promote = members.etcdctl(f"{PATIENT} member promote {identity} 2>&1 || true", 0, 1, 2)
        eventually(
            lambda promote=promote: members.typed(promote),
            lambda said: "promoted" in said,
            60,
            "the learner has caught up",
        )  # type: ignore[misc]
        assert row(f"controller-{n}", "false")[0] == identity
    assert len(eventually(lambda: members.leaders(0), lambda found: len(found) == 1)) == 1
    table = members.ask("endpoint status --cluster -w table", 0)
    assert len([line for line in table.splitlines() if "http://" in line]) == 5
    # Five survive two.
    members.kill(3, 4)
    assert members.ask("put key1 value1", 0, 1, 2) == "OK\n"
    fourth, fifth = (row(f"controller-{n}", "started")[0] for n in (3, 4))
    members.ask(f"{PATIENT} member update {fourth} --peer-urls=http://127.0.0.1:12999", 0, 1, 2)
    assert row("controller-3", "http://127.0.0.1:12999")[0] == fourth
    for identity in (fourth, fifth):
        assert f"Member {identity:>16} removed from cluster" in members.ask(
            f"{PATIENT} member remove {identity}", 0, 1, 2
        )
    eventually(lambda: listed("simple"), lambda said: said.count("started") == 3, what="three are left")


# The slide's unit, as it is typed there on each controller; the variables are set in the same shell.
UNIT = r"""cat <<EOF | sudo tee /etc/systemd/system/etcd.service
[Unit]
Description=etcd
Documentation=https://github.com/coreos

[Service]
ExecStart=/usr/local/bin/etcd \\
  --name ${ETCD_NAME} \\
  --cert-file=/etc/etcd/kubernetes.pem \\
  --key-file=/etc/etcd/kubernetes-key.pem \\
  --peer-cert-file=/etc/etcd/kubernetes.pem \\
  --peer-key-file=/etc/etcd/kubernetes-key.pem \\
  --trusted-ca-file=/etc/etcd/ca.pem \\
  --peer-trusted-ca-file=/etc/etcd/ca.pem \\
  --peer-client-cert-auth \\
  --client-cert-auth \\
  --initial-advertise-peer-urls https://${INTERNAL_IP}:2380 \\
  --listen-peer-urls https://${INTERNAL_IP}:2380 \\
  --listen-client-urls https://${INTERNAL_IP}:2379,https://127.0.0.1:2379 \\
  --advertise-client-urls https://${INTERNAL_IP}:2379 \\
  --initial-cluster-token etcd-cluster-0 \\
  --initial-cluster controller-0=https://${CONTROLLER0_IP}:2380,controller-1=https://${CONTROLLER1_IP}:2380 \\
  --initial-cluster-state new \\
  --data-dir=/var/lib/etcd
Restart=on-failure
RestartSec=5

[Install]
WantedBy=multi-user.target
EOF"""
CONTROLLERS = {"node01": "192.168.56.12", "node02": "192.168.56.13"}
# A CA, and one certificate for both machines, as client and as server.
CERTIFICATES = """
mkdir -p /etc/etcd && cd /etc/etcd && new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2'
$new -keyout ca-key.pem -out ca.pem -subj /CN=Kubernetes 2>&1
$new -CA ca.pem -CAkey ca-key.pem -keyout kubernetes-key.pem -out kubernetes.pem -subj /CN=kubernetes \\
  -addext subjectAltName=IP:127.0.0.1,IP:192.168.56.12,IP:192.168.56.13 -addext basicConstraints=critical,CA:FALSE 2>&1
"""


def test_e11_the_slides_unit_starts_as_it_is_written(cluster: Cluster) -> None:
    flags = re.findall(r"^  (--[a-z-]+)", UNIT, re.MULTILINE)
    assert len(set(flags)) == 17
    cluster.typed("node01", CERTIFICATES)
    cluster.typed("node02", "ssh node01 tar -C / -c etc/etcd | tar -C / -x")
    try:
        for number, (machine, address) in enumerate(CONTROLLERS.items()):
            real_etcdctl.install(cluster, machine)
            addresses = " ".join(f"CONTROLLER{n}_IP={ip}" for n, ip in enumerate(CONTROLLERS.values()))
            cluster.typed(
                machine,
                (
                    f"ln -s /usr/bin/etcd /usr/local/bin/etcd; ETCD_NAME=controller-{number} INTERNAL_IP={address} "
                    f"{addresses}\n{UNIT}"
                ),
            )
            cluster.typed(
                machine, "sudo systemctl daemon-reload && sudo systemctl enable etcd && sudo systemctl start etcd"
            )
        authority, client = (
            "--cacert=/etc/etcd/ca.pem",
            "--cert=/etc/etcd/kubernetes.pem --key=/etc/etcd/kubernetes-key.pem",
        )
        etcdctl = f"sudo ETCDCTL_API=3 etcdctl --endpoints=https://127.0.0.1:2379 {authority}"
        healthy = f"{etcdctl} {client} endpoint health --cluster 2>&1"
        eventually(
            lambda: cluster.typed("node01", healthy), lambda said: said.count("is healthy") == 2, 40, "two members"
        )
        for machine in CONTROLLERS:
            assert "Active: active (running)" in cluster.typed(machine, "systemctl status etcd")
            running = control_plane.process(cluster, "etcd", machine)
            assert all(f" {flag}" in running for flag in flags)
            assert cluster.typed(machine, "ls /var/lib/etcd/member").split() == ["snap", "wal"]
        members = cluster.typed("node02", f"{etcdctl} {client} member list")
        assert ", started, controller-0, https://192.168.56.12:2380, https://192.168.56.12:2379, false" in members
        assert ", started, controller-1, https://192.168.56.13:2380, https://192.168.56.13:2379, false" in members
        # Neither a client nor a peer is anybody without a certificate of the CA.
        cluster.refused("node01", f"{etcdctl} --command-timeout=2s get /")
        for port in (2379, 2380):
            ask = f"curl -sS --cacert /etc/etcd/ca.pem https://192.168.56.12:{port}/version"
            assert "etcdserver" not in cluster.refused("node02", ask)
    finally:
        for machine in CONTROLLERS:
            cluster.typed(
                machine,
                (
                    "systemctl disable --now etcd; rm -rf /etc/etcd /var/lib/etcd /usr/local/bin/etcd "
                    "/etc/systemd/system/etcd.service"
                ),
            )
            cluster.typed(machine, "systemctl daemon-reload")
