"""Lets `sysctl` on a machine accept the settings that belong to the whole host, without changing the host.

Nearly every playbook sets a few, such as vm.overcommit_memory, and stops if that fails. So the host's own sysctl runs
first. Each setting that the kernel has refused is then covered with a plain file until the next boot, and the program
runs again. A notice says that the new value has no effect. Pods have their own /proc, and see the true values.
"""

import os
import re
import shlex
import stat
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from kubette.kernel import syscalls

HOSTS_COPY = "sysctl.distrib"  # Our script hides the host's program, so a copy with this name lies beside it.
COVERS = Path("/run/kubette/settings")
_REFUSED = re.compile(r'permission denied on key "([^"]+)"|setting key "([^"]+)".*: (?:Read-only|Operation not perm)')
_NUMBERS = re.compile(r"\s*(-?(0x[0-9a-fA-F]+|\d+)\s+)+")


def script(bash: str, python: str) -> str:
    """Return the script `sysctl`. It skips Python in a pod, for a read, and at a boot without a user's settings."""
    return f"""#!{bash}
real=${{0%/*}}/{HOSTS_COPY}
own=(/etc/sysctl.d/*.conf)
[[ -w {COVERS.parent} && " $*" =~ =|\\ -[a-z]*[pf]|--load|--system ]] || exec -a sysctl "$real" "$@"
[[ $PPID != 1 || $* != --system || -s /etc/sysctl.conf || -e $own ]] || exec -a sysctl "$real" "$@"
exec {shlex.quote(python)} -I -m {__name__} "$real" "$@"
"""


def cover(setting: Path, value: str) -> None:
    """Mount a plain file with this value over one of the kernel's settings."""
    plain = COVERS / setting.relative_to("/")
    plain.parent.mkdir(parents=True, exist_ok=True)
    plain.write_text(value)
    plain.chmod(0o644)
    syscalls.bind(str(plain), str(setting))


def main(real: str, words: Sequence[str]) -> int:
    given = sys.stdin.buffer.read() if any(word.endswith(("-", "/dev/stdin")) for word in set(words) - {"--"}) else b""
    before = _covered_values()
    done = _run(real, words, given)
    if refused := _host_wide_settings(os.fsdecode(done.stderr)):
        for setting in refused:
            before[setting] = setting.read_text()
            cover(setting, before[setting])
        done = _run(real, words, given)
    sys.stdout.buffer.write(done.stdout)
    sys.stdout.flush()
    sys.stderr.buffer.write(done.stderr)
    kept = [_maybe_keep(setting, value) for setting, value in before.items()]
    return done.returncode or int(not all(kept))


def _run(real: str, words: Sequence[str], given: bytes) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(
        ["sysctl", *words],
        executable=real,
        input=given,
        capture_output=True,
        env=os.environ | {"LC_ALL": "C"},
        close_fds=False,
        check=False,
    )


def _covered_values() -> dict[Path, str]:
    plain_files = filter(Path.is_file, COVERS.glob("proc/sys/**/*"))
    return {"/" / plain.relative_to(COVERS): plain.read_text(errors="replace") for plain in plain_files}


def _host_wide_settings(errors: str) -> list[Path]:
    """Return the refused settings that root could have changed on a server, except actions like drop_caches."""
    found = []
    for key in sorted({"".join(groups) for groups in _REFUSED.findall(errors)}):
        setting = Path("/proc/sys", key.translate(str.maketrans("./", "/.")))
        # The kernel makes the host-wide settings of the network read-only in every other namespace.
        if os.access(setting, os.R_OK) and (setting.stat().st_mode & stat.S_IWUSR or _is_network_limit(key)):
            found.append(setting)
    return found


def _is_network_limit(key: str) -> bool:
    return key.startswith("net.") and key.endswith(("_max", "_default", "_buckets"))


def _maybe_keep(setting: Path, before: str) -> bool:
    """Tell the user about a new value. Like the kernel, refuse text in the place of a number."""
    key = ".".join(setting.parts[3:])
    value = setting.read_text(errors="replace")
    if _NUMBERS.fullmatch(before) and not _NUMBERS.fullmatch(value):
        setting.write_text(before)
        print(f'sysctl: setting key "{key}": Invalid argument', file=sys.stderr)
        return False
    if value.split() != before.split():
        print(f"sysctl: {key} belongs to the host, so its new value is shown but has no effect", file=sys.stderr)
    return True


if __name__ == "__main__":
    from kubette.stdx import interpreter_signals

    interpreter_signals.restore()
    try:
        sys.exit(main(sys.argv[1], sys.argv[2:]))
    except OSError as error:
        sys.exit(f"sysctl: cannot record a setting that belongs to the host: {error.strerror}")
