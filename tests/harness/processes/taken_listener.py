"""Runs a command below a seccomp listener, as WSL 2 with mirrored networking runs every program."""

import subprocess
import sys

from kubette.kernel import seccomp_notify, syscalls

COMMAND = (sys.executable, "-P", __file__)

if __name__ == "__main__":
    syscalls.prctl(syscalls.PR_SET_NO_NEW_PRIVS, 1)
    seccomp_notify.install(0, {})
    sys.exit(subprocess.call(sys.argv[1:]))
