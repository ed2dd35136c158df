"""Checkpoints and rollbacks. Whatever has happened, the cluster is afterwards like one that has just booted."""

import asyncio
import json
import random
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

import kubette
from harness.checks import log_check
from harness.clusters import stored_formats
from harness.faults import mischief
from harness.processes.eventually import eventually
from harness.session import rotation
from kubette.tools.checkpoints import facts, storage, survey

pytestmark = pytest.mark.needs("nft", "iptables-restore")
SEED = rotation.seed()
INSTALLED = """
{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {mode: safe}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: idle}
spec:
  replicas: 0
  selector: {matchLabels: {app: idle}}
  template: {metadata: {labels: {app: idle}}, spec: {containers: [{name: main, image: nginx}]}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: ledger}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: database}
spec:
  volumes: [{name: ledger, persistentVolumeClaim: {claimName: ledger}}]
  containers:
  - name: main
    image: busybox
    command: [sh, -c, "while sleep 1; do :; done"]
    volumeMounts: [{name: ledger, mountPath: /ledger}]
"""
LEDGER = ("exec", "database", "--", "sh", "-c")
SCHEDULER = "/etc/kubernetes/manifests/kube-scheduler.yaml"
IN_POD = "nsenter --net=$(ls -d /run/netns/* | head -1) ip"


@pytest.fixture(scope="module")
def own():
    with (
        tempfile.TemporaryDirectory(prefix="kubette-back-") as home,
        kubette.Cluster.create(workers=1, home=home) as made,
        log_check.no_faults_in(Path(home)),
    ):
        made.apply(INSTALLED)
        mischief.wait_ready(made, "database")
        made.kubectl(*LEDGER, "echo 100 > /ledger/balance")
        made.spawn("sleep", "3600")
        made.checkpoint("installed")
        yield made


def typed(cluster, verb, *words):
    command = [Path(sys.executable).with_name("kubette"), verb, f"--name={cluster.name}", *words]
    environment = {**cluster.env, "KUBECONFIG": str(cluster.cluster_dir.root.parent / ".kubeconfig")}
    done = subprocess.run(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    return done.returncode, done.stdout.decode()


def test_random_changes_are_undone_in_place_and_the_cluster_is_like_a_freshly_booted_one(own, tmp_path):
    chance = random.Random(SEED)
    own.rollback()
    before = mischief.objects(own)
    machines = mischief.machines(own)
    kubeconfig = own.kubeconfig.read_text()
    deeds = chance.sample(mischief.DEEDS, len(mischief.DEEDS))
    for number, last in enumerate(chance.sample(mischief.LAST_DEEDS, len(mischief.LAST_DEEDS))):
        # Each deed is done once, and some are repeated on a cluster that has already been rolled back.
        chosen = dict.fromkeys([*deeds[number::3], chance.choice(deeds), last])
        program = own.spawn("sleep", "3600")
        directory = Path(tempfile.mkdtemp(dir=tmp_path))
        for deed in chosen:
            print(deed.__name__)
            deed(own, directory)
        assert own.rollback() == ""
        assert mischief.objects(own) == before
        assert mischief.machines(own) == machines
        assert own.status()["gateway"]["nodePorts"] == own.chaos.in_force() == []
        assert own.kubeconfig.read_text() == kubeconfig
        assert program.process.poll() is not None
        assert own.started[0].process.poll() is None
    specs = mischief.specs(own)
    first_run = own.started[0].process
    assert own.rollback(reboot=True) == "a reboot was asked for"
    assert mischief.specs(own) == specs
    assert mischief.machines(own) == machines
    assert first_run.poll() is not None
    assert own.started[0].process.poll() is None


def test_a_kind_that_comes_back_after_a_rollback_is_garbage_collected(own):
    for _ in range(2):
        own.apply(mischief.WIDGETS.replace(", finalizers: [shop.example/never]", ""))
        owner = {"apiVersion": "shop.example/v1", "kind": "Widget", "name": "held"}
        owner["uid"] = own.get("widget", "held")["metadata"]["uid"]
        own.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "part", "ownerReferences": [owner]}})
        own.kubectl("delete", "widget", "held")
        own.kubectl("wait", "--for=delete", "secret/part", "--timeout=60s")
        assert own.rollback("installed") == ""
        assert "doesn't have a resource type" in own.kubectl.run("get", "widgets").stderr


