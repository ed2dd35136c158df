"""The listening sockets on the host that `host_bindings` asks for, each with its forwarder."""

import asyncio
import concurrent.futures
import errno
import socket
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass

from kubette.component_base import logs
from kubette.machines.gateway import forwarding, host_bindings
from kubette.machines.gateway.host_bindings import ANY_ADDRESS, Binding, Destination
from kubette.machines.host import port_holder
from kubette.machines.statuses import PortStatus
from kubette.stdx import ip_family, tasks
from kubette.stdx.ip_family import IPV6

log = logs.logger(__name__)

LISTEN_BACKLOG = 1024

Candidates = Callable[[Destination], Sequence[forwarding.Candidate]]


@dataclass(slots=True)
class Listener:
    """The state of one binding. With an `error` and a forwarder, a substitute port serves it."""

    binding: Binding
    destination: Destination
    forwarder: forwarding.TcpForwarder | forwarding.UdpForwarder | None = None
    open_port: int = 0
    error: str = ""

    def to_json(self) -> PortStatus:
        return {
            "purpose": self.destination.purpose,
            "service": self.destination.service,
            "machines": self.destination.machines,
            "targetPort": self.destination.port,
            "address": self.binding.address,
            "port": self.binding.port,
            "protocol": self.binding.protocol,
            "openPort": self.open_port,
            "error": self.error,
        }


class HostListeners:
    """Opens and closes sockets through `host_side`, the thread that stayed in the host's network."""

    def __init__(self, scope: tasks.Scope, host_side: concurrent.futures.Executor, candidates: Candidates) -> None:
        self._scope = scope
        self._host_side = host_side
        self._candidates = candidates
        self._listeners: dict[Binding, Listener] = {}

    def all(self) -> list[Listener]:
        return [self._listeners[binding] for binding in sorted(self._listeners)]

    def cut(self, machine: str) -> None:
        """End the UDP sessions with a machine, so that they move. A TCP connection cannot move, and may yet go on."""
        for listener in self._listeners.values():
            if isinstance(listener.forwarder, forwarding.UdpForwarder):
                listener.forwarder.cut(machine)

    async def close(self) -> None:
        for listener in self.all():
            await _close(listener)

    async def synchronize(self, wanted: dict[Binding, Destination]) -> None:
        """Open what is wanted and close the rest. A port that could not be opened is tried again."""
        for binding in sorted(self._listeners.keys() - wanted.keys()):
            await _close(self._listeners.pop(binding))
            log.info("Closed host port", address=binding.address, port=binding.port, protocol=binding.protocol)
        # In this order ANY_ADDRESS comes first, as `_bind` needs it.
        for binding in sorted(wanted):
            listener = self._listeners.get(binding) or Listener(binding, wanted[binding])
            listener.destination = wanted[binding]
            if listener.forwarder is None or listener.error:
                await self._open(listener, wanted)
            self._listeners[binding] = listener

    async def _open(self, listener: Listener, wanted: Collection[Binding]) -> None:
        is_inherited = listener.destination.is_inherited
        if is_inherited:
            listener.error = "it belongs to the cluster from which this one was forked"
        elif await self._maybe_open_own_port(listener):
            return
        # A node port has no substitute: its number is all that a client knows of it.
        if listener.forwarder is not None or listener.destination.purpose == host_bindings.NODE_PORT:
            return
        for port in host_bindings.substitutes(listener.binding, wanted, is_inherited):
            try:
                await self._listen(listener, port)
            except OSError:
                continue
            return

    async def _maybe_open_own_port(self, listener: Listener) -> bool:
        binding = listener.binding
        try:
            await self._listen(listener, binding.port)
        except OSError as error:
            await self._note_failure(listener, error)
            return False
        listener.error = ""
        log.info("Opened host port", address=binding.address, port=binding.port, protocol=binding.protocol)
        return True

    async def _listen(self, listener: Listener, port: int) -> None:
        binding = Binding(listener.binding.address, port, listener.binding.protocol)
        bind = _bind_own_address if listener.destination.purpose == host_bindings.LOAD_BALANCER_PORT else _bind
        sock = await asyncio.get_running_loop().run_in_executor(self._host_side, bind, binding)
        await _close(listener)  # its substitute
        listener.open_port = sock.getsockname()[1]
        kind = forwarding.TcpForwarder if binding.protocol == "TCP" else forwarding.UdpForwarder
        listener.forwarder = kind(
            self._scope,
            lambda: self._candidates(listener.destination),
            admits=lambda client: listener.destination.admits(client),
        )
        await listener.forwarder.start(sock)

    async def _note_failure(self, listener: Listener, error: OSError) -> None:
        binding = listener.binding
        reason = await asyncio.get_running_loop().run_in_executor(
            self._host_side, port_holder.refusal, error, binding.address, binding.port, binding.protocol
        )
        if reason != listener.error:
            log.warning(
                "Failed to open host port, trying again until it is free",
                err=reason,
                address=binding.address,
                port=binding.port,
                protocol=binding.protocol,
            )
        listener.error = reason


async def _close(listener: Listener) -> None:
    if listener.forwarder is not None:
        await listener.forwarder.close()


def _bind_own_address(binding: Binding) -> socket.socket:
    """Listen on a Service's own address, even if a cluster has that port open on every address.

    That may be this cluster, or the original of this fork, which would otherwise get the Service's connections.
    """
    try:
        return _bind(binding)
    except OSError as error:
        if error.errno != errno.EADDRINUSE:
            raise
    return _bind(binding, is_shared=True)


def _bind(binding: Binding, is_shared: bool = False) -> socket.socket:
    """Open a listening socket. This must run in the thread that stayed in the host's network."""
    family = ip_family.of(binding.address).number
    is_tcp = binding.protocol == "TCP"
    sock = socket.socket(family, socket.SOCK_STREAM if is_tcp else socket.SOCK_DGRAM)
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, is_tcp)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, is_shared)
        if family == IPV6.number:  # The same port may be mapped for IPv4 too.
            sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, True)
        sock.bind((binding.address, binding.port))
        if is_tcp:
            sock.listen(LISTEN_BACKLOG)
        if binding.address == ANY_ADDRESS:
            # This lets the addresses of LoadBalancer Services use the same port. It is set after the bind, which must
            # still fail when another cluster has the port.
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, True)
        sock.setblocking(False)
    except OSError:
        sock.close()
        raise
    return sock
