"""kubette's own programs come back from a power cut that loses what they had not synced."""

import json
import signal
import subprocess

import pytest

from harness.images import debian_images
from harness.images.oci_images import Layout, skopeo
from harness.processes.eventually import eventually

CONTROL_PLANES = "cp1,cp2,cp3"
WRITES_MIN = 100
# ext4 commits its journal long before it writes the data, which leaves new files empty.
SYNC_NAMES = "find /etc /var/lib /usr/local -xdev -type d -print0 | xargs -0 sync; true"


def succeeded(done):
    return done.returncode == 0


def revision(own):
    listed = eventually(lambda: own.kubectl.run("get", "--raw=/api/v1/namespaces?limit=1"), succeeded, timeout_s=120)
    return int(json.loads(listed.stdout)["metadata"]["resourceVersion"])


def wait_for_writes(own):
    before = revision(own)
    eventually(lambda: revision(own) > before + WRITES_MIN, timeout_s=120)


def broken_promises(own, cuts):
    """Cut the power of all members at once while `kubette check` writes."""
    command = own.command("check", "--for=1h", "--settle=90s", "--output=json")
    with subprocess.Popen(command, env=own.environment, stdout=subprocess.PIPE) as check:
        try:
            wait_for_writes(own)
            for _ in range(cuts):
                # Members that do not sync must all go back to the same moment, or they would never agree again.
                own("chaos", "pause", "etcd", "--all")
                own("chaos", "disk", CONTROL_PLANES, "lose-unsynced")
                own("chaos", "resume", "etcd")
                wait_for_writes(own)
                proof = own("chaos", "kill", CONTROL_PLANES)
                assert proof.count(" lost ") == 3
                assert "were kept" not in proof
                own("chaos", "heal", timeout_s=300)
            wait_for_writes(own)
        finally:
            check.send_signal(signal.SIGINT)
        promises = json.loads(check.communicate(timeout=400)[0])["promises"]
    return {each["id"]: each["violations"] for each in promises if each["violations"]}


@pytest.mark.batch
@pytest.mark.timeout(2400)
@pytest.mark.parametrize("cuts", [1, pytest.param(20, marks=pytest.mark.long)])
def test_etcd_loses_no_acknowledged_write_when_all_members_are_cut(new_cluster, cuts):
    own = new_cluster(f"synced-{cuts}")
    own.up("--control-planes=3", "--workers=0")
    assert broken_promises(own, cuts) == {}
    own.remove()


@pytest.mark.long
@pytest.mark.timeout(900)
def test_the_checker_sees_that_an_etcd_without_syncs_loses_writes(new_cluster, tmp_path):
    own = new_cluster("unsynced")
    config = tmp_path / "cluster.yaml"
    config.write_text('apiVersion: kubette.io/v1alpha1\nkind: Cluster\nextraArgs: {etcd: {unsafe-no-fsync: "true"}}\n')
    own.up("--control-planes=3", "--workers=0", f"--config={config}")
    assert "etcd-writes" in broken_promises(own, 1)
    own.remove()


def application(name, image, script="sleep 9999", **more):
    volumes = [{"name": "settings", "configMap": {"name": "kube-root-ca.crt"}}, {"name": "scratch", "emptyDir": {}}]
    container = {"name": "main", "image": image, "command": ["sh", "-c", script]}
    container["volumeMounts"] = [{"name": each["name"], "mountPath": f"/{each['name']}"} for each in volumes]
    spec = {"containers": [container], "volumes": volumes, "terminationGracePeriodSeconds": 1, **more}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


@pytest.mark.batch
@pytest.mark.needs("skopeo")
@pytest.mark.timeout(900)
@pytest.mark.parametrize("last_command", ["true", SYNC_NAMES], ids=["no-names", "empty-files"])
def test_a_cluster_that_was_built_just_before_the_cut_comes_back(new_cluster, tmp_path, last_command):
    def cut_and_use(pods):
        own.kubectl.wait("condition=Ready", *(f"pod/{name}" for name in pods), timeout_s=180)
        for machine in ("controlplane", "node01"):
            own.typed(machine, last_command)
        assert "were kept" not in own("chaos", "kill", "cp1,w1")
        own("chaos", "heal", timeout_s=300)
        script = "grep -q BEGIN /settings/ca.crt && nslookup kubernetes.default.svc.cluster.local"
        for name in pods:
            eventually(
                lambda name=name: own.kubectl.run("exec", name, "--", "sh", "-c", script), succeeded, timeout_s=180
            )

    own = new_cluster(f"built-{len(last_command)}")
    own.up("--machines-only", "--workers=1")
    own("chaos", "disk", "cp1,w1", "lose-unsynced")
    own.typed("controlplane", "kubeadm init --pod-network-cidr=10.244.0.0/16", timeout_s=300)
    own.typed("node01", own.typed("controlplane", "kubeadm token create --print-join-command").strip(), timeout_s=300)
    own.kubeconfig.write_text(own.typed("controlplane", "cat /etc/kubernetes/admin.conf"))
    server = [f"--server=https://127.0.0.1:{own.api_port}", "--tls-server-name=kubernetes"]
    own.kubectl("config", "set-cluster", "kubernetes", *server)
    skopeo("copy", debian_images.busybox(Layout(tmp_path / "image")), f"docker-archive:{tmp_path}/image.tar:own:1")
    own("load", f"{tmp_path}/image.tar")
    own.kubectl.wait("create", "serviceaccount/default")
    own.kubectl.apply(application("first", "own:1"), application("second", "busybox"))
    cut_and_use(["first", "second"])

    own("chaos", "disk", "cp1,w1", "lose-unsynced")
    own.typed("controlplane", "kubeadm certs renew all && systemctl restart containerd kubelet")
    own.kubectl("delete", "pod", "first")
    own.kubectl.apply(application("third", "own:1"))
    own.kubectl.apply(application("once", "own:1", restartPolicy="Never"))
    own.kubectl.wait("condition=Ready", "pod/once")
    cut_and_use(["second", "third"])
    own.kubectl.wait("jsonpath={.status.phase}=Failed", "pod/once")
    # Only a runtime that remembers the container reports this code.
    assert own.kubectl.jsonpath("{..state.terminated.exitCode}", "pod/once") == "255"
    own("check", "--for=1s", "--settle=120s", timeout_s=300)
    own.remove()


@pytest.mark.batch
def test_a_restored_cluster_comes_back_with_the_writes_after_the_restore(new_cluster):
    own = new_cluster("restored")
    own.boot_prepared(workers=0)
    own("backup")
    own.kubectl("create", "configmap", "discarded")
    own("chaos", "disk", "cp1", "lose-unsynced")
    own("restore", "--yes")
    own.kubectl("create", "configmap", "later")
    own("chaos", "kill", "cp1")
    own("chaos", "heal", timeout_s=300)
    assert {"etcd.yaml", "kube-apiserver.yaml"} <= set(
        own.on("controlplane", "ls", "/etc/kubernetes/manifests").split()
    )
    names = eventually(lambda: own.kubectl.run("get", "configmaps", "--output=name"), succeeded, timeout_s=180).stdout
    assert names.split() == ["configmap/kube-root-ca.crt", "configmap/later"]
    own.remove()
