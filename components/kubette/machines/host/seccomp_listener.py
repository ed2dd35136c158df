"""Tells whether the programs that this process starts can have a seccomp listener.

A process can have only one, and an inherited one counts. With mirrored networking, WSL 2 gives one to every process
(microsoft/WSL#9548). Some container engines and sandboxes do the same.
"""

import errno
import os

from kubette.kernel import seccomp_notify, syscalls
from kubette.machines.isolation import namespaces
from kubette.stdx import forking, guard_client

TAKEN = "another program already holds this process's only seccomp listener"
REMEDY = (
    "In WSL 2, remove networkingMode=mirrored from .wslconfig and run `wsl --shutdown`. "
    "Elsewhere, use Linux 5.9 or later, outside any sandbox or container that intercepts system calls."
)


def refusal() -> str:
    """Return why the kernel gives no listener, or an empty string."""
    # A filter cannot be removed, so a child takes it.
    code = forking.wait(forking.start(_try_listener))
    if code == errno.EBUSY:
        return TAKEN
    if code >= forking.SIGNALLED:
        return "a seccomp filter kills the programs that ask for a seccomp listener"
    return f"the kernel refuses a seccomp listener ({os.strerror(code)})" if code else ""


def _try_listener() -> int:
    try:
        syscalls.prctl(syscalls.PR_SET_NO_NEW_PRIVS, 1)
        seccomp_notify.install(0, {})  # No call has this architecture, so the filter allows everything.
    except OSError as error:
        return error.errno or errno.EPERM
    return 0


def guard_complaint() -> str:
    """Return why a cluster that this process starts lacks the guard that it needs, or an empty string."""
    if not namespaces.is_hosts_root():
        return ""
    cause = refusal() if guard_client.has_recent_kernel() else "this kernel is older than Linux 5.8"
    return cause and (
        f"nothing guards this computer against root's machines, because {cause}. A remount or a freeze on a machine "
        "can act on this computer's own disks. Start the cluster as an ordinary user, or see `kubette doctor --host`."
    )
