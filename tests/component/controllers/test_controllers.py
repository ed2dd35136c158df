"""The real controller manager beside a real API server and etcd, driven by the real kubectl: what the unit tests cannot
show.
"""

import asyncio
import base64
import json
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from harness.kube_api import apiserver
from harness.processes.eventually import eventually
from harness.processes.ports import free_port
from harness.session import judges
from harness.tls import pki
from kubette.apimachinery.objects import Object
from kubette.client import kubeconfig, rest
from kubette.machines import layout, spec
from kubette.machines.gateway.local_path import plan, settings
from kubette.machines.gateway.local_path.provisioner import Provisioner

pytestmark = [pytest.mark.slow, pytest.mark.needs("kubectl")]

READY = [{"type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z"}]


class Cluster:
    """kubectl with the cluster's kubeconfig."""

    def __init__(self, kubeconfig: Path) -> None:
        self.kubeconfig = kubeconfig
        self._addresses = (f"10.244.0.{number}" for number in range(2, 255))
        self.program = judges.find("kubectl") or "kubectl"

    def __call__(self, *words: str, stdin: str = "", check: bool = True) -> str:
        argv = [self.program, "--kubeconfig", str(self.kubeconfig), *words]
        done = subprocess.run(argv, input=stdin, capture_output=True, text=True, timeout=60)
        assert not check or done.returncode == 0, f"{words}: {done.stderr}"
        return done.stdout

    def items(self, *words: str) -> list[dict]:
        return list(json.loads(self("get", *words, "-o", "json"))["items"])

    def be_the_kubelet(self, *words: str) -> int:
        """Report every pod of the selection as running and ready; returns how many there are."""
        pods = self.items("pods", *words)
        for pod in pods:
            if pod["status"]["phase"] == "Pending":
                address = next(self._addresses)
                status = {"phase": "Running", "podIP": address, "podIPs": [{"ip": address}], "conditions": READY}
                self(
                    "patch",
                    "pod",
                    pod["metadata"]["name"],
                    "--subresource=status",
                    "--type=merge",
                    "-p",
                    json.dumps({"status": status}),
                )
        return len(pods)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    directory = tmp_path_factory.mktemp("controllers")
    ca = pki.Authority(directory, "kubernetes")
    with apiserver.running(directory, [f"--client-ca-file={ca.cert}"], etcd_program=apiserver.OURS) as server:
        flags = [
            f"--kubeconfig={server.kubeconfig}",
            f"--root-ca-file={ca.cert}",
            f"--cluster-signing-cert-file={ca.cert}",
            f"--cluster-signing-key-file={ca.key}",
            "--allocate-node-cidrs",
            "--cluster-cidr=10.244.0.0/16",
            "--bind-address=127.0.0.1",
            f"--secure-port={free_port()}",
            "--node-monitor-grace-period=10s",
            "--node-monitor-period=1s",
            "--v=4",
        ]
        with open(directory / "kube-controller-manager.log", "wb") as log:
            process = subprocess.Popen(
                [sys.executable, "-m", "kubette.kube_controller_manager", *flags], stdout=log, stderr=log
            )
            try:
                made = Cluster(server.kubeconfig)
                eventually(
                    lambda: "default" in made("get", "serviceaccounts", "-o", "name"), what="the controllers work"
                )
                yield made
                assert process.poll() is None, (directory / "kube-controller-manager.log").read_text()[-4000:]
            finally:
                process.terminate()
                process.wait(30)


