"""An SSH server on the loopback interface, through which upstream's suite runs commands on the machines.

The host has no route to the machines. But the suite can go through a bastion: it asks the bastion for a tunnel to port
22 of a node, and logs in again inside the tunnel. The far end of each tunnel is `kubette ssh --stdio`. The bastion
connects to nothing else.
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
_CHUNK_BYTES = 1 << 16


@contextlib.contextmanager
def serving(
    logins: Mapping[str, Sequence[str]], environment: Mapping[str, str], directory: Path
) -> Iterator[dict[str, str]]:
    """Serve in a thread, and yield the environment variables that lead the suite here.

    `logins` maps the name or address of a machine to the words that start an SSH server there.
    """
    key = asyncssh.generate_private_key("ssh-ed25519")
    key_file = directory / "ssh-key"
    key_file.touch(mode=0o600)
    key.write_private_key(key_file)
    with asyncio.Runner() as runner:
        listener = runner.run(_listen(key, logins, environment))
        loop = runner.get_loop()
        thread = threading.Thread(target=loop.run_forever, name="ssh-bastion")
        thread.start()
        try:
            yield {
                "KUBE_SSH_BASTION": f"{LOOPBACK}:{listener.get_port()}",
                "KUBE_SSH_KEY_PATH": str(key_file),
                "KUBE_SSH_USER": "root",
            }
        finally:
            loop.call_soon_threadsafe(loop.stop)
            thread.join()
            listener.close()


async def _listen(
    key: asyncssh.SSHKey, logins: Mapping[str, Sequence[str]], environment: Mapping[str, str]
) -> asyncssh.SSHAcceptor:
    """Start the bastion, which accepts only the key of this run."""
    return await asyncssh.listen(
        LOOPBACK,
        0,
        server_factory=functools.partial(_Bastion, logins, environment),
        server_host_keys=[key],
        authorized_client_keys=asyncssh.import_authorized_keys(key.export_public_key().decode()),
        gss_host=None,  # The default looks the host's name up in DNS.
    )


class _Bastion(asyncssh.SSHServer):
    def __init__(self, logins: Mapping[str, Sequence[str]], environment: Mapping[str, str]) -> None:
        self._logins = logins
        self._environment = environment

    def connection_requested(self, dest_host: str, dest_port: int, orig_host: str, orig_port: int) -> Any:
        if dest_port != SSH_PORT or dest_host not in self._logins:
            reason = f"{dest_host}:{dest_port} is not the SSH port of a machine"
            raise asyncssh.ChannelOpenError(asyncssh.OPEN_CONNECT_FAILED, reason)
        return functools.partial(self._tunnel, self._logins[dest_host])

    async def _tunnel(
        self, login: Sequence[str], reader: asyncssh.SSHReader[bytes], writer: asyncssh.SSHWriter[bytes]
    ) -> None:
        pipe = subprocess.PIPE
        server = await asyncio.create_subprocess_exec(*login, env=self._environment, stdin=pipe, stdout=pipe)
        await asyncio.gather(_copy(reader, server.stdin), _copy(server.stdout, writer))
        await server.wait()


async def _copy(reader: Any, writer: Any) -> None:
    # A test that has timed out has closed its connection.
    with contextlib.closing(writer), contextlib.suppress(ConnectionError, asyncssh.Error):
        while data := await reader.read(_CHUNK_BYTES):
            writer.write(data)
            await writer.drain()
