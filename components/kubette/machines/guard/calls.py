"""Responds to the calls that the filter reports (`kernel/guarded_calls.py`).

The frequent ones, such as a mount of a tmpfs, are plainly harmless. Each of the others needs a forked child, because
the lookup of a path may hang, and must not stop the supervisor.
"""

import contextlib
import errno
import os
import struct

from kubette.kernel import guarded_calls, mount_table, syscalls
from kubette.kernel.guarded_calls import MS_RDONLY, MS_REMOUNT
from kubette.kernel.seccomp_notify import Notification
from kubette.machines.guard import refusals
from kubette.machines.guard.caller import Caller
from kubette.machines.guard.loop_devices import LoopDevices
from kubette.stdx import host_settings


def is_plainly_harmless(call: Notification) -> bool:
    """Return whether a call can pass without a lookup of any path."""
    caller = Caller(call.thread)
    try:
        if _name(call) == "pivot_root":
            return not _has_writable_sys(caller)
        kind = _kind_of_new_mount(call, caller)
    except (OSError, OverflowError):
        return False
    return kind is not None and not refusals.of_new_mount(kind)


def respond(call: Notification, loop_devices: LoopDevices) -> None:
    """Let a call pass, or refuse it and say why. Only a forked child may call this."""
    caller = Caller(call.thread)
    try:
        refusal = _examine(call, caller, loop_devices)
    except OSError as error:
        call.answer(error.errno or errno.EPERM)  # Most often the path does not exist, which the kernel would say too.
        return
    except Exception:  # An argument is no valid address, say. Without a response, the caller would wait forever.
        call.answer(errno.EINVAL)
        return
    if not refusal:
        call.let_pass()
        return
    # The program itself would only say "permission denied", which puzzles root.
    with contextlib.suppress(OSError):
        caller.tell(f"kubette: {refusal}")
    call.answer(errno.EPERM)


def _name(call: Notification) -> str:
    numbers = guarded_calls.ARCHITECTURES[os.uname().machine].calls
    return next(name for name, number in numbers.items() if number == call.number)


def _kind_of_new_mount(call: Notification, caller: Caller) -> str | None:
    """Return the type of file system that the call mounts, or None if it does something else."""
    if _name(call) == "fsopen":
        return caller.text(call.arguments[0])
    if _name(call) == "mount" and not call.arguments[3] & MS_REMOUNT:
        return caller.text(call.arguments[2])
    return None


def _has_writable_sys(caller: Caller) -> bool:
    """Return whether a runtime such as runc is building a privileged container. No other has a writable /sys."""
    return any(mount.kind == "sysfs" and "rw" in mount.options for mount in caller.mounts())


def _examine(call: Notification, caller: Caller, loop_devices: LoopDevices) -> str:
    """Make a call safe where that is possible, and otherwise return the refusal."""
    kind = _kind_of_new_mount(call, caller)
    if kind is not None:
        return refusals.of_new_mount(kind)
    first, second, _, flags, *_ = call.arguments
    of_host = {mount.device for mount in mount_table.read()}
    match _name(call):
        case "mount":
            mount = caller.mount_of(caller.text(second))
            return refusals.of_remount(mount, of_host, is_to_read_only=bool(flags & MS_RDONLY))
        case "fspick":
            mount = caller.mount_of(caller.text(second), _descriptor(first))
            return refusals.of_remount(mount, of_host, is_to_read_only=False)  # The options follow in other calls.
        case "umount2":
            return refusals.of_change("force an unmount of", caller.mount_of(caller.text(first)), of_host)
        case "pivot_root":
            _protect_new_root(caller, caller.text(first))
            return ""
        case "ioctl" if (second & guarded_calls.IOCTL_MASK) in guarded_calls.LOOP_IOCTLS:
            return _examine_loop_ioctl(call, caller, loop_devices)
        case _:
            return refusals.of_change("change", caller.mount_of("", _descriptor(first)), of_host)


def _examine_loop_ioctl(call: Notification, caller: Caller, loop_devices: LoopDevices) -> str:
    fd, request, argument, *_ = call.arguments
    request &= guarded_calls.IOCTL_MASK
    if request == guarded_calls.LOOP_FIND_FREE:
        # Somebody may have detached a device a moment ago, and the caller is about to open its node.
        loop_devices.update_nodes()
        return ""
    name = loop_devices.name_of(caller.file(_descriptor(fd)))
    if not name:
        return ""
    if request == guarded_calls.LOOP_DETACH:
        return refusals.of_foreign_loop_device(name) if loop_devices.is_foreign(name) else ""
    backing_fd = caller.integer(argument) if request == guarded_calls.LOOP_CONFIGURE else _descriptor(argument)
    loop_devices.claim(name, caller.file(backing_fd))
    return ""


def _protect_new_root(caller: Caller, path: str) -> None:
    root = caller.open(path)
    syscalls.enter_namespace(caller.mount_namespace(), syscalls.CLONE_NEWNS)
    os.fchdir(root)
    host_settings.protect_in_container(".")


def _descriptor(register: int) -> int:
    """Return the C int in a register."""
    return int(struct.unpack_from("i", struct.pack("Q", register))[0])
