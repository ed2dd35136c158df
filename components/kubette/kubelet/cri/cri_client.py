"""Calls the container runtime over CRI, and words errors as Go's gRPC does (upstream: cri-client).

Every call has a timeout, but a pull is limited by its progress, not by the clock. Nothing here retries: the pod's next
sync does.
"""

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass
from typing import Any, TypeVar

import grpc

from kubette.cri import api_pb2, services
from kubette.kubelet.cri.runtime_state import Abilities, Container, ContainerState, PodRuntime, Sandbox
from kubette.kubelet.measures import Measures
from kubette.stdx.clock import SYSTEM_CLOCK

MESSAGE_BYTES_MAX = 16 << 20  # upstream's maxMsgSize
CALL_TIMEOUT_S = 120.0
PULL_TIMEOUT_S = 3600.0
POD_UID_LABEL = "io.kubernetes.pod.uid"
_CODE_NAMES = {"CANCELLED": "Canceled"}
_STATES = (ContainerState.CREATED, ContainerState.RUNNING, ContainerState.EXITED, ContainerState.UNKNOWN)


_Result = TypeVar("_Result")


class CriError(Exception):
    """The runtime returned an error; `code` is gRPC's name (`NotFound`, `Unavailable`)."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(f"rpc error: code = {code} desc = {message}")
        self.code = code
        self.message = message


@dataclass(frozen=True, slots=True)
class ContainerDetails:
    """A container's status.

    `pid` is that of the container's first process if the runtime reports it as containerd does, and otherwise 0.
    """

    status: api_pb2.ContainerStatus
    pid: int


def _error(error: grpc.RpcError) -> CriError:
    name = error.code().name  # type: ignore[attr-defined]
    code = _CODE_NAMES.get(name) or "".join(part.capitalize() for part in name.split("_"))
    return CriError(code, str(error.details() or ""))  # type: ignore[attr-defined]


def _detail(document: str, *path: str) -> Any:
    """Return a member of a runtime's verbose JSON, whose form CRI does not define, or None."""
    try:
        found = json.loads(document)
        for name in path:
            found = found[name]
    except (ValueError, KeyError, TypeError):
        return None
    return found


