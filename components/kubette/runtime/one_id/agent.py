"""The process beside a container that handles its changes of user.

It belongs to the container's unit, so it survives the runtime and ends with the container.
"""

import contextlib
import errno
import gc
import os
import select
import socket
from dataclasses import dataclass

from kubette.kernel import descriptors, proc_stat
from kubette.oci import layers
from kubette.runtime.launch import accounts
from kubette.runtime.one_id import interception
from kubette.stdx import forking, tracer_client

WISHES_MAX = 1024
_UNCHANGED = 0xFFFFFFFF


@dataclass(slots=True)
class _Wish:
    """Holds the IDs that a process has asked for and does not have yet."""

    uid: int = 0
    gid: int | None = None
    is_refused: bool = False


def start(path: str) -> None:
    """Fork the agent. It accepts filters at `path` until the last filtered process has ended."""
    import setproctitle

    def serve(server: socket.socket) -> None:
        gc.freeze()
        setproctitle.setproctitle("kubette-runc users")
        for stream in range(3):  # These are the container's streams, and init must see them end.
            os.dup2(os.open(os.devnull, os.O_RDWR), stream)
        forking.close_others(server.fileno())
        _Agent().serve(server)

    os.makedirs(os.path.dirname(path), mode=0o700, exist_ok=True)
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(path)
        server.listen()
        forking.start(lambda: serve(server))


class _Agent:
    def __init__(self) -> None:
        self._calls = interception.CALLS[os.uname().machine]
        self._namespace = os.readlink("/proc/self/ns/user")
        self._wishes: dict[tuple[int, int], _Wish] = {}  # by process and its start time

    def serve(self, server: socket.socket) -> None:
        links = {server.accept()[0].detach()}
        listeners = set[int]()
        while links or listeners:
            poll = select.poll()
            for fd in (server.fileno(), *links, *listeners):
                poll.register(fd, select.POLLIN)
            for fd, events in poll.poll():
                with contextlib.suppress(OSError):  # The calling thread has been killed or interrupted.
                    if fd == server.fileno():
                        links.add(server.accept()[0].detach())
                    elif fd in links:
                        links.remove(fd)
                        with socket.socket(fileno=fd) as link:
                            listeners.update(socket.recv_fds(link, 1, 1)[1])
                    elif events & select.POLLIN:
                        self._attend(interception.Notification(fd))
                    elif events & select.POLLHUP:
                        listeners.remove(fd)
                        os.close(fd)

    def _attend(self, call: interception.Notification) -> None:
        try:
            if call.number in self._calls.execute:
                self._execute(call)
            else:
                self._set_id(call)
        except OSError:  # A debugger is attached, or the host forbids tracing.
            call.answer(errno.EPERM)

    def _set_id(self, call: interception.Notification) -> None:
        of_user = call.number in self._calls.set_user
        if self._is_moved(call.thread):
            # The process is in its own user namespace. The kernel lets it keep its user, and never become root again.
            (call.let_pass if of_user else call.answer)()
            return
        if call.argument == _UNCHANGED:  # It changes only its effective ID, so it intends to change back.
            call.answer()
            return
        key, threads = _process(call.thread)
        if len(self._wishes) >= WISHES_MAX:
            del self._wishes[next(iter(self._wishes))]
        wish = self._wishes.setdefault(key, _Wish())
        if wish.is_refused:
            call.answer(errno.EPERM)
        elif not of_user:
            wish.gid = call.argument
            call.answer()
        elif not call.argument:
            del self._wishes[key]  # busybox sets its current user again at each start.
            call.answer()
        elif threads > 1:
            # Only a single-threaded process can be moved. gosu becomes one when it executes its command.
            wish.uid = call.argument
            call.answer()
        else:
            wish.uid = call.argument
            # The tracer interrupts the call, which comes again after the switch.
            if _switch_user(key[0], wish, awaits_exec=False)["has_switched"]:
                del self._wishes[key]
            else:
                wish.is_refused = True

    def _execute(self, call: interception.Notification) -> None:
        key = _process(call.thread)[0] if self._wishes else None
        if key and key in self._wishes and self._is_moved(call.thread):
            del self._wishes[key]
        if key and (wish := self._wishes.get(key)) and wish.uid and not wish.is_refused:
            _switch_user(key[0], wish, awaits_exec=True)
        call.let_pass()

    def _is_moved(self, thread: int) -> bool:
        return os.readlink(f"/proc/{thread}/ns/user") != self._namespace


def _switch_user(pid: int, wish: _Wish, awaits_exec: bool) -> dict[str, object]:
    """Ask the machine's tracer to move a process, at once or when it has executed a program. Raises OSError."""
    # A map is written once, and setpriv names the group after the user.
    gid = _usual_group(pid, wish.uid) if wish.gid is None else wish.gid
    request = {"uid": wish.uid, "gid": gid, "awaits_exec": awaits_exec}
    process_fd = descriptors.pidfd_open(pid)
    try:
        with tracer_client.connect(tracer_client.ON_MACHINE) as tracer:
            return tracer_client.ask(tracer, tracer_client.SWITCH_USER, request, [process_fd])
    finally:
        os.close(process_fd)


def _process(thread: int) -> tuple[tuple[int, int], int]:
    """Return a key for the thread's process that no later process has, and its number of threads."""
    with open(f"/proc/{thread}/status", "rb") as status:
        pid = int(status.read().partition(b"\nTgid:")[2].split()[0])
    stat = proc_stat.read(pid)
    if stat is None:
        raise ProcessLookupError(errno.ESRCH, "the process has ended")
    return (pid, stat.started), stat.threads


def _usual_group(pid: int, uid: int) -> int:
    path = layers.inside(f"/proc/{pid}/root", "/etc/passwd")
    if not os.path.isfile(path):
        return uid
    with open(path, errors="replace") as passwd:
        return accounts.Tables(passwd.read(layers.TABLE_BYTES_MAX), "").find(str(uid)).gid or uid