def test_a_deployment_rolls_out_and_its_service_finds_the_pods(cluster: Cluster) -> None:
    cluster("create", "deployment", "web", "--image=nginx", "--replicas=2")
    cluster("expose", "deployment", "web", "--port=80")
    eventually(lambda: cluster.be_the_kubelet("-l", "app=web"), lambda pods: pods == 2)
    cluster("rollout", "status", "deployment/web", "--timeout=50s")
    name = cluster.items("replicasets", "-l", "app=web")[0]["metadata"]["name"]
    eventually(lambda: f"Scaled up replica set {name} from 0 to 2" in cluster("describe", "deployment", "web"))

    def slices() -> list[str]:
        found = cluster.items("endpointslices", "-l", "kubernetes.io/service-name=web")
        return sorted(
            a for s in found for e in s["endpoints"] or [] for a in e["addresses"] if e["conditions"]["ready"]
        )

    addresses = sorted(pod["status"]["podIP"] for pod in cluster.items("pods", "-l", "app=web"))
    eventually(slices, lambda ready: ready == addresses)
    cluster("delete", "deployment", "web", "--cascade=foreground", "--timeout=50s")
    eventually(lambda: not cluster.items("pods", "-l", "app=web"))


def test_a_namespace_is_given_what_pods_need_and_goes_with_all_it_holds(cluster: Cluster) -> None:
    cluster("create", "namespace", "team")
    eventually(lambda: "default" in cluster("-n", "team", "get", "serviceaccounts", "-o", "name"))
    eventually(lambda: "kube-root-ca.crt" in cluster("-n", "team", "get", "configmaps", "-o", "name"))
    cluster("-n", "team", "create", "configmap", "held", "--from-literal=a=b")
    cluster("delete", "namespace", "team", "--timeout=50s")
    assert cluster("get", "namespace", "team", "--ignore-not-found") == ""


def test_a_node_gets_a_subnet_and_taints_when_it_falls_silent(cluster: Cluster) -> None:
    for name in ("silent", "alive"):
        cluster("create", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}}))
        cluster(
            "patch",
            "node",
            name,
            "--subresource=status",
            "--type=merge",
            "-p",
            json.dumps({"status": {"conditions": READY}}),
        )
    cidrs = {n["metadata"]["name"]: n["spec"].get("podCIDR") for n in cluster.items("nodes")}
    eventually(lambda: all(n["spec"].get("podCIDR") for n in cluster.items("nodes")))
    assert len(cidrs) == 2

    def beat_and_look() -> bool:
        stamp = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        beating = [{**READY[0], "lastHeartbeatTime": stamp}]
        cluster(
            "patch",
            "node",
            "alive",
            "--subresource=status",
            "--type=merge",
            "-p",
            json.dumps({"status": {"conditions": beating}}),
        )
        taints = json.loads(cluster("get", "node", "silent", "-o", "json"))["spec"].get("taints") or []
        return {(t["key"], t["effect"]) for t in taints} >= {
            ("node.kubernetes.io/unreachable", "NoExecute"),
            ("node.kubernetes.io/unreachable", "NoSchedule"),
        }

    # As long as one node is alive; if both were silent, it would be the network, and nobody would be evicted.
    eventually(beat_and_look, timeout_s=90)
    assert "Kubelet stopped posting node status." in cluster("get", "node", "silent", "-o", "yaml")


@pytest.mark.needs("openssl")
def test_a_kubelets_request_is_approved_when_what_allows_it_comes_later(cluster: Cluster, tmp_path: Path) -> None:
    request, subject = tmp_path / "request", "/O=system:nodes/CN=system:node:late"
    words = [
        "openssl",
        "req",
        "-new",
        "-newkey",
        "rsa:2048",
        "-nodes",
        "-subj",
        subject,
        "-keyout",
        str(tmp_path / "key"),
        "-out",
        str(request),
    ]
    subprocess.run(words, check=True, capture_output=True)
    spec = {
        "request": base64.b64encode(request.read_bytes()).decode(),
        "signerName": "kubernetes.io/kube-apiserver-client-kubelet",
        "usages": ["digital signature", "key encipherment", "client auth"],
    }
    asked = {
        "apiVersion": "certificates.k8s.io/v1",
        "kind": "CertificateSigningRequest",
        "metadata": {"name": "late"},
        "spec": spec,
    }
    cluster("create", "clusterrole", "asks", "--verb=create", "--resource=certificatesigningrequests")
    cluster("create", "clusterrolebinding", "asks", "--clusterrole=asks", "--user=late")
    eventually(lambda: cluster("--as=late", "create", "-f", "-", stdin=json.dumps(asked)))
    log = cluster.kubeconfig.parent / "kube-controller-manager.log"
    eventually(lambda: "subject access review was not approved" in log.read_text())
    assert "Pending" in cluster("get", "csr", "late")
    approved = "system:certificates.k8s.io:certificatesigningrequests:nodeclient"
    cluster("create", "clusterrolebinding", "approves", f"--clusterrole={approved}", "--user=late")
    eventually(lambda: "Approved,Issued" in cluster("get", "csr", "late"))


