"""Creates TCP sockets in a machine's network for a process on the host. A socket keeps its original namespace.

Only a process without threads can enter a user namespace, and it cannot come back. So a helper forks a child for each
socket.
"""

import contextlib
import os
import signal
import socket

from kubette.machines.isolation import namespaces
from kubette.stdx import forking
from kubette.stdx.ip_family import IPV4, Family

ANSWER_TIMEOUT_S = 5.0


class MachineSockets:
    def __enter__(self) -> "MachineSockets":
        self._channel, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self._helper = forking.start(lambda: _serve(theirs, self._channel))
        theirs.close()
        self._channel.settimeout(ANSWER_TIMEOUT_S)
        return self

    def __exit__(self, *_: object) -> None:
        self._channel.close()
        os.waitpid(self._helper, 0)

    def make(self, init_pid: int, family: Family = IPV4) -> socket.socket:
        """Return a socket that is not connected yet. Raises OSError."""
        question = f"{init_pid} {family.number}".encode()
        self._channel.send(question)
        while True:
            answer, fds, _, _ = socket.recv_fds(self._channel, 32, 1, socket.MSG_CMSG_CLOEXEC)
            if answer == question and fds:
                return socket.socket(fileno=fds[0])
            if answer in (question, b""):
                raise OSError("cannot enter the machine's network")
            for fd in fds:  # the late response to a request that timed out
                os.close(fd)


def _serve(channel: socket.socket, parents_end: socket.socket) -> None:
    parents_end.close()
    # The server handles Ctrl-C. This helper exits when its channel closes.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    while question := channel.recv(32):
        # A process cannot leave a user namespace again, so each request gets its own process.
        os.waitpid(forking.start(lambda: _send_socket(channel, question)), 0)


def _send_socket(channel: socket.socket, question: bytes) -> None:
    fds = []
    with contextlib.suppress(OSError):
        fds.append(_socket_of(*map(int, question.split())))
    socket.send_fds(channel, [question], fds)


def _socket_of(pid: int, family: int) -> int:
    # `enter.join` would also join the machine's cgroup, which is frozen while the machine is paused.
    namespaces.join_network(f"/proc/{pid}/ns/net", pid)
    return socket.socket(family).detach()