class CriClient:
    """Calls both CRI services over one channel. Use it as an async context manager."""

    def __init__(self, endpoint: str, timeout_s: float) -> None:
        self.endpoint = endpoint
        self._timeout_s = timeout_s
        self._channel: Any = None
        self._runtime: Any = None
        self._images: Any = None
        self.abilities = Abilities()
        self.measures: Measures | None = None

    async def __aenter__(self) -> "CriClient":
        options = [
            ("grpc.max_receive_message_length", MESSAGE_BYTES_MAX),
            ("grpc.max_send_message_length", MESSAGE_BYTES_MAX),
            ("grpc.initial_reconnect_backoff_ms", 100),
            ("grpc.max_reconnect_backoff_ms", 1000),
            ("grpc.enable_http_proxy", 0),
        ]
        self._channel = grpc.aio.insecure_channel(self.endpoint, options=options)
        self._runtime = services.Stub(self._channel, services.RUNTIME_SERVICE)
        self._images = services.Stub(self._channel, services.IMAGE_SERVICE)
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._channel.close()

    async def _call(self, method: Any, request: Any, timeout_s: float = 0) -> Any:
        began = SYSTEM_CLOCK.monotonic()
        failed = True
        try:
            answer = await method(request, timeout=timeout_s or self._timeout_s)
            failed = False
            return answer
        except grpc.RpcError as error:
            raise _error(error) from error
        finally:
            if self.measures is not None:
                self.measures.called(type(request).__name__, SYSTEM_CLOCK.monotonic() - began, failed)

    async def version(self) -> api_pb2.VersionResponse:
        answer: api_pb2.VersionResponse = await self._call(
            self._runtime.Version, api_pb2.VersionRequest(version="v1"), 5
        )
        return answer

    async def status(self) -> dict[str, tuple[bool, str, str]]:
        """Return (status, reason, message) by condition type, and store the runtime's features in `abilities`."""
        answer = await self._call(self._runtime.Status, api_pb2.StatusRequest(verbose=True), 10)
        handlers = tuple(
            (handler.name, handler.features.recursive_read_only_mounts, handler.features.user_namespaces)
            for handler in answer.runtime_handlers
        )
        settings = answer.info.get("config", "")
        enforced = _detail(settings, "enforcedLimits")
        self.abilities = Abilities(
            handlers,
            answer.features.supplemental_groups_policy,
            unenforced_limits=()
            if enforced is None
            else tuple(name for name in ("cpu", "memory") if name not in enforced),
            user_namespace_refusal=str(_detail(settings, "userNamespaceRefusal") or ""),
            lacks_idmapped_volumes=_detail(settings, "idmappedVolumes") == "unsupported",
            lacks_file_owners=_detail(settings, "fileOwners") == "unsupported",
            lacks_seccomp=_detail(settings, "seccomp") == "unsupported",
        )
        return {c.type: (c.status, c.reason, c.message) for c in answer.status.conditions}

    async def cgroup_driver(self) -> str:
        """Return the cgroup driver (`systemd` or `cgroupfs`), or an empty string if the runtime reports none."""
        try:
            answer = await self._call(self._runtime.RuntimeConfig, api_pb2.RuntimeConfigRequest(), 10)
        except CriError as error:
            if error.code == "Unimplemented":
                return ""
            raise
        if not answer.HasField("linux"):
            return ""
        return "cgroupfs" if answer.linux.cgroup_driver == api_pb2.CGROUPFS else "systemd"

    async def update_pod_cidr(self, pod_cidr: str) -> None:
        config = api_pb2.RuntimeConfig(network_config=api_pb2.NetworkConfig(pod_cidr=pod_cidr))
        await self._call(
            self._runtime.UpdateRuntimeConfig, api_pb2.UpdateRuntimeConfigRequest(runtime_config=config), 10
        )

    async def events(self) -> AsyncIterator[api_pb2.ContainerEventResponse]:
        """Yield the container events. The stream ends or raises when the runtime stops."""
        try:
            async for event in self._runtime.GetContainerEvents(api_pb2.GetEventsRequest()):
                yield event
        except grpc.RpcError as error:
            raise _error(error) from error

    async def run_sandbox(self, config: api_pb2.PodSandboxConfig, runtime_handler: str) -> str:
        request = api_pb2.RunPodSandboxRequest(config=config, runtime_handler=runtime_handler)
        return str((await self._call(self._runtime.RunPodSandbox, request, 2 * self._timeout_s)).pod_sandbox_id)

    async def stop_sandbox(self, sandbox_id: str) -> None:
        await self._call(self._runtime.StopPodSandbox, api_pb2.StopPodSandboxRequest(pod_sandbox_id=sandbox_id))

    async def remove_sandbox(self, sandbox_id: str) -> None:
        await self._call(self._runtime.RemovePodSandbox, api_pb2.RemovePodSandboxRequest(pod_sandbox_id=sandbox_id))

    async def create_container(
        self, sandbox_id: str, config: api_pb2.ContainerConfig, sandbox: api_pb2.PodSandboxConfig
    ) -> str:
        request = api_pb2.CreateContainerRequest(pod_sandbox_id=sandbox_id, config=config, sandbox_config=sandbox)
        return str((await self._call(self._runtime.CreateContainer, request)).container_id)

    async def start_container(self, container_id: str) -> None:
        await self._call(self._runtime.StartContainer, api_pb2.StartContainerRequest(container_id=container_id))

    async def stop_container(self, container_id: str, grace_s: int) -> None:
        request = api_pb2.StopContainerRequest(container_id=container_id, timeout=grace_s)
        await self._call(self._runtime.StopContainer, request, self._timeout_s + grace_s)

    async def update_resources(self, container_id: str, resources: api_pb2.LinuxContainerResources) -> None:
        request = api_pb2.UpdateContainerResourcesRequest(container_id=container_id, linux=resources)
        await self._call(self._runtime.UpdateContainerResources, request)

    async def remove_container(self, container_id: str) -> None:
        await self._call(self._runtime.RemoveContainer, api_pb2.RemoveContainerRequest(container_id=container_id))

    async def reopen_log(self, container_id: str) -> None:
        await self._call(self._runtime.ReopenContainerLog, api_pb2.ReopenContainerLogRequest(container_id=container_id))

    async def list_sandboxes(self, uid: str = "") -> list[api_pb2.PodSandbox]:
        chosen = api_pb2.PodSandboxFilter(label_selector={POD_UID_LABEL: uid}) if uid else None
        return list(
            (await self._call(self._runtime.ListPodSandbox, api_pb2.ListPodSandboxRequest(filter=chosen))).items
        )

    async def list_containers(self, uid: str = "") -> list[api_pb2.Container]:
        chosen = api_pb2.ContainerFilter(label_selector={POD_UID_LABEL: uid}) if uid else None
        return list(
            (await self._call(self._runtime.ListContainers, api_pb2.ListContainersRequest(filter=chosen))).containers
        )

    async def container_status(self, container_id: str) -> api_pb2.ContainerStatus:
        answer = await self._call(
            self._runtime.ContainerStatus, api_pb2.ContainerStatusRequest(container_id=container_id)
        )
        status: api_pb2.ContainerStatus = answer.status
        return status

    async def container_details(self, container_id: str) -> ContainerDetails | None:
        """Return the container's status and PID, or None if it is gone."""
        request = api_pb2.ContainerStatusRequest(container_id=container_id, verbose=True)
        response = await self._or_gone(self._call, self._runtime.ContainerStatus, request)
        if response is None:
            return None
        try:
            return ContainerDetails(response.status, int(json.loads(response.info["info"])["pid"]))
        except (ValueError, KeyError):
            return ContainerDetails(response.status, 0)

    async def sandbox_status(self, sandbox_id: str) -> api_pb2.PodSandboxStatus:
        answer = await self._call(
            self._runtime.PodSandboxStatus, api_pb2.PodSandboxStatusRequest(pod_sandbox_id=sandbox_id)
        )
        status: api_pb2.PodSandboxStatus = answer.status
        return status

    async def pod(self, uid: str) -> PodRuntime:
        """Return a pod's sandboxes and containers, newest first. Those that disappear meanwhile are left out."""
        sandboxes, containers = await asyncio.gather(self.list_sandboxes(uid), self.list_containers(uid))
        sandbox_states = await asyncio.gather(*(self._or_gone(self.sandbox_status, s.id) for s in sandboxes))
        container_states = await asyncio.gather(*(self._or_gone(self.container_status, c.id) for c in containers))
        parents = {c.id: c.pod_sandbox_id for c in containers}
        name = sandboxes[0].metadata.name if sandboxes else ""
        namespace = sandboxes[0].metadata.namespace if sandboxes else ""
        found_sandboxes = [_sandbox(s) for s in sandbox_states if s is not None]
        found_containers = [_container(c, parents[c.id]) for c in container_states if c is not None]
        # Attempt numbers decide what is newest, because the node's clock may have been set back in between.
        found_sandboxes.sort(key=lambda s: (s.attempt, s.created_at), reverse=True)
        found_containers.sort(key=lambda c: (c.restart_count, c.created_at), reverse=True)
        return PodRuntime(uid, name, namespace, tuple(found_sandboxes), tuple(found_containers))

    async def _or_gone(self, call: Callable[..., Awaitable[_Result]], *args: object) -> _Result | None:
        """Return None on NotFound. The call is made here, as a task cancelled before its start would never await it."""
        try:
            return await call(*args)
        except CriError as error:
            if error.code == "NotFound":
                return None
            raise

    async def exec_sync(self, container_id: str, command: list[str], timeout_s: float) -> tuple[int, bytes]:
        """Return a command's exit code and output. On a timeout the runtime kills it, which raises DeadlineExceeded."""
        request = api_pb2.ExecSyncRequest(container_id=container_id, cmd=command, timeout=max(1, int(timeout_s)))
        answer = await self._call(self._runtime.ExecSync, request, timeout_s + 10)
        return int(answer.exit_code), bytes(answer.stdout) + bytes(answer.stderr)

    async def exec_url(
        self, container_id: str, command: list[str], *, tty: bool, stdin: bool, stdout: bool, stderr: bool
    ) -> str:
        request = api_pb2.ExecRequest(
            container_id=container_id, cmd=command, tty=tty, stdin=stdin, stdout=stdout, stderr=stderr
        )
        return str((await self._call(self._runtime.Exec, request)).url)

    async def attach_url(self, container_id: str, *, tty: bool, stdin: bool, stdout: bool, stderr: bool) -> str:
        request = api_pb2.AttachRequest(container_id=container_id, tty=tty, stdin=stdin, stdout=stdout, stderr=stderr)
        return str((await self._call(self._runtime.Attach, request)).url)

    async def port_forward_url(self, sandbox_id: str, ports: list[int]) -> str:
        request = api_pb2.PortForwardRequest(pod_sandbox_id=sandbox_id, port=ports)
        return str((await self._call(self._runtime.PortForward, request)).url)

    async def container_stats(self) -> list[api_pb2.ContainerStats]:
        return list((await self._call(self._runtime.ListContainerStats, api_pb2.ListContainerStatsRequest())).stats)

    async def sandbox_stats(self) -> list[api_pb2.PodSandboxStats]:
        """Return the network statistics of each pod, or an empty list if the runtime has none."""
        try:
            return list(
                (await self._call(self._runtime.ListPodSandboxStats, api_pb2.ListPodSandboxStatsRequest())).stats
            )
        except CriError as error:
            if error.code == "Unimplemented":
                return []
        # containerd 1.6 fails the whole list when one sandbox has stopped.
        found = []
        for sandbox in await self.list_sandboxes():
            if sandbox.state == api_pb2.SANDBOX_READY:
                with contextlib.suppress(CriError):
                    request = api_pb2.PodSandboxStatsRequest(pod_sandbox_id=sandbox.id)
                    found.append((await self._call(self._runtime.PodSandboxStats, request)).stats)
        return found

    async def images(self) -> list[api_pb2.Image]:
        return list((await self._call(self._images.ListImages, api_pb2.ListImagesRequest())).images)

    async def image(self, reference: str) -> api_pb2.Image | None:
        request = api_pb2.ImageStatusRequest(image=api_pb2.ImageSpec(image=reference), verbose=True)
        answer = await self._call(self._images.ImageStatus, request)
        if not answer.HasField("image") or not answer.image.id:
            return None
        image: api_pb2.Image = answer.image
        # containerd shows an image's labels only among its verbose details.
        if stand_in := _detail(answer.info.get("info", ""), "imageSpec", "config", "Labels", services.STAND_IN):
            image.spec.annotations[services.STAND_IN] = str(stand_in)
        return image

    async def pull(
        self, reference: str, auth: api_pb2.AuthConfig | None, sandbox: api_pb2.PodSandboxConfig | None
    ) -> str:
        spec = api_pb2.ImageSpec(image=reference, user_specified_image=reference)
        request = api_pb2.PullImageRequest(image=spec, auth=auth, sandbox_config=sandbox)
        return str((await self._call(self._images.PullImage, request, PULL_TIMEOUT_S)).image_ref)

    async def image_usage(self) -> api_pb2.FilesystemUsage:
        answer = await self._call(self._images.ImageFsInfo, api_pb2.ImageFsInfoRequest())
        return next(iter(answer.image_filesystems), api_pb2.FilesystemUsage())

    async def remove_image(self, reference: str) -> None:
        await self._call(self._images.RemoveImage, api_pb2.RemoveImageRequest(image=api_pb2.ImageSpec(image=reference)))


