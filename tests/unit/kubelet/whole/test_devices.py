"""Device plugins and DRA drivers, from their registration to the containers that use their devices."""

import asyncio

import grpc
import pytest

from harness.nodes.kubelet_in_process import api_object, container, pod
from harness.nodes.memory_plugin import MemoryPlugin
from kubette.component_base import version
from kubette.kubelet.devices import device_plugin_pb2 as pb
from kubette.kubelet.devices import dra_pb2
from kubette.kubelet.placement import placer
from kubette.kubelet.placement.topology import Cpu, Topology

pytestmark = pytest.mark.slow

DONGLE = "a.test/dongle"


class Dongles(MemoryPlugin):
    """It has the devices a, b and c, and prefers the last ones."""

    def __init__(self, name=DONGLE, version="v1beta1"):
        super().__init__("DevicePlugin", name, version)
        self.started = []
        self.changes = asyncio.Queue()  # the devices that are healthy

    async def GetDevicePluginOptions(self, request, context):
        return pb.Options(pre_start_required=True, get_preferred_allocation_available=True)

    async def ListAndWatch(self, request, context):
        healthy = "abc"
        while healthy:
            health = {one: "Healthy" if one in healthy else "Unhealthy" for one in "abc"}
            devices = [pb.Device(id=one, health=health[one], topology={"nodes": [{"id": 1}]}) for one in health]
            yield pb.ListAndWatchResponse(devices=devices)
            healthy = await self.changes.get()

    async def GetPreferredAllocation(self, request, context):
        return pb.PreferredAllocationResponse(containers=[{"ids": ["unknown", *"cba"]}])

    async def PreStartContainer(self, request, context):
        self.started.append("".join(request.ids))
        return pb.Empty()

    async def Allocate(self, request, context):
        allocation = pb.ContainerAllocation(
            envs={"IDS": "".join(request.containers[0].ids), "OWN": "plugin"},
            mounts=[{"container_path": path} for path in ("/etc/hosts", "/lib", "/lib")],
            devices=[{"container_path": "/dev/dongle"}] * 2,
            annotations={"dongle": "yes"},
            cdi_devices=[{"name": "a.test/dongle=all"}],
        )
        return pb.AllocateResponse(containers=[allocation])


class Gpus(MemoryPlugin):
    """It prepares one device for each of the requests `big` and `small`."""

    def __init__(self, name="gpu.test", version="v1.DRAPlugin"):
        super().__init__("DRAPlugin", name, version)
        self.prepared = []
        self.wrong_results = None
        self.reports = asyncio.Queue()

    async def NodePrepareResources(self, request, context):
        if self.wrong_results is not None:
            return dra_pb2.PrepareResponse(claims=self.wrong_results)
        [claim] = request.claims
        self.prepared.append(claim.name)
        devices = [
            dra_pb2.Device(request_names=[one], pool_name="p", device_name=one, cdi_device_ids=[f"gpu.test/gpu={one}"])
            for one in ("big", "small")
        ]
        return dra_pb2.PrepareResponse(claims={claim.uid: {"devices": devices}})

    async def NodeUnprepareResources(self, request, context):
        [claim] = request.claims
        self.prepared.remove(claim.name)
        return dra_pb2.UnprepareResponse(claims={claim.uid: {}})

    async def NodeWatchResources(self, request, context):
        while True:
            yield dra_pb2.WatchResponse(devices=[await self.reports.get()])


def using(count, name="main", **fields):
    return container(name, resources={"limits": {DONGLE: str(count)}}, **fields)


def dongles(node):
    return [int(node.get("Node", "n1")["status"][side][DONGLE]) for side in ("capacity", "allocatable")]


def health(node):
    [entry] = node.status()["containerStatuses"][0]["allocatedResourcesStatus"]
    return {entry["name"]: [(one["resourceID"], one["health"], one.get("message")) for one in entry["resources"]]}


def claiming(name, **request):
    main = container(name, resources={"claims": [{"name": "c", **request}]})
    return pod(main, name=name, resourceClaims=[{"name": "c", "resourceClaimName": "gpus"}], restartPolicy="Never")


def create_claim(node):
    requests = [{"name": name, "exactly": {"deviceClassName": "gpu"}} for name in ("big", "small")]
    return node.create(api_object("ResourceClaim", "gpus", spec={"devices": {"requests": requests}}))


