"""Makes `date` print the cluster's time, by passing that time to the host's program.

The host's program reads the kernel's time of day, which no namespace can move. So ours comes earlier on the PATH.
"""

import getopt
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Sequence

from kubette.stdx import interpreter_signals
from kubette.stdx.clock import FOLDER, SETTING, SYSTEM_CLOCK

# GNU's options that take a value, and those of them that name another time than now.
_SHORT = "d:f:r:s:"
_LONG = ("date=", "file=", "reference=", "set=", "rfc-3339=")
_OTHER_TIME = ("-f", "--file", "-r", "--reference", "-s", "--set", "--resolution")
_RELATIVE = re.compile(r"[-+\d\s]*(now|today|tomorrow|yesterday|next|last|sec|min|hour|day|week|month|year)[^:]*")


def script(real: str, python: str) -> str:
    """Return the script `date`. It skips Python while the clock is unmoved, or if libfaketime already moves it."""
    date = shlex.quote(real)
    return (
        f'#!/bin/sh\n[ -e {FOLDER}/{SETTING} ] && [ -z "$FAKETIME_TIMESTAMP_FILE" ] || exec {date} "$@"\n'
        f'exec {shlex.quote(python)} -I -m {__name__} {date} "$@"\n'
    )


def main(real: str, words: Sequence[str]) -> None:
    argv = ["date", *arguments(real, words, SYSTEM_CLOCK.wall())]
    interpreter_signals.restore()
    os.execv(real, argv)


def arguments(real: str, words: Sequence[str], now: float) -> list[str]:
    """Return the arguments with one `--date`, in a form that the host's program understands."""
    # Its value is optional, which getopt cannot express.
    plain = [word for word in words if not re.match(r"-u?I|--iso", word)]
    try:
        options, operands = getopt.gnu_getopt(
            plain, _SHORT + "uR", [*_LONG, "utc", "universal", "rfc-email", "rfc-2822", "debug", "resolution"]
        )
    except getopt.GetoptError:
        return list(words)
    given = dict(options)
    if given.keys() & _OTHER_TIME:
        return list(words)
    asked = given.get("-d", given.get("--date"))
    if asked is None:
        return [f"--date={_timestamp(real, now)}", *words]
    moved = _relative_to(real, asked, now)
    if moved is None:
        return list(words)
    # The Rust coreutils refuse a second --date.
    others = [f"{name}={value}" if value else name for name, value in options if name not in ("-d", "--date")]
    return [f"--date={moved}", *others, *(word for word in words if word not in plain), *operands]


def _timestamp(real: str, seconds: float) -> str:
    """Return a timestamp that the host's program accepts. busybox and the Rust coreutils take only whole seconds."""
    exact = f"@{seconds:.6f}"
    return exact if _ask(real, exact) else f"@{int(seconds)}"


def _relative_to(real: str, asked: str, now: float) -> str | None:
    """Return what `tomorrow` or `5 minutes ago` means at `now`, or None for a date that does not depend on it."""
    # GNU's date lets such words follow a date.
    joined = f"{_ask(real, _timestamp(real, now))} {asked}"
    if _ask(real, joined):
        return joined
    by_host_clock = _ask(real, asked, "+%s") if _RELATIVE.fullmatch(asked.lower()) else ""
    if not by_host_clock:
        return None
    return _timestamp(real, int(by_host_clock) + now - SYSTEM_CLOCK.host_wall())


def _ask(real: str, date: str, form: str = "-Ins") -> str:
    return subprocess.run([real, f"--date={date}", form], capture_output=True, text=True, check=False).stdout.strip()


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2:])