def _sandbox(status: api_pb2.PodSandboxStatus) -> Sandbox:
    network = status.network
    additional = [extra.ip for extra in network.additional_ips]
    ips = tuple(ip for ip in (network.ip, *additional) if ip)
    on_node = status.linux.namespaces.options.network == api_pb2.NODE
    return Sandbox(
        status.id, status.metadata.attempt, status.state == api_pb2.SANDBOX_READY, status.created_at / 1e9, ips, on_node
    )


def _container(status: api_pb2.ContainerStatus, sandbox_id: str) -> Container:
    annotations = dict(status.annotations)
    state = _STATES[min(status.state, 3)]
    message = status.message
    if state is ContainerState.EXITED:
        # The runtime's message comes before the container's own termination message.
        message = ": ".join(filter(None, (message, termination_message(status, annotations))))
    user = status.user.linux if status.HasField("user") and status.user.HasField("linux") else None
    return Container(
        id=status.id,
        name=status.metadata.name,
        state=state,
        sandbox_id=sandbox_id,
        created_at=status.created_at / 1e9,
        started_at=status.started_at / 1e9,
        finished_at=status.finished_at / 1e9,
        exit_code=status.exit_code,
        image=status.image.image or status.image.user_specified_image,
        image_id=status.image_ref,
        reason=status.reason,
        stop_signal=_signal_name(status.stop_signal),
        message=message,
        restart_count=int(annotations.get("io.kubernetes.container.restartCount") or 0),
        spec_hash=annotations.get("io.kubernetes.container.hash", ""),
        log_path=status.log_path,
        annotations=annotations,
        uid=user.uid if user else None,
        gid=user.gid if user else None,
        groups=tuple(user.supplemental_groups) if user else (),
    )


