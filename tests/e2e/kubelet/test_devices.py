"""A DRA driver and a device plugin of our own give devices to pods on node01."""

import json
from collections.abc import Iterator

import pytest

from harness.clusters.cluster import Cluster
from harness.nodes.device_driver import DRIVER, RESOURCE
from harness.nodes.node_plugins import Ask, device_drivers
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl
from kubette.apimachinery.objects import Object

pytestmark = pytest.mark.style("kubeadm")

NODE = "node01"


@pytest.fixture
def ask(cluster: Cluster, kubectl: Kubectl) -> Iterator[Ask]:
    """Sends a command to the driver."""
    with device_drivers(cluster, NODE) as send:
        try:
            yield send
        finally:
            send("release")
            kubectl.run("delete", "pods", "--all")
            kubectl.run("delete", "--ignore-not-found", "deviceclass/gpu", "resourceslice/gpus")


def named(kind: str, name: str, spec: Object) -> Object:
    version = "v1" if kind == "Pod" else "resource.k8s.io/v1"
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}


def pod(name: str, template: str = "", dongles: int = 0) -> Object:
    resources: Object = {"limits": {RESOURCE: dongles}} if dongles else {}
    container = {"name": "main", "image": "busybox", "command": ["sleep", "1000"], "resources": resources}
    spec: Object = {"containers": [container], "terminationGracePeriodSeconds": 1}
    if template:
        resources["claims"] = [{"name": "gpu"}]
        spec["resourceClaims"] = [{"name": "gpu", "resourceClaimTemplateName": template}]
    return named("Pod", name, spec)


def template(name: str, expression: str) -> Object:
    exactly = {"deviceClassName": "gpu", "selectors": [{"cel": {"expression": expression}}]}
    return named(
        "ResourceClaimTemplate", name, {"spec": {"devices": {"requests": [{"name": "r", "exactly": exactly}]}}}
    )