def test_unknown_flags_and_controllers_are_refused() -> None:
    def refused(*flags: str) -> str:
        done = subprocess.run(
            [sys.executable, "-m", "kubette.kube_controller_manager", *flags],
            capture_output=True,
            text=True,
            timeout=30,
        )
        assert done.returncode == 1
        return done.stderr

    assert "not supported by kubette: there are no cloud providers" in refused("--cloud-provider=aws")
    assert "is not in the list of known controllers" in refused("--controllers=nope")
    assert "stat /nonexistent: no such file or directory" in refused("--kubeconfig=/nonexistent")


def test_a_claim_is_bound_kept_while_it_is_used_and_its_volume_reclaimed(cluster: Cluster) -> None:
    data = Path(tempfile.mkdtemp(prefix="kubette-volume-", dir="/tmp"))  # the only place where volumes are deleted
    (data / "left").write_text("by somebody")

    def volume(name: str, policy: str) -> Object:
        spec = {
            "capacity": {"storage": "1Gi"},
            "accessModes": ["ReadWriteOnce"],
            "persistentVolumeReclaimPolicy": policy,
        }
        return {
            "apiVersion": "v1",
            "kind": "PersistentVolume",
            "metadata": {"name": name},
            "spec": {**spec, "hostPath": {"path": str(data)}},
        }

    def phase(kind: str, name: str) -> str:
        return cluster("get", kind, name, "--ignore-not-found", "-o", "jsonpath={.status.phase}")

    claim = {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": "data"},
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": "500Mi"}},
            "storageClassName": "",
        },
    }
    cluster("apply", "-f", "-", stdin=json.dumps(claim))
    complaint = "no persistent volumes available for this claim and no storage class is set"
    eventually(lambda: complaint in cluster("describe", "pvc", "data"))
    cluster("apply", "-f", "-", stdin=json.dumps(volume("keeps", "Retain")))
    eventually(lambda: (phase("pvc", "data"), phase("pv", "keeps")) == ("Bound", "Bound"))
    assert cluster("get", "pvc", "data", "--no-headers").split()[:5] == ["data", "Bound", "keeps", "1Gi", "RWO"]
    assert cluster("get", "pv", "keeps", "--no-headers").split()[:6] == [
        "keeps",
        "1Gi",
        "RWO",
        "Retain",
        "Bound",
        "default/data",
    ]
    # In use by a pod that has a node: it stays until the pod is gone.
    mounts = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    pod = {
        "nodeName": "somewhere",
        "terminationGracePeriodSeconds": 0,
        "containers": [{"name": "db", "image": "db"}],
        "volumes": mounts,
    }
    cluster(
        "apply",
        "-f",
        "-",
        stdin=json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "db"}, "spec": pod}),
    )
    assert "Used By:       db" in cluster("describe", "pvc", "data")
    cluster("delete", "pvc", "data", "--wait=false")
    eventually(lambda: "Terminating" in cluster("get", "pvc", "data"))
    cluster("delete", "pv", "keeps", "--wait=false")
    assert (phase("pvc", "data"), phase("pv", "keeps")) == ("Bound", "Bound")
    cluster("delete", "pod", "db", "--force", "--grace-period=0")
    eventually(lambda: phase("pvc", "data") + phase("pv", "keeps") == "")
    assert (data / "left").exists()
    # Deleted with its claim, contents and all; a directory that may not be is left and said so.
    cluster("apply", "-f", "-", stdin=json.dumps(volume("goes", "Delete")))
    cluster("apply", "-f", "-", stdin=json.dumps(claim))
    eventually(lambda: phase("pvc", "data") == "Bound")
    cluster("delete", "pvc", "data")
    eventually(lambda: phase("pv", "goes") == "" and not data.exists())
    forbidden = volume("stays", "Delete")
    forbidden["spec"]["hostPath"]["path"] = "/srv/data"
    cluster("apply", "-f", "-", stdin=json.dumps(forbidden))
    cluster("apply", "-f", "-", stdin=json.dumps(claim))
    eventually(lambda: phase("pvc", "data") == "Bound")
    cluster("delete", "pvc", "data")
    eventually(lambda: phase("pv", "stays") == "Failed")
    eventually(
        lambda: (
            "host_path deleter only supports /tmp/.+ but received provided /srv/data"
            in cluster("describe", "pv", "stays")
        )
    )
    cluster("delete", "pv", "stays")


