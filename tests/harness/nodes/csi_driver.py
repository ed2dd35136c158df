"""A small CSI driver: `csi_driver.py NAME`, in a privileged pod that has the kubelet's directory at its own path.

A volume is a directory below /volumes, which is bound to the staging path and from there to each pod. Every call is
printed as a line of JSON. The volume attribute `fault` makes publishing go wrong.
"""

import json
import os
import sys
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import grpc
from google.protobuf import json_format, message_factory

from kubette.kernel import syscalls
from kubette.kubelet.csi import csi_pb2
from kubette.kubelet.plugins import registration_pb2


def is_mounted(path: str) -> bool:
    return f" {path} " in Path("/proc/self/mounts").read_text()


def bind(source: str, target: str) -> None:
    os.makedirs(source, exist_ok=True)
    os.makedirs(target, exist_ok=True)
    if not is_mounted(target):
        syscalls.bind(source, target, recursive=False)


def unbind(target: str) -> None:
    if is_mounted(target):
        syscalls.umount(target, flags=0)


class Driver:
    """Each method returns the fields of its response. A call that has no method succeeds."""

    def __init__(self, name: str) -> None:
        self._name = name

    def record(self, call: dict[str, Any]) -> None:
        os.write(1, f"{json.dumps(call)}\n".encode())

    def GetInfo(self, request: Any, context: Any) -> dict[str, Any]:
        return {"type": "CSIPlugin", "name": self._name, "supported_versions": ["1.0.0"]}

    def NodeGetInfo(self, request: Any, context: Any) -> dict[str, Any]:
        return {"node_id": "id-7", "max_volumes_per_node": 1, "accessible_topology": {"segments": {self._name: "r1"}}}

    def NodeGetCapabilities(self, request: Any, context: Any) -> dict[str, Any]:
        names = ("STAGE_UNSTAGE_VOLUME", "GET_VOLUME_STATS", "EXPAND_VOLUME")
        return {"capabilities": [{"rpc": {"type": name}} for name in names]}

    def NodeStageVolume(self, request: Any, context: Any) -> None:
        bind(f"/volumes/{request.volume_id}", request.staging_target_path)

    def NodeUnstageVolume(self, request: Any, context: Any) -> None:
        unbind(request.staging_target_path)

    def NodePublishVolume(self, request: Any, context: Any) -> None:
        match request.volume_context.get("fault"):
            case "error":
                context.abort(grpc.StatusCode.INTERNAL, "the disk is on fire")
            case "hang":
                threading.Event().wait()
            case "lie":
                pass
            case _:
                bind(request.staging_target_path or f"/volumes/{request.volume_id}", request.target_path)

    def NodeUnpublishVolume(self, request: Any, context: Any) -> None:
        unbind(request.target_path)

    def NodeGetVolumeStats(self, request: Any, context: Any) -> dict[str, Any]:
        return {"usage": [{"unit": "BYTES", "total": 4242, "used": 42, "available": 4200}]}


def handler(driver: Driver, method: Any) -> Any:
    response_type = message_factory.GetMessageClass(method.output_type)
    act: Callable[[Any, Any], Any] = getattr(driver, method.name, lambda *_: None)

    def respond(request: Any, context: Any) -> Any:
        fields = json_format.MessageToDict(request, preserving_proto_field_name=True)
        driver.record({"call": method.name, **fields})
        return response_type(**(act(request, context) or {}))

    request_type = message_factory.GetMessageClass(method.input_type)
    return grpc.unary_unary_rpc_method_handler(respond, request_type.FromString, response_type.SerializeToString)


def serve(driver: Driver, socket: str) -> grpc.Server:
    server = grpc.server(ThreadPoolExecutor(16))
    for module in (csi_pb2, registration_pb2):
        for service in module.DESCRIPTOR.services_by_name.values():
            handlers = {method.name: handler(driver, method) for method in service.methods}
            server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler(service.full_name, handlers)])
    server.add_insecure_port(f"unix:{socket}")
    server.start()
    return server


if __name__ == "__main__":
    serve(Driver(sys.argv[1]), f"/var/lib/kubelet/plugins_registry/{sys.argv[1]}.sock").wait_for_termination()
