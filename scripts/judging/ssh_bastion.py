"""An SSH server on the loopback interface, through which upstream's suite runs commands on the machines.

Machines run no sshd, and the host has no route to them. But the suite can go through a bastion: it asks the bastion
for a tunnel to port 22 of a node, and logs in again inside the tunnel. This server is also the far end of each tunnel,
and it runs the commands with `kubette ssh`. It connects to nothing else.
"""

import asyncio
import contextlib
import functools
import subprocess
import threading
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import asyncssh

LOOPBACK = "127.0.0.1"
SSH_PORT = 22


@contextlib.contextmanager
def serving(
    logins: Mapping[str, Sequence[str]], environment: Mapping[str, str], directory: Path
) -> Iterator[dict[str, str]]:
    """Serve in a thread, and yield the environment variables that lead the suite here.

    `logins` maps the name or address of a machine to the words that run a command there.
    """
    key = asyncssh.generate_private_key("ssh-ed25519")
    key_file = directory / "ssh-key"
    key_file.touch(mode=0o600)
    key.write_private_key(key_file)
    servers = _Servers(key, environment)
    with asyncio.Runner() as runner:
        port = runner.run(servers.start(logins))
        loop = runner.get_loop()
        thread = threading.Thread(target=loop.run_forever, name="ssh-bastion")
        thread.start()
        try:
            yield {
                "KUBE_SSH_BASTION": f"{LOOPBACK}:{port}",
                "KUBE_SSH_KEY_PATH": str(key_file),
                "KUBE_SSH_USER": "root",
            }
        finally:
            loop.call_soon_threadsafe(loop.stop)
            thread.join()
            servers.close()


class _Servers:
    """The bastion, and one server for each machine. All of them accept only the key of this run."""

    def __init__(self, key: asyncssh.SSHKey, environment: Mapping[str, str]) -> None:
        self._key = key
        self._environment = environment
        self._listeners: list[asyncssh.SSHAcceptor] = []

    async def start(self, logins: Mapping[str, Sequence[str]]) -> int:
        """Return the bastion's port."""
        ports = {}
        for host, login in logins.items():
            ports[host] = await self._listen(process_factory=functools.partial(self._run, login))
        return await self._listen(server_factory=functools.partial(_Bastion, ports))

    def close(self) -> None:
        for listener in self._listeners:
            listener.close()

    async def _listen(self, **handlers: Any) -> int:
        authorized = asyncssh.import_authorized_keys(self._key.export_public_key().decode())
        listener = await asyncssh.listen(
            LOOPBACK,
            0,
            server_host_keys=[self._key],
            authorized_client_keys=authorized,
            gss_host=None,  # The default looks the host's name up in DNS.
            encoding=None,
            **handlers,
        )
        self._listeners.append(listener)
        return listener.get_port()

    async def _run(self, login: Sequence[str], session: asyncssh.SSHServerProcess[bytes]) -> None:
        command = await asyncio.create_subprocess_exec(
            *login,
            "bash",
            "-c",
            session.command or "",
            env=self._environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        )
        stdout, stderr = await command.communicate()
        # A test that has timed out has closed its session.
        with contextlib.suppress(BrokenPipeError):
            session.stdout.write(stdout)
            session.stderr.write(stderr)
        session.exit(await command.wait())


class _Bastion(asyncssh.SSHServer):
    def __init__(self, ports: Mapping[str, int]) -> None:
        self._ports = ports

    def connection_made(self, conn: asyncssh.SSHServerConnection) -> None:
        self._connection = conn

    def connection_requested(self, dest_host: str, dest_port: int, orig_host: str, orig_port: int) -> Any:
        if dest_port != SSH_PORT or dest_host not in self._ports:
            reason = f"{dest_host}:{dest_port} is not the SSH port of a machine"
            raise asyncssh.ChannelOpenError(asyncssh.OPEN_CONNECT_FAILED, reason)
        return self._connection.forward_connection(LOOPBACK, self._ports[dest_host])
