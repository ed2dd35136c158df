"""How the launcher starts a first process in its pod's user namespace.

The user namespace must own the container's PID namespace, so the first process is born inside it. There it has no
right to mount the root tree. A second process, the builder, does that as the machine's root, and hands the finished
mount namespace over. The launcher itself stays outside, and is the parent of both.
"""

import os
import socket
from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, NoReturn

from kubette.kernel import syscalls
from kubette.runtime.launch import identity, namespaces, rootfs, sysctls
from kubette.runtime.user_namespaces import membership
from kubette.runtime.user_namespaces.membership import UserNamespace
from kubette.stdx import forking

if TYPE_CHECKING:
    from kubette.runtime.launch import specs

_READY = b"r"
_OWN_CGROUP_NAMESPACE = b"c"
_SHARED_CGROUP_NAMESPACE = b"-"


@dataclass(frozen=True, slots=True)
class Start:
    """Starts one first process. A child that fails writes its `failure_text` to the descriptor `report`."""

    spec: "specs.Spec"
    users: UserNamespace
    report: int
    failure_text: Callable[[Exception], bytes]

    def sandbox(self, run: Callable[[int], NoReturn]) -> int:
        """Return the PID of a process that calls `run` with a view of /proc for the sysctls. Raises OSError."""
        with sysctls.writable_proc() as proc:
            return self._fork_inside(lambda: run(proc))

    def container(self, run: Callable[[Callable[[], None]], NoReturn]) -> int:
        """Return the PID of a process that calls `run` with the function that enters its root. Raises OSError."""
        outside, inside = socket.socketpair()

        def first_process() -> NoReturn:
            outside.close()
            run(lambda: _receive_tree(inside))

        with outside:
            with inside:
                pid = self._fork_inside(first_process)
            self._run_builder(outside)
        return pid

    def _fork_inside(self, first_process: Callable[[], NoReturn]) -> int:
        """Fork the first process through a go-between, which enters the namespaces and leaves its child to us."""
        syscalls.prctl(syscalls.PR_SET_CHILD_SUBREAPER, 1)
        reading, writing = os.pipe()

        def enter_and_fork() -> None:
            try:
                namespace = self.users.open()
                namespaces.join(self.spec["namespaces"])
                membership.enter(namespace)
                namespaces.create(self.spec["namespaces"])
                pid = forking.fork()
                if pid == 0:
                    os.close(writing)
                    first_process()
                os.write(writing, str(pid).encode())
            except OSError as error:
                os.write(writing, self.failure_text(error))

        go_between = forking.start(enter_and_fork)
        os.close(writing)
        with open(reading) as pipe:
            result = pipe.read()
        os.waitpid(go_between, 0)
        if not result.isdecimal():
            raise OSError(f"unable to enter the user namespace: {result}")
        return int(result)

    def _run_builder(self, first_process: socket.socket) -> None:
        _, fds, _, _ = socket.recv_fds(first_process, 1, 1)
        if not fds:
            return  # The first process has failed, and its error is reported.
        # /proc, /sys and /dev/mqueue show the namespaces of the process that mounts them.
        namespaces.join({**self.spec["namespaces"], "pid": f"/proc/self/fd/{fds[0]}"})

        def build() -> None:
            try:
                _build_tree(self.spec, self.users, first_process)
            except Exception as error:
                os.write(self.report, self.failure_text(error))

        _, status = os.waitpid(forking.start(build), 0)
        if os.WIFSIGNALED(status):
            os.write(self.report, f"signal {os.WTERMSIG(status)} ended the mounting of the root file system".encode())


def _build_tree(spec: "specs.Spec", users: UserNamespace, first_process: socket.socket) -> None:
    namespace = users.open()
    own = os.open("/proc/self/ns", os.O_PATH)
    cgroups_before = os.readlink("cgroup", dir_fd=own)
    syscalls.unshare(syscalls.CLONE_NEWNS)
    identity.create_files_as(users.root_uid, users.root_gid)
    rootfs.build(spec)
    has_own_cgroups = os.readlink("cgroup", dir_fd=own) != cgroups_before
    membership.enter(namespace)
    # The pod owns this copy of the mount namespace. The kernel locks the mounts in it, so the pod cannot undo them.
    syscalls.unshare(syscalls.CLONE_NEWNS)
    mounts = os.open("mnt", os.O_RDONLY, dir_fd=own)
    socket.send_fds(first_process, [_OWN_CGROUP_NAMESPACE if has_own_cgroups else _SHARED_CGROUP_NAMESPACE], [mounts])


def _receive_tree(builder: socket.socket) -> None:
    # This process cannot be traced now, so an ordinary user's launcher could not open its namespace through /proc.
    pids = os.open("/proc/self/ns/pid", os.O_RDONLY)
    socket.send_fds(builder, [_READY], [pids])
    os.close(pids)
    message, fds, _, _ = socket.recv_fds(builder, 1, 1)
    builder.close()
    if not fds:
        os._exit(1)  # The builder has failed, and its error is reported.
    syscalls.setns(fds[0], syscalls.CLONE_NEWNS)
    os.close(fds[0])
    if message == _OWN_CGROUP_NAMESPACE:
        syscalls.unshare(syscalls.CLONE_NEWCGROUP)
