"""Creates the user namespace of a sandbox, together with the network namespace that it must own."""

import asyncio
import contextlib
import sys
from collections.abc import AsyncIterator
from pathlib import Path

from kubette.cri import api_pb2
from kubette.kernel import syscalls
from kubette.runtime.errors import CriError
from kubette.stdx import netlink

_HOLDER = "kubette.runtime.user_namespaces.holder"


async def create(request: api_pb2.UserNamespace, user_path: Path, network_path: str) -> None:
    """Pin the namespaces to the paths. A sandbox on the machine's network has no `network_path`. Raises CriError."""
    try:
        async with _holder() as process:
            _write_map(process / "uid_map", request.uids[0])
            _write_map(process / "gid_map", request.gids[0])
            _pin(process / "ns/user", user_path)
            if network_path:
                _pin(process / "ns/net", Path(network_path))
                _start_loopback(network_path)
    except OSError as error:
        raise CriError("UNKNOWN", f"failed to create the user namespace: {error}") from error


@contextlib.asynccontextmanager
async def _holder() -> AsyncIterator[Path]:
    """Yield the directory in /proc of a process that is in new namespaces."""
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(sys.executable, "-I", "-m", _HOLDER, stdin=pipe, stdout=pipe)
    assert process.stdin is not None
    assert process.stdout is not None
    try:
        line = await process.stdout.readline()
        if line != b"\n":
            cause = line.decode().strip() or "the helper process ended early"
            remedy = "the host must allow user namespaces (see the sysctl user.max_user_namespaces)"
            raise CriError("UNKNOWN", f"failed to create the user namespace: {cause}: {remedy}")
        yield Path(f"/proc/{process.pid}")
    finally:
        process.stdin.close()
        await process.wait()


def _write_map(path: Path, mapping: api_pb2.IDMapping) -> None:
    path.write_text(f"{mapping.container_id} {mapping.host_id} {mapping.length}\n")


def _pin(namespace: Path, path: Path) -> None:
    """Keep the namespace alive with a bind mount. It would otherwise end with its last process."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.touch(mode=0o444)
    syscalls.bind(str(namespace), str(path), recursive=False)


def _start_loopback(network_path: str) -> None:
    with syscalls.in_network_namespace(network_path), netlink.Netlink() as link:
        index = link.index("lo")
        assert index is not None, "every network namespace has a loopback"
        link.set_up(index)
