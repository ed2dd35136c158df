"""Rows R01-R03 and R08: what a version is, which there are, what is released together, and for how long."""

import json
import re
import subprocess

import pytest

from harness.clusters.cluster import KUBETTE, Cluster
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl

RELEASE = re.compile(r"v\d+\.\d+\.\d+")


def test_r01_every_component_says_major_minor_patch(cluster: Cluster) -> None:
    said = cluster.kubectl.run("version").stdout
    client, server = (re.search(rf"^{side} Version: (\S+)$", said, re.MULTILINE) for side in ("Client", "Server"))
    assert client is not None
    assert server is not None
    assert RELEASE.fullmatch(client[1])
    version = server[1]
    assert RELEASE.fullmatch(version)
    nodes = cluster.kubectl.json("get", "nodes")["items"]
    assert {
        (node["status"]["nodeInfo"]["kubeletVersion"], node["status"]["nodeInfo"]["kubeProxyVersion"] or version)
        for node in nodes
    } == {(version, version)}
    for program in ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "kubelet"):
        assert cluster.typed("controlplane", f"{program} --version") == f"Kubernetes {version}\n"
    info = json.loads(cluster.kubectl("get", "--raw", "/version"))
    assert (f"v{info['major']}.{info['minor']}." in version, info["gitVersion"]) == (True, version)


def versions(*words: str) -> str:
    return subprocess.run([KUBETTE, "versions", *words], capture_output=True, text=True, check=True).stdout


def listed(*words: str) -> list[dict[str, str]]:
    rows: list[dict[str, str]] = json.loads(versions(*words, "-o", "json"))
    return rows


def wait_kubelet(cluster: Cluster, version: str) -> None:
    """Until node01 says that it is of that version: a kubelet starts pods and reports on its node side by side."""
    eventually(
        lambda: cluster.kubectl.jsonpath("{.status.nodeInfo.kubeletVersion}", "node", "node01"),
        lambda now: now == version,
        60,
    )


@pytest.mark.style("kubeadm")
def test_r02_alpha_and_beta_come_before_a_release(cluster: Cluster, kubectl: Kubectl) -> None:
    """And what is new in a minor is off in its alpha releases, on in its beta ones: here that a kubelet says which
    generation of a pod it reports on.
    """
    known = [row["version"] for row in listed("v1.31")]
    assert [v for v in known if v.startswith("v1.31.0")] == [
        "v1.31.0", "v1.31.0-rc.1", "v1.31.0-rc.0", "v1.31.0-beta.0", "v1.31.0-alpha.3", "v1.31.0-alpha.2",
        "v1.31.0-alpha.1",
    ]  # fmt: skip
    # They have a repository of their own, and kubeadm offers them to those who ask only.
    prerelease = "deb [trusted=yes] https://pkgs.k8s.io/core:/prerelease:/v1.31/deb/ /"
    try:
        cluster.typed("node01", f"echo '{prerelease}' > /etc/apt/sources.list.d/prerelease.list && apt-get update")
        assert " 1.31.0~beta.0-1.1 " in cluster.typed("node01", "apt-cache madison kubeadm")
        cluster.typed(
            "node01",
            (
                f"echo '{prerelease.replace('v1.31', 'v1.34')}' > /etc/apt/sources.list.d/prerelease.list "
                "&& apt-get update"
            ),
        )
        image = ("--image=nginx", "--overrides", '{"spec": {"nodeName": "node01"}}')
        for stage, seen in (("alpha.3", ""), ("beta.0", "1")):
            cluster.typed(
                "node01",
                f"apt-get install -y --allow-downgrades kubelet=1.34.0~{stage}-1.1 && systemctl restart kubelet",
            )
            pod = stage.partition(".")[0]
            kubectl("run", pod, *image)
            kubectl.wait("condition=Ready", f"pod/{pod}", timeout_s=60)
            assert kubectl.jsonpath("{.status.observedGeneration}", "pod", pod) == seen
            wait_kubelet(cluster, f"v1.34.0-{stage}")
    finally:
        cluster.typed(
            "node01",
            (
                "rm /etc/apt/sources.list.d/prerelease.list && apt-get update && apt-get install -y kubelet && "
                "systemctl restart kubelet"
            ),
        )
    version = cluster.kubectl.jsonpath("{.status.nodeInfo.kubeletVersion}", "node", "node02")
    wait_kubelet(cluster, version)


@pytest.mark.style("kubeadm")
def test_r03_etcd_and_coredns_have_versions_of_their_own(cluster: Cluster) -> None:
    for row in listed():
        line = row["version"].rpartition(".")[0]
        # kubeadm's own release decides these versions, and not the one that it is asked about.
        kubeadm = f"KUBETTE_KUBERNETES_VERSION={row['version']} kubeadm"
        command = f"{kubeadm} config images list --kubernetes-version {row['version']}"
        images = cluster.typed("controlplane", command).splitlines()
        assert images == [
            *(
                f"registry.k8s.io/{name}:{row['version']}"
                for name in ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy")
            ),
            f"registry.k8s.io/coredns/coredns:{row['coredns']}",
            f"registry.k8s.io/pause:{row['pause']}",
            f"registry.k8s.io/etcd:{row['etcd']}",
        ], line


def test_r08_the_newest_three_minors_are_supported() -> None:
    rows = listed()
    assert [row["support"] for row in rows] == ["supported"] * 3 + ["ended"] * (len(rows) - 3)
    table = versions().splitlines()
    assert table[0].split() == ["VERSION", "STAGE", "SUPPORT", "END-OF-LIFE", "ETCD", "COREDNS", "PAUSE"]
    assert table[-1].split()[2:4] == ["ended", "2025-07-15"]  # v1.30
