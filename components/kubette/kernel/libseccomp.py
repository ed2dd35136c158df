"""Compiles seccomp filters with the host's libseccomp. Raises OSError without it, and ValueError if it refuses."""

import contextlib
import ctypes
import functools
import os
import struct
from collections.abc import Iterable, Iterator, Sequence

from kubette.kernel import descriptors

_LIBRARY = "libseccomp.so.2"
_UNKNOWN_CALL = -1
_ALREADY_THERE = -17  # EEXIST
_COMPARISON = struct.Struct("IiQQ")  # struct scmp_arg_cmp


@functools.cache
def _library() -> ctypes.CDLL:
    library = ctypes.CDLL(_LIBRARY)
    context = ctypes.c_void_p
    number = ctypes.c_uint32
    library.seccomp_init.argtypes = (number,)
    library.seccomp_init.restype = context
    library.seccomp_release.argtypes = (context,)
    library.seccomp_arch_native.restype = number
    library.seccomp_arch_resolve_name.restype = number
    library.seccomp_arch_add.argtypes = (context, number)
    library.seccomp_syscall_resolve_name_arch.argtypes = (number, ctypes.c_char_p)
    library.seccomp_rule_add_array.argtypes = (context, number, ctypes.c_int, ctypes.c_uint, ctypes.c_void_p)
    library.seccomp_export_bpf.argtypes = (context, ctypes.c_int)
    return library


def native_architecture() -> int:
    return int(_library().seccomp_arch_native())


def architecture(name: str) -> int:
    """Return the audit number of an architecture, or 0 if it is unknown."""
    return int(_library().seccomp_arch_resolve_name(name.encode()))


def call_number(architecture: int, name: str) -> int:
    """Return the number of a system call, which is negative if the architecture lacks it."""
    return int(_library().seccomp_syscall_resolve_name_arch(architecture, name.encode()))


@contextlib.contextmanager
def new_filter(default_action: int, architectures: Iterable[int]) -> Iterator[int]:
    """Yield the context of an empty filter, for `add_rule` and `export`."""
    context = _library().seccomp_init(default_action)
    if not context:
        raise ValueError("this kernel does not have the default action")
    try:
        for each in architectures:
            _check(_library().seccomp_arch_add(context, each), "error adding architecture", _ALREADY_THERE)
        yield context
    finally:
        _library().seccomp_release(context)


def add_rule(context: int, name: str, action: int, comparisons: Sequence[tuple[int, int, int, int]]) -> None:
    """Add the action for a system call. A comparison has an argument's index, an operator and two values."""
    call = _library().seccomp_syscall_resolve_name(name.encode())
    if call == _UNKNOWN_CALL:
        return  # Profiles list the calls of many kernels and architectures, so runc skips such a name too.
    array = b"".join(_COMPARISON.pack(*each) for each in comparisons)
    code = _library().seccomp_rule_add_array(context, action, call, len(comparisons), array)
    _check(code, f"error adding seccomp filter rule for syscall {name}")


def export(context: int) -> bytes:
    """Return the filter as a BPF program."""
    with open(descriptors.memory_file("seccomp"), "w+b") as output:
        _check(_library().seccomp_export_bpf(context, output.fileno()), "error exporting the filter")
        output.seek(0)
        return output.read()


def _check(code: int, doing: str, harmless: int = 0) -> None:
    if code not in (0, harmless):
        raise ValueError(f"{doing}: {os.strerror(-code).lower()}")
