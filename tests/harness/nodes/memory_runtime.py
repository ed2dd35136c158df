"""A container runtime whose containers are only records. They run until the test or the kubelet ends them.

A container with the argument `stubborn` ignores SIGTERM. One with the arguments `exit CODE` ends at once.
"""

import asyncio
import json
import time
from pathlib import Path

from harness.nodes.closed_loop import rpc_error
from harness.nodes.fake_cri import FakeRuntime
from kubette.cri import api_pb2


class MemoryRuntime(FakeRuntime):
    def __init__(self):
        super().__init__()
        self.failures = {}  # the gRPC code and the message, by method
        self.exit_codes = {"false": 1}  # of the commands of probes and hooks; others succeed
        self.usage = {}  # fields of ContainerStats, by the container's name
        self.stream_requests = []
        self.settings = {}
        self._history = []

    def history(self):
        """Return what has happened to containers since the last call, with the seconds since the first entry."""
        entries = [f"{round(at - self._history[0][0])}s {what}" for at, what in self._history]
        self._history.clear()
        return entries

    def running(self):
        statuses = [one["status"] for one in self.containers.values()]
        return sorted(one.metadata.name for one in statuses if one.state == api_pb2.CONTAINER_RUNNING)

    def latest(self, name="main"):
        return [one for one in self.containers.values() if one["status"].metadata.name == name][-1]

    def end(self, container, code):
        container["status"].MergeFrom(
            api_pb2.ContainerStatus(state=api_pb2.CONTAINER_EXITED, exit_code=code, finished_at=time.time_ns())
        )
        container["exited"].set()
        self._emit(container, api_pb2.CONTAINER_STOPPED_EVENT)

    def _note(self, container, what):
        self._history.append((time.time(), f"{container['status'].metadata.name}: {what}"))

    async def Status(self, request, context):
        response = await super().Status(request, context)
        response.info["config"] = json.dumps(self.settings)
        return response

    async def RunPodSandbox(self, request, context):
        response = await super().RunPodSandbox(request, context)
        self.sandboxes[response.pod_sandbox_id]["status"].runtime_handler = request.runtime_handler
        return response

    async def StartContainer(self, request, context):
        container = self.containers[request.container_id]
        await asyncio.sleep(
            float(self.sandboxes[container["sandbox"]]["config"].annotations.get("fake/start-takes", 0))
        )
        container["status"].user.linux.MergeFrom(api_pb2.LinuxContainerUser(uid=1, gid=2, supplemental_groups=[3]))
        container["status"].state = api_pb2.CONTAINER_RUNNING
        container["status"].started_at = time.time_ns()
        await self.ReopenContainerLog(request, context)
        self._note(container, "start")
        self._emit(container, api_pb2.CONTAINER_STARTED_EVENT)
        if "exit" in container["config"].args:
            self.end(container, int(container["config"].args[1]))
        return api_pb2.StartContainerResponse()

    async def ReopenContainerLog(self, request, context):
        Path(self.containers[request.container_id]["status"].log_path).touch()
        return api_pb2.ReopenContainerLogResponse()

    async def _stop(self, container, grace_s):
        if container["status"].state != api_pb2.CONTAINER_RUNNING:
            return
        if container["missed_stops"]:
            container["missed_stops"] -= 1
            return
        self._note(container, f"stop within {grace_s}s")
        is_stubborn = "stubborn" in container["config"].args
        await asyncio.sleep(grace_s if is_stubborn else 0)
        self.end(container, 137 if is_stubborn else 0)

    async def ExecSync(self, request, context):
        line = " ".join(request.cmd)
        self._note(self.containers[request.container_id], line)
        if line == "hang":
            await asyncio.sleep(request.timeout)
            raise rpc_error("DEADLINE_EXCEEDED", "timeout")
        return api_pb2.ExecSyncResponse(stdout=b"out ", stderr=b"err", exit_code=self.exit_codes.get(line, 0))

    async def Exec(self, request, context):
        self.stream_requests.append(request)
        return api_pb2.ExecResponse(url="http://127.0.0.1:9000/stream?token=1")

    Attach = PortForward = Exec

    async def ListContainerStats(self, request, context):
        response = await super().ListContainerStats(request, context)
        for stats in response.stats:
            stats.MergeFrom(api_pb2.ContainerStats(**self.usage.get(stats.attributes.metadata.name, {})))
        return response

    async def PodSandboxStats(self, request, context):
        """Each container counts as one process."""
        response = api_pb2.PodSandboxStatsResponse()
        response.stats.attributes.metadata.CopyFrom(self.sandboxes[request.pod_sandbox_id]["status"].metadata)
        linux = response.stats.linux
        linux.process.process_count.value = sum(
            c["sandbox"] == request.pod_sandbox_id for c in self.containers.values()
        )
        linux.network.default_interface.name = "eth0"
        linux.network.default_interface.rx_bytes.value = 7
        return response

    async def ListPodSandboxStats(self, request, context):
        requests = [api_pb2.PodSandboxStatsRequest(pod_sandbox_id=one) for one in self.sandboxes]
        stats = [(await self.PodSandboxStats(one, context)).stats for one in requests]
        return api_pb2.ListPodSandboxStatsResponse(stats=stats)
