"""Commands that meet each other, fail, or find what an interrupted one has left. The tests are one story."""

import contextlib
import json
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import kubette
from harness.faults.cut_short import Cut, fill
from harness.faults.interruptions import Desk
from harness.processes.eventually import eventually

_ADMISSION = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": "closed"}}
_NEW_NODES = {"apiGroups": [""], "apiVersions": ["*"], "operations": ["CREATE"], "resources": ["nodes"]}
_POLICY = {"matchConstraints": {"resourceRules": [_NEW_NODES]}, "validations": [{"expression": "false"}]}
_BINDING = {"policyName": "closed", "validationActions": ["Deny"]}
NO_NEW_NODES = (
    {**_ADMISSION, "kind": "ValidatingAdmissionPolicy", "spec": _POLICY},
    {**_ADMISSION, "kind": "ValidatingAdmissionPolicyBinding", "spec": _BINDING},
)
_BACKUP_WITH_COMPACTION = """
import sys
from pathlib import Path
from kubette.cluster.progress import Progress
from kubette.machines import layout
from kubette.tools.snapshots import backup, shell

root, file, ahead = sys.argv[1:]
read_status = shell.Machines.status

def read_and_compact(machines, machine, work):
    status = read_status(machines, machine, work)
    (member,) = machines.members()
    compaction = member.etcdctl("compaction", str(status.revision + int(ahead)))
    machines.carry_out({machine: [member.etcdctl("put", "/later", "1"), compaction]})
    return status

shell.Machines.status = read_and_compact
print(backup.save(layout.Layout(Path(root)), file, Progress()))
"""


@pytest.fixture(scope="module")
def desk():
    with (
        tempfile.TemporaryDirectory(prefix="kubette-desk-", ignore_cleanup_errors=True) as directory,
        contextlib.closing(Desk(Path(directory))) as made,
    ):
        yield made


def twice_at_once(desk, line):
    with ThreadPoolExecutor() as pool:
        return sorted(pool.map(desk.run, [line, line]))


def content(desk, what):
    return list(desk.state("kubette")["cluster"][what])


def test_of_two_creations_after_a_killed_one_the_loser_names_the_winner(desk):
    up = "up --workers=0 --api-port={port}"
    desk.run(up, Cut("create", "control-plane"))
    (won, _), (lost, said) = twice_at_once(desk, up)
    assert (won, lost) == (0, 1)
    assert 'Waiting for "kubette up" (pid ' in said
    assert "is already running" in said
    assert "--purge" not in said


def test_a_backup_replaces_only_a_backup(desk):
    thesis = desk.disk / "thesis.txt"
    thesis.write_text("about kubette")
    assert f"{thesis}: the file exists" in desk.run("backup thesis.txt")[1]
    assert thesis.read_text() == "about kubette"
    assert [code for code, _ in twice_at_once(desk, "backup snapshot.db")] == [0, 0]


def test_an_old_restore_is_not_resumed_without_asking(desk):
    desk.run("restore --yes snapshot.db", Cut("restore", "stop"))
    desk("kubectl create configmap days-later")
    assert "[operation-interrupted]" in desk.run("doctor")[1]
    code, said = desk.run("restore")
    assert code == 1
    assert "configmaps default/days-later" in said
    assert content(desk, "configmaps") == ["days-later"]


def test_a_committed_restore_can_be_abandoned_but_only_knowingly(desk):
    desk.run("restore --yes snapshot.db", Cut("restore", "start", "after"))
    assert desk.run("abandon", stdin="n\n")[0] == 1
    with pytest.raises(kubette.ClusterError, match="loses whatever has been written"):
        kubette.Cluster.open(home=desk.cluster.home).abandon()
    assert desk.run("abandon", stdin="y\n")[0] == 0
    assert content(desk, "configmaps") == ["days-later"]
    assert_pods_start(desk, "after-abandon")


