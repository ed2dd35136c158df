"""BusyBox's ping, for a machine that has none."""

import contextlib
import getopt
import os
import signal
import socket
import struct
import time
from collections.abc import Sequence

from kubette.runtime.stand_ins import applet
from kubette.runtime.stand_ins.applet import AppletError
from kubette.stdx import ip_family

USAGE = "Usage: ping [-46q] [-c CNT] [-s SIZE] [-i SECS] [-W SEC] [-w SEC] HOST"
_HEADER = struct.Struct("!BBHHH")  # type, code, checksum, identifier and sequence number (RFC 792)
_IP_RECVTTL = 12  # Python has no name for it before 3.14.


def checksum(packet: bytes) -> int:
    """Return the Internet checksum (RFC 1071)."""
    # The sum in ones' complement of 16-bit words is the remainder of the whole number.
    return -int.from_bytes(packet + b"\0" * (len(packet) % 2)) % 0xFFFF


class _Echoes:
    """Sends echo requests to one address, and times their replies."""

    def __init__(self, address: str, size: int, is_quiet: bool) -> None:
        self._address = address
        self._size = size
        self._is_quiet = is_quiet
        self._is_ipv6 = ":" in address
        self._identifier = os.getpid() & 0xFFFF
        self._waiting: dict[int, float] = {}
        self._socket = self._open()
        self.sent = 0
        self.round_trips_ms: list[float] = []

    def _open(self) -> socket.socket:
        protocol = socket.IPPROTO_ICMPV6 if self._is_ipv6 else socket.IPPROTO_ICMP
        hops = (socket.IPPROTO_IPV6, socket.IPV6_RECVHOPLIMIT) if self._is_ipv6 else (socket.IPPROTO_IP, _IP_RECVTTL)
        # A raw socket needs CAP_NET_RAW, and the other kind needs net.ipv4.ping_group_range.
        for kind in (socket.SOCK_RAW, socket.SOCK_DGRAM):
            with contextlib.suppress(PermissionError):
                opened = socket.socket(ip_family.of(self._address).number, kind, protocol)
                opened.setsockopt(*hops, 1)
                return opened
        raise AppletError("permission denied (are you root?)")

    def close(self) -> None:
        self._socket.close()

    def send(self) -> None:
        kind = 128 if self._is_ipv6 else 8
        sequence = self.sent & 0xFFFF
        unsummed = _HEADER.pack(kind, 0, 0, self._identifier, sequence)
        packet = _HEADER.pack(kind, 0, checksum(unsummed), self._identifier, sequence) + bytes(self._size)
        self._waiting[sequence] = time.monotonic()
        try:
            self._socket.sendto(packet, (self._address, 0))
        except OSError as error:
            raise AppletError(f"sendto: {error.strerror}") from None
        self.sent += 1

    def receive(self, until: float, replies_wanted: int) -> None:
        while (left_s := until - time.monotonic()) > 0 and not 0 < replies_wanted <= len(self.round_trips_ms):
            self._socket.settimeout(left_s)
            with contextlib.suppress(TimeoutError):
                packet, extras, _, sender = self._socket.recvmsg(1 << 16, socket.CMSG_SPACE(4))
                self._take(packet, sender[0], struct.unpack("i", extras[0][2])[0] if extras else 0)

    def _take(self, packet: bytes, sender: str, hops: int) -> None:
        is_raw = self._socket.type == socket.SOCK_RAW
        if is_raw and not self._is_ipv6:
            packet = packet[(packet[0] & 0xF) * 4 :]
        if len(packet) < _HEADER.size:
            return
        kind, _, _, identifier, sequence = _HEADER.unpack_from(packet)
        # A raw socket sees the replies to other processes too.
        if kind != (129 if self._is_ipv6 else 0) or (is_raw and identifier != self._identifier):
            return
        if sequence not in self._waiting:
            return
        took_ms = (time.monotonic() - self._waiting.pop(sequence)) * 1000
        self.round_trips_ms.append(took_ms)
        if not self._is_quiet:
            print(f"{len(packet)} bytes from {sender}: seq={sequence} ttl={hops} time={took_ms:.3f} ms", flush=True)


def statistics(host: str, sent: int, round_trips_ms: Sequence[float]) -> str:
    received = len(round_trips_ms)
    lost = (sent - received) * 100 // max(sent, 1)
    text = f"\n--- {host} ping statistics ---\n"
    text += f"{sent} packets transmitted, {received} packets received, {lost}% packet loss"
    if round_trips_ms:
        mean = sum(round_trips_ms) / received
        text += f"\nround-trip min/avg/max = {min(round_trips_ms):.3f}/{mean:.3f}/{max(round_trips_ms):.3f} ms"
    return text


def _ping(words: Sequence[str]) -> int:
    options, names = getopt.gnu_getopt(list(words), "46qc:s:i:W:w:")
    given = dict(options)
    if len(names) != 1:
        raise getopt.GetoptError("")
    count = int(given.get("-c", 0))
    size = int(given.get("-s", 56))
    interval_s = float(given.get("-i", 1))
    last_wait_s = float(given.get("-W", 10))
    deadline = time.monotonic() + float(given.get("-w", "inf"))
    families = {"-4": socket.AF_INET, "-6": socket.AF_INET6}
    family = next((number for name, number in families.items() if name in given), socket.AF_UNSPEC)
    address = applet.address_of(names[0], family)
    print(f"PING {names[0]} ({address}): {size} data bytes", flush=True)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    with contextlib.closing(_Echoes(address, size, "-q" in given)) as echoes, contextlib.suppress(KeyboardInterrupt):
        while time.monotonic() < deadline and not 0 < count <= echoes.sent:
            echoes.send()
            wait_s = last_wait_s if echoes.sent == count else interval_s
            echoes.receive(min(deadline, time.monotonic() + wait_s), count)
    print(statistics(names[0], echoes.sent, echoes.round_trips_ms))
    return 0 if echoes.round_trips_ms else 1


ping = applet.main("ping", USAGE, _ping)
ping6 = applet.main("ping6", USAGE, lambda words: _ping(["-6", *words]))
