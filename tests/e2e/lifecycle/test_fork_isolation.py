"""A fork has files and ports of its own, so nothing that is done to it reaches its original."""

import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
import yaml

from e2e.machines.test_server_commands import USER, cluster_of
from harness.clusters.cluster import Cluster
from harness.faults.cut_short import Cut
from harness.images import addon_images
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl
from harness.processes.ports import free_port
from kubette.component_base.node import load_balancer_network
from kubette.tools.addons import registry

pytestmark = [pytest.mark.root, pytest.mark.needs("useradd", "curl"), pytest.mark.timeout(900)]

WEB = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "web", "labels": {"app": "web"}},
    "spec": {
        "nodeName": "node01",
        "terminationGracePeriodSeconds": 0,
        "volumes": [{"name": "site", "hostPath": {"path": "/site"}}],
        "containers": [
            {"name": "web", "image": "nginx", "volumeMounts": [{"name": "site", "mountPath": "/usr/share/nginx/html"}]}
        ],
    },
}


def service(name: str, kind: str, port: dict[str, int], **fields: str) -> dict[str, object]:
    spec = {"type": kind, "selector": {"app": "web"}, "ports": [{"targetPort": 80, **port}], **fields}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}


def page(address: str) -> str:
    words = ["curl", "--silent", "--noproxy", "*", "--max-time", "3", address]
    return subprocess.run(words, capture_output=True, text=True, check=False).stdout.strip()


def addresses(cluster: Cluster, kubectl: Kubectl) -> list[str]:
    """Return each address at which the cluster's Services and settings tell a user to look."""
    found = []
    for each in kubectl.json("get", "services", "--field-selector=metadata.name!=kubernetes")["items"]:
        (port,) = each["spec"]["ports"]
        found.append(f"127.0.0.1:{port['nodePort']}")
        found += [f"{one['ip']}:{port['port']}" for one in each["status"]["loadBalancer"].get("ingress", ())]
    ports = cluster.status()["gateway"]["ports"]
    found += [f"127.0.0.1:{port['port']}" for port in ports if port["purpose"] == "port"]
    return found + [f"127.0.0.1:{port['openPort']}" for port in ports if port["purpose"] == "shared port"]


def assert_serves(cluster: Cluster, kubectl: Kubectl, text: str, count: int) -> None:
    eventually(lambda: list(map(page, addresses(cluster, kubectl))), lambda pages: pages == [text] * count, 90)


@pytest.mark.parametrize("owner", ["root", pytest.param(USER, marks=pytest.mark.long)])
def test_a_fork_has_its_own_files_and_ports(owner: str, new_cluster: Callable[..., Cluster]) -> None:
    with cluster_of(owner, new_cluster) as original:
        site = original.directory / "site"
        (site / "inner").mkdir(parents=True)
        (site / "index.html").write_text("original")
        single = original.directory / "single"
        single.write_text("original")
        subprocess.run(["chown", "-R", f"{owner}:", site, single], check=True)
        mounts = [f"--mount={site}:/site", f"--mount={site}/inner:/inner:ro", f"--mount={single}:/single"]
        ports = [f"--port={free_port()}:30080", f"--port=0.0.0.0:{free_port()}:30080"]
        original.up("--workers=1", "--listen-address=0.0.0.0", *mounts, *ports)
        pinned_address = str(load_balancer_network.block_of(original.api_port)[77])
        original.kubectl.apply(
            WEB,
            service("pinned", "NodePort", {"port": 80, "nodePort": 30080}),
            service("balanced", "LoadBalancer", {"port": free_port()}),
            service("at-address", "LoadBalancer", {"port": free_port()}, loadBalancerIP=pinned_address),
        )
        own_kubectl = Kubectl(original.kubectl.program, original.home / original.name / "kubeconfig")
        assert_serves(original, own_kubectl, "original", 9)

        fork = new_cluster("fork", original.directory, as_user=original.as_user)
        try:
            said = original.run("fork", fork.name, timeout_s=300)
            assert said.returncode == 0, said.stderr
            assert f"The fork mounts its own copy of {site}" in said.stderr
            assert not set(addresses(fork, fork.kubectl)) & set(addresses(original, own_kubectl))
            fork.typed("node01", "echo fork | tee /site/index.html /site/inner/new /single")
            assert fork.typed("controlplane", "cat /site/index.html /inner/new /single") == "fork\n" * 3
            # The Service that asks for an address of the original's stays pending.
            assert_serves(fork, fork.kubectl, "fork", 7)

            of_original = addresses(original, own_kubectl)
            original("down")
            fork("down")
            taken = fork.run("up", f"--api-port={original.api_port}")
            assert f'belongs to cluster "{original.name}", which has the same CA' in taken.stderr
            fork("up", timeout_s=300)
            assert_serves(fork, fork.kubectl, "fork", 7)
            assert list(map(page, of_original)) == [""] * 9
        finally:
            fork.run("down", "--purge")
            fork.as_user = ()
        assert not (original.home / fork.name).exists()
        assert (site / "index.html").read_text() == single.read_text() == "original"
        assert list((site / "inner").iterdir()) == []


def test_a_later_command_finishes_a_fork_and_leaves_kubectl_where_it_is(
    new_cluster: Callable[..., Cluster], tmp_path: Path
) -> None:
    original = new_cluster("interrupted")
    original.up("--workers=0", f"--port={free_port()}:30080")
    original.kubectl.apply(service("pinned", "NodePort", {"port": 80, "nodePort": 30080}))
    fork = new_cluster("finished", original.directory)
    assert Cut("fork", "nodes").run(original, "fork", fork.name) == -9
    fork("backup", str(tmp_path / "fork.db"), timeout_s=300)

    assert original.kubectl("config", "current-context") == "kubette-interrupted\n"
    number = fork.kubectl.jsonpath("{..nodePort}", "service/pinned", "--context=kubette-finished")
    assert number != "30080"
    assert [port["targetPort"] for port in fork.status()["gateway"]["ports"]] == [int(number)]

    # The original's backups are the fork's too, but not the other way round.
    original("backup", str(tmp_path / "original.db"))
    fork("restore", str(tmp_path / "original.db"), "--dry-run")
    assert "cannot tell whether" in original.run("restore", str(tmp_path / "fork.db"), "--yes").stderr
    fork("down", "--purge")
    original.remove()


@pytest.mark.needs("docker-registry")
def test_a_fork_announces_its_own_registry(new_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    original = new_cluster("pushed-to")
    original.boot_prepared(workers=0)
    addon_images.registry(tmp_path / "image")
    original("load", f"--tag={registry.ADDON.image}", str(tmp_path / "image"))
    port = free_port()
    original("addon", "enable", "registry", f"--port={port}")
    fork = new_cluster("not-pushed-to", original.directory)
    original("fork", fork.name, timeout_s=300)
    original("down", "--purge")

    hosting = fork.kubectl.in_namespace("kube-public").json("get", "configmap/local-registry-hosting")
    host = yaml.safe_load(hosting["data"]["localRegistryHosting.v1"])["host"]
    assert host != f"localhost:{port}"
    eventually(lambda: page(f"{host}/v2/") == "{}")
    assert page(f"localhost:{port}/v2/") == ""
    fork.remove()
