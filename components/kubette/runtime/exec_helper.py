"""Forks the processes of `exec` into containers, in the place of upstream's shim.

The runtime cannot fork them itself: it has threads, and is ten times as large. It starts this helper at its first exec,
and both end together. Standard input is a socket; each message on it is one exec, and consists of the descriptors of
`Order`.

Everything is imported beforehand: in a container there may be no Python, or one that is not to be trusted with the
machine's rights. Imports are also kept to a minimum, because `threading` and `logging` (and so setproctitle) have hooks
that make each fork a millisecond slower.
"""

import array
import contextlib
import errno
import fcntl
import gc
import json
import os
import select
import signal
import socket
import termios
from typing import TYPE_CHECKING, NamedTuple, NoReturn

from kubette.kernel import descriptors, process_title, syscalls
from kubette.runtime import launcher
from kubette.runtime.one_id import interception
from kubette.runtime.user_namespaces import membership
from kubette.stdx import forking, guard_client

if TYPE_CHECKING:
    from kubette.runtime.launch import specs

TERMINAL = b"t"
FAILURE = b"E"


class Order(NamedTuple):
    """The descriptors of one exec."""

    life: int  # This socket gets the exit code as one byte. If its other end closes, the process is killed.
    # This socket gets TERMINAL with the master's descriptor, or FAILURE with the reason. It closes once the process
    # runs.
    start: int
    # a file of JSON: `pid` of the container's first process, and `process`, `programs`, `cgroups` as in its
    # specification
    request: int
    stdin: int
    stdout: int
    stderr: int


class _Children:
    """The processes that run, each with its `life`."""

    def __init__(self, poll: select.poll) -> None:
        self._poll = poll
        self._running: dict[int, tuple[int, int]] = {}  # pid and life, by the descriptor of the process
        self._wanted: dict[int, int] = {}  # pid by life, until the runtime hangs up

    def add(self, pid: int, life: int) -> None:
        ended = descriptors.pidfd_open(pid)
        self._running[ended] = (pid, life)
        self._wanted[life] = pid
        for fd in (ended, life):
            self._poll.register(fd, select.POLLIN)

    def attend(self, fd: int) -> None:
        """Reap the process whose descriptor has become readable, or kill it if the runtime has hung up."""
        self._poll.unregister(fd)
        if fd in self._wanted:
            os.kill(self._wanted.pop(fd), signal.SIGKILL)
            return
        pid, life = self._running.pop(fd)
        code = forking.wait(pid)
        if self._wanted.pop(life, None):
            self._poll.unregister(life)
        _tell(life, bytes([code]))
        os.close(life)
        os.close(fd)

    def kill(self) -> None:
        for pid in self._wanted.values():
            os.kill(pid, signal.SIGKILL)


def serve(orders: socket.socket) -> None:
    """Start a process for each order, until the runtime is gone."""
    poll = select.poll()
    poll.register(orders, select.POLLIN)
    children = _Children(poll)
    own_pids = os.open("/proc/self/ns/pid", os.O_RDONLY)
    while True:
        # Handle one event at a time. That closes descriptors, whose numbers the next order may reuse.
        fd, _ = poll.poll()[-1]
        if fd != orders.fileno():
            children.attend(fd)
            continue
        message, fds, _, _ = socket.recv_fds(orders, 1, len(Order._fields))
        if not message:
            children.kill()
            return
        order = Order(*fds)
        try:
            children.add(_fork(order, own_pids), order.life)
            fds.remove(order.life)
        except OSError as error:
            _tell(order.start, FAILURE + _words(error))
        for each in fds:
            os.close(each)


def _tell(fd: int, message: bytes) -> None:
    with contextlib.suppress(OSError):  # nobody waits for it any more
        os.write(fd, message)


def _words(error: Exception) -> bytes:
    return str(error.strerror if isinstance(error, OSError) and error.strerror else error).encode(errors="replace")


def _fork(order: Order, own_pids: int) -> int:
    request = json.loads(os.pread(order.request, os.fstat(order.request).st_size, 0))
    _join(request["pid"], "pid")  # Only children are born into a PID namespace, so the helper stays outside.
    try:
        return forking.fork() or _further_process(order, request)
    finally:
        syscalls.setns(own_pids)


def _join(pid: int, namespace: str) -> None:
    syscalls.enter_namespace(f"/proc/{pid}/ns/{namespace}")


def _join_cgroups(directories: list[str], pid: int) -> None:
    """Enter the container's cgroup, and its cgroup namespace if it has one."""
    try:
        launcher.join_cgroups(directories)
    except OSError as error:
        if error.errno != errno.EBUSY:
            raise
        # The container has made cgroups of its own, and cgroup v2 takes processes only in the leaves.
        _join_cgroup_of(pid)
    if not directories:
        # Without controllers the container is in its unit's cgroup, if the machine has cgroups at all.
        with contextlib.suppress(OSError):
            _join_cgroup_of(pid)
    if os.readlink(f"/proc/{pid}/ns/cgroup") != os.readlink("/proc/self/ns/cgroup"):
        _join(pid, "cgroup")


def _join_cgroup_of(pid: int) -> None:
    with open(f"/proc/{pid}/cgroup") as membership:
        group = membership.read().partition("0::")[2].strip()
    procs = os.open(f"/sys/fs/cgroup{group}/cgroup.procs", os.O_WRONLY)
    try:
        os.write(procs, b"0")
    finally:
        os.close(procs)


def _further_process(order: Order, request: "specs.Spec") -> NoReturn:
    """Enter the container and become the requested program. This runs in the forked child."""
    try:
        process = request["process"]
        forking.set_streams(order.stdin, order.stdout, order.stderr)
        os.set_inheritable(order.start, False)
        forking.close_others(order.start)
        os.setsid()
        _join_cgroups(request["cgroups"], request["pid"])
        agent = interception.connect(process.get("agent", ""))
        users = membership.of_process(process)
        user_namespace = users.open() if users else -1
        # Capabilities in a pod's own user namespace give no power over the host.
        with guard_client.joining_as_container(() if users else process["capabilities"]):
            for namespace in ("net", "ipc", "uts", "mnt"):  # The last one hides the machine's /proc, which names them.
                _join(request["pid"], namespace)
        if process["tty"]:
            _open_terminal(order.start)
        if users:
            launcher.set_limits(process)
            membership.hand_over_streams(users)
            membership.enter(user_namespace)
        launcher.prepare(process, create_cwd=False, agent=agent)
        launcher.run(process, request["programs"], lambda: os.close(order.start))
    except launcher.ExecError as error:
        error.exit()
    except Exception as error:
        _tell(order.start, FAILURE + _words(error))
    finally:
        os._exit(launcher.EXEC_FAILED)


def _open_terminal(start: int) -> None:
    """Use a new terminal of the container's devpts as standard streams, and send its master to the runtime."""
    master, slave = os.openpty()
    with socket.socket(fileno=os.dup(start)) as runtime:
        runtime.sendmsg([TERMINAL], [(socket.SOL_SOCKET, socket.SCM_RIGHTS, array.array("i", [master]))])
    forking.set_streams(slave, slave, slave)
    os.close(master)
    os.close(slave)
    fcntl.ioctl(0, termios.TIOCSCTTY, 0)


if __name__ == "__main__":
    process_title.set_command_line(
        ["/usr/bin/containerd-shim-runc-v2", "-namespace", "k8s.io"], os.environ, "containerd-shim"
    )
    forking.reset_signals()
    signal.signal(signal.SIGPIPE, lambda *_: None)  # unlike SIG_IGN, it does not outlast an exec
    gc.freeze()
    serve(socket.socket(fileno=0))
