"""Pure: decides which calls would reach the host, and words their refusals. An empty text lets a call pass."""

from collections.abc import Collection

from kubette.kernel.mount_entries import Entry

# Whoever mounts one of these gets the host's only instance, with its devices, its binary formats or its firmware.
_HOSTS_ALONE = frozenset({"binfmt_misc", "configfs", "devtmpfs", "efivarfs", "pstore"})
# These have only one instance too, but runtimes and tracing tools need to mount them.
_SHARED = _HOSTS_ALONE | {"cgroup", "cgroup2", "debugfs", "fusectl", "securityfs", "tracefs"}


def of_new_mount(kind: str) -> str:
    if kind in _HOSTS_ALONE:
        return f"cannot mount {kind}: the kernel has only one, which is the host's"
    return ""


def of_remount(mount: Entry | None, of_host: Collection[str], is_to_read_only: bool) -> str:
    """Judge a remount of a whole file system. `of_host` has the device numbers of the host's mounts."""
    if mount is None:
        return _shared("remount", mount)
    if _is_shared(mount, of_host):
        # On a read-only mount, that advice would open the host's files for writing.
        advice = "; to change only this mount, use -o remount,bind" if "rw" in mount.options else ""
        return _shared("remount", mount) + advice
    if _shows_host_settings(mount) and not is_to_read_only:
        return f"cannot remount {mount.point}: it has settings of the host's kernel"
    return ""


def of_change(verb: str, mount: Entry | None, of_host: Collection[str]) -> str:
    """Judge another call that acts on a whole file system. A mount that was not found may be the host's."""
    if mount is None or _is_shared(mount, of_host):
        return _shared(verb, mount)
    return ""


def of_foreign_loop_device(name: str) -> str:
    return f"cannot detach {name}: the host or another machine has attached it"


def _is_shared(mount: Entry, of_host: Collection[str]) -> bool:
    return mount.device in of_host or mount.kind in _SHARED


def _shows_host_settings(mount: Entry) -> bool:
    """Return whether this is /sys, or one of the parts of /proc that are mounted apart to make them read-only."""
    return mount.kind == "sysfs" or (mount.kind == "proc" and mount.root != "/")


def _shared(verb: str, mount: Entry | None) -> str:
    if mount is None:
        return f"cannot {verb} this file system: it may be the host's"
    return f"cannot {verb} the file system of {mount.point}: the machine shares it with the host"
