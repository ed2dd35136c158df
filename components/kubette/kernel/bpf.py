"""Attaches BPF programs to sockets and cgroups. The kernel takes a program only by its address."""

import ctypes
import os
import socket
import struct
from collections.abc import Sequence

from kubette.kernel import libc

_SO_ATTACH_FILTER = 26
_ETH_P_ALL = 3
# From linux/bpf.h.
_PROG_LOAD = 5
_PROG_ATTACH = 8
_PROG_TYPE_CGROUP_DEVICE = 15
_ATTACH_CGROUP_DEVICE = 6
_ALLOW_MULTI = 2


def filter_packets(sock: socket.socket, program: Sequence[tuple[int, int, int, int]]) -> None:
    """Let a socket receive only the packets that a classic BPF program accepts."""
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *line) for line in program))
    sock.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("HP", len(program), ctypes.addressof(code)))


def bind_to_all_devices(sock: socket.socket) -> None:
    """Show a packet socket's filter the frames of every device. Python binds only to a named one."""
    address = struct.pack("H", socket.AF_PACKET) + _ETH_P_ALL.to_bytes(2) + bytes(16)
    libc.call("bind", sock.fileno(), address, len(address))


def filter_devices(cgroup_fd: int, instructions: Sequence[bytes]) -> None:
    """Let an eBPF program decide which devices the processes of a cgroup may use."""
    code = ctypes.create_string_buffer(b"".join(instructions))
    licence = ctypes.create_string_buffer(b"")
    addresses = (ctypes.addressof(code), ctypes.addressof(licence))
    loading = struct.pack("IIQQ", _PROG_TYPE_CGROUP_DEVICE, len(instructions), *addresses)
    program = libc.syscall("bpf", _PROG_LOAD, loading, len(loading))
    try:
        attaching = struct.pack("IIII", cgroup_fd, program, _ATTACH_CGROUP_DEVICE, _ALLOW_MULTI)
        libc.syscall("bpf", _PROG_ATTACH, attaching, len(attaching))
    finally:
        os.close(program)