def test_looking_around_on_a_machine_needs_no_boot_and_leaves_no_cached_kinds(own):
    own.apply(mischief.WIDGETS)
    control_plane = own.machines["controlplane"]
    control_plane.run("echo kubectl get widgets | bash -i && grep -rq widgets /root/.kube/cache")
    own.machines["node01"].run("kubectl --kubeconfig=/etc/kubernetes/kubelet.conf get node node01")
    assert own.rollback("installed") == ""
    control_plane.run("kubectl get widgets 2>&1 | grep 'have a resource type'")


def test_the_data_of_a_volume_comes_back_from_the_disks_with_the_flags_and_the_files(own):
    own.kubectl(*LEDGER, "echo 0 > /ledger/balance")
    assert "/balance has changed on" in own.rollback()
    assert own.kubectl(*LEDGER, "cat /ledger/balance") == "100\n"

    control_plane = own.machines["controlplane"]
    control_plane.run("sed", "-i", "s/--leader-elect=true/--leader-elect=false/", SCHEDULER)
    own.machines["node01"].run("touch", "/root/notes")
    own.clock.step(3600)
    code, said = typed(own, "rollback")
    assert code == 0, said
    assert "because the clock was moved" in said
    assert "--leader-elect=true" in control_plane.run("cat", SCHEDULER).stdout
    assert own.machines["node01"].run("test", "-e", "/root/notes", check=False).returncode == 1
    assert not (own.cluster_dir.root / "clock/setting").exists()

    own.kubectl("delete", "configmap", "settings")
    assert typed(own, "rollback", "installed") == (0, f'Cluster "{own.name}" is back at checkpoint "installed".\n')
    assert own.get("configmap", "settings")["data"] == {"mode": "safe"}


@pytest.mark.root
@pytest.mark.parametrize(
    ("change", "undoing", "difference"),
    [
        ("touch /tmp/a", "rm /tmp/a", "file /tmp/a is new"),
        ("chmod 700 /opt", "chmod 755 /opt", "file /opt has changed"),
        ("mount -t tmpfs none /mnt", "umount /mnt", "mount /mnt is new"),
        ("setsid --fork tail -f /dev/null &>/dev/null", "pkill tail", "process tail"),
        ("pkill -STOP kubelet", "pkill -CONT kubelet", "process kubelet"),
        ("ip route add 10.9.0.0/16 dev eth0", "ip route del 10.9.0.0/16", "route 10.9.0.0/16"),
        ("ip link set eth0 mtu 1400", "ip link set eth0 mtu 1500", "interface eth0 has changed"),
        ("sysctl net.ipv4.ip_default_ttl=9", "sysctl net.ipv4.ip_default_ttl=64", "sysctl net.ipv4.ip_default_ttl"),
        ("iptables -A INPUT -s 10.9.9.9 -j DROP", "iptables -D INPUT -s 10.9.9.9 -j DROP", "firewall"),
        ("hostname other", "hostname node01", "the host name has changed"),
        ("ip rule add to 10.9.0.0/16 prohibit pref 7", "ip rule del pref 7", "routing rule 7 is new"),
        ("ip -6 rule add to fd09::/64 prohibit pref 7", "ip -6 rule del pref 7", "routing rule 7 is new"),
        ("ip route add blackhole 10.9.0.0/16 table 9", "ip route flush table 9", "route 10.9.0.0/16 table 9"),
        ("ip address add 10.9.0.1/32 dev lo", "ip address del 10.9.0.1/32 dev lo", "address 10.9.0.1/32"),
        ("ip neigh add 10.9.0.1 lladdr 2:0:0:0:0:1 dev eth0", "ip neigh del 10.9.0.1 dev eth0", "neighbour 10.9.0.1"),
        ("ip link set eth0 txqueuelen 7", "ip link set eth0 txqueuelen 1000", "interface eth0 has changed"),
        ("tc qdisc add dev lo root pfifo", "tc qdisc del dev lo root", "qdisc pfifo dev lo"),
        ("sysctl net.unix.max_dgram_qlen=7", "sysctl net.unix.max_dgram_qlen=10", "sysctl net.unix.max_dgram_qlen"),
        ("ip6tables -A INPUT -s fd09::9 -j DROP", "ip6tables -D INPUT -s fd09::9 -j DROP", "firewall"),
        (
            "nft add table t; nft add set t s '{type ipv4_addr; elements={10.9.9.9}}'",
            "nft delete table t",
            "a firewall set of table t",
        ),
        (f"{IN_POD} route add 10.9.0.0/16 dev eth0", f"{IN_POD} route del 10.9.0.0/16", "route 10.9.0.0/16"),
        ("ipcmk -M 4096", "ipcrm --all=shm", "shared memory"),
        ("ipcmk -Q", "ipcrm --all=msg", "message queue"),
        ("touch /dev/mqueue/jobs", "rm /dev/mqueue/jobs", "file /dev/mqueue/jobs is new"),
        ("touch /var/log/mine.log", "rm /var/log/mine.log", "file /var/log/mine.log is new"),
        ("mount -o remount,bind,noexec /tmp", "mount -o remount,bind,exec /tmp", "mount /tmp has changed"),
        ("systemctl set-environment A=b", "systemctl unset-environment A", "systemd's variable A is new"),
        ("renice 5 $(pgrep -x kubelet)", "true", "process kubelet"),
    ],
)
def test_a_change_on_a_machine_is_noticed(own, change, undoing, difference):
    (pid,) = (machine["pid"] for machine in own.status()["machines"] if machine["name"] == "node01")
    disk = own.cluster_dir.machine_root("node01")

    def take():
        return asyncio.run(survey.of_init(pid)) | survey.take(disk, pid, ())

    before = take()
    own.machines["node01"].run(change)
    try:
        eventually(
            lambda: [each.text for each in facts.differences(before, take())],
            lambda found: any(text.startswith(difference) for text in found),
        )
    finally:
        own.machines["node01"].run(undoing)


