"""Further processes in running containers, for exec and for probes: the runtime's side of `exec_helper`."""

import asyncio
import contextlib
import fcntl
import json
import os
import socket
import struct
import subprocess
import sys
import termios
from collections.abc import AsyncIterator
from pathlib import Path

from kubette.component_base.cli.flags import format_duration
from kubette.kernel import descriptors
from kubette.runtime import exec_helper
from kubette.runtime.errors import CriError
from kubette.runtime.launch import specs
from kubette.runtime.streams.sessions import Command
from kubette.stdx import ready

CHUNK_BYTES = 32 << 10
# containerd truncates what ExecSync returns at 16 MiB.
OUTPUT_BYTES_MAX = 16 << 20
START_TIMEOUT_S = 30.0
KILL_WAIT_S = 5.0
NOT_STARTED = (
    "failed to exec in container: failed to start exec: OCI runtime exec failed: exec failed: unable to start "
    "container process"
)


class Execution:
    """An exec's process. This holds our ends of its streams, and of the sockets that report its start and exit."""

    ends_with_input = False

    def __init__(self, command: Command) -> None:
        self._command = command
        self._ends: dict[str, int] = {}  # by the names of `Order`
        self._end: bytes | None = None  # what was read from `life`

    def order(self, request: specs.Spec, handed_over: contextlib.ExitStack) -> exec_helper.Order:
        """Make the descriptors; those for the helper are closed with `handed_over`."""
        theirs = []
        for name in exec_helper.Order._fields:
            theirs.append(self._open(name))
            handed_over.callback(os.close, theirs[-1])
        order = exec_helper.Order(*theirs)
        os.write(order.request, json.dumps(request).encode())
        return order

    def _open(self, name: str) -> int:
        if name == "request":
            return descriptors.memory_file("exec")
        if name in ("life", "start"):
            ours, theirs = (end.detach() for end in socket.socketpair(type=socket.SOCK_SEQPACKET))
        elif self._command.tty or not getattr(self._command, name):
            return os.open(os.devnull, os.O_RDWR)
        else:
            read, write = os.pipe()
            ours, theirs = (write, read) if name == "stdin" else (read, write)
        self._keep(name, ours)
        return theirs

    def _keep(self, name: str, fd: int) -> None:
        self._ends[name] = fd
        os.set_blocking(fd, False)

    async def wait_started(self) -> None:
        """Wait until the process runs, and take over its streams. Raises CriError when nothing was executed."""
        with socket.socket(fileno=self._ends.pop("start")) as start:
            while True:
                await ready.readable(start.fileno())
                message, fds, _, _ = socket.recv_fds(start, CHUNK_BYTES, 1)
                if not message:
                    return
                if message.startswith(exec_helper.FAILURE):
                    raise CriError("UNKNOWN", f"{NOT_STARTED}: {message[1:].decode(errors='replace')}: unknown")
                self._keep("stdout", fds[0])
                self._keep("stdin", os.dup(fds[0]))

    async def output(self) -> AsyncIterator[tuple[str, bytes]]:
        streams = {self._ends[name]: name for name in ("stdout", "stderr") if name in self._ends}
        while streams:
            await ready.readable(*streams)
            for fd, name in list(streams.items()):
                try:
                    data = os.read(fd, CHUNK_BYTES)
                except BlockingIOError:
                    continue
                except OSError:
                    data = b""  # EIO: the last process that held the terminal is gone
                if data:
                    yield name, data
                else:
                    del streams[fd]

    async def write(self, data: bytes) -> None:
        while data and "stdin" in self._ends:
            try:
                data = data[os.write(self._ends["stdin"], data) :]
            except BlockingIOError:
                await ready.writable(self._ends["stdin"])
            except OSError:
                return  # The session continues even if the process no longer reads.

    async def close_input(self) -> None:
        if "stdin" in self._ends:
            os.close(self._ends.pop("stdin"))

    async def resize(self, width: int, height: int) -> None:
        if self._command.tty:
            with contextlib.suppress(OSError):
                fcntl.ioctl(self._ends["stdout"], termios.TIOCSWINSZ, struct.pack("HHHH", height, width, 0, 0))

    async def wait(self) -> int:
        if self._end is None:
            await ready.readable(self._ends["life"])
            self._end = os.read(self._ends["life"], 1)
        if not self._end:
            raise CriError(
                "UNKNOWN", "failed to exec in container: failed while waiting for exec: its parent has ended"
            )
        return self._end[0]

    async def kill(self) -> None:
        """Kill the process, unless it has ended."""
        if self._end is not None:
            return
        with socket.socket(fileno=os.dup(self._ends["life"])) as life:
            life.shutdown(socket.SHUT_WR)
        with contextlib.suppress(TimeoutError, CriError):
            async with asyncio.timeout(KILL_WAIT_S):
                await self.wait()

    def close(self) -> None:
        while self._ends:
            os.close(self._ends.popitem()[1])


