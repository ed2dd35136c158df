"""A small DRA driver and device plugin that runs on a machine, until its standard input ends.

Each line of input is a command, and is answered with one line of JSON. A claim whose name contains "nonsense" gets
a result for another claim, and one whose name contains "hang" gets no answer. With "hook" its device has a hook that
fails. The device plugin prefers its last devices, and answers nonsense when it is asked for all three.
"""

import contextlib
import json
import os
import queue
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from urllib.parse import quote

import grpc
from google.protobuf import json_format

from kubette.kubelet.devices import device_plugin_pb2 as plugin_pb
from kubette.kubelet.devices import dra_pb2, pod_resources_pb2
from kubette.kubelet.plugins import registration_pb2

DRIVER = "gpu.test"
RESOURCE = "plugin.test/dongle"
ROOT = Path("/var/lib/kubelet")
DRIVER_SOCKET = ROOT / "plugins_registry/gpu.sock"
PLUGIN_SOCKET = ROOT / "device-plugins/dongle#1?.sock"
CDI = Path("/var/run/cdi")
HOOK_LOGS = Path("/run/hook-logs")


def shell_hook(point: str, script: str) -> dict[str, Any]:
    return {"hookName": point, "path": "/bin/sh", "args": ["sh", "-c", script]}


def hooks_of(claim: str) -> list[dict[str, Any]]:
    """Each hook of the machine notes the state that it is given, and the hostname of its namespace."""
    if "hook" in claim:
        return [shell_hook("createRuntime", "echo no firmware >&2; exit 3")]
    note = f"echo $(cat /proc/sys/kernel/hostname -) >> {HOOK_LOGS}/{claim}"
    hooks = [shell_hook(point, note) for point in ("poststop", "poststart", "createContainer", "createRuntime")]
    hooks.append(shell_hook("createContainer", "echo created > hooked"))
    hooks.append(shell_hook("startContainer", "echo started >> /hooked"))
    return hooks


class Driver:
    def __init__(self) -> None:
        self.calls: list[str] = []
        self.released = threading.Event()

    def info(self, request: Any, context: Any) -> Any:
        return registration_pb2.PluginInfo(type="DRAPlugin", name=DRIVER, supported_versions=["v1.DRAPlugin"])

    def notified(self, request: Any, context: Any) -> Any:
        return registration_pb2.RegistrationStatusResponse()

    def prepare(self, request: Any, context: Any) -> Any:
        response = dra_pb2.PrepareResponse()
        for claim in request.claims:
            self.calls.append(f"prepare {claim.name}")
            if "hang" in claim.name:
                self.released.wait()
            edits = {
                "env": [f"CLAIM={claim.name}"],
                "hooks": hooks_of(claim.name),
                "deviceNodes": [{"path": "/dev/gpu", "hostPath": "/dev/zero"}],
                "mounts": [{"hostPath": "/etc/hostname", "containerPath": "/node", "options": ["ro", "bind"]}],
            }
            devices = [{"name": claim.uid, "containerEdits": edits}]
            specification = {"cdiVersion": "0.6.0", "kind": f"{DRIVER}/gpu", "devices": devices}
            CDI.mkdir(exist_ok=True)
            HOOK_LOGS.mkdir(exist_ok=True)
            (CDI / f"{claim.uid}.json").write_text(json.dumps(specification))
            result = response.claims["another" if "nonsense" in claim.name else claim.uid]
            result.devices.add(pool_name="pool", device_name="gpu", cdi_device_ids=[f"{DRIVER}/gpu={claim.uid}"])
        return response

    def unprepare(self, request: Any, context: Any) -> Any:
        response = dra_pb2.UnprepareResponse()
        for claim in request.claims:
            self.calls.append(f"unprepare {claim.name}")
            (CDI / f"{claim.uid}.json").unlink(missing_ok=True)
            response.claims[claim.uid].error = ""
        return response

    def watch_health(self, request: Any, context: Any) -> Iterator[Any]:
        ended = threading.Event()
        context.add_callback(ended.set)
        response = dra_pb2.WatchResponse()
        report = response.devices.add(health=1, health_check_timeout_seconds=3600)
        report.device.pool_name = "pool"
        report.device.device_name = "gpu"
        yield response
        ended.wait()

    def serve(self) -> Any:
        registration = {
            "GetInfo": unary(self.info, registration_pb2.InfoRequest),
            "NotifyRegistrationStatus": unary(self.notified, registration_pb2.RegistrationStatus),
        }
        work = {
            "NodePrepareResources": unary(self.prepare, dra_pb2.ClaimsRequest),
            "NodeUnprepareResources": unary(self.unprepare, dra_pb2.ClaimsRequest),
        }
        health = {"NodeWatchResources": grpc.unary_stream_rpc_method_handler(self.watch_health, None, serialize)}
        services = {
            "pluginregistration.Registration": registration,
            "k8s.io.kubelet.pkg.apis.dra.v1.DRAPlugin": work,
            "v1alpha1.DRAResourceHealth": health,
        }
        return start(DRIVER_SOCKET, services)


