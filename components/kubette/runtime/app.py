"""Builds the runtime, and serves CRI on its socket and streaming on 127.0.0.1 until it is cancelled."""

import asyncio
import contextlib
import errno
import os
import shutil
import socket
import sys
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING, Any

from google.protobuf.message import Message

from kubette.component_base import logs
from kubette.component_base.installation import programs
from kubette.component_base.node import init_client, notify
from kubette.component_base.run import StartupError
from kubette.cri import services
from kubette.oci import store_protocol
from kubette.runtime import config as settings_module
from kubette.runtime import image_service, runtime_service
from kubette.runtime.errors import CriError
from kubette.runtime.image import host_store, image_catalogue, image_commands, images
from kubette.runtime.network import pod_network, port_dialer
from kubette.runtime.pods import containers, events, executions, sandboxes
from kubette.runtime.pods import units as init_units
from kubette.runtime.streams import sessions, streaming
from kubette.stdx import clock, control_groups, system_errors, tasks

if TYPE_CHECKING:
    from grpc.aio import ServicerContext

log = logs.logger(__name__)

STOP_GRACE_S = 1.0


class _Backend(streaming.Backend):
    """Gives the streaming server access to containers and sandboxes."""

    def __init__(
        self,
        pods: sandboxes.Sandboxes,
        kept: containers.Containers,
        init: init_units.Units,
        executor: executions.Executor,
    ) -> None:
        self._executor = executor
        self._sandboxes = pods
        self._containers = kept
        self._init = init

    @contextlib.asynccontextmanager
    async def session(self, ticket: streaming.ExecTicket | streaming.AttachTicket) -> AsyncIterator[sessions.Session]:
        container = self._containers.store.require(ticket.container_id, "failed to find container")
        if isinstance(ticket, streaming.ExecTicket):
            async with self._executor.executing(
                container.status.pid, self._containers.spec_path(container), ticket.command
            ) as execution:
                yield execution
            return
        try:
            async with self._init.attach(container.unit) as attachment:
                # A terminal stays open for the next client, whatever stdinOnce says.
                is_input_once = container.config.stdin_once and not ticket.command.tty
                # Input for a container without stdin is dropped, and its end must not end the session.
                is_input_once = is_input_once or not container.config.stdin
                session = sessions.Attached(attachment, lambda: self._containers.wait_exit(container), is_input_once)
                try:
                    yield session
                finally:
                    if ticket.command.stdin and container.config.stdin:
                        await session.close_input()
        except (init_client.InitError, init_client.InitUnavailable) as error:
            raise CriError("UNKNOWN", f"failed to attach to container: {error}") from error

    async def dial(self, sandbox_id: str, port: int) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        sandbox = self._sandboxes.store.require(sandbox_id, "failed to find sandbox")
        if not sandbox.status.ready:
            raise CriError("UNKNOWN", "sandbox container is not running")
        return await port_dialer.dial(sandbox.status.network_namespace, port)


def _handler(grpc: ModuleType, method: services.Method, implementation: Callable[[Message], Any]) -> object:
    """Return a gRPC handler that turns CriError into its status and logs the call's failure once."""
    from kubette.cri import grpc_server

    async def fail(context: "ServicerContext", error: CriError) -> None:
        log.error(f"{method.name} failed", err=error)
        await context.abort(grpc.StatusCode[error.code], error.message)

    async def unary(request: Message, context: "ServicerContext") -> object:
        try:
            return await implementation(request)
        except CriError as error:
            await fail(context, error)
        except TimeoutError as error:
            await fail(context, CriError("DEADLINE_EXCEEDED", str(error) or "context deadline exceeded"))
        except (OSError, init_client.InitError) as error:
            await fail(context, CriError("UNKNOWN", str(error)))
        return None

    async def stream(request: Message, context: "ServicerContext") -> None:
        await grpc_server.send_all(implementation(request), context)

    options = {
        "request_deserializer": method.request.FromString,
        "response_serializer": method.response.SerializeToString,
    }
    if method.server_streaming:
        return grpc.unary_stream_rpc_method_handler(stream, **options)
    return grpc.unary_unary_rpc_method_handler(unary, **options)


def _disabled(grpc: ModuleType, service: str) -> object:
    """Return a handler that responds as Go's gRPC does for a service that nobody has registered."""

    async def refuse(request: bytes, context: "ServicerContext") -> None:
        await context.abort(grpc.StatusCode.UNIMPLEMENTED, f"unknown service {service}")

    return grpc.unary_unary_rpc_method_handler(refuse)