@contextmanager
def provisioner(cluster: Cluster, cluster_dir: layout.Layout) -> Iterator[None]:
    """The gateway's part in storage, for machines that are but directories."""
    loop, machines = asyncio.new_event_loop(), spec.plan("test", 1, 1, "v1.37.0")

    async def serve() -> None:
        async with rest.Client(kubeconfig.from_file(str(cluster.kubeconfig)), user_agent="test") as client:
            await Provisioner(client, cluster_dir, machines).run()

    task = loop.create_task(serve())  # the loop's own: nothing else runs in it
    thread = threading.Thread(target=lambda: loop.run_until_complete(asyncio.wait([task])))
    thread.start()
    try:
        yield
    finally:
        loop.call_soon_threadsafe(task.cancel)
        thread.join()
        loop.close()


def test_a_folder_goes_with_its_claim_also_when_the_provisioner_was_away(cluster: Cluster, tmp_path: Path) -> None:
    cluster_dir = layout.Layout(tmp_path)
    for machine in ("controlplane", "node01"):
        cluster_dir.machine_root(machine).mkdir(parents=True)
    node = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": "node01", "labels": {"kubernetes.io/hostname": "node01"}},
    }
    wanted = {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": "folders"},
        "provisioner": plan.PROVISIONER,
    }
    claim: Object = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}}
    claim["spec"] = {
        "storageClassName": "folders",
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
    }
    astray: Object = {
        **claim,
        "metadata": {"name": "astray", "annotations": {"volume.kubernetes.io/selected-node": "gone"}},
    }
    claim["metadata"]["annotations"] = {"volume.kubernetes.io/selected-node": "node01"}
    cluster(
        "apply",
        "-f",
        "-",
        stdin="\n---\n".join(
            map(json.dumps, (node, {**wanted, "volumeBindingMode": "WaitForFirstConsumer"}, claim, astray))
        ),
    )
    with provisioner(cluster, cluster_dir):
        cluster("wait", "--for=jsonpath={.status.phase}=Bound", "pvc/data", "--timeout=50s")
        # The scheduler is to choose another node for this one.
        eventually(
            lambda: (
                not cluster(
                    "get",
                    "pvc",
                    "astray",
                    "-o",
                    r"jsonpath={.metadata.annotations.volume\.kubernetes\.io/selected-node}",
                )
            )
        )
    folders = cluster_dir.machine_root("node01") / settings.BASE.strip("/")
    assert [path.name.split("_")[1:] for path in folders.iterdir()] == [["default", "data"]]
    # Somebody deletes the volume first: it waits for its claim, and for its directory.
    cluster("delete", "pv", "--all", "--wait=false")
    cluster("delete", "pvc", "data", "astray", "--timeout=50s")
    eventually(
        lambda: cluster("get", "pv", "-o", "jsonpath={.items[*].status.phase}"), lambda phases: phases == "Released"
    )
    with provisioner(cluster, cluster_dir):
        eventually(lambda: cluster("get", "pv", "-o", "name") == "")
    assert list(folders.iterdir()) == []
    cluster("delete", "node", "node01")