class Executor:
    """Runs commands in containers. It starts the helper at the first exec, so an idle node has none."""

    def __init__(self) -> None:
        self._helper: tuple[subprocess.Popen[bytes], socket.socket] | None = None
        self._sending = asyncio.Lock()

    def _orders(self) -> socket.socket:
        if self._helper is None or self._helper[0].poll() is not None:
            self.close()
            ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
            ours.setblocking(False)
            with theirs:
                self._helper = (
                    subprocess.Popen(
                        [sys.executable, "-I", "-m", exec_helper.__name__],
                        stdin=theirs.fileno(),
                        start_new_session=True,
                    ),
                    ours,
                )
        return self._helper[1]

    async def _send(self, order: exec_helper.Order) -> None:
        async with self._sending:
            while True:
                orders = self._orders()
                try:
                    socket.send_fds(orders, [b"x"], order)
                    return
                except BlockingIOError:
                    await ready.writable(orders.fileno())

    def close(self) -> None:
        """End the helper, which kills the processes that it has started."""
        if self._helper is not None:
            self._helper[1].close()

    @contextlib.asynccontextmanager
    async def executing(self, pid: int, spec_path: Path, command: Command) -> AsyncIterator[Execution]:
        """Run a command beside process `pid`, and kill it when the block ends. Raises CriError if it cannot start."""
        spec: specs.Spec = json.loads(spec_path.read_text())
        process: specs.Process = {**spec["process"], "argv": list(command.argv), "tty": command.tty}
        if command.tty:
            process["env"]["TERM"] = "xterm"
        request: specs.Spec = {"pid": pid, "process": process, "programs": spec["programs"], "cgroups": spec["cgroups"]}
        with contextlib.closing(Execution(command)) as execution:
            async with asyncio.timeout(START_TIMEOUT_S):
                with contextlib.ExitStack() as handed_over:
                    await self._send(execution.order(request, handed_over))
                await execution.wait_started()
            try:
                yield execution
            finally:
                await execution.kill()

    async def run_to_end(
        self, pid: int, spec_path: Path, argv: list[str], timeout_s: float
    ) -> tuple[bytes, bytes, int]:
        """Return a command's stdout, stderr and exit code. A timeout kills it, and raises CriError."""
        collected = {"stdout": bytearray(), "stderr": bytearray()}
        try:
            async with asyncio.timeout(timeout_s or None), self.executing(pid, spec_path, Command(argv)) as execution:
                async for stream, data in execution.output():
                    collected[stream] += data[: max(0, OUTPUT_BYTES_MAX - len(collected[stream]))]
                code = await execution.wait()
        except TimeoutError as error:
            cause = f"timeout {format_duration(timeout_s)} exceeded: context deadline exceeded"
            raise CriError("DEADLINE_EXCEEDED", f"failed to exec in container: {cause}") from error
        return bytes(collected["stdout"]), bytes(collected["stderr"]), code