def test_a_second_restore_goes_beyond_the_first_even_if_etcd_is_dead(desk):
    desk("restore --yes snapshot.db")
    first = revision(desk)
    desk("restore --yes snapshot.db")
    second = revision(desk)
    desk("ssh controlplane -- rm -r /var/lib/etcd/member")
    desk("ssh controlplane -- pkill -KILL -x etcd")
    desk("restore --yes snapshot.db")
    assert first + 900_000_000 < second < revision(desk) - 900_000_000
    assert_pods_start(desk, "after-restores")


def test_a_power_cut_during_a_restore_is_named_and_so_is_the_restore_when_it_is_healed(desk):
    journal = desk.cluster.home / "kubette/operation.json"
    with ThreadPoolExecutor() as pool:
        desk("chaos pause kubelet controlplane")  # The restore waits for it to stop the API server's pod.
        restoring = pool.submit(desk.run, "restore --yes snapshot.db")
        aside = desk.cluster.home / "kubette/machines/controlplane/etc/kubernetes/kubette-restore/kube-apiserver.yaml"
        eventually(aside.exists, timeout_s=120)
        desk("chaos kill controlplane")
        code, said = restoring.result()
    assert code == 1
    assert 'machine "controlplane" has gone down meanwhile' in said
    code, said = desk.run("chaos heal")
    assert code == 1
    assert 'the faults are healed, but "kubette restore ' in said
    desk("up")
    assert not journal.read_text()
    assert_pods_start(desk, "after-power-cut")


@pytest.mark.parametrize(("ahead", "proof"), [(-1, "hash of the keys"), (1, "only by restoring it")])
def test_a_compaction_right_after_the_snapshot_does_not_fail_a_backup(desk, ahead, proof):
    desk(f"kubectl label namespace default ahead{ahead}=yes")
    words = [desk.cluster.home / "kubette", desk.disk / "compacted.db", str(ahead)]
    said = subprocess.check_output([sys.executable, "-c", _BACKUP_WITH_COMPACTION, *words], text=True)
    assert f"verified ({proof}" in said


def revision(desk):
    return int(json.loads(desk("kubectl get --raw=/api/v1/namespaces"))["metadata"]["resourceVersion"])


def assert_pods_start(desk, name):
    """The controller manager, the scheduler and the kubelet all notice changes."""
    desk(f"kubectl create deployment {name} --image=nginx")
    desk(f"kubectl rollout status deployment/{name} --timeout=120s")
    desk(f"kubectl delete deployment {name} --cascade=foreground")


@pytest.mark.root
def test_the_runtime_survives_a_container_that_exits_on_a_full_disk(desk):
    runtime = "ssh controlplane -- systemctl show --property=MainPID containerd"
    before = desk(runtime)
    container = desk("ssh controlplane -- crictl --timeout=60s ps --quiet --name=kube-scheduler")
    fill(desk.disk)
    try:
        desk(f"ssh controlplane -- crictl --timeout=60s stop {container}")
    finally:
        desk.free_space()
    assert desk(runtime) == before


def test_a_machine_that_cannot_boot_is_taken_back(desk):
    code, said = desk.run("machine add --mount=thesis.txt:/etc")
    assert code == 1
    assert "Deleting node01" in said
    assert content(desk, "disks") == ["machines/controlplane"]


def test_a_machine_that_may_be_in_use_stays_and_its_removal_can_be_abandoned(desk):
    desk.run("machine add", Cut("machine-add", "join", "after"))
    said = desk.run("machine remove node01", Cut("machine-remove", "delete"))[1]
    assert 'Finishing "kubette machine add node01"' in said
    desk.cluster.kubectl.apply(*NO_NEW_NODES)  # What makes an addition fail must not stop the nodes that exist.
    desk("down")
    desk("abandon")
    assert desk.state("kubette")["cluster"]["nodes"] == {"controlplane": False, "node01": False}


def test_a_purge_leaves_what_the_user_has_saved_in_the_clusters_directory(desk):
    root = desk.cluster_dir().root
    (root / "notes.txt").write_text("mine")
    assert "notes.txt" in desk("down --purge")
    assert f"cannot use {root}: it holds notes.txt" in desk.run("up")[1]
    assert desk.run("down --purge")[0] == 1
    assert [path.name for path in root.iterdir()] == ["notes.txt"]
    root.rename(desk.disk / "notes")
