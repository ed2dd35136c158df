"""The program hollow-nodes against an API server."""

import json

import pytest

from harness.nodes.kubelet_in_process import NODE_IP, container, pod
from kubette.component_base.cli import option
from kubette.component_base.run import StartupError
from kubette.kubelet.hollow import app

pytestmark = pytest.mark.slow

NODE = "gpu-0001"


def launch(cluster, *flags, devices=2):
    group = {"driver": "gpu.test", "name": "card", "count": devices, "capacity": {"memory": "1Gi"}}
    (cluster.directory / "config").write_text(json.dumps({"pools": [{"name": "gpu", "devices": [group]}]}))
    files = [f"--{name}={cluster.directory}/{name}" for name in ("config", "kubeconfig")]
    pair = [f"--tls-cert-file={cluster.authority.cert}", f"--tls-private-key-file={cluster.authority.key}"]
    argv = [*files, *pair, "--port=10250", f"--node-ip={NODE_IP}", *flags]
    cluster.run_program(app.serve(option.flag_set(app.Options, "hollow-nodes", "").parse(argv)))


def behave(cluster, kind, name, **settings):
    cluster.patch(kind, name, metadata={"annotations": {f"hollow.kubette.io/{key}": settings[key] for key in settings}})


@pytest.fixture
def cluster(bare):
    launch(bare)
    bare.patch("Node", NODE, spec={"podCIDR": "10.0.0.0/30"})
    return bare


def test_pods_are_admitted_and_share_the_nodes_addresses(cluster):
    cluster.create(
        pod(nodeName=NODE), pod(name="next", nodeName=NODE), pod(name="host", nodeName=NODE, hostNetwork=True)
    )
    cluster.create(pod(container(resources={"requests": {"cpu": "33"}}), name="big", nodeName=NODE), pod(name="real"))
    assert cluster.phases() == {
        "web": "Running",
        "host": "Running",
        "next": "Pending",
        "big": "OutOfcpu",
        "real": "Pending",
    }
    assert [cluster.status(name)["podIP"] for name in ("web", "host")] == ["10.0.0.2", NODE_IP]
    assert cluster.events("next", count=1)[0].endswith("no IP addresses available in range set: 10.0.0.0/30")
    assert cluster.events("big", reason="OutOfcpu")
    cluster.delete()
    cluster.advance(10)
    assert "web" not in cluster.phases()
    assert cluster.status("next")["podIP"] == "10.0.0.2"


def test_an_unreachable_node_does_nothing_until_it_is_back(cluster):
    cluster.sends_events = True
    cluster.advance(10)
    behave(cluster, "Node", NODE, state="Unreachable")
    lease = cluster.get("Lease", NODE)
    cluster.create(pod(nodeName=NODE))
    cluster.advance(10)
    assert (cluster.get("Lease", NODE), cluster.phases()) == (lease, {"web": "Pending"})
    behave(cluster, "Node", NODE, state="NotReady", pressure="Disk", typo="1")
    assert cluster.get("Lease", NODE) != lease
    assert cluster.phases() == {"web": "Running"}
    assert [kind for kind, text in cluster.conditions(NODE, "Node").items() if "True" in text] == ["DiskPressure"]
    assert "InvalidAnnotation" in {one["reason"] for one in cluster.all("Event")}
    assert len(cluster.events(NODE, reason="InvalidAnnotation", count=1)) == 1


def test_logs_come_from_an_annotation(cluster):
    cluster.create(pod(nodeName=NODE))
    behave(cluster, "Pod", "web", logs="a\nb\nc", typo="1")
    assert cluster.events(reason="InvalidAnnotation")
    assert cluster.events(reason="Started")
    cluster.advance(3)
    path = "/containerLogs/default/web/main"
    expected = {"": "a\nb\nc\n", "tailLines=1": "c\n", "limitBytes=1": "a", "stream=Stderr": "", "sinceSeconds=1": ""}
    assert {query: cluster.ask(f"{path}?{query}")[1] for query in expected} == expected
    assert [cluster.ask(one)[0] for one in (f"{path}?previous=true", "/containerLogs/a/b/c", "/exec")] == [
        400,
        404,
        400,
    ]
    assert cluster.ask(path, token="")[0] == 401


def test_slices_follow_the_pools(cluster):
    cluster.delete(f"{NODE}-card", kind="ResourceSlice")
    assert len(cluster.get("ResourceSlice", f"{NODE}-card")["spec"]["devices"]) == 2
    launch(cluster, devices=1)
    [found] = cluster.all("ResourceSlice")
    assert found["spec"]["pool"] == {"name": NODE, "generation": 1, "resourceSliceCount": 1}
    device = {"name": "card-0", "attributes": {"index": {"int": 0}}, "capacity": {"memory": {"value": "1Gi"}}}
    assert found["spec"]["devices"] == [device]


def test_wrong_flags_end_the_start(bare):
    for flag, words in {"--nodes=5001": "at most 5000", "--tls-cert-file=": "--port needs"}.items():
        with pytest.raises(StartupError, match=words):
            launch(bare, flag)
