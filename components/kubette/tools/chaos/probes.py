"""Verifies a network fault by sending test packets from one end to the other."""

import contextlib
import errno
import itertools
import random
import select
import socket
import statistics
import struct
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from kubette.machines.isolation.network import BRIDGE
from kubette.stdx import conntrack, ip_family
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools import netns
from kubette.tools.chaos import names, wire

BURST = 20
SILENCE_S = 0.1  # The switch's links deliver a packet before the send call returns.
_PORTS = range(20000, wire.FIRST_SPARED_PORT)
_BINDS_MAX = 20
_ADMITTED_S = 30
_EXPERIMENTAL = 0x88B5  # IEEE 802 reserves this EtherType for local use.
_FRAME_HEADER = bytes.fromhex("ffffffffffff 026b0d000001") + _EXPERIMENTAL.to_bytes(2)
_FRAME_BYTES = 46
_STAMP = struct.Struct("!Id")


@dataclass(frozen=True, slots=True)
class End:
    """A machine, a pod or the gateway, with its network namespace and its address there.

    A pod also has its `machine` with that machine's network namespace, and the `pid` of one of its processes.
    """

    name: str
    network: str
    address: str
    machine: str = ""
    pid: int = 0
    machine_network: str = ""

    @property
    def device(self) -> str:
        return BRIDGE if self.name == names.GATEWAY else "eth0"

    def open(self, kind: socket.SocketKind) -> socket.socket:
        made = netns.inside(self.network, lambda: socket.socket(ip_family.of(self.address).number, kind))
        # A wire spares a machine's high ports, so the kernel's choice of a port will not do.
        for port in random.sample(_PORTS, _BINDS_MAX):
            try:
                made.bind((self.address, port))
                return made
            except OSError as error:
                if error.errno != errno.EADDRINUSE:
                    made.close()
                    raise
        made.close()
        raise OSError(errno.EADDRINUSE, f"cannot find a free port on {self.name}")


def _admit(sender: End, receiver: End, client: socket.socket, server: socket.socket) -> None:
    """Let a probe pass the pods' network policies, which usually allow only an application's own ports.

    Policies accept what is established. Where the kernel does not take the entry, the probe goes without it.
    """
    protocol = socket.IPPROTO_TCP if client.type == socket.SOCK_STREAM else socket.IPPROTO_UDP
    addresses = (client.getsockname()[:2], server.getsockname()[:2])
    for network in {sender.machine_network, receiver.machine_network} - {""}:
        with contextlib.suppress(OSError):
            netns.inside(network, lambda: conntrack.add_established(protocol, *addresses, _ADMITTED_S))


class Datagrams:
    """Sends numbered datagrams one way. Each contains its number and time twice, so that a flipped bit is detected."""

    def __init__(self, sender: End, receiver: End, stack: contextlib.ExitStack) -> None:
        self.way = f"{sender.name} to {receiver.name}"
        self._out = stack.enter_context(sender.open(socket.SOCK_DGRAM))
        self._in = stack.enter_context(receiver.open(socket.SOCK_DGRAM))
        self._in.setblocking(False)
        _admit(sender, receiver, self._out, self._in)
        self.sent = self.corrupted = 0
        self.arrived: list[int] = []
        self.delays_s: list[float] = []

    def fileno(self) -> int:
        return self._in.fileno()

    def send(self, count: int) -> None:
        for _ in range(count):
            self.sent += 1
            with contextlib.suppress(OSError):  # the machine's own rules may forbid it
                self._out.sendto(2 * _STAMP.pack(self.sent, SYSTEM_CLOCK.monotonic()), self._in.getsockname())

    def receive(self) -> None:
        with contextlib.suppress(BlockingIOError):
            while data := self._in.recv(2 * _STAMP.size):
                if data[: _STAMP.size] != data[_STAMP.size :]:
                    self.corrupted += 1
                    continue
                number, sent_at = _STAMP.unpack_from(data)
                self.arrived.append(number)
                self.delays_s.append(SYSTEM_CLOCK.monotonic() - sent_at)

    def seen(self) -> dict[str, int]:
        """Return how many probes showed each effect but delay."""
        once = list(dict.fromkeys(self.arrived))
        return {
            "loss": max(0, self.sent - len(once) - self.corrupted),
            "reorder": sum(before > after for before, after in itertools.pairwise(once)),
            "duplicate": len(self.arrived) - len(once),
            "corrupt": self.corrupted,
        }

    @property
    def median_delay_s(self) -> float:
        return statistics.median(self.delays_s) if self.delays_s else 0.0


def listen(probes: Sequence[Datagrams], for_s: float, until: Callable[[], bool] = lambda: False) -> None:
    deadline = SYSTEM_CLOCK.monotonic() + for_s
    poller = select.poll()
    for probe in probes:
        poller.register(probe, select.POLLIN)
    while not until() and poller.poll(1000 * max(0.0, deadline - SYSTEM_CLOCK.monotonic())):
        for probe in probes:
            probe.receive()


def open_ways(ways: Sequence[tuple[End, End]], patience_s: float) -> list[str]:
    """Return the ways on which a probe arrives."""
    with contextlib.ExitStack() as stack:
        probes = [Datagrams(sender, receiver, stack) for sender, receiver in ways]
        for probe in probes:
            probe.send(BURST)
        listen(probes, patience_s, lambda: all(probe.arrived for probe in probes))
        return [probe.way for probe in probes if probe.arrived]


def ways_open_to_frames(ways: Sequence[tuple[End, End]]) -> list[str]:
    """Return the ways between machines on which a broadcast arrives that has none of its sender's addresses."""
    ends = set(itertools.chain.from_iterable(ways))
    sent = {end: _FRAME_HEADER + random.randbytes(_FRAME_BYTES) for end in ends}
    heard: set[tuple[bytes, End]] = set()
    with contextlib.ExitStack() as stack:
        sockets = {end: stack.enter_context(netns.inside(end.network, _frame_socket)) for end in ends}
        for end, each in sockets.items():
            with contextlib.suppress(OSError):  # Its link may be down.
                each.sendto(sent[end], (end.device, _EXPERIMENTAL))
        for end, each in sockets.items():
            with contextlib.suppress(BlockingIOError):
                while True:
                    data, (device, *_) = each.recvfrom(len(sent[end]))
                    if device == end.device:
                        heard.add((data, end))
    return [f"{sender.name} to {receiver.name}" for sender, receiver in ways if (sent[sender], receiver) in heard]


def _frame_socket() -> socket.socket:
    return socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.htons(_EXPERIMENTAL))


@contextlib.contextmanager
def connection(sender: End, receiver: End, timeout_s: float) -> Iterator[Callable[[], bool]]:
    """Open a TCP connection, and yield a function that sends a little data and returns whether it was reset."""
    with receiver.open(socket.SOCK_STREAM) as listener, sender.open(socket.SOCK_STREAM) as client:
        listener.listen()
        _admit(sender, receiver, client, listener)
        client.settimeout(timeout_s)
        client.connect(listener.getsockname())
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        client.setblocking(False)

        def is_reset() -> bool:
            try:
                for _ in range(BURST):
                    client.send(b"?", socket.MSG_EOR | socket.MSG_NOSIGNAL)  # one packet for each send
            except BlockingIOError:
                return False
            except ConnectionError:
                return True
            return False

        yield is_reset
