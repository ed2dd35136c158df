"""Seccomp profiles of the type `Localhost`: files in the OCI runtime format.

The machine's libseccomp compiles them, as it does for runc. It knows the numbers of all system calls.
"""

import ctypes
import errno
import functools
import json
import os
from pathlib import Path
from typing import Any

from kubette.runtime import seccomp
from kubette.runtime.errors import CriError
from kubette.stdx import descriptors

_ERRNO = 0x00050000
_TRACE = 0x7FF00000
_ACTIONS = {
    "SCMP_ACT_KILL": 0,
    "SCMP_ACT_KILL_THREAD": 0,
    "SCMP_ACT_KILL_PROCESS": 0x80000000,
    "SCMP_ACT_TRAP": 0x00030000,
    "SCMP_ACT_ERRNO": _ERRNO,
    "SCMP_ACT_TRACE": _TRACE,
    "SCMP_ACT_LOG": 0x7FFC0000,
    "SCMP_ACT_ALLOW": 0x7FFF0000,
}
_OPERATORS = {
    "SCMP_CMP_NE": 1,
    "SCMP_CMP_LT": 2,
    "SCMP_CMP_LE": 3,
    "SCMP_CMP_EQ": 4,
    "SCMP_CMP_GE": 5,
    "SCMP_CMP_GT": 6,
    "SCMP_CMP_MASKED_EQ": 7,
}
_UNKNOWN_CALL = -1


class _Comparison(ctypes.Structure):
    """libseccomp's `struct scmp_arg_cmp`."""

    _fields_ = (("arg", ctypes.c_uint), ("op", ctypes.c_int), ("a", ctypes.c_uint64), ("b", ctypes.c_uint64))


@functools.cache
def _library() -> ctypes.CDLL | None:
    try:
        library = ctypes.CDLL("libseccomp.so.2")
    except OSError:
        return None
    library.seccomp_init.restype = ctypes.c_void_p
    return library


def is_supported() -> bool:
    return seccomp.is_supported() and _library() is not None


def load(path: str) -> bytes:
    """Return the filter of a profile. Raises CriError in containerd's words."""
    try:
        return _compiled(json.loads(Path(path).read_bytes()))
    except OSError as error:
        cause = f'cannot load seccomp profile "{path}": open {path}: {(error.strerror or str(error)).lower()}'
    except KeyError as error:
        cause = f'decoding seccomp profile failed "{path}": {error} is missing or not supported'
    except (ValueError, TypeError, AttributeError) as error:
        cause = f'decoding seccomp profile failed "{path}": {error}'
    raise CriError("UNKNOWN", f"failed to generate seccomp spec opts: {cause}")


def _compiled(profile: dict[str, Any]) -> bytes:
    library = _library()
    assert library is not None
    default = _action(profile["defaultAction"], profile.get("defaultErrnoRet"))
    context = ctypes.c_void_p(library.seccomp_init(ctypes.c_uint32(default)))
    if not context:
        raise ValueError("the kernel does not support the default action")
    try:
        for name in profile.get("architectures") or ():
            architecture = library.seccomp_arch_resolve_name(name.removeprefix("SCMP_ARCH_").lower().encode())
            if not architecture or library.seccomp_arch_add(context, architecture) not in (0, -errno.EEXIST):
                raise ValueError(f"the architecture {name} is not supported")
        for rule in profile.get("syscalls") or ():
            action = _action(rule["action"], rule.get("errnoRet"))
            if action != default:  # libseccomp refuses a rule that changes nothing.
                _add_rule(library, context, action, rule)
        with open(descriptors.memory_file("seccomp"), "w+b") as exported:
            if library.seccomp_export_bpf(context, exported.fileno()):
                raise ValueError("libseccomp could not compile it")
            exported.seek(0)
            return exported.read()
    finally:
        library.seccomp_release(context)


def _action(name: str, error_number: int | None) -> int:
    action = _ACTIONS[name]
    if action in (_ERRNO, _TRACE):
        return action | (errno.EPERM if error_number is None else error_number & 0xFFFF)
    return action


def _add_rule(library: ctypes.CDLL, context: ctypes.c_void_p, action: int, rule: dict[str, Any]) -> None:
    comparisons = [
        _Comparison(each.get("index", 0), _OPERATORS[each["op"]], each.get("value", 0), each.get("valueTwo", 0))
        for each in rule.get("args") or ()
    ]
    # All comparisons must hold. If two of them are about the same argument, runc takes each as an alternative.
    is_conjunction = len({each.arg for each in comparisons}) == len(comparisons)
    alternatives = [comparisons] if is_conjunction else [[each] for each in comparisons]
    if not isinstance(rule["names"], list):
        raise ValueError("the names of a rule must be a list")
    for name in rule["names"]:
        number = library.seccomp_syscall_resolve_name(name.encode())
        if number == _UNKNOWN_CALL:
            continue  # As runc does: the profile may be written for a newer kernel.
        for conditions in alternatives:
            array = (_Comparison * len(conditions))(*conditions)
            if code := library.seccomp_rule_add_array(context, ctypes.c_uint32(action), number, len(array), array):
                raise ValueError(f"the rule for {name} is not valid: {os.strerror(-code).lower()}")
