"""A hundred hollow nodes beside a real machine, as kubectl sees them."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from xml.etree import ElementTree

import pytest
import yaml

from harness.clusters.cluster import Cluster
from harness.documents.documentation import ROOT
from harness.processes.eventually import eventually

CONFIG = """
pools:
- name: gpu
  count: 2
  capacity: {example.com/gpu: 4}
  taints: [{key: gpu, effect: NoSchedule}]
  devices: [{driver: gpu.example.com, name: gpu, count: 2, attributes: {model: {string: large}}}]
- {name: hollow, zones: [a, b, c]}
podStages:
- {selector: run=trainer, set: {logs: "epoch 1\\nepoch 2"}}
"""


@pytest.fixture(scope="module")
def large(new_cluster: Callable[..., Cluster], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    made = new_cluster("hollow")
    (file := tmp_path_factory.mktemp("hollow") / "nodes.yaml").write_text(CONFIG)
    made.up("--workers=0", "--hollow-nodes=100", f"--hollow-config={file}")
    yield made
    made.remove()


def train(cluster: Cluster) -> None:
    container = {"name": "c", "image": "anything", "resources": {"limits": {"example.com/gpu": "1"}}}
    spec = {"containers": [container], "tolerations": [{"key": "gpu", "operator": "Exists"}]}
    cluster.kubectl.apply(
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "trainer", "labels": {"run": "trainer"}}, "spec": spec}
    )
    cluster.kubectl.wait("condition=Ready", "pod/trainer")
    assert cluster.kubectl("logs", "trainer", "--tail=1") == "epoch 2\n"


def test_a_scale_test_rolls_out_and_reports(large: Cluster, tmp_path: Path) -> None:
    assert large.kubectl("get", "nodes").count(" Ready ") == 101
    large("scale-test", "smoke.yaml", f"--report-dir={tmp_path}", timeout_s=300)
    report = json.loads((tmp_path / "report.json").read_text())
    assert [(step["ready"], step["started"]) for step in report["steps"]] == [(30, 30), (10, 0), (10, 10), (20, 10)]
    assert ("PATCH", "pods/status") in [(call["verb"], call["resource"]) for call in report["calls"]]
    assert len(ElementTree.parse(tmp_path / "plot.svg").findall("{*}polyline")) == 4
    assert "hollow-" not in large.kubectl("get", "pods", "--namespace=kube-system", "-o", "wide")


def test_a_tenth_of_the_density_test_rolls_out(large: Cluster, tmp_path: Path) -> None:
    density, smoke = (
        yaml.safe_load((ROOT / "manifests/scale" / name).read_text()) for name in ("density.yaml", "smoke.yaml")
    )
    density["limits"] = smoke["limits"]  # no test judges the machine's speed
    density["objects"]["web"]["spec"]["replicas"] //= 10
    for step in density["steps"]:
        step["pods"] //= 10
    density["steps"][-1]["count"] //= 10
    (file := tmp_path / "tenth.yaml").write_text(json.dumps(density))
    large("scale-test", str(file), f"--report-dir={tmp_path}", timeout_s=500)
    assert [step["ready"] for step in json.loads((tmp_path / "report.json").read_text())["steps"]] == [100, 1000, 1010]
    assert large.kubectl("get", "nodes").count(" Ready ") == 101


def test_a_step_that_does_not_arrive_fails_the_scale_test(large: Cluster, tmp_path: Path) -> None:
    (file := tmp_path / "never.yaml").write_text("steps: [{name: hope, pods: 1, timeout: 10ms}]")
    done = large.run("scale-test", str(file), f"--report-dir={tmp_path}")
    assert (done.returncode, 'Step "hope" failed: timed out with 0 pods created' in done.stdout) == (1, True)


def test_a_pod_finds_its_pool_has_logs_and_crashes_when_told(large: Cluster) -> None:
    train(large)
    said = " ".join(large("why", "pod/trainer").split())
    assert "2 of 101 nodes would fit" in said
    assert "(96 more) NodeResourcesFit Insufficient example.com/gpu" in said
    assert "this node is hollow" in large.kubectl.refused("exec", "trainer", "--", "true")
    large.kubectl("annotate", "pod/trainer", "hollow.kubette.io/exit-code=1")
    eventually(
        lambda: large.kubectl("events", "--for=pod/trainer"),
        lambda text: "Back-off restarting failed container" in text,
    )
    large.kubectl("delete", "pod/trainer")


def test_a_pod_claims_the_devices_that_a_pool_declares(large: Cluster) -> None:
    selector = {"cel": {"expression": "device.attributes['gpu.example.com'].model == 'large'"}}
    request = {"name": "gpus", "exactly": {"deviceClassName": "large", "allocationMode": "All"}}
    pod = {
        "containers": [{"name": "c", "image": "anything"}],
        "tolerations": [{"key": "gpu", "operator": "Exists"}],
        "resourceClaims": [{"name": "gpus", "resourceClaimName": "claiming"}],
    }
    group = {"apiVersion": "resource.k8s.io/v1"}
    metadata = {"name": "claiming"}
    large.kubectl.apply(
        {**group, "kind": "DeviceClass", "metadata": {"name": "large"}, "spec": {"selectors": [selector]}},
        {**group, "kind": "ResourceClaim", "metadata": metadata, "spec": {"devices": {"requests": [request]}}},
        {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod},
    )
    large.kubectl.wait("condition=Ready", "pod/claiming")
    assert large.kubectl.jsonpath("{..results[*].device}", "resourceclaim/claiming") == "gpu-0 gpu-1"
    large.kubectl("delete", "pod/claiming", "resourceclaim/claiming")


def test_nodes_send_heartbeats_and_fail_when_told(large: Cluster) -> None:
    eventually(
        lambda: len(large.kubectl.json("get", "leases", "--namespace=kube-node-lease")["items"]),
        lambda count: count == 101,
    )
    large.kubectl("annotate", "node/hollow-0007", "hollow.kubette.io/state=NotReady", "hollow.kubette.io/pressure=Disk")
    wanted = {"node.kubernetes.io/not-ready", "node.kubernetes.io/disk-pressure"}
    eventually(
        lambda: large.kubectl.json("get", "node/hollow-0007")["spec"].get("taints", ()),
        lambda taints: {one["key"] for one in taints} == wanted,
    )
    large.kubectl("annotate", "node/hollow-0007", "hollow.kubette.io/state-")
    large.kubectl.wait("condition=Ready", "node/hollow-0007")


@pytest.mark.long
def test_their_number_changes_at_a_start_and_a_silent_one_is_missed(
    new_cluster: Callable[..., Cluster], tmp_path: Path
) -> None:
    made = new_cluster("hollow-again")
    (file := tmp_path / "nodes.yaml").write_text(CONFIG)
    made.up("--workers=0", "--style=systemd", "--hollow-nodes=5", f"--hollow-config={file}")
    train(made)
    assert "2 of 6 nodes" in made("why", "trainer")
    made.kubectl("annotate", "node/hollow-0001", "hollow.kubette.io/state=Unreachable")
    made.kubectl.wait("condition=Ready=Unknown", "node/hollow-0001", timeout_s=120)
    for count, names in ((3, ["controlplane", "gpu-0001", "gpu-0002", "hollow-0001"]), (0, ["controlplane"])):
        made("down")
        made.up(f"--hollow-nodes={count}")
        assert made.kubectl("get", "nodes", "-o", "name").replace("node/", "").split() == names
    made.remove()
