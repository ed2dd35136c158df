"""Rows B01-B18: backup and restore, typed as in the course on one control plane and a worker, in both styles. One
story: etcd's directory changes on the way.

Three control planes (B20) and an etcd of its own machine (B19) are in files of their own.
"""

import json
import re
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from harness.clusters import control_plane, real_etcdctl, restoring
from harness.clusters.cluster import CONTROL_PLANE, Cluster
from harness.kube_api import api
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl

pytestmark = pytest.mark.needs("etcdctl")

SNAPSHOT = "/opt/snapshot-pre-boot.db"
PEER = "https://192.168.56.11:2380"
OTHERS_AUTHORITY = {"kubeadm": "/etc/kubernetes/pki/ca.crt", "systemd": "/var/lib/kubernetes/ca.crt"}
OTHERS_CERTIFICATE = {"kubeadm": "/var/lib/kubelet/pki/kubelet", "systemd": "/var/lib/kubelet/kubelet"}


@pytest.fixture(scope="module")
def cluster(style: str, new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    own = new_cluster(f"backup-{style}")
    if style == "kubeadm":
        own.boot_prepared(workers=1)
    else:  # No other test has this shape, so a prepared state would not pay.
        own.up(f"--style={style}", "--workers=1")
    real_etcdctl.install(own, "controlplane")
    yield own
    own.remove()


def etcdctl(cluster: Cluster, style: str, words: str) -> str:
    return cluster.typed("controlplane", real_etcdctl.line(style, words))


def revision(cluster: Cluster, style: str) -> int:
    return int(json.loads(etcdctl(cluster, style, "get none -w json"))["header"]["revision"])


def etcd_log(cluster: Cluster, style: str) -> str:
    line = "crictl logs $(crictl ps --quiet --name etcd)" if style == "kubeadm" else "journalctl -u etcd --no-pager"
    return cluster.typed("controlplane", line)


def web(kubectl: Kubectl, name: str = "blue") -> None:
    kubectl("create", "deployment", name, "--image=nginx", "--replicas=2")
    kubectl("expose", "deployment", name, "--port=80")
    # After a restore a controller manager may first have to become the leader again.
    kubectl("rollout", "status", f"deployment/{name}", "--timeout=120s", timeout_s=130)


@pytest.mark.any_style
def test_b01_a_folder_of_manifests_is_applied_twice(kubectl: Kubectl, tmp_path: Path) -> None:
    for kind in ("deployment", "configmap"):
        more = ("--image=nginx", "--replicas=1") if kind == "deployment" else ("--from-literal=a=b",)
        (tmp_path / f"{kind}.yaml").write_text(kubectl("create", kind, "kept", *more, "--dry-run=client", "-o", "yaml"))
    assert kubectl("apply", "-f", f"{tmp_path}/") == "configmap/kept created\ndeployment.apps/kept created\n"
    assert kubectl("apply", "-f", f"{tmp_path}/") == "configmap/kept unchanged\ndeployment.apps/kept unchanged\n"


@pytest.mark.any_style
def test_b02_all_objects_in_one_file_are_applied_again(cluster: Cluster, kubectl: Kubectl) -> None:
    """The file is as `get` wrote it, with all that the server had given the objects: those that are there and have
    changed since are refused, what is not there is made.
    """
    web(kubectl)
    cluster.typed("controlplane", "kubectl get all --all-namespaces -o yaml > all-deploy-services.yaml")
    listed = yaml.safe_load(cluster.typed("controlplane", "cat all-deploy-services.yaml"))
    assert (
        {"Deployment", "ReplicaSet", "Pod", "Service", "DaemonSet"}
        >= {item["kind"] for item in listed["items"]}
        > {"Deployment", "Pod", "Service"}
    )

    def specs() -> dict[str, Any]:
        items = kubectl.json("get", "deployment,service")["items"]
        return {f"{item['kind']}/{item['metadata']['name']}": item["spec"] for item in items}

    before = specs()
    kubectl("delete", "deployment,service", "blue")
    kubectl.wait("delete", "pod", "-l", "app=blue")
    said = cluster.typed("controlplane", "kubectl apply -f all-deploy-services.yaml || true").splitlines()
    assert {"deployment.apps/blue created", "service/blue created"} <= set(said)
    # Old pods and replica sets belong to a deployment that is no more: the collector takes them, and the new one makes
    # its own.
    kubectl("rollout", "status", "deployment/blue", "--timeout=60s", timeout_s=70)
    assert specs() == before
    owner = kubectl.jsonpath("{.metadata.uid}", "deployment", "blue")
    eventually(
        lambda: set(kubectl.jsonpath("{.items[*].metadata.ownerReferences[0].uid}", "replicasets").split()),
        lambda seen: seen == {owner},
        40,
    )


@pytest.mark.any_style
def test_b03_a_generic_client_saves_a_namespace_and_brings_it_back(cluster: Cluster, kubectl: Kubectl) -> None:
    """Velero in short: what there is by discovery, its objects by pages,
    created again in a namespace of another name.
    """
    web(kubectl)
    for number in range(5):
        kubectl("create", "configmap", f"page-{number}", f"--from-literal=number={number}")
    target = f"{kubectl.namespace}-restored"[-60:].strip("-")
    saved: dict[str, list[Any]] = {}
    with api.Api(cluster.kubeconfig) as call:
        groups = [
            f"/apis/{version['groupVersion']}"
            for group in call("GET", "/apis")["groups"]
            for version in group["versions"]
        ]
        for base in ("/api/v1", *groups):
            for resource in call("GET", base)["resources"]:
                if (
                    not resource["namespaced"]
                    or not {"list", "create"} <= set(resource["verbs"])
                    or "/" in resource["name"]
                ):
                    continue
                more = ""
                while more is not None:
                    page = call(
                        "GET", f"{base}/namespaces/{kubectl.namespace}/{resource['name']}?limit=2&continue={more}"
                    )
                    saved.setdefault(f"{base}/{resource['name']}", []).extend(page["items"] or [])
                    more = page["metadata"].get("continue") or None
        assert len(saved["/api/v1/configmaps"]) == 6  # a namespace has kube-root-ca.crt of its own
        call("POST", "/api/v1/namespaces", {"metadata": {"name": target}})
        for path in ("/api/v1/configmaps", "/api/v1/services", "/apis/apps/v1/deployments"):
            base, _, plural = path.rpartition("/")
            for item in saved[path]:
                if item["metadata"]["name"] == "kube-root-ca.crt":
                    continue
                metadata = {
                    key: value for key, value in item["metadata"].items() if key in ("name", "labels", "annotations")
                }
                spec = {
                    key: value for key, value in (item.get("spec") or {}).items() if not key.startswith("clusterIP")
                }
                call(
                    "POST",
                    f"{base}/namespaces/{target}/{plural}",
                    {**item, "metadata": metadata, **({"spec": spec} if spec else {})},
                )
    restored = kubectl.in_namespace(target)
    restored("rollout", "status", "deployment/blue", "--timeout=60s", timeout_s=70)
    assert restored.jsonpath("{.data.number}", "configmap", "page-4") == "4"
    restored("delete", "namespace", target, "--wait=false")


def test_b04_the_data_directory_is_seen_and_has_etcds_layout(style: str, cluster: Cluster) -> None:
    assert "--data-dir=/var/lib/etcd\n" in cluster.typed("controlplane", f"cat {control_plane.file_of(style, 'etcd')}")
    assert cluster.typed("controlplane", "ls /var/lib/etcd/member").split() == ["snap", "wal"]
    assert "db" in cluster.typed("controlplane", "ls /var/lib/etcd/member/snap").split()
    assert re.search(
        r"^\S{16}-\S{16}\.wal$", cluster.typed("controlplane", "ls /var/lib/etcd/member/wal"), re.MULTILINE
    )


def test_b05_snapshot_save_and_status(style: str, cluster: Cluster) -> None:
    before = revision(cluster, style)
    assert "Snapshot saved at snapshot.db\n" in etcdctl(cluster, style, "snapshot save snapshot.db")
    after = revision(cluster, style)
    assert "snapshot.db" in cluster.typed("controlplane", "ls").split()
    shown = [
        cluster.typed("controlplane", f"ETCDCTL_API=3 {program} snapshot status snapshot.db -w table 2>/dev/null")
        for program in ("etcdctl", "/usr/bin/etcdctl", "/usr/bin/etcdutl")
    ]
    heads = [[cell.strip().upper() for cell in text.splitlines()[1].strip("|").split("|")] for text in shown]
    assert heads[0] == ["HASH", "REVISION", "TOTAL KEYS", "TOTAL SIZE"]
    rows = [[cell.strip() for cell in text.splitlines()[3].strip("|").split("|")] for text in shown]
    # Releases count the size in other words: 4.1 MB. From 3.6 on the keys are those that clients see, before that all
    # records.
    assert rows[0][:2] == rows[1][:2] == rows[2][:2]
    assert 0 < int(rows[1][2]) == int(rows[2][2]) <= int(rows[0][2])
    assert before <= int(rows[0][1]) <= after, "leases are renewed all the time"
    cluster.typed(
        "controlplane", "cp snapshot.db bad.db && printf x | dd of=bad.db bs=1 seek=9000 conv=notrunc status=none"
    )
    for at, program in enumerate(("etcdctl", "/usr/bin/etcdutl")):
        said = cluster.refused(
            "controlplane", f"ETCDCTL_API=3 {program} snapshot restore bad.db --data-dir=/tmp/bad-{at}"
        )
        assert "expected sha256 [" in said
    cluster.typed("controlplane", "rm -rf snapshot.db bad.db /tmp/bad-*")


def test_b06_the_api_server_is_stopped_and_started(style: str, cluster: Cluster) -> None:
    kubectl = cluster.kubectl
    if style == "kubeadm":
        assert "Unit kube-apiserver.service not loaded." in cluster.refused(
            "controlplane", "service kube-apiserver stop"
        )
        control_plane.stop(cluster, style, "kube-apiserver")
    else:
        cluster.typed("controlplane", "service kube-apiserver stop")
        assert "inactive (dead)" in cluster.refused("controlplane", "service kube-apiserver status")
        assert cluster.refused("controlplane", "systemctl is-active kube-apiserver") == "inactive\n"
    refused = cluster.refused("controlplane", "kubectl get nodes")
    assert "connection to the server" in refused
    assert "6443 was refused" in refused
    assert "6443" not in cluster.typed("controlplane", "ss -ltn | grep 6443 || true")
    if style == "kubeadm":
        control_plane.start(cluster, style, "kube-apiserver")
    else:
        cluster.typed("controlplane", "service kube-apiserver start")
        eventually(lambda: control_plane.is_up(cluster, "kube-apiserver"), timeout_s=60)
    assert "controlplane" in kubectl("get", "nodes")


def test_b11_the_namespaces_and_etcds_pod(style: str, cluster: Cluster) -> None:
    namespaces = [line.split()[0] for line in cluster.kubectl("get", "ns", "--no-headers").splitlines()]
    assert {"default", "kube-node-lease", "kube-public", "kube-system"} <= set(namespaces)
    pods = [
        line.split()[0] for line in cluster.kubectl("get", "pods", "-n", "kube-system", "--no-headers").splitlines()
    ]
    assert ("etcd-controlplane" in pods) == (style == "kubeadm")


@pytest.mark.style("kubeadm")
def test_b12_describe_shows_the_image_and_the_whole_command(cluster: Cluster) -> None:
    text = cluster.kubectl("describe", "pod", "etcd-controlplane", "-n", "kube-system")
    pki = "/etc/kubernetes/pki/etcd"
    for shown in (
        "--listen-client-urls=https://127.0.0.1:2379,https://192.168.56.11:2379",
        f"--cert-file={pki}/server.crt",
        f"--key-file={pki}/server.key",
        f"--trusted-ca-file={pki}/ca.crt",
        "--data-dir=/var/lib/etcd",
    ):
        assert shown in text
    assert re.search(r"Image: +registry\.k8s\.io/etcd:3\.\d+\.\d+-\d+\n", text)


def test_b14_wrong_certificates_and_a_wrong_port_time_out_and_the_server_says_why(style: str, cluster: Cluster) -> None:
    authority, cert, key = real_etcdctl.CERTIFICATES[style].split()
    other = OTHERS_CERTIFICATE[style]
    wrong = {
        "without a certificate": (authority, "2379"),
        "with another authority's certificate": (f"{authority} --cert={other}.crt --key={other}.key", "2379"),
        "trusting another authority": (f"--cacert={OTHERS_AUTHORITY[style]} {cert} {key}", "2379"),
        "at the wrong port": (f"{authority} {cert} {key}", "2378"),
    }
    # All four at once: each takes its five seconds.
    lines = [
        (
            f"(ETCDCTL_API=3 etcdctl --endpoints=https://127.0.0.1:{port} {flags} get k >/tmp/wrong-{at} 2>&1; echo $? "
            f">>/tmp/wrong-{at}) &"
        )
        for at, (flags, port) in enumerate(wrong.values())
    ]
    cluster.typed("controlplane", "\n".join([*lines, "wait"]))
    for at, what in enumerate(wrong):
        said = cluster.typed("controlplane", f"cat /tmp/wrong-{at}; rm /tmp/wrong-{at}")
        assert "context deadline exceeded" in said, f"{what}: {said}"
        assert said.split()[-1] != "0", f"{what}: {said}"
    log = etcd_log(cluster, style)
    for cause in (
        "tls: client didn't provide a certificate",
        "x509: certificate signed by unknown authority",
        "remote error: tls: ",
    ):
        assert any("rejected connection on client endpoint" in line and cause in line for line in log.splitlines()), (
            log[-3000:]
        )


def restart_clients(cluster: Cluster) -> None:
    cluster.typed("controlplane", "systemctl restart kube-controller-manager kube-scheduler")
    for machine in ("controlplane", "node01"):
        cluster.typed(machine, "systemctl restart kubelet kube-proxy")
        cluster.typed(machine, "crictl ps -q --name coredns | xargs -r crictl stop")


@pytest.mark.style("systemd")
# The controller manager keeps running, so it may patch a restored Node from its stale cache. Upstream's does so too.
@pytest.mark.logs("node updates may not change podCIDR")
def test_b07_b08_b09_b10_b15_restore_as_a_unit(cluster: Cluster, style: str) -> None:
    kubectl, on = cluster.kubectl, "controlplane"
    web(kubectl, "before")
    etcdctl(cluster, style, "snapshot save snapshot.db")
    web(kubectl, "later")
    ids = {line.split(",")[0] for line in etcdctl(cluster, style, "member list").splitlines()}
    cluster.typed(on, "service kube-apiserver stop")
    target = f"--name controlplane --data-dir /var/lib/etcd-from-backup --initial-cluster controlplane={PEER}"
    restore = (
        f"ETCDCTL_API=3 etcdctl snapshot restore snapshot.db {target} --initial-cluster-token etcd-cluster-1 "
        f"--initial-advertise-peer-urls {PEER}"
    )
    assert "added member" in cluster.typed(on, restore)
    assert 'data-dir "/var/lib/etcd-from-backup" exists' in cluster.refused(on, restore)
    script = "s/etcd-cluster-0/etcd-cluster-1/;s#--data-dir=/var/lib/etcd#--data-dir=/var/lib/etcd-from-backup#"
    cluster.typed(on, f"sed -i '{script}' /etc/systemd/system/etcd.service")
    cluster.typed(on, "systemctl daemon-reload && service etcd restart")
    assert "--data-dir=/var/lib/etcd-from-backup" in control_plane.process(cluster, "etcd")
    now = {line.split(",")[0] for line in etcdctl(cluster, style, "member list").splitlines()}
    assert len(now) == 1
    assert not now & ids
    keys = etcdctl(cluster, style, "get /registry/deployments/ --prefix --keys-only").split()
    assert "/registry/deployments/default/before" in keys
    assert "/registry/deployments/default/later" not in keys
    cluster.typed(on, "service kube-apiserver start")
    eventually(lambda: control_plane.is_up(cluster, "kube-apiserver"), timeout_s=60)
    assert "deployment.apps/before" in kubectl("get", "all")
    # The course stops here. As on real servers, the components that kept running wait for the revision they have seen.
    restart_clients(cluster)
    eventually(lambda: kubectl("get", "all"), lambda shown: "later" not in shown, 60, "what never was is gone")
    kubectl("scale", "deployment", "before", "--replicas=3")
    kubectl("rollout", "status", "deployment/before", "--timeout=120s", timeout_s=130)
    eventually(
        lambda: cluster.typed("node01", "crictl pods"),
        lambda pods: "later-" not in pods,
        60,
        "the pods of what never was are gone",
    )
    # B15: the disk is lost too. What restored it before does so again.
    cluster.typed(on, "rm -rf /var/lib/etcd-from-backup")
    cluster("machine", "reboot", on)
    shown = eventually(
        lambda: cluster.typed(on, "kubectl get deployments,services,pods"),
        lambda said: "service/kubernetes" in said,
        120,
    )
    assert "before" not in shown
    cluster.typed(on, "systemctl stop etcd && rm -rf /var/lib/etcd-from-backup")
    cluster.typed(on, f"{restore} && systemctl start etcd && systemctl restart kube-apiserver")
    restart_clients(cluster)
    eventually(lambda: kubectl("get", "deployment", "before"), timeout_s=60)
    kubectl("rollout", "status", "deployment/before", "--timeout=60s", timeout_s=70)
    kubectl("delete", "deployment,service", "before")


@pytest.mark.style("kubeadm")
# A write that was meant for the empty etcd can reach the restored one. Upstream logs that refusal too.
@pytest.mark.logs("node updates may not change podCIDR")
def test_b13_b15_b16_b17_b18_the_machine_that_lost_everything(cluster: Cluster, style: str) -> None:
    kubectl, on = cluster.kubectl, "controlplane"
    web(kubectl)
    # The API server does this to a cluster that is ten minutes old. The old watches then end after the restore. With
    # a younger cluster's snapshot, the course's steps leave the API server stale, as they do on real servers.
    etcdctl(cluster, style, f"compaction {revision(cluster, style)}")
    saved = cluster.typed(
        on,
        "ETCDCTL_API=3 etcdctl --endpoints=https://[127.0.0.1]:2379 --cacert=/etc/kubernetes/pki/etcd/ca.crt "
        "--cert=/etc/kubernetes/pki/etcd/server.crt --key=/etc/kubernetes/pki/etcd/server.key "
        f"snapshot save {SNAPSHOT}",
    )
    assert f"Snapshot saved at {SNAPSHOT}\n" in saved
    cluster.typed(on, "rm -rf /var/lib/etcd")
    cluster("machine", "reboot", on)

    def applications() -> str:
        # Of those who may see, nobody is left but the one who needs no roles.
        return cluster.typed(on, "kubectl --kubeconfig=/etc/kubernetes/super-admin.conf get deployments,services,pods")

    shown = eventually(applications, lambda said: "service/kubernetes" in said, 120)
    assert "blue" not in shown
    # While the API server runs, and without certificates.
    cluster.typed(on, f"ETCDCTL_API=3 etcdctl --data-dir /var/lib/etcd-from-backup snapshot restore {SNAPSHOT}")
    cluster.typed(
        on, "sed -i 's#path: /var/lib/etcd$#path: /var/lib/etcd-from-backup#' /etc/kubernetes/manifests/etcd.yaml"
    )
    # The API server lets a request wait for its etcd for a minute.
    eventually(lambda: kubectl("get", "deployment", "blue", timeout_s=90), timeout_s=120)
    assert "--data-dir=/var/lib/etcd " in control_plane.process(cluster, "etcd") + " "
    mounted = cluster.typed(
        on,
        (
            "grep -A2 volumes -m1 -n /etc/kubernetes/manifests/etcd.yaml; grep etcd-from-backup "
            "/etc/kubernetes/manifests/etcd.yaml"
        ),
    )
    assert mounted.count("etcd-from-backup") == 1
    # On an idle machine within a minute, with nothing done by hand. The kubelet replaces mirror pods that tell of older
    # manifests: for a moment one may be missing.
    ready = ["wait", "--for=condition=Ready", *(f"pod/{component}-{on}" for component in CONTROL_PLANE)]
    eventually(lambda: kubectl("-n", "kube-system", *ready), timeout_s=120)
    kubectl("rollout", "status", "deployment/blue", "--timeout=60s", timeout_s=70)
    kubectl("scale", "deployment", "blue", "--replicas=3")
    kubectl("rollout", "status", "deployment/blue", "--timeout=120s", timeout_s=130)
    eventually(
        lambda: kubectl("get", "pods", "-n", "kube-system", "--no-headers"),
        lambda pods: {line.split()[2] for line in pods.splitlines()} == {"Running"},
        60,
    )
    kubectl("delete", "deployment,service", "blue")


def test_b16_a_restore_with_bumped_revisions_tells_everyone_who_remembers(style: str, cluster: Cluster) -> None:
    kubectl, on, folder = cluster.kubectl, "controlplane", "/var/lib/etcd-bumped"
    before = revision(cluster, style)
    etcdctl(cluster, style, f"snapshot save {SNAPSHOT}")
    known = revision(cluster, style)
    kubectl("create", "configmap", "never-was")
    target = (
        f"--name=controlplane --initial-cluster=controlplane={PEER} --initial-advertise-peer-urls={PEER} "
        f"--data-dir={folder}"
    )
    cluster.typed(on, f"etcdutl snapshot restore {SNAPSHOT} {target} --bump-revision=1000000 --mark-compacted")
    script = (
        f"s#path: /var/lib/etcd.*#path: {folder}#"
        if style == "kubeadm"
        else f"s#--data-dir=/var/lib/etcd.*#--data-dir={folder}#"
    )
    control_plane.edit(cluster, style, "etcd", script)
    assert revision(cluster, style) >= before + 1000000
    said = cluster.refused(on, real_etcdctl.line(style, f"get / --prefix --limit=1 --rev={known}"))
    assert "required revision has been compacted" in said
    with api.Api(cluster.kubeconfig) as call:
        event = call("GET", f"/api/v1/namespaces/default/configmaps?watch=1&resourceVersion={known}&timeoutSeconds=5")
        assert (event["type"], event["object"]["code"]) == ("ERROR", 410)
    assert "never-was" not in kubectl("get", "configmaps")
    web(kubectl, "green")
    kubectl("delete", "deployment,service", "green")


@pytest.mark.any_style  # test_ha.py restores a cluster of units.
def test_backup_and_restore_in_one_command(cluster: Cluster, tmp_path: Path) -> None:
    restoring.story(cluster, tmp_path)