def reserve_for_all(node, **fields):
    users = [{"resource": "pods", "name": p["metadata"]["name"], "uid": p["metadata"]["uid"]} for p in node.all("Pod")]
    results = [{"request": name, "driver": "gpu.test", "pool": "p", "device": name} for name in ("big", "small")]
    results = [result | fields for result in results]
    node.patch(
        "ResourceClaim", "gpus/status", status={"allocation": {"devices": {"results": results}}, "reservedFor": users}
    )


def test_containers_get_the_devices_that_their_plugin_prefers(node):
    plugin = Dongles().install(node)
    assert (plugin.verdicts, dongles(node)) == (["registered"], [3, 3])
    main = using(2, env=[{"name": "OWN", "value": "pod"}])
    node.create(pod(main, initContainers=[using(1, "init", args=["exit", "0"])]))
    config = node.config()
    assert [(one.key, one.value) for one in config.envs] == [("OWN", b"pod"), ("IDS", b"cb")]
    paths = ["/etc/hosts", "/dev/termination-log", "/lib", "/dev/dongle"]
    assert [one.container_path for one in (*config.mounts, *config.devices)] == paths
    assert (config.annotations["dongle"], config.CDI_devices[0].name) == ("yes", "a.test/dongle=all")
    plugin.changes.put_nowait("ab")
    node.advance()
    assert dongles(node) == [3, 2]
    assert health(node) == {DONGLE: [("c", "Unhealthy", None), ("b", "Healthy", None)]}
    a, b, c = ({"resourceName": DONGLE, "deviceIds": [one], "topology": {"nodes": [{"id": "1"}]}} for one in "abc")
    assert node.pod_resources("GetAllocatableResources") == {"devices": [a, b]}
    assert node.pod_resources("List")["podResources"][0]["containers"] == [{"name": "main", "devices": [c, b]}]
    with pytest.raises(grpc.RpcError, match="pod web in namespace other not found"):
        node.pod_resources("Get", pod_name="web", pod_namespace="other")
    assert sorted(node.metrics("kubelet_pod_resources").values()) == [1, 1, 1, 1, 3]
    node.delete()
    node.create(pod(using(2)))
    assert plugin.started == ["c", "cb", "ba"]
    plugin.socket.unlink()
    node.advance()
    assert dongles(node) == [3, 0]


def test_a_pod_keeps_its_devices_while_a_new_kubelet_waits_for_the_plugin(node):
    plugin = Dongles()
    socket = node.root / "device-plugins/dongle.sock"
    socket.parent.mkdir()

    def register(version="v1beta1"):
        node.serve_grpc(socket, plugin)
        request = pb.RegisterRequest(version=version, endpoint=socket.name, resource_name=DONGLE)
        node.call("device-plugins", "/v1beta1.Registration/Register", request)

    with pytest.raises(grpc.RpcError, match="is not supported by kubelet"):
        register("v2")
    register()
    node.create(pod(using(1)))
    node.launch()
    assert not socket.exists()
    assert (dongles(node), node.phases()) == ([3, 0], {"web": "Running"})
    node.exit(1)
    register()
    plugin.failures["Allocate"] = ("INTERNAL", "jammed")
    node.create(pod(using(1), name="unlucky"))
    cause = f"device plugin {DONGLE}: Allocate: rpc error: code = Internal desc = jammed"
    assert node.warnings("unlucky") == [
        f"UnexpectedAdmissionError: Allocate failed due to {cause}, which is unexpected"
    ]
    plugin.failures.clear()
    node.create(pod(using(2), name="next"))
    assert node.phases() == {"web": "Running", "unlucky": "UnexpectedAdmissionError", "next": "Running"}
    assert plugin.started == ["c", "ba"]
    plugin.changes.put_nowait("")
    node.advance()
    assert dongles(node) == [3, 0]
    assert [one.partition(":")[0] for one in node.warnings("n1")] == [
        "FailedPluginRegistration",
        "DevicePluginDisconnected",
    ]


