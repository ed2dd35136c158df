"""Serves one SSH connection on the standard input and output."""

import asyncio
import contextlib
import os
import pwd
import socket
import threading
from collections.abc import Iterator
from pathlib import Path

import asyncssh

from kubette.machines import accounts
from kubette.machines.errors import ClusterError
from kubette.machines.sshd import session, settings

_CHUNK_BYTES = 1 << 16
_LAST_OUTPUT_TIMEOUT_S = 5.0
_REFUSALS = {settings.STOPPED: "ssh.service is stopped", settings.NO_ROOT_LOGIN: "sshd_config has PermitRootLogin no"}


def serve() -> int:
    """Serve until the client leaves. The caller is root on a machine, and becomes the account that logs in."""
    _run(_Server())
    return 0


def refuse(reason: str) -> None:
    """Send the reason to the client. With ControlPersist, which Ansible sets, ssh discards our standard error."""
    _run(_Server(reason))


class _Server(asyncssh.SSHServer):
    def __init__(self, refusal: str = "") -> None:
        self._refusal = refusal

    def connection_made(self, conn: asyncssh.SSHServerConnection) -> None:
        self._connection = conn

    def begin_auth(self, username: str) -> bool:
        """Return whether the client must authenticate. No method is offered, so that refuses the client."""
        try:
            if self._refusal:
                raise ClusterError(self._refusal)
            _log_in(username)
        except ClusterError as error:
            self._connection.disconnect(asyncssh.DISC_HOST_NOT_ALLOWED_TO_CONNECT, str(error))
            return True
        return False

    def connection_requested(self, dest_host: str, dest_port: int, orig_host: str, orig_port: int) -> bool:
        return True

    def unix_connection_requested(self, dest_path: str) -> bool:
        return True

    def server_requested(self, listen_host: str, listen_port: int) -> bool:
        return True


def _log_in(user: str) -> None:
    """Give this process the account's IDs, home and variables. Raises ClusterError."""
    failure = f'cannot log in to {socket.gethostname()} as "{user}"'
    if refusal := settings.refusal(Path("/"), user):
        raise ClusterError(f"{failure}: {_REFUSALS[refusal]}")
    try:
        account = pwd.getpwnam(user)
    except KeyError:
        raise ClusterError(f"{failure}: the machine has no such account; log in as root to create it") from None
    accounts.become(account, account.pw_gid)
    try:
        os.chdir(account.pw_dir)
    except OSError:
        os.chdir("/")
    os.environ.update(HOME=account.pw_dir, USER=user, LOGNAME=user)
    # The machines of a host without bash name it as root's shell all the same.
    if account.pw_uid != 0 or os.path.exists(account.pw_shell):
        os.environ["SHELL"] = account.pw_shell or "/bin/sh"
    os.environ.pop("TERM", None)


def _run(server: _Server) -> None:
    with _streams_as_socket() as sock, contextlib.suppress(asyncssh.Error, ConnectionError):
        asyncio.run(_talk(sock, server))


async def _talk(sock: socket.socket, server: _Server) -> None:
    connection = await asyncssh.run_server(
        sock,
        server_factory=lambda: server,
        server_host_keys=[asyncssh.generate_private_key("ssh-ed25519")],
        # ssh reports that its reader has left only to a server whose name begins like this.
        server_version="OpenSSH_compatible kubette",
        process_factory=session.run,
        sftp_factory=session.Files,
        encoding=None,
        line_editor=False,
        agent_forwarding=False,
        compression_algs=None,  # It would only slow a pipe down.
        gss_host=None,  # The default looks the host's name up in DNS.
    )
    await connection.wait_closed()


@contextlib.contextmanager
def _streams_as_socket() -> Iterator[socket.socket]:
    """Join the standard input and output, which are two pipes, into the one socket that AsyncSSH needs."""
    inner, outer = socket.socketpair()
    sender = threading.Thread(target=_send, args=[outer], daemon=True)
    sender.start()
    threading.Thread(target=_receive, args=[outer], daemon=True).start()
    with inner:
        yield inner
    sender.join(_LAST_OUTPUT_TIMEOUT_S)


def _receive(sock: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := os.read(0, _CHUNK_BYTES):
            sock.sendall(data)
    sock.shutdown(socket.SHUT_WR)


def _send(sock: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := sock.recv(_CHUNK_BYTES):
            while data:
                data = data[os.write(1, data) :]