def test_a_rollback_in_place_takes_back_the_kubelets_records_of_pulls(own):
    def records():
        return own.machines["node01"].run("grep -rh imageRef /var/lib/kubelet/image_manager/pulled | sort").stdout

    own.rollback("installed")
    before = records()
    own.machines["node01"].run("rm $(grep -l kube-proxy /var/lib/kubelet/image_manager/pulled/*)")
    own.kubectl("run", "puller", "--image=alpine:3.19", '--overrides={"spec": {"nodeName": "node01"}}')
    eventually(records, lambda found: "alpine" in found)
    assert own.rollback("installed") == ""
    assert records() == before


def test_a_checkpoint_of_an_earlier_release_boots_once_and_then_works_in_place(own):
    own.rollback("installed")
    stored = storage.find(own.cluster_dir, "installed")
    for path in (stored.baseline, stored.directory / "checkpoint.json"):
        document = json.loads(path.read_text())
        document["image_names"] = {}
        path.write_text(json.dumps(document))
    stored_formats.forget_format(stored.disks)
    for reason in ("the checkpoint holds only the disks", ""):
        own.kubectl("delete", "configmap", "settings")
        assert own.rollback("installed") == reason
        assert own.get("configmap", "settings")["data"] == {"mode": "safe"}


def test_a_checkpoint_whose_baseline_a_power_cut_has_emptied_still_rolls_back(own):
    own.rollback("installed")
    storage.find(own.cluster_dir, "installed").baseline.write_bytes(b"")
    for reason in ("the checkpoint holds only the disks", ""):
        own.kubectl("delete", "configmap", "settings")
        assert own.rollback("installed") == reason
        assert own.get("configmap", "settings")["data"] == {"mode": "safe"}


def test_checkpoints_are_named_listed_deleted_and_outlast_a_stop(own):
    own.kubectl("create", "configmap", "later")
    assert typed(own, "checkpoint")[1].endswith(f'"kubette rollback 1 --name {own.name}" returns to it.\n')
    assert [line.split()[0] for line in typed(own, "checkpoint", "--list")[1].splitlines()] == [
        "NAME",
        "installed",
        "1",
    ]
    for words, refusal in {
        ("checkpoint", "1"): '"1" exists',
        ("checkpoint", "../up"): "invalid name",
        ("rollback", "2"): 'no checkpoint "2"; it has installed, 1',
    }.items():
        code, said = typed(own, *words)
        assert code == 1
        assert refusal in said
    with own.chaos.pause("kube-scheduler"), pytest.raises(kubette.ClusterError, match="a fault is in force"):
        own.checkpoint()

    own.kubectl("delete", "configmap", "later")
    own.stop()
    installed, newest = own.checkpoints()
    assert own.rollback() == "the cluster is stopped"
    assert own.get("configmap", "later")
    newest.delete()
    assert own.checkpoints() == [installed]
    with pytest.raises(kubette.ClusterError, match='no checkpoint "1"'):
        own.rollback(newest)
