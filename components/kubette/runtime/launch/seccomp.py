"""The seccomp profile `RuntimeDefault`: it allows and refuses the same system calls as containerd's.

containerd lists what is allowed. Here the shorter list of what is restricted is kept (`restricted_calls.txt`),
and every call that is newer than that list fails with ENOSYS, as it does under runc.
"""

import errno
import functools
import os
import struct
from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING, NamedTuple

from kubette.kernel import syscalls
from kubette.stdx import id_maps

if TYPE_CHECKING:
    from kubette.runtime.launch import specs

_NEWEST_CALL = 466  # removexattrat, of Linux 6.13
_ORDINARY_CALLS_END = 0xFFFF  # The calls of x32 and ARM's private ones are numbered above this.
_SKIPPED_CALL = 0xFFFFFFFF  # what a tracer puts in the place of a call that it cancels
_NAMESPACE_FLAGS = 0x7E020000  # CLONE_NEWNS, NEWCGROUP, NEWUTS, NEWIPC, NEWUSER, NEWPID and NEWNET
_PERSONALITIES = (0, 0x8, 0x20000, 0x20008, 0xFFFFFFFF)  # PER_LINUX and PER_LINUX32, each with UNAME26, and the query
_FORBIDDEN_FAMILIES = (38, 40)  # AF_ALG and AF_VSOCK

_LOAD = 0x20
_JUMP = 0x05
_JUMP_IF_EQUAL = 0x15
_JUMP_IF_GREATER = 0x25
_JUMP_IF_ANY_BIT = 0x45
_RETURN = 0x06


class _Step(NamedTuple):
    """One instruction of classic BPF. A jump skips `if_true` or `if_false` instructions."""

    code: int
    value: int
    if_true: int = 0
    if_false: int = 0


class _Abi(NamedTuple):
    audit_number: int
    column: int  # in restricted_calls.txt
    private_calls: tuple[int, ...] = ()  # allowed, although they are numbered above all others


_ABIS = {
    "x86_64": (_Abi(0xC000003E, 1), _Abi(0x40000003, 2)),
    "aarch64": (_Abi(0xC00000B7, 3), _Abi(0x40000028, 4, (0xF0001, 0xF0002, 0xF0005))),
}
_FIRST_CAPABILITY_COLUMN = 5
_LOAD_NUMBER = _Step(_LOAD, 0)
_LOAD_ABI = _Step(_LOAD, 4)
_LOAD_FIRST_ARGUMENT = _Step(_LOAD, 16)
_ALLOW = _Step(_RETURN, 0x7FFF0000)
_REFUSE = _Step(_RETURN, 0x00050000 | errno.EPERM)
_UNKNOWN = _Step(_RETURN, 0x00050000 | errno.ENOSYS)


def is_supported() -> bool:
    """Return whether this kernel has seccomp filters, and we know the calls of its architecture."""
    return os.uname().machine in _ABIS and os.path.exists("/proc/sys/kernel/seccomp/actions_avail")


def default_for(process: "specs.Process") -> bytes:
    """Return the filter for the `process` of a launch specification."""
    capabilities = frozenset(process["capabilities"])
    # Where the machine lacks a user id, the process plays that user in a user namespace of its own. The agent moves it
    # there later, and the launcher does so under the filter unless no_new_privs lets the filter come last.
    by_agent = "agent" in process and "SETUID" in capabilities
    has_ids = id_maps.is_mapped(int(process["user"])) and id_maps.is_mapped(process["gid"] or 0, "gid_map")
    by_launcher = not has_ids and not process["no_new_privs"]
    return compile_default(os.uname().machine, capabilities, by_agent or by_launcher)


