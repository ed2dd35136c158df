"""Which devices a container may open, under both versions of cgroups."""

import struct

from kubette.kernel import bpf
from kubette.runtime.launch import device_access

DISK = device_access.Granted("/dev/sda1", "/dev/disk", "b", 8, 1, "r")


def is_allowed(program, request):
    """Interpret a device filter (RFC 9669) for a request such as `c 1 3 rw`."""
    kind, major, minor, letters = request.split()
    access = sum(1 << "mrw".index(letter) for letter in letters)
    context = {0: access << 16 | " bc".index(kind), 4: int(major), 8: int(minor)}
    registers = {1: context}
    position = 0
    while True:
        operation, pair, offset, value = struct.unpack("BBhi", program[position])
        source, target = divmod(pair, 16)
        position += 1
        match operation:
            case 0x61:
                registers[target] = registers[source][offset]
            case 0x57:
                registers[target] &= value
            case 0x77:
                registers[target] >>= value
            case 0xB7:
                registers[target] = value
            case 0x55:
                position += offset if registers[target] != value else 0
            case 0x95:
                return registers[0] == 1


def test_the_filter_of_version_2_allows_harmless_devices_granted_access_and_mknod(tmp_path, monkeypatch):
    program = []
    monkeypatch.setattr(bpf, "filter_devices", lambda _, instructions: program.extend(instructions))
    (tmp_path / "cgroup.controllers").touch()
    assert device_access.maybe_restrict([tmp_path], [DISK])
    allowed = ["c 1 3 rw", "c 136 77 rw", "b 8 1 r", "b 9 9 m"]
    denied = ["b 1 3 r", "c 1 1 r", "b 8 1 w", "b 8 1 rw", "b 8 2 r", "c 8 1 r"]
    assert [request for request in allowed + denied if is_allowed(program, request)] == allowed


def test_the_rules_of_version_1_hold_only_if_they_can_be_written(tmp_path):
    assert not device_access.maybe_restrict([tmp_path])
    (tmp_path / "devices.deny").touch()
    (tmp_path / "devices.allow").mkdir()
    assert not device_access.maybe_restrict([tmp_path])
    (tmp_path / "devices.allow").rmdir()
    assert device_access.maybe_restrict([tmp_path], [DISK])
    assert (tmp_path / "devices.deny").read_text() == "a"
    assert (tmp_path / "devices.allow").read_text() == "b 8:1 r"
