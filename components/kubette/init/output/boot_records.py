"""Records boots and shutdowns for `who -b` and `last`, as systemd-update-utmp does. The format is that of utmp(5)."""

import contextlib
import os
import struct

from kubette.stdx.clock import SYSTEM_CLOCK

_UTMP = "/run/utmp"
_WTMP = "/var/log/wtmp"
_RUN_LEVEL = 1
_BOOT_TIME = 2
_WITH_64_BIT_TIMES = ("aarch64", "s390x", "loongarch64")


def record_boot() -> None:
    record = _record(_BOOT_TIME, b"reboot")
    _append(_UTMP, record)
    _append(_WTMP, record)


def record_shutdown() -> None:
    _append(_WTMP, _record(_RUN_LEVEL, b"shutdown"))


def _record(kind: int, user: bytes) -> bytes:
    kernel = os.uname()
    time_layout = "8xqq40x" if kernel.machine in _WITH_64_BIT_TIMES else "4xII36x"
    # The programs that read the record stay in real time when the cluster's clock moves.
    time = divmod(int(SYSTEM_CLOCK.host_wall() * 1e6), 10**6)
    return struct.pack(f"=h6x32s4s32s256s4x{time_layout}", kind, b"~", b"~~", user, kernel.release.encode(), *time)


def _append(path: str, record: bytes) -> None:
    with contextlib.suppress(OSError), open(path, "ab") as file:  # A machine must boot with a full disk too.
        file.truncate(file.tell() - file.tell() % len(record))  # A torn record would shift all later ones.
        file.write(record)