def _serving_cri(
    settings: settings_module.Settings, implementations: dict[str, object]
) -> contextlib.AbstractAsyncContextManager[None]:
    # Children of this process execute at once; gRPC's fork handlers would only slow them and log.
    os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "false")
    import grpc

    from kubette.cri import grpc_server

    sizes = [
        ("grpc.max_receive_message_length", settings.request_bytes_max or -1),
        ("grpc.max_send_message_length", settings.response_bytes_max or -1),
    ]
    served = []
    for service, implementation in implementations.items():
        handlers = {m.name: _handler(grpc, m, getattr(implementation, m.name)) for m in services.methods(service)}
        if not settings.serves_cri:
            handlers = dict.fromkeys(handlers, _disabled(grpc, service))
        served.append(grpc.method_handlers_generic_handler(service, handlers))
    return grpc_server.serving(settings.address, served, sizes, STOP_GRACE_S)


def _bind_socket(address: str) -> None:
    """Make room for the socket, unless another runtime listens there. Raises StartupError."""
    path = Path(address)
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        with socket.socket(socket.AF_UNIX) as probe:
            if path.exists() and probe.connect_ex(address) == 0:
                raise OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE))
        path.unlink(missing_ok=True)
    except OSError as error:
        cause = f"listen unix {address}: bind: {system_errors.cause(error)}"
        raise StartupError(f"failed to get listener for main endpoint: {cause}") from error


def _set_access(settings: settings_module.Settings) -> None:
    os.chmod(settings.address, 0o660)
    try:
        if any(settings.socket_owner):
            os.chown(settings.address, *settings.socket_owner)
    except (OSError, OverflowError) as error:
        raise StartupError(f"failed to get listener for main endpoint: chown {settings.address}: {error}") from error


def _set_oom_score(score: int) -> None:
    try:
        Path("/proc/self/oom_score_adj").write_text(str(score))
    except OSError as error:
        log.warning("Failed to change the OOM score", score=score, err=error)


async def serve(settings: settings_module.Settings) -> None:
    """Run until cancelled. The socket appears only when all services are ready."""
    now = clock.SYSTEM_CLOCK
    for directory in (settings.cri_root, settings.cri_state):
        try:
            directory.mkdir(parents=True, exist_ok=True)
        except OSError as error:
            raise StartupError(f"mkdir {directory}: {system_errors.cause(error)}") from error
    _bind_socket(settings.address)
    if settings.oom_score:
        _set_oom_score(settings.oom_score)
    network = pod_network.PodNetwork(
        settings.cni_configuration, settings.cni_state, settings.network_namespaces, settings.has_default_cni
    )
    catalogue = image_catalogue.entries(image_commands.Host(shutil.which, sys.executable))
    host = host_store.HostStore(registries=settings.registries)
    store = images.Images(settings.root / store_protocol.CATALOGUE_IMAGES, catalogue, host)
    broadcast = events.Broadcast()
    init = init_units.Units(
        settings.init_socket, lambda unit: service.unit_changed(unit), lambda units: service.units_listed(units)
    )
    pods = sandboxes.Sandboxes(settings, network, init, now, store)
    groups = control_groups.Tree.of_machine()
    kept = containers.Containers(settings, pods, store, init, now, programs.PROGRAMS, groups)
    executor = executions.Executor()
    server = streaming.Server(_Backend(pods, kept, init, executor), now)
    service = runtime_service.RuntimeService(
        pods,
        kept,
        network,
        broadcast,
        server,
        executor,
        now,
        init.connected.is_set,
        sorted(groups.controllers - {"io"}),
    )
    serving_cri = _serving_cri(
        settings,
        {services.RUNTIME_SERVICE: service, services.IMAGE_SERVICE: image_service.ImageService(store, settings, now)},
    )
    async with tasks.Scope() as scope, server.serving(settings.streaming_port):
        scope.start(init.listen(), name="init")
        # Catch up with what happened while the runtime was down, before serving any call.
        await init.connected.wait()
        try:
            async with serving_cri:
                _set_access(settings)
                log.info("containerd successfully booted", address=settings.address, streaming=server.port)
                notify.ready()
                await scope.wait()
        finally:
            executor.close()
            Path(settings.address).unlink(missing_ok=True)
