"""`date` on a machine whose clock was moved: the host's program, told what time it is.

It stands in /usr/sbin, which the PATH has before /usr/bin; while the clock is untouched a line of shell passes on to the host's at once.
"""

import getopt
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Sequence

from kubette.stdx.clock import FOLDER, SETTING, SYSTEM_CLOCK

# GNU's options that take a value, and those of them that name another time than now.
_SHORT, _LONG = "d:f:r:s:", ("date=", "file=", "reference=", "set=", "rfc-3339=")
_OTHER_TIME = ("-f", "--file", "-r", "--reference", "-s", "--set", "--resolution")


def script(real: str, python: str) -> str:
    """Under libfaketime the host's program has the cluster's time already."""
    date = shlex.quote(real)
    return f'#!/bin/sh\n[ -e {FOLDER}/{SETTING} ] && [ -z "$FAKETIME_TIMESTAMP_FILE" ] || exec {date} "$@"\nexec {shlex.quote(python)} -P -m {__name__} {date} "$@"\n'


def main(real: str, words: Sequence[str]) -> None:
    os.execv(real, ["date", *arguments(real, words, SYSTEM_CLOCK.wall())])


def arguments(real: str, words: Sequence[str], now: float) -> list[str]:
    """The arguments, with a last `--date`, which is the one that counts."""
    plain = [word for word in words if not re.match(r"-u?I|--iso", word)]  # its value is optional, which getopt cannot say
    try:
        options, _ = getopt.gnu_getopt(plain, _SHORT + "uR", [*_LONG, "utc", "universal", "rfc-email", "rfc-2822", "debug", "resolution"])
    except getopt.GetoptError:
        return list(words)
    given = dict(options)
    if given.keys() & _OTHER_TIME:
        return list(words)
    asked = given.get("-d", given.get("--date"))
    if asked is None:
        return [f"--date=@{now:.6f}", *words]
    # `tomorrow` and `5 minutes ago` can follow a date; what is a date itself cannot, and is left as it is.
    relative = f"{_ask(real, f'@{now:.6f}')} {asked}"
    return [*words, f"--date={relative}"] if _ask(real, relative) else list(words)


def _ask(real: str, date: str) -> str:
    return subprocess.run([real, f"--date={date}", "--iso-8601=ns"], capture_output=True, text=True, check=False).stdout.strip()


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2:])