def gpus() -> Object:
    sizes = ("16Gi", "16Gi", "80Gi", "16Gi")
    devices = [{"name": f"gpu-{index}", "capacity": {"memory": {"value": size}}} for index, size in enumerate(sizes)]
    pool = {"name": "pool", "generation": 1, "resourceSliceCount": 1}
    # A kubelet that starts deletes the slices that name its node, and this driver would not publish them again.
    selector = {"nodeSelectorTerms": [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": [NODE]}]}]}
    return named(
        "ResourceSlice", "gpus", {"driver": DRIVER, "nodeSelector": selector, "pool": pool, "devices": devices}
    )


def wait_event(kubectl: Kubectl, name: str, text: str) -> None:
    eventually(lambda: kubectl("events", f"--for=pod/{name}"), lambda events: text in events)


def wait_dongles(kubectl: Kubectl, capacity: int, allocatable: int) -> None:
    def counts() -> list[str]:
        status = kubectl.json("get", "node", NODE)["status"]
        return [status[field].get(RESOURCE) for field in ("capacity", "allocatable")]

    eventually(counts, lambda found: found == [str(capacity), str(allocatable)])


def test_pods_get_devices_keep_them_over_a_restart_of_the_kubelet_and_give_them_back(
    cluster: Cluster, kubectl: Kubectl, ask: Ask
) -> None:
    ask("register")
    wait_dongles(kubectl, 3, 3)
    memory = f"device.capacity['{DRIVER}'].memory"
    kubectl.apply(
        named("DeviceClass", "gpu", {"selectors": [{"cel": {"expression": f"device.driver == '{DRIVER}'"}}]}),
        gpus(),
        template("large", f"{memory}.isGreaterThan(quantity('40Gi'))"),
        template("small", f"{memory}.isLessThan(quantity('40Gi'))"),
        pod("hang", "small"),
        pod("nonsense", "small"),
        pod("hook", "small"),
        pod("greedy", dongles=3),
    )
    eventually(lambda: ask("calls"), lambda calls: any("hang" in call for call in calls))
    wait_event(kubectl, "nonsense", f"returned result for unknown claim UID another (DRA driver {DRIVER})")
    wait_event(
        kubectl, "hook", f"createRuntime hook #0: exit status 3, stdout: , stderr: no firmware (CDI device {DRIVER}/"
    )
    kubectl("delete", "pod/hook", "--wait=false")
    wait_event(kubectl, "greedy", f"no containers return in allocation response of device plugin {RESOURCE}")

    # The driver still hangs for one pod, and another pod does not notice.
    kubectl.apply(pod("first", "large", dongles=2))
    kubectl.wait("condition=Ready", "pod/first")
    claim = kubectl.jsonpath("{.status.resourceClaimStatuses[0].resourceClaimName}", "pod/first")
    assert kubectl.jsonpath("{.status.allocation.devices.results[*].device}", f"resourceclaim/{claim}") == "gpu-2"
    script = "echo $CLAIM $DONGLES $(cat /node) $(head -c 5 /dev/gpu | wc -c) $(cat /hooked); test -c /dev/dongle"
    assert kubectl.exec("first", script).split() == [claim, "b,c", NODE, "5", "created", "started"]
    assert ask("started") == ["b,c"]
    metrics = kubectl("get", "--raw", f"/api/v1/nodes/{NODE}/proxy/metrics")
    assert f'kubelet_device_plugin_alloc_duration_seconds_count{{resource_name="{RESOURCE}"}} 2' in metrics
    assert f'dra_resource_claims_in_use{{driver_name="{DRIVER}"}}' in metrics
    assert 'dra_operations_duration_seconds_count{is_error="true",operation_name="PrepareResources"}' in metrics
    ask("release")
    kubectl.apply(pod("second", "large", dongles=1))
    wait_event(kubectl, "second", "cannot allocate all claims")

    stale = {"driver": "gone.test", "nodeName": NODE, "pool": gpus()["spec"]["pool"]}
    kubectl.apply(named("ResourceSlice", "stale", stale))
    cluster.on(NODE, "systemctl", "restart", "kubelet")
    kubectl.wait("delete", "resourceslice/stale")
    wait_dongles(kubectl, 3, 0)
    ask("register")
    wait_dongles(kubectl, 3, 3)
    (listed,) = [one["containers"][0] for one in ask("list")["podResources"] if one["name"] == "first"]
    assert [device["deviceIds"] for device in listed["devices"]] == [["b"], ["c"]]
    assert [use["claimName"] for use in listed["dynamicResources"]] == [claim]

    ask("break b")
    wait_dongles(kubectl, 3, 2)
    shown = "{.status.containerStatuses[0].allocatedResourcesStatus[*].resources[*].health}"
    # The two dongles come first, and then the claim's device.
    eventually(lambda: kubectl.jsonpath(shown, "pod/first"), lambda health: health == "Unhealthy Healthy Healthy")
    assert kubectl.jsonpath("{.status.phase} {..restartCount}", "pod/first") == "Running 0"

    kubectl("delete", "pod/first")
    kubectl.wait("condition=Ready", "pod/second")
    assert kubectl.exec("second", "echo $DONGLES").strip() == "c"
    assert [call for call in ask("calls") if claim in call] == [f"prepare {claim}", f"unprepare {claim}"]
    kubectl.wait("delete", f"resourceclaim/{claim}")
    notes = eventually(lambda: ask(f"hooks {claim}"), lambda lines: len(lines) == 4)
    hostnames = [note.split()[0] for note in notes]
    assert hostnames == [NODE, "first", NODE, NODE]
    states = [json.loads(note.partition(" ")[2]) for note in notes]
    assert [state["status"] for state in states] == ["creating", "creating", "running", "stopped"]

    ask("crash")
    wait_dongles(kubectl, 3, 0)
    text = f"Device plugin {RESOURCE} no longer lists its devices"
    selector = "--field-selector=reason=DevicePluginDisconnected"
    eventually(lambda: kubectl("get", "events", "--all-namespaces", selector), lambda events: text in events)
    assert kubectl.jsonpath("{.status.phase}", "pod/second") == "Running"
