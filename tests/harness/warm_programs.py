"""Our command line programs, started by fork from a process that has imported them: the tests type thousands of
commands, and a cold start is most of each.

Each command still has a process, standard streams, an environment and a directory of its own.
`python -m harness.warm_programs FD` is the process that forks, one for each process that runs tests; every command is a
connection to its socket, which hands over the streams and is answered with the exit code and the CPU time.
"""

import atexit
import contextlib
import gc
import importlib
import json
import os
import pkgutil
import select
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import setproctitle

from kubette.stdx import descriptors

REQUEST_BYTES_MAX = 1 << 20
KUBETTE = "kubette.cli.__main__"
_PACKAGES = (
    "kubette.cli",
    "kubette.library",
    "kubette.cluster",
    "kubette.tools",
    "kubette.etcdctl",
    "kubette.machines",
)
_MODULES = (
    KUBETTE,
    "kubette.etcdctl.__main__",
    "kubette.etcd.storage.snapshot_files",
    "kubette.init.journalctl",
    "kubette.init.systemctl",
    "kubette.runtime.crictl",
    "grpc",
)


class _Server:
    """The process that forks, and where it listens."""

    def __init__(self, boots: bool) -> None:
        self._directory = tempfile.TemporaryDirectory()
        self.cpu_s = 0.0  # of the commands that have ended
        self.address = f"{self._directory.name}/socket"
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind(self.address)
            listener.listen(64)
            tests = str(Path(__file__).resolve().parents[1])
            command = [sys.executable, "-m", "harness.warm_programs", str(listener.fileno()), str(boots)]
            self._process = subprocess.Popen(
                command, pass_fds=[listener.fileno()], stdin=subprocess.PIPE, env={**os.environ, "PYTHONPATH": tests}
            )
        atexit.register(self._stop)

    def _stop(self) -> None:
        self._process.kill()
        self._process.wait()
        self._directory.cleanup()


_servers: dict[bool, _Server] = {}


def cpu_s() -> float:
    """Return the CPU time of all commands so far. They are not our children, so `os.times` leaves them out."""
    return sum(server.cpu_s for server in _servers.values())


def run(
    module: str,
    words: Sequence[str],
    *,
    stdin: bytes,
    environment: Mapping[str, str],
    cwd: Path | None = None,
    timeout_s: float | None = None,
    boots: bool = False,
) -> tuple[int, bytes, bytes]:
    """Exit code, standard output and error of `python -m module words…`. Raises subprocess.TimeoutExpired.

    With `boots`, the process has also imported what `kubette up` imports.
    """
    if boots not in _servers:
        _servers[boots] = _Server(boots)
    with contextlib.ExitStack() as stack:
        streams = [
            stack.enter_context(os.fdopen(descriptors.memory_file(name), "w+b", buffering=0))
            for name in ("stdin", "stdout", "stderr")
        ]
        streams[0].write(stdin)
        streams[0].seek(0)
        request = {
            "module": module,
            "words": list(words),
            "environment": dict(environment),
            "cwd": str(cwd or Path.cwd()),
        }
        connection = stack.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_STREAM))
        connection.connect(_servers[boots].address)
        connection.settimeout(timeout_s)
        socket.send_fds(connection, [json.dumps(request).encode() + b"\n"], [stream.fileno() for stream in streams])
        try:
            code, used_s = json.loads(connection.recv(64))
        except TimeoutError:
            raise subprocess.TimeoutExpired([module, *words], timeout_s or 0) from None
        _servers[boots].cpu_s += used_s
        out, err = (os.pread(stream.fileno(), os.fstat(stream.fileno()).st_size, 0) for stream in streams[1:])
        return code, out, err


def _serve(listener: socket.socket, boots: bool) -> None:
    for package in map(importlib.import_module, _PACKAGES):
        for found in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
            if not found.name.endswith(".__main__"):  # which may begin at once
                importlib.import_module(found.name)
    for name in _MODULES:
        importlib.import_module(name)
    gc.collect()
    gc.freeze()
    if boots:
        importlib.import_module("kubette.machines.warm").load()
        # Machines set their process titles. The library finds the space for those only before the environment changes.
        setproctitle.getproctitle()
    running: dict[int, tuple[int, socket.socket]] = {}  # by pidfd
    while True:
        readable, _, _ = select.select(
            [sys.stdin, listener, *running, *(connection for _, connection in running.values())], [], []
        )
        if sys.stdin in readable:  # who started this process is gone, however it ended
            return
        for ended in readable:
            if ended is listener:
                connection, _ = listener.accept()
                pid = _start(connection)
                running[descriptors.pidfd_open(pid)] = pid, connection
            elif isinstance(ended, int):
                pid, connection = running.pop(ended)
                os.close(ended)
                _, status, usage = os.wait4(pid, 0)
                outcome = [os.waitstatus_to_exitcode(status), usage.ru_utime + usage.ru_stime]
                with connection, contextlib.suppress(OSError):
                    connection.sendall(json.dumps(outcome).encode())
            elif pid := next((pid for pid, connection in running.values() if connection is ended), 0):
                os.kill(pid, signal.SIGKILL)  # nobody waits for it any more


def _start(connection: socket.socket) -> int:
    text, descriptors, _, _ = socket.recv_fds(connection, REQUEST_BYTES_MAX, 3)
    while not text.endswith(b"\n"):
        text += connection.recv(REQUEST_BYTES_MAX)
    pid = os.fork()
    if pid == 0:
        code = 70
        try:
            connection.close()
            code = _child(json.loads(text), descriptors)
        finally:
            os._exit(code & 0xFF)
    for descriptor in descriptors:
        os.close(descriptor)
    return pid


def _child(request: dict[str, Any], descriptors: Sequence[int]) -> int:
    """In the forked process, the program itself."""
    os.chdir(request["cwd"])
    for target, descriptor in enumerate(descriptors):
        os.dup2(descriptor, target)
        os.close(descriptor)
    sys.stdin = open(0, encoding="utf-8", errors="surrogateescape", closefd=False)  # noqa: SIM115
    os.environ.clear()
    os.environ.update(request["environment"])
    main = importlib.import_module(request["module"]).main
    sys.argv = [request["module"], *request["words"]]
    try:
        code = main()
    except SystemExit as ended:
        code = ended.code if isinstance(ended.code, int) else 1
    except Exception:
        import traceback

        traceback.print_exc()
        code = 1
    sys.stdout.flush()
    sys.stderr.flush()
    return int(code or 0)


if __name__ == "__main__":
    _serve(socket.socket(fileno=int(sys.argv[1])), sys.argv[2] == "True")