class DevicePlugin:
    def __init__(self) -> None:
        self.started: list[str] = []
        self.health = dict.fromkeys("abc", "Healthy")
        self.changes: queue.Queue[bool] = queue.Queue()

    def list_and_watch(self, request: Any, context: Any) -> Iterator[Any]:
        changes = self.changes = queue.Queue()
        context.add_callback(lambda: changes.put(False))
        while True:
            devices = [plugin_pb.Device(id=name, health=health) for name, health in self.health.items()]
            yield plugin_pb.ListAndWatchResponse(devices=devices)
            if not changes.get():
                return

    def options(self, request: Any, context: Any) -> Any:
        return plugin_pb.Options(pre_start_required=True, get_preferred_allocation_available=True)

    def prefer(self, request: Any, context: Any) -> Any:
        (choice,) = request.containers
        preferred = ["unknown", *sorted(choice.available)[-choice.size :]]
        return plugin_pb.PreferredAllocationResponse(containers=[plugin_pb.DeviceIds(ids=preferred)])

    def pre_start(self, request: Any, context: Any) -> Any:
        self.started.append(",".join(request.ids))
        return plugin_pb.Empty()

    def allocate(self, request: Any, context: Any) -> Any:
        if len(request.containers[0].ids) == len(self.health):
            return plugin_pb.AllocateResponse()
        allocation = plugin_pb.ContainerAllocation(envs={"DONGLES": ",".join(request.containers[0].ids)})
        allocation.devices.add(container_path="/dev/dongle", host_path="/dev/null", permissions="rw")
        return plugin_pb.AllocateResponse(containers=[allocation])

    def serve(self) -> Any:
        methods = {
            "GetDevicePluginOptions": unary(self.options, plugin_pb.Empty),
            "GetPreferredAllocation": unary(self.prefer, plugin_pb.PreferredAllocationRequest),
            "PreStartContainer": unary(self.pre_start, plugin_pb.DeviceIds),
            "Allocate": unary(self.allocate, plugin_pb.AllocateRequest),
            "ListAndWatch": grpc.unary_stream_rpc_method_handler(self.list_and_watch, None, serialize),
        }
        server = start(PLUGIN_SOCKET, {"v1beta1.DevicePlugin": methods})
        request = plugin_pb.RegisterRequest(version="v1beta1", endpoint=PLUGIN_SOCKET.name, resource_name=RESOURCE)
        call(ROOT / "device-plugins/kubelet.sock", "/v1beta1.Registration/Register", request)
        return server


def serialize(message: Any) -> Any:
    return message.SerializeToString()


def unary(function: Any, request_type: Any) -> Any:
    return grpc.unary_unary_rpc_method_handler(function, request_type.FromString, serialize)


def start(socket: Path, services: dict[str, Any]) -> Any:
    handlers = [grpc.method_handlers_generic_handler(name, methods) for name, methods in services.items()]
    server = grpc.server(ThreadPoolExecutor(8), handlers)
    server.add_insecure_port(f"unix:{quote(str(socket))}")
    server.start()
    return server


def call(socket: Path, method: str, request: Any) -> Any:
    with grpc.insecure_channel(f"unix:{socket}") as channel:
        return channel.unary_unary(method, serialize)(request, timeout=120, wait_for_ready=True)


def list_pod_resources() -> Any:
    data = call(ROOT / "pod-resources/kubelet.sock", "/v1.PodResourcesLister/List", pod_resources_pb2.Empty())
    return json_format.MessageToDict(pod_resources_pb2.ListResponse.FromString(data))


def main() -> None:
    driver = Driver()
    plugin = DevicePlugin()
    servers = {"driver": driver.serve()}
    for line in sys.stdin:
        answer: Any = None
        match line.split():
            case ["register"]:
                with contextlib.suppress(KeyError):
                    servers.pop("plugin").stop(0).wait()
                servers["plugin"] = plugin.serve()
            case ["break", device]:
                plugin.health[device] = "Unhealthy"
                plugin.changes.put(True)
            case ["release"]:
                driver.released.set()
            case ["calls"]:
                answer = driver.calls
            case ["started"]:
                answer = plugin.started
            case ["hooks", claim]:
                answer = (HOOK_LOGS / claim).read_text().splitlines()
            case ["crash"]:
                servers.pop("plugin").stop(0).wait()
            case ["list"]:
                answer = list_pod_resources()
        print(json.dumps(answer), flush=True)
    DRIVER_SOCKET.unlink(missing_ok=True)
    PLUGIN_SOCKET.unlink(missing_ok=True)
    os._exit(0)


if __name__ == "__main__":
    main()
