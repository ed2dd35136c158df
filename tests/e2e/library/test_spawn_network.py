"""A spawned program reaches a real Redis in a pod, as a database's operator must."""

import pytest

import kubette
from harness.images import debian_images, oci_images
from harness.processes.eventually import eventually

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

POD = """
apiVersion: v1
kind: Pod
metadata: {name: NAME, labels: {app: store}}
spec:
  nodeName: NODE
  hostname: NAME
  subdomain: members
  containers:
  - {name: redis, image: "redis:own", args: [redis-server, --protected-mode, "no", --dbfilename, NAME]}
"""
SERVICES = """
{apiVersion: v1, kind: Service, metadata: {name: members}, spec: {clusterIP: None, selector: {app: store}}}
---
{apiVersion: v1, kind: Service, metadata: {name: store}, spec: {selector: {app: store}, ports: [{port: 6379}]}}
"""
DENY_ALL = """
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: closed}, spec: {podSelector: {}}}
"""


def test_a_spawned_program_reaches_pods_by_address_by_name_and_by_exec(new_cluster, tmp_path, monkeypatch):
    client = debian_images.find("usr/bin/redis-cli")
    libraries = {"LD_LIBRARY_PATH": ":".join(map(str, debian_images.PROGRAMS.glob("usr/lib/*-gnu")))}
    debian_images.redis(oci_images.Layout(tmp_path / "redis"))
    made = new_cluster("reach")
    made.up("--workers=1")
    made("load", "--tag", "redis:own", str(tmp_path / "redis"))
    monkeypatch.setenv("KUBETTE_HOME", str(made.home))
    with kubette.Cluster.open(made.name) as cluster:

        def who_responds(*command):
            words = [*command, "config", "get", "dbfilename"]
            with cluster.spawn(*words, env=libraries, name="operator", cluster_network=True) as program:
                program.process.wait(60)
            return program.log.read_text().removeprefix("dbfilename").strip()

        cluster.apply(SERVICES)
        pods = dict(zip(["first", "second"], cluster.machines, strict=True))
        for name, node in pods.items():
            cluster.apply(POD.replace("NAME", name).replace("NODE", node))
        addresses = {name: cluster.wait("pod", name, "Ready", timeout=300)["status"]["podIP"] for name in pods}

        eventually(lambda: who_responds(client, "-h", "first.members.default.svc.cluster.local") == "first")
        eventually(lambda: who_responds(client, "-h", "second.members.default.svc") == "second")
        eventually(lambda: who_responds(client, "-h", "store.default") in pods)
        assert who_responds("kubectl", "exec", "second", "--", "redis-cli") == "second"

        cluster.apply(DENY_ALL)
        ping = ["exec", "first", "--", "timeout", "2", "redis-cli", "-h", addresses["second"], "ping"]
        eventually(lambda: "PONG" not in cluster.kubectl.run(*ping).stdout)
        for name, address in addresses.items():
            assert who_responds(client, "-h", address) == name
