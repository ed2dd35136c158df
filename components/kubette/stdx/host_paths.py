"""Decides where a missing hostPath is created on a machine.

A machine's /usr and /lib are read-only views of the host's, but charts expect to mount paths such as /lib/modules
whether or not they exist. Such a path gets a substitute on the machine's own disk, which all pods of the machine share.
"""

import os

SUBSTITUTES = "/var/lib/kubette/host-paths"
# A machine shows these directories of the host.
SYSTEM_DIRECTORIES = ("usr", "bin", "sbin", "lib", "lib32", "lib64", "libx32", "nix")


def locate(path: str) -> str:
    """Return `path`, or its substitute if it is missing from a read-only system directory."""
    if os.path.lexists(path):
        return path
    resolved = os.path.realpath(path)
    if resolved.split("/")[1] not in SYSTEM_DIRECTORIES:
        return path
    parent = os.path.dirname(resolved)
    while not os.path.exists(parent):
        parent = os.path.dirname(parent)
    is_read_only = os.statvfs(parent).f_flag & os.ST_RDONLY
    return SUBSTITUTES + resolved if is_read_only else path
