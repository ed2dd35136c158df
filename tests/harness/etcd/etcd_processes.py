"""etcd processes on free ports: ours and the real one, started on any data directory, and both command line clients."""

import contextlib
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from harness.processes import warm_programs
from harness.processes.eventually import eventually
from harness.session import judges
from kubette.etcd.storage import snapshot_files

OURS, REAL = "ours", "real"
START_S = 60.0
AS_34 = {"KUBETTE_ETCD_VERSION": "3.4.23"}  # a cluster that a 3.4 member may join or continue


@dataclass(frozen=True)
class Done:
    """How a command ended."""

    code: int
    stdout: str
    stderr: str


_CLIENTS = {"etcdctl": "kubette.etcdctl.__main__", "etcdutl": "kubette.etcdctl.etcdutl"}


def program(kind: str, name: str) -> list[str]:
    """The command of `etcd`, `etcdctl` or `etcdutl`."""
    if kind == OURS:
        return [sys.executable, "-m", {"etcd": "kubette.etcd", **_CLIENTS}[name]]
    found = judges.find(name)
    assert found is not None, f"{name} is missing: mark the test with needs"
    return [found]


def environment(more: Mapping[str, str] | None = None, api: str = "") -> dict[str, str]:
    clean = {name: value for name, value in os.environ.items() if not name.startswith(("ETCD", "KUBETTE_ETCD"))}
    return {**clean, **({"ETCDCTL_API": api} if api else {}), **AS_34, **(more or {})}


def run(
    kind: str,
    words: Sequence[str],
    *,
    stdin: bytes = b"",
    name: str = "etcdctl",
    api: str = "",
    cwd: Path | None = None,
    more: Mapping[str, str] | None = None,
) -> Done:
    """Run a client to its end."""
    if kind == OURS and name in _CLIENTS:
        code, stdout, stderr = warm_programs.run(
            _CLIENTS[name], words, stdin=stdin, environment=environment(more, api), cwd=cwd
        )
        return Done(code, stdout.decode("utf-8", "backslashreplace"), stderr.decode("utf-8", "backslashreplace"))
    done = subprocess.run(
        [*program(kind, name), *words],
        input=stdin,
        capture_output=True,
        env=environment(more, api),
        timeout=60,
        cwd=cwd,
    )
    return Done(
        done.returncode,
        done.stdout.decode("utf-8", "backslashreplace"),
        done.stderr.decode("utf-8", "backslashreplace"),
    )


class Member:
    """One process; `url` is where it serves clients."""

    def __init__(
        self,
        kind: str,
        data_dir: Path,
        client_port: int,
        peer_port: int,
        *more: str,
        name: str = "m0",
        command: Sequence[str] = (),
        variables: Mapping[str, str] | None = None,
    ) -> None:
        self.url = f"http://127.0.0.1:{client_port}"
        self.peer_url = f"http://127.0.0.1:{peer_port}"
        flags = {
            "name": name,
            "data-dir": str(data_dir),
            "listen-client-urls": self.url,
            "advertise-client-urls": self.url,
            "listen-peer-urls": self.peer_url,
            "initial-advertise-peer-urls": self.peer_url,
            "initial-cluster": f"{name}={self.peer_url}",
        }
        self._log = data_dir.with_name(data_dir.name + f".{kind}.log")
        self._process = warm_programs.start(
            [*(command or program(kind, "etcd")), *(f"--{flag}={value}" for flag, value in flags.items()), *more],
            self._log,
            {key: value for key, value in environment(variables).items() if not key.startswith("ETCDCTL")},
        )

    @property
    def pid(self) -> int:
        return self._process.pid

    @property
    def log(self) -> str:
        return self._log.read_text()

    def wait_exit(self, timeout_s: float = START_S) -> int:
        """Its exit code; a signal's is negative."""
        return self._process.wait(timeout_s)

    def is_running(self) -> bool:
        return self._process.poll() is None

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()

    def wait_listening(self) -> None:
        """Until clients can connect: they are kept waiting while there is no leader.

        A process that ends instead shows its log.
        """
        self._reach(b"")

    def wait_serving(self) -> None:
        """Until it answers whoever comes, if only by hanging up (a port that speaks TLS)."""
        self._reach(b"GET /version HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")

    def _reach(self, request: bytes) -> None:
        deadline = time.monotonic() + START_S
        while time.monotonic() < deadline:
            assert self.is_running(), self.log[-3000:]
            try:
                with socket.create_connection(
                    ("127.0.0.1", int(self.url.rpartition(":")[2])), timeout=START_S
                ) as client:
                    if request:
                        client.sendall(request)
                        with contextlib.suppress(ConnectionResetError):
                            client.recv(1)
                    return
            except OSError:
                time.sleep(0.05)
        raise AssertionError(f"does not serve: {self.log[-3000:]}")

    def stop(self) -> None:
        if self._process.poll() is None:
            self._process.send_signal(signal.SIGTERM)
            try:
                self._process.wait(20)
            except subprocess.TimeoutExpired:
                self._process.kill()
                self._process.wait()


def wait_committed(data_dir: Path, revision: int) -> None:
    """Wait until a running member's database file has the revision."""
    eventually(lambda: snapshot_files.status(data_dir / "member/snap/db").revision, lambda found: found >= revision)


def with_faults(*faults: str) -> list[str]:
    """The command of our etcd with these faults (see faulty_etcd)."""
    return [sys.executable, "-m", "harness.etcd.faulty_etcd", *faults, "--"]


def harness_path() -> dict[str, str]:
    """What a program needs in its environment to import the harness."""
    return {"PYTHONPATH": str(Path(__file__).resolve().parents[2])}


@contextlib.contextmanager
def serving(
    kind: str,
    data_dir: Path,
    ports: Sequence[int],
    *more: str,
    name: str = "m0",
    command: Sequence[str] = (),
    variables: Mapping[str, str] | None = None,
) -> Iterator[Member]:
    """A member that serves, until the block is left; it is stopped cleanly."""
    member = Member(kind, data_dir, ports[0], ports[1], *more, name=name, command=command, variables=variables)
    try:
        member.wait_serving()
        yield member
    finally:
        member.stop()
