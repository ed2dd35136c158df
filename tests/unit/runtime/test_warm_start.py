"""A program that a container starts without an exec looks as if it had been executed."""

import subprocess
import sys

import pytest

SYS_TIME = 25
# Like a machine, this process has taken the capability out of its bounding set and still holds it.
LAUNCHER = f"""
from kubette.kernel import syscalls
from kubette.runtime import launcher

def report(arguments):
    for name in ("cmdline", "status"):
        print(open("/proc/self/" + name).read())

syscalls.prctl(syscalls.PR_CAPBSET_DROP, {SYS_TIME})
process = {{"argv": ["/bin/sh", "--word"], "env": {{"A": "b"}}}}
launcher.run(process, {{"/bin/sh": "__main__:report"}}, lambda: None)
"""


@pytest.mark.root
@pytest.mark.slow
def test_it_shows_its_own_words_and_has_no_capability_outside_the_bounding_set() -> None:
    done = subprocess.run([sys.executable, "-c", LAUNCHER], capture_output=True, text=True, check=True)
    command_line, *status = done.stdout.splitlines()
    assert command_line.replace("\0", " ").split() == ["/bin/sh", "--word"]
    effective = next(line for line in status if line.startswith("CapEff:"))
    assert not int(effective.split()[1], 16) & 1 << SYS_TIME