def test_an_unusable_plugin_is_told_why(node):
    mute = Dongles()
    mute.failures["GetDevicePluginOptions"] = ("INTERNAL", "no")
    cases = {
        'the ResourceName "cpu" is invalid': Dongles("cpu"),
        "failed to get device plugin options": mute,
        'the driver name "a,b" is invalid': Gpus("a,b"),
        "none of services supported by the plugin": Gpus(version="v9"),
        "no handler registered for plugin type: Other": MemoryPlugin("Other", "other", "v1"),
    }
    for number, (words, plugin) in enumerate(cases.items()):
        assert words in plugin.install(node, f"below/{number}.sock").verdicts[0]
        assert words in node.warnings("n1")[-1]
    assert Gpus().install(node, ".hidden").verdicts == []
    mute.failures.clear()
    node.advance(1)
    assert mute.verdicts[-1] == "registered"


def test_a_shared_claim_is_prepared_once_and_unprepared_after_its_last_pod(node):
    create_claim(node)
    node.create(claiming("web", request="small"), claiming("both"))
    reserve_for_all(node)
    driver = Gpus().install(node)
    assert [one.name for one in node.config("web").CDI_devices] == ["gpu.test/gpu=small"]
    assert len(node.config("both").CDI_devices) == 2
    assert node.metrics("dra_resource", "dra_operations_duration_seconds_count") == {
        'dra_resource_claims_in_use{driver_name="<any>"}': 1,
        'dra_resource_claims_in_use{driver_name="gpu.test"}': 1,
        'dra_operations_duration_seconds_count{is_error="true",operation_name="PrepareResources"}': 2,
        'dra_operations_duration_seconds_count{is_error="false",operation_name="PrepareResources"}': 2,
    }
    node.stop()
    node.delete("both", 0)
    node.launch()
    [use] = node.pod_resources("List")["podResources"][0]["containers"][0]["dynamicResources"]
    assert [one["deviceName"] for one in use["claimResources"]] == ["small"]
    device = {"pool_name": "p", "device_name": "small"}
    driver.reports.put_nowait({"device": device, "health": 2, "message": "x" * 1025, "health_check_timeout_seconds": 7})
    node.advance(6)
    assert health(node) == {"claim:c/small": [("gpu.test/gpu=small", "Unhealthy", "x" * 1021 + "...")]}
    node.advance(5)
    assert health(node) == {"claim:c/small": [("gpu.test/gpu=small", "Unknown", None)]}
    driver.failures["NodeUnprepareResources"] = ("INTERNAL", "busy")
    node.exit(0, "web")
    assert (driver.prepared, node.phases()) == (["gpus"], {"web": "Running"})
    assert node.events(reason="FailedUnprepareDynamicResources")
    driver.failures.clear()
    node.advance(1)
    assert (driver.prepared, node.phases()) == ([], {"web": "Succeeded"})
    assert not (node.root / "dra_claims.json").exists()


def test_a_pod_waits_until_the_newest_instance_of_its_driver_has_prepared_its_claim(node):
    def retried():
        node.patch("Pod", "web", metadata={"labels": {"turn": str(len(node.warnings()))}})
        return node.warnings()[-1]

    node.create(claiming("web"))
    assert "fetch ResourceClaim gpus: " in retried()
    uid = create_claim(node)
    node.advance(3)
    assert "is not allowed to use ResourceClaim gpus" in retried()
    reserve_for_all(node)
    node.patch("Pod", "web", metadata={"labels": None})
    assert node.warnings()[-1].endswith("DRA driver gpu.test is not registered")
    old = Gpus()
    old.wrong_results = {}
    old.install(node)
    assert "NodePrepareResources skipped 1 ResourceClaims" in node.warnings()[-1]
    old.wrong_results = {"other": {}}
    assert "returned result for unknown claim UID other" in retried()
    old.wrong_results = {uid: {"error": "cold"}}
    assert "failed for ResourceClaim gpus: cold" in retried()
    assert not node.runtime.sandboxes
    assert (node.root / "dra_claims.json").exists()
    assert Gpus().install(node, "new.sock").prepared == ["gpus"]
    assert node.phases() == {"web": "Running"}


