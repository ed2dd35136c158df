"""Pure: tells a process's pod and container from its mount table, which works with every runtime."""

import re

from kubette.kernel import mount_entries

# The kubelet gives every container a termination log.
_TERMINATION_LOG = re.compile(r".*/pods/([\w-]+)/containers/([^/]+)/", re.DOTALL)


def uid_and_container(mountinfo: str) -> tuple[str, str]:
    """Return the pod's UID and the container's name. Both are empty for a process that is in no container."""
    if "/containers/" not in mountinfo:  # A rollback asks about every process, so most are spared the parsing.
        return "", ""
    for mount in mount_entries.parse(mountinfo):
        if found := _TERMINATION_LOG.match(mount.root):
            return found[1], found[2]
    return "", ""
