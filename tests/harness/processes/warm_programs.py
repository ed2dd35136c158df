"""Our programs, started by fork from a process that has imported them: the tests type thousands of commands and start
hundreds of servers, and a cold start is most of each.

Each program still has a process, standard streams, an environment and a directory of its own.
`python -m harness.processes.warm_programs FD KIND` is the process that forks. Each process that runs tests has one for
the commands, and one for each kind of server. Every start is a connection to its socket, which hands over the streams.
It is answered with the process ID, and later with the exit code and the CPU time.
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
import struct
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import IO, Any

import setproctitle

from kubette.kernel import descriptors
from kubette.stdx import forking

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
    "kubette.etcdctl.loop_thread",
    "kubette.etcd_client",
    "kubette.etcd.storage.snapshot_files",
    "kubette.init.commands.journalctl",
    "kubette.init.commands.systemctl",
    "kubette.runtime.crictl.program",
    "grpc",
    "grpc._channel",  # grpc imports it with the first channel, which would be a third of a crictl.
)
_COMMANDS = "commands"
_BOOTS = "boots"
# The servers that `start` forks, by what follows `python -m`, each with the package that its parent imports.
_SERVERS = {
    "harness.etcd.faulty_etcd": "kubette.etcd",
    "harness.processes.init_box_inside": "kubette.init",
    "kubette.etcd": "kubette.etcd",
    "kubette.kube_apiserver": "kubette.kube_apiserver",
    "kubette.kubelet": "kubette.kubelet",
}
_STARTED = struct.Struct("i")  # the process ID
_ENDED = struct.Struct("id")  # the exit code and the CPU time


class _Server:
    """The process that forks, and where it listens."""

    def __init__(self, kind: str) -> None:
        self._directory = tempfile.TemporaryDirectory()
        self.cpu_s = 0.0  # of the commands that have ended
        self.address = f"{self._directory.name}/socket"
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind(self.address)
            listener.listen(64)
            tests = str(Path(__file__).resolve().parents[2])
            command = [sys.executable, "-m", "harness.processes.warm_programs", str(listener.fileno()), kind]
            self._process = subprocess.Popen(
                command, pass_fds=[listener.fileno()], stdin=subprocess.PIPE, env={**os.environ, "PYTHONPATH": tests}
            )
        atexit.register(self._stop)

    def _stop(self) -> None:
        self._process.kill()
        self._process.wait()
        self._directory.cleanup()


_servers: dict[tuple[str, str], _Server] = {}
_servers_lock = threading.Lock()


def _server_for(kind: str) -> _Server:
    # A program must be in its caller's network, and a test may have moved into a new one.
    key = kind, os.readlink("/proc/thread-self/ns/net")
    with _servers_lock:
        if key not in _servers:
            _servers[key] = _Server(kind)
        return _servers[key]


class Process:
    """A forked program, with the methods of `subprocess.Popen` that tests need."""

    def __init__(self, server: _Server, request: Mapping[str, Any], streams: Sequence[IO[bytes]]) -> None:
        self.args = [request["module"], *request["words"]]
        self.returncode: int | None = None
        self.cpu_s = 0.0
        self._waiting = threading.Lock()
        self._connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self._connection.connect(server.address)
        text = json.dumps(request).encode() + b"\n"
        socket.send_fds(self._connection, [text], [stream.fileno() for stream in streams])
        (self.pid,) = _STARTED.unpack(self._connection.recv(_STARTED.size))

    def poll(self) -> int | None:
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.wait(0)
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        if not self._waiting.acquire(timeout=-1 if timeout is None else timeout):
            raise subprocess.TimeoutExpired(self.args, timeout or 0)
        try:
            if self.returncode is None:
                self._connection.settimeout(timeout)
                self.returncode, self.cpu_s = _ENDED.unpack(self._connection.recv(_ENDED.size))
                self._connection.close()
            return self.returncode
        except (TimeoutError, BlockingIOError):
            raise subprocess.TimeoutExpired(self.args, timeout or 0) from None
        finally:
            self._waiting.release()

    def send_signal(self, number: int) -> None:
        if self.poll() is None:
            with contextlib.suppress(ProcessLookupError):  # Its exit code is on the way.
                os.kill(self.pid, number)

    def terminate(self) -> None:
        self.send_signal(signal.SIGTERM)

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)


AnyProcess = Process | subprocess.Popen[bytes]


def start(command: Sequence[str], log: Path, environment: Mapping[str, str] | None = None) -> AnyProcess:
    """Start a server that appends its output to `log`.

    In a test, `[env NAME=VALUE] python -m MODULE …` is forked if MODULE is one of our servers. Any other command is
    executed. So is every command of a benchmark, which measures what users get.
    """
    variables = dict(os.environ if environment is None else environment)
    words = list(command)
    if words[0] == "env":
        name, _, value = words[1].partition("=")
        variables[name] = value
        del words[:2]
    is_ours = words[:2] == [sys.executable, "-m"] and words[2] in _SERVERS
    with open(os.devnull, "rb") as nothing, log.open("ab") as output:
        if not is_ours or "PYTEST_CURRENT_TEST" not in os.environ:
            return subprocess.Popen(command, stdin=nothing, stdout=output, stderr=output, env=environment)
        package = _SERVERS[words[2]]
        module = f"{package}.__main__" if words[2] == package else words[2]
        request = {"module": module, "words": words[3:], "environment": variables, "cwd": os.getcwd()}
        return Process(_server_for(package), request, [nothing, output, output])


def cpu_s() -> float:
    """Return the CPU time of all commands so far. They are not our children, so `os.times` leaves them out."""
    return sum(server.cpu_s for server in list(_servers.values()))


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
    server = _server_for(_BOOTS if boots else _COMMANDS)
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
        process = Process(server, request, streams)
        stack.callback(process.kill)
        code = process.wait(timeout_s)
        server.cpu_s += process.cpu_s
        out, err = (os.pread(stream.fileno(), os.fstat(stream.fileno()).st_size, 0) for stream in streams[1:])
        return code, out, err


def _import_packages(names: Iterable[str]) -> None:
    for package in map(importlib.import_module, names):
        for found in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
            if not found.name.endswith(".__main__"):  # which may begin at once
                importlib.import_module(found.name)


def _warm_up(kind: str) -> None:
    gc.disable()  # What is imported stays.
    is_for_commands = kind in (_COMMANDS, _BOOTS)
    _import_packages(_PACKAGES if is_for_commands else [kind])
    for name in _MODULES if is_for_commands else [f"{kind}.__main__"]:
        importlib.import_module(name)
    gc.collect()
    gc.freeze()
    gc.enable()
    if kind == _BOOTS:
        importlib.import_module("kubette.machines.supervision.warm").load()
        # Machines set their process titles. The library finds the space for those only before the environment changes.
        setproctitle.getproctitle()


def _serve(listener: socket.socket) -> None:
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
                pid = _start(connection, listener, running)
                running[descriptors.pidfd_open(pid)] = pid, connection
            elif isinstance(ended, int):
                pid, connection = running.pop(ended)
                os.close(ended)
                _, status, usage = os.wait4(pid, 0)
                outcome = _ENDED.pack(os.waitstatus_to_exitcode(status), usage.ru_utime + usage.ru_stime)
                with connection, contextlib.suppress(OSError):
                    connection.sendall(outcome)
            elif pid := next((pid for pid, connection in running.values() if connection is ended), 0):
                os.kill(pid, signal.SIGKILL)  # nobody waits for it any more


def _start(connection: socket.socket, listener: socket.socket, running: Mapping[int, tuple[int, socket.socket]]) -> int:
    text, descriptors, _, _ = socket.recv_fds(connection, REQUEST_BYTES_MAX, 3)
    while not text.endswith(b"\n"):
        text += connection.recv(REQUEST_BYTES_MAX)
    pid = forking.fork()
    if pid == 0:
        code = 70
        try:
            connection.close()
            listener.close()
            for pidfd, (_, other) in running.items():
                os.close(pidfd)
                other.close()
            code = _child(json.loads(text), descriptors)
        finally:
            os._exit(code & 0xFF)
    for descriptor in descriptors:
        os.close(descriptor)
    with contextlib.suppress(OSError):  # The loop kills a program whose caller has left.
        connection.sendall(_STARTED.pack(pid))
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
    _warm_up(sys.argv[2])
    _serve(socket.socket(fileno=int(sys.argv[1])))
