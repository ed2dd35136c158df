"""Seccomp profiles of type Localhost: what a filter does with calls that it does not list, and mistakes in a file."""

import errno
import json
import os
import struct

import pytest

from kubette.runtime.errors import CriError
from kubette.runtime.seccomp_profiles import compiler

_ERRNO = 0x00050000
_ALLOW = 0x7FFF0000
_X86_64 = 0xC000003E


def verdict(program: bytes, number: int) -> int:
    """Run a filter that looks at no argument."""
    steps = list(struct.iter_unpack("HBBI", program))
    at = word = 0
    while True:
        code, if_true, if_false, value = steps[at]
        at += 1
        if code == 0x06:
            return value
        if code == 0x20:
            word = {0: number, 4: _X86_64}[value]
        elif code == 0x05:
            at += value
        else:
            at += if_true if {0x15: word == value, 0x25: word > value, 0x35: word >= value}[code] else if_false


@pytest.mark.skipif(os.uname().machine != "x86_64", reason="the numbers are those of x86_64")
def test_a_call_that_is_newer_than_the_profile_is_unknown_and_not_forbidden(tmp_path):
    profile = {
        "defaultAction": "SCMP_ACT_ERRNO",
        "architectures": ["SCMP_ARCH_X86_64", "SCMP_ARCH_X86", "SCMP_ARCH_X32"],
        "syscalls": [{"names": ["read", "clone"], "action": "SCMP_ACT_ALLOW"}],
    }
    (tmp_path / "p.json").write_text("\ufeff" + json.dumps(profile))
    program, _ = compiler.load(str(tmp_path / "p.json"))
    read, write, clone, clone3 = (verdict(program, number) for number in (0, 1, 56, 435))
    assert (read, clone) == (_ALLOW, _ALLOW)
    assert (write, clone3) == (_ERRNO | errno.EPERM, _ERRNO | errno.ENOSYS)


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ('"syscalls": [}', "line 1 column"),
        ('"syscalls": [{"names": "read", "action": "SCMP_ACT_LOG"}]', r"syscalls\[0\]: names has the wrong type"),
        ('"syscalls": [{"action": "SCMP_ACT_NOTIFY"}]', "passes no calls to a listener"),
        ('"syscalls": [{"action": "SCMP_ACT_LOG", "args": [{"index": 6, "op": "SCMP_CMP_EQ"}]}]', "index: 6 is not"),
        ('"architectures": ["SCMP_ARCH_Z80"]', "not a valid arch"),
        ('"flags": ["FAST"]', "flag FAST"),
    ],
)
def test_a_mistake_names_the_file_and_the_field(tmp_path, fields, message):
    (tmp_path / "p.json").write_text(f'{{"defaultAction": "SCMP_ACT_ALLOW", {fields}}}')
    with pytest.raises(CriError, match=f"p.json.*{message}"):
        compiler.load(str(tmp_path / "p.json"))
