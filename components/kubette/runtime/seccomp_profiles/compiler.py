"""Turns a profile into a filter with the host's libseccomp, which knows the system calls of every architecture."""

import contextlib
import ctypes
import functools
import os
from collections.abc import Iterator
from pathlib import Path

from kubette.runtime import seccomp
from kubette.runtime.errors import CriError
from kubette.runtime.seccomp_profiles import profile as profiles
from kubette.runtime.seccomp_profiles.profile import Profile, Rule
from kubette.stdx import descriptors, saved_text

_LIBRARY = "libseccomp.so.2"
_UNKNOWN_CALL = -1
_ALREADY_THERE = -17  # EEXIST


class _Comparison(ctypes.Structure):
    _fields_ = (("arg", ctypes.c_uint), ("op", ctypes.c_int), ("a", ctypes.c_uint64), ("b", ctypes.c_uint64))


def load(path: str) -> tuple[bytes, bool]:
    """Return the filter of a profile's file, and whether the kernel should log what it refuses. Raises CriError."""
    failure = "failed to generate seccomp spec opts"
    try:
        content = Path(path).read_bytes()
    except OSError as error:
        cause = f"open {path}: {os.strerror(error.errno or 0).lower()}"
        raise CriError("UNKNOWN", f'{failure}: cannot load seccomp profile "{path}": {cause}') from error
    try:
        profile = profiles.parse(saved_text.decode(content))
        return _compile(profile), profile.logs_refusals
    except (ValueError, RecursionError, saved_text.TextError) as error:
        raise CriError("UNKNOWN", f'{failure}: decoding seccomp profile failed "{path}": {error}') from error
    except OSError as error:
        raise CriError("UNKNOWN", f"{failure}: a Localhost profile needs libseccomp on the host: {error}") from error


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


@contextlib.contextmanager
def _context(default_action: int) -> Iterator[int]:
    context = _library().seccomp_init(default_action)
    if not context:
        raise ValueError("this kernel does not have the default action")
    try:
        yield context
    finally:
        _library().seccomp_release(context)


def _compile(profile: Profile) -> bytes:
    library = _library()
    architectures = {library.seccomp_arch_native(), *map(_architecture, profile.architectures)}
    with _context(profile.default_action) as context, open(descriptors.memory_file("seccomp"), "w+b") as output:
        for architecture in architectures:
            _check(library.seccomp_arch_add(context, architecture), "error adding architecture", _ALREADY_THERE)
        for rule in profile.rules:
            if rule.action != profile.default_action:
                _add(context, rule)
        _check(library.seccomp_export_bpf(context, output.fileno()), "error exporting the filter")
        output.seek(0)
        program = output.read()
    if not (profile.hides_newer_calls and profile.rules):
        return program
    return seccomp.unknown_above({each: _newest_call(profile, each) for each in architectures}) + program


def _architecture(name: str) -> int:
    token: int = _library().seccomp_arch_resolve_name(name.removeprefix("SCMP_ARCH_").lower().encode())
    if not token or not name.startswith("SCMP_ARCH_"):
        raise ValueError(f'architectures: string "{name}" is not a valid arch for seccomp')
    return token


def _add(context: int, rule: Rule) -> None:
    call = _library().seccomp_syscall_resolve_name(rule.name.encode())
    if call == _UNKNOWN_CALL:
        return  # Profiles list the calls of many kernels and architectures, so runc skips such a name too.
    comparisons = [_Comparison(each.index, each.operator, each.value, each.second_value) for each in rule.comparisons]
    array = (_Comparison * len(comparisons))(*comparisons)
    code = _library().seccomp_rule_add_array(context, rule.action, call, len(comparisons), array)
    _check(code, f"error adding seccomp filter rule for syscall {rule.name}")


def _newest_call(profile: Profile, architecture: int) -> int:
    resolve = _library().seccomp_syscall_resolve_name_arch
    return int(max(resolve(architecture, rule.name.encode()) for rule in profile.rules))


def _check(code: int, doing: str, harmless: int = 0) -> None:
    if code not in (0, harmless):
        raise ValueError(f"{doing}: {os.strerror(-code).lower()}")