@functools.lru_cache(maxsize=32)
def compile_default(machine: str, capabilities: frozenset[str], may_enter_user_namespace: bool) -> bytes:
    """Return the filter for a container with these capabilities."""
    with open(os.path.join(os.path.dirname(__file__), "restricted_calls.txt")) as table:
        rows = [line.split() for line in table if not line.startswith("#")]
    restricted = [row for row in rows if set(row[_FIRST_CAPABILITY_COLUMN:]).isdisjoint(capabilities)]
    program = [_LOAD_ABI]
    for abi in _ABIS[machine]:
        numbers = {row[0]: int(row[abi.column]) for row in restricted if row[abi.column] != "-"}
        rules = _rules(abi, numbers, may_enter_user_namespace)
        program += [_Step(_JUMP_IF_EQUAL, abi.audit_number, if_true=1), _Step(_JUMP, len(rules)), *rules]
    program.append(_UNKNOWN)
    return _packed(program)


def unknown_above(newest_calls: Mapping[int, int]) -> bytes:
    """Return the start of a filter that fails every later call with ENOSYS. The keys are the audit numbers of ABIs."""
    program = []
    for abi in _ABIS.get(os.uname().machine, ()):
        if newest_calls.get(abi.audit_number, -1) < 0:
            continue
        rules = [
            _LOAD_NUMBER,
            _Step(_JUMP_IF_GREATER, _ORDINARY_CALLS_END, if_true=2),
            _Step(_JUMP_IF_GREATER, newest_calls[abi.audit_number], if_false=1),
            _UNKNOWN,
        ]
        program += [_LOAD_ABI, _Step(_JUMP_IF_EQUAL, abi.audit_number, if_false=len(rules)), *rules]
    return _packed(program)


def _packed(program: list[_Step]) -> bytes:
    return b"".join(struct.pack("HBBI", step.code, step.if_true, step.if_false, step.value) for step in program)


def install(program: bytes, logs_refusals: bool = False) -> None:
    """Filter this process and its descendants. It needs no_new_privs or CAP_SYS_ADMIN. Raises OSError."""
    syscalls.filter_calls(program, syscalls.SECCOMP_LOG if logs_refusals else 0)


def _rules(abi: _Abi, numbers: dict[str, int], may_enter_user_namespace: bool) -> list[_Step]:
    special = {
        "clone": [_LOAD_FIRST_ARGUMENT, _Step(_JUMP_IF_ANY_BIT, _NAMESPACE_FLAGS, if_false=1), _REFUSE, _ALLOW],
        # A filter cannot read the flags of clone3. After ENOSYS the C library uses clone.
        "clone3": [_UNKNOWN],
        "personality": [_LOAD_FIRST_ARGUMENT, *_if_one_of(_PERSONALITIES, _ALLOW), _REFUSE],
        "socket": [_LOAD_FIRST_ARGUMENT, *_if_one_of(_FORBIDDEN_FAMILIES, _REFUSE), _ALLOW],
    }
    if may_enter_user_namespace:
        special["unshare"] = [_LOAD_FIRST_ARGUMENT, *_if_one_of([syscalls.CLONE_NEWUSER], _ALLOW), _REFUSE]
    steps = [_LOAD_NUMBER, *_if_one_of([_SKIPPED_CALL, *abi.private_calls], _ALLOW)]
    steps += [_Step(_JUMP_IF_GREATER, _NEWEST_CALL, if_false=1), _UNKNOWN]
    for name, verdict in special.items():
        if name in numbers:
            steps += [_Step(_JUMP_IF_EQUAL, numbers[name], if_false=len(verdict)), *verdict]
    refused = [number for name, number in numbers.items() if name not in special]
    return [*steps, *_if_one_of(refused, _REFUSE), _ALLOW]


def _if_one_of(values: Collection[int], verdict: _Step) -> list[_Step]:
    """Return steps that end with the verdict if the loaded word is one of the values, and otherwise go on."""
    tests = [_Step(_JUMP_IF_EQUAL, value, if_true=len(values) - index) for index, value in enumerate(values)]
    return [*tests, _Step(_JUMP, 1), verdict]
