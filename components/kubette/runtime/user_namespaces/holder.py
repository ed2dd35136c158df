"""Creates a user namespace and a network namespace that it owns, and keeps them until standard input ends.

The runtime cannot do this itself, because a process with threads may not change its user namespace.
The output is one line: empty on success, and otherwise the error.
"""

import contextlib
import os
import sys

from kubette.kernel import syscalls


def main() -> None:
    try:
        syscalls.unshare(syscalls.CLONE_NEWUSER | syscalls.CLONE_NEWNET)
    except OSError as error:
        _report(f"{error.strerror}\n")
        return
    _report("\n")
    sys.stdin.read()


def _report(line: str) -> None:
    with contextlib.suppress(BrokenPipeError):  # The runtime was killed meanwhile.
        os.write(1, line.encode())


if __name__ == "__main__":
    main()