def _signal_name(number: int) -> str:
    """Return a name such as `SIGTERM` or `SIGRTMIN+3`, or an empty string if the runtime names no signal."""
    name = api_pb2.Signal.Name(number).removeprefix("SIGNAL_")
    return "" if name == "RUNTIME_DEFAULT" else name.replace("PLUS", "+").replace("MINUS", "-")


TERMINATION_MESSAGE_BYTES_MAX = 4096
FALLBACK_BYTES_MAX = 2048
FALLBACK_LINES_MAX = 80


def termination_message(status: api_pb2.ContainerStatus, annotations: dict[str, str]) -> str:
    """Return the text at terminationMessagePath, or with FallbackToLogsOnError the end of the log."""
    path = annotations.get("io.kubernetes.container.terminationMessagePath")
    text = ""
    if path:
        for mount in status.mounts:
            if mount.container_path.lstrip("/") == path.lstrip("/"):
                try:
                    with open(mount.host_path, "rb") as file:
                        file.seek(max(0, file.seek(0, 2) - TERMINATION_MESSAGE_BYTES_MAX))
                        text = file.read(TERMINATION_MESSAGE_BYTES_MAX).decode(errors="replace")
                except OSError as error:
                    text = f"Error on reading termination log {mount.host_path}: {error.strerror}"
    fallback = annotations.get("io.kubernetes.container.terminationMessagePolicy") == "FallbackToLogsOnError"
    if not text and fallback and status.exit_code != 0 and status.log_path:
        from kubette.kubelet.cri import cri_logs

        try:
            with open(status.log_path, "rb") as file:
                file.seek(max(0, file.seek(0, 2) - 4 * FALLBACK_BYTES_MAX))
                raw = file.read().split(b"\n")[-FALLBACK_LINES_MAX:]
        except OSError:
            return ""
        lines = [line.text for line in map(cri_logs.parse, raw) if line is not None]
        text = b"".join(lines)[-FALLBACK_BYTES_MAX:].decode(errors="replace")
    return text
