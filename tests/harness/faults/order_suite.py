"""A suite of varied tests that share one cluster. Each passes alone, and leaves something that could fail another."""

import contextlib
import dataclasses
import json
import signal
import tempfile
from collections.abc import Iterator
from pathlib import Path

import psutil

import kubette
from harness.checks import log_check
from harness.faults import mischief
from harness.images import oci_images
from harness.processes.eventually import eventually
from kubette.library.api import Api
from kubette.library.events import Events

# No node fits, so scaling it is cheap.
IDLE = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: idle}
spec:
  replicas: 0
  selector: {matchLabels: {app: idle}}
  template:
    metadata: {labels: {app: idle}}
    spec: {nodeSelector: {rack: none}, containers: [{name: main, image: nginx}]}
"""
WIDGET = {"apiVersion": "shop.example/v1", "kind": "Widget", "metadata": {"name": "old"}, "spec": {}}
SCALINGS = 14  # Two tests together exceed the 25 events that one object may have at once.
LOOKUP = "for _ in 1 2 3 4 5 6; do nslookup shop.default.svc.cluster.local 10.96.0.10; done"


@dataclasses.dataclass
class Fixture:
    cluster: kubette.Cluster
    configmaps: Events
    directory: Path


@contextlib.contextmanager
def installed() -> Iterator[Fixture]:
    """Yield what a module's fixture would, in a new cluster with an image store of its own."""
    with (
        tempfile.TemporaryDirectory(prefix="kubette-order-") as home,
        kubette.Cluster.create(workers=0, home=home) as cluster,
        log_check.no_faults_in(Path(home)),
        cluster.watch("configmaps", namespace="default") as configmaps,
    ):
        cluster.apply(_widgets({}), WIDGET, IDLE)
        cluster.spawn("sleep", "3600")
        cluster.env["STAGE"] = "fixture"
        yield Fixture(cluster, configmaps, Path(home, ".files"))


def _widgets(fields):
    spec = {"type": "object", "properties": fields}
    schema = {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "widgets.shop.example"},
        "spec": {
            "group": "shop.example",
            "scope": "Namespaced",
            "names": {"plural": "widgets", "kind": "Widget"},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        },
    }


def _add_a_default(cluster, colour):
    assert cluster.get("widget", "old")["spec"] == {}
    cluster.apply(_widgets({"colour": {"type": "string", "default": colour, "description": f"Mostly {colour}."}}))
    assert eventually(lambda: cluster.get("widget", "old")["spec"]) == {"colour": colour}
    assert f"Mostly {colour}." in cluster.kubectl("explain", "widget.spec.colour")


def default_to_red(fixture):
    _add_a_default(fixture.cluster, "red")


def default_to_blue(fixture):
    _add_a_default(fixture.cluster, "blue")


def count_the_events_of_scaling(fixture):
    cluster = fixture.cluster
    api = Api(cluster.kubeconfig)
    path = "/apis/apps/v1/namespaces/default/deployments/idle"
    with cluster.watch("events", namespace="default") as events:
        for number in range(SCALINGS):
            patch = json.dumps({"spec": {"replicas": 1 - number % 2}}).encode()
            api.write("PATCH", path, patch, "application/merge-patch+json")
            event = events.until(lambda event: event.object["reason"] == "ScalingReplicaSet", timeout=30)
            assert event.object["count"] == 1 + number // 2


def resolve_a_new_service(fixture):
    cluster = fixture.cluster
    cluster.kubectl("create", "service", "clusterip", "shop", "--tcp=80", "--clusterip=10.96.7.7")
    eventually(lambda: "10.96.7.7" in cluster.machines["controlplane"].run(LOOKUP, check=False).stdout)


def miss_a_service(fixture):
    assert "10.96.7.7" not in fixture.cluster.machines["controlplane"].run(LOOKUP, check=False).stdout


def load_an_image_under_a_known_name(fixture):
    fixture.directory.mkdir(exist_ok=True)
    directory = Path(tempfile.mkdtemp(dir=fixture.directory), "image")
    oci_images.Layout(directory).add("a", [oci_images.layer(oci_images.file("version", "1"))])
    fixture.cluster.load(directory, tag="nginx:1.26")
    machine = fixture.cluster.machines["controlplane"]
    loaded = machine.run("crictl images --quiet --no-trunc").stdout
    machine.run("crictl pull nginx:1.26")  # The pull policy Always does this.
    assert machine.run("crictl images --quiet --no-trunc").stdout == loaded


def run_pods_in_a_namespace(fixture):
    cluster = fixture.cluster
    cluster.kubectl("create", "namespace", "shop")
    cluster.kubectl("create", "deployment", "web", "--namespace=shop", "--image=nginx:1.26", "--replicas=3")
    cluster.wait("deployment", "web", lambda found: found["status"]["readyReplicas"] == 3, namespace="shop")


def run_a_stubborn_pod(fixture):
    mischief.run_a_stubborn_pod(fixture.cluster, fixture.directory)


def change_the_environment(fixture):
    cluster = fixture.cluster
    assert cluster.program("sh")("-c", "echo $STAGE $MINE") == "fixture\n"
    cluster.env.update(STAGE="test", MINE="set")


def stop_the_program(fixture):
    (program,) = fixture.cluster.started
    process = psutil.Process(program.process.pid)
    assert process.status() != psutil.STATUS_STOPPED
    process.send_signal(signal.SIGSTOP)
    eventually(lambda: process.status() == psutil.STATUS_STOPPED)


def watch_a_brief_object(fixture):
    uid = fixture.cluster.kubectl.json("create", "configmap", "brief")["metadata"]["uid"]
    fixture.cluster.delete("configmap", "brief")
    for kind in ("ADDED", "DELETED"):
        assert fixture.configmaps.until(lambda event: event.object["metadata"]["uid"] == uid, timeout=30).type == kind


def change_the_machine(fixture):
    """The watch is then ahead of the revision at which the checkpoint's disks boot."""
    machine = fixture.cluster.machines["controlplane"]
    assert "prohibit" not in machine.run("ip rule").stdout
    machine.run("ip rule add to 10.99.0.0/16 prohibit")
    api = Api(fixture.cluster.kubeconfig)
    for number in range(300):
        body = json.dumps({"metadata": {"name": f"many-{number}"}}).encode()
        uid = api.write("POST", "/api/v1/namespaces/default/configmaps", body)["metadata"]["uid"]
    fixture.configmaps.until(lambda event: event.object["metadata"]["uid"] == uid)


UNDONE_IN_PLACE = [
    default_to_red,
    default_to_blue,
    count_the_events_of_scaling,
    resolve_a_new_service,
    miss_a_service,
    load_an_image_under_a_known_name,
    run_pods_in_a_namespace,
    run_a_stubborn_pod,
    change_the_environment,
    stop_the_program,
    watch_a_brief_object,
]
TESTS = [*UNDONE_IN_PLACE, change_the_machine]
