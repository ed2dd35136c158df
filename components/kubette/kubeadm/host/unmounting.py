"""Unmounts what is below the kubelet's directory before a reset (upstream: cmd/phases/reset/unmount_linux.go)."""

from collections.abc import Sequence

from kubette.kernel import syscalls
from kubette.kubeadm.configuration.schemas import UNMOUNT_FLAGS


def unmount_below(directory: str, flags: Sequence[str]) -> None:
    """Remove the mounts from the inside out, lazily by default.

    Raises OSError, because what is still mounted must not be deleted.
    """
    how = sum(UNMOUNT_FLAGS[flag] for flag in set(flags)) or UNMOUNT_FLAGS["MNT_DETACH"]
    for path in reversed(syscalls.submounts(directory)):
        try:
            with syscalls.errors_about(path):
                syscalls.umount(path, how)
        except OSError:
            # A mount may have gone together with another one of its peer group.
            if path in syscalls.submounts(directory):
                raise
