"""Knows the directories that a machine takes from the host, and where a missing hostPath in them is created.

Some of them cannot be written, but charts expect to mount paths such as /lib/modules whether or not they exist. Such a
path gets a substitute on the machine's own disk, which all pods of the machine share.
"""

import os

SUBSTITUTES = "/var/lib/kubette/host-paths"
# A machine shows these directories of the host.
SYSTEM_DIRECTORIES = ("usr", "bin", "sbin", "lib", "lib32", "lib64", "libx32", "nix")
USR_LAYERS = "/run/kubette-usr"
# Monitoring would take each writable mount from the host for one more disk, and raise its alerts again. node-exporter
# and its charts leave out /dev, and containerd skips this directory when it searches /dev for devices.
UNLISTED_MOUNTS = "/dev/.udev"
# This file exists if no further overlay can be stacked on the machine's /usr.
USR_LOWERDIR = f"{USR_LAYERS}/lowerdir"


def locate(path: str) -> str:
    """Return `path`, or its substitute if it is missing from a read-only system directory."""
    if os.path.lexists(path):
        return path
    resolved = os.path.realpath(path)
    if resolved.split("/")[1] not in SYSTEM_DIRECTORIES:
        return path
    first_missing = resolved
    while not os.path.exists(os.path.dirname(first_missing)):
        first_missing = os.path.dirname(first_missing)
    # A substitute may hold data from a time when the directory was read-only.
    if os.path.lexists(SUBSTITUTES + first_missing) or not os.access(os.path.dirname(first_missing), os.W_OK):
        return SUBSTITUTES + resolved
    return path


def usr_lowerdir() -> str:
    """Return the lower layers for an overlay that shows the machine's /usr."""
    try:
        with open(USR_LOWERDIR) as file:
            return file.read()
    except FileNotFoundError:
        return "/usr"
