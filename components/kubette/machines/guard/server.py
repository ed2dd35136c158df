"""The supervisor's part in guarding a machine: it collects the filters' listeners, and hears of loop devices."""

import contextlib
import errno
import os
import select
import signal
import socket
from collections.abc import Callable
from pathlib import Path

from kubette.component_base import logs
from kubette.kernel.seccomp_notify import Notification
from kubette.machines import layout
from kubette.machines.guard import calls, loop_devices
from kubette.machines.guard.loop_devices import LoopDevices
from kubette.machines.isolation import namespaces
from kubette.machines.supervision.event_loop import EventLoop
from kubette.stdx import forking, netlink_messages, unix_sockets

log = logs.logger(__name__)

_NETLINK_KOBJECT_UEVENT = 15
_KERNEL_EVENTS = 1  # udev repeats them in another group.
_EVENT_BYTES_MAX = 8192


def socket_path(cluster_dir: layout.Layout, machine: str) -> Path:
    return loop_devices.directory(cluster_dir) / f"{machine}.sock"


class Guard:
    """Guards one machine. It lasts for one boot, and must exist before that boot. Raises OSError."""

    def __init__(self, loop: EventLoop, cluster_dir: layout.Layout, machine: str) -> None:
        self._loop = loop
        self._cluster_dir = cluster_dir
        self._machine = machine
        self._init_pid = 0
        self._watched: set[int] = set()
        self._path = socket_path(cluster_dir, machine)
        self._path.parent.mkdir(mode=0o700, exist_ok=True)
        self._socket = unix_sockets.listen(self._path, socket.SOCK_SEQPACKET)
        self._socket.listen(socket.SOMAXCONN)  # A client does not wait for room in the queue.
        self._socket.setblocking(False)
        # The kernel queues the events from now on, so none is lost while the machine makes its nodes.
        self._events = netlink_messages.open_socket(_NETLINK_KOBJECT_UEVENT, timeout_s=0)
        self._events.bind((0, _KERNEL_EVENTS))

    def open(self, init_pid: int) -> None:
        """Begin to serve, now that the machine has its PID 1."""
        self._init_pid = init_pid
        self._loop.on_readable(self._socket.fileno(), self._accept)

    def follow_loop_devices(self) -> None:
        """Keep the machine's nodes up to date from now on. Before its boot has ended, it may still see the host's."""
        self._loop.on_readable(self._events.fileno(), self._read_events)

    def close(self) -> None:
        for fd in list(self._watched):
            self._drop(fd)
        for sock in (self._socket, self._events):
            with contextlib.suppress(KeyError):  # The boot has failed before the loop watched it.
                self._loop.forget(sock.fileno())
            sock.close()
        with contextlib.suppress(OSError):  # The disk may have become read-only.
            self._path.unlink()

    def _watch(self, fd: int, attend: Callable[[int], None]) -> None:
        self._watched.add(fd)
        self._loop.on_readable(fd, lambda: attend(fd))

    def _drop(self, fd: int) -> None:
        self._watched.remove(fd)
        self._loop.forget(fd)
        os.close(fd)

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            connection, _ = self._socket.accept()
            self._watch(connection.detach(), self._take_listener)

    def _take_listener(self, fd: int) -> None:
        connection = socket.socket(fileno=fd)
        with contextlib.suppress(OSError):
            for listener in socket.recv_fds(connection, 1, 1)[1]:
                self._watch(listener, self._attend)
        connection.detach()
        self._drop(fd)

    def _attend(self, listener: int) -> None:
        waiting = select.poll()
        waiting.register(listener, select.POLLIN)
        events = dict(waiting.poll(0)).get(listener, 0)
        if events & select.POLLHUP:  # The filter's last process has ended.
            self._drop(listener)
        elif events & select.POLLIN:
            # A signal has ended or interrupted the caller. After an interruption it calls again.
            with contextlib.suppress(OSError):
                self._respond(Notification(listener), listener)

    def _respond(self, call: Notification, listener: int) -> None:
        if calls.is_plainly_harmless(call):
            call.let_pass()
        elif not self._maybe_fork(lambda devices: calls.respond(call, devices), keep={listener}):
            call.answer(errno.EAGAIN)

    def _read_events(self) -> None:
        has_changed = False
        try:
            while True:
                has_changed |= b"/block/loop" in self._events.recv(_EVENT_BYTES_MAX)
        except BlockingIOError:
            pass
        except OSError:
            has_changed = True  # The queue has overflowed.
        if has_changed:
            self._maybe_fork(LoopDevices.update_nodes, keep=set())

    def _maybe_fork(self, work: Callable[[LoopDevices], None], keep: set[int]) -> bool:
        def in_child() -> None:
            forking.reset(keep)
            namespaces.die_with_parent(signal.SIGKILL)
            work(LoopDevices(self._cluster_dir, self._machine, self._init_pid))

        try:
            forking.start(in_child)
        except OSError as error:
            log.error("Could not guard the machine", error, machine=self._machine)
            return False
        return True