def test_slices_are_deleted_at_the_start_and_half_a_minute_after_their_driver(bare):
    def publish(driver, node="n1"):
        spec = {"driver": driver, "nodeName": node, "pool": {"name": "p", "resourceSliceCount": 1}}
        bare.create(api_object("ResourceSlice", driver, spec=spec))

    def published():
        return [one["metadata"]["name"] for one in bare.all("ResourceSlice")]

    publish("stale")
    publish("remote", "n2")
    bare.start()
    drivers = {name: Gpus(name).install(bare, name) for name in ("alive", "dead", "gone")}
    for name in drivers:
        publish(name)
    drivers["dead"].listener.close()
    drivers["gone"].socket.unlink()
    bare.advance(29)
    assert published() == ["alive", "dead", "gone", "remote"]
    bare.advance(2)
    assert published() == ["alive", "remote"]
    assert len(bare.events("n1", reason="DRADriverUnreachable", count=1)) == 1


def test_after_a_reboot_a_pod_runs_only_if_its_own_devices_are_healthy(node):
    Dongles().install(node)
    node.create(pod(using(1)), pod(using(1), name="second"))
    node.stop()
    node.runtime.containers.clear()
    node.runtime.sandboxes.clear()
    node.refused = ["GET /api/v1/pods"]
    node.launch()
    plugin = Dongles().install(node)
    plugin.changes.put_nowait("ac")
    node.refused = []
    node.advance(5)
    assert plugin.started == ["c"]
    assert "previously allocated devices are no longer healthy" in node.status("second")["message"]


def test_a_claim_serves_an_extended_resource_and_its_successor_waits_until_it_is_unprepared(bare):
    create_claim(bare)
    bare.create(pod(using(1), container("other")))
    mapping = {"containerName": "main", "resourceName": DONGLE, "requestName": "big"}
    claimed = {"resourceClaimName": "gpus", "requestMappings": [mapping]}
    bare.patch("Pod", "web/status", status={"extendedResourceClaimStatus": claimed})
    reserve_for_all(bare)
    bare.start()
    Gpus().install(bare)
    assert [len(bare.config(name).CDI_devices) for name in ("main", "other")] == [1, 0]
    bare.delete("gpus", kind="ResourceClaim")
    create_claim(bare)
    bare.create(claiming("next"))
    reserve_for_all(bare)
    bare.advance(2)
    assert "old ResourceClaim with same name gpus and different UID" in bare.warnings("next")[-1]


def test_cpus_come_from_the_numa_node_of_the_devices_and_a_lost_plugins_devices_expire(bare, monkeypatch):
    cpus = {number: Cpu(number // 2, number // 2, number // 2, number) for number in range(4)}
    monkeypatch.setattr(placer, "topology_of", lambda _: Topology(cpus, {0: 1 << 32, 1: 1 << 32}))
    bare.start(cpuManagerPolicy="static", reservedSystemCPUs="0", topologyManagerPolicy="single-numa-node")
    plugin = Dongles().install(bare)
    plugin.failures["PreStartContainer"] = ("UNKNOWN", "cold")
    bare.create(pod(container(resources={"limits": {"cpu": "1", "memory": "1Gi", DONGLE: "1"}})))
    assert bare.states()["main"].startswith("CreateContainerConfigError: device plugin")
    plugin.failures.clear()
    bare.advance(11)
    assert (bare.config().linux.resources.cpuset_cpus, plugin.started) == ("2", ["c"])
    counts = ("device_plugin_alloc_duration_seconds_count", "topology_manager_admission_duration_ms_count")
    assert list(bare.metrics(*(f"kubelet_{name}" for name in counts)).values()) == [1, 1]
    assert bare.metrics("kubelet_container_aligned") == {
        f'kubelet_container_aligned_compute_resources_count{{scope="container",boundary="{boundary}"}}': 1
        for boundary in ("numa_node", "uncore_cache")
    }
    monkeypatch.setattr("kubette.kubelet.devices.device_plugins.GRACE_S", 1)
    plugin.socket.unlink()
    bare.advance(2)
    assert dongles(bare) == [0, 0]


def test_a_pod_needs_no_driver_on_its_node_if_its_devices_skip_all_operations(bare, monkeypatch):
    monkeypatch.setenv(version.VARIABLE, "v1.38.0")
    bare.start()
    create_claim(bare)
    bare.create(claiming("web"))
    reserve_for_all(bare, skipNodeOperations=["*"])
    bare.advance(15)
    assert bare.phases() == {"web": "Running"}
    bare.delete("web")
    bare.advance(5)
    assert bare.phases() == {}
