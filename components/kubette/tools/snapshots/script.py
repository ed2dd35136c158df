"""Carries out what a plan has for one machine, in a process that has entered it."""

import contextlib
import importlib
import os
import signal
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import NoReturn

from kubette.cluster.access.calls import Programs
from kubette.machines.isolation import enter
from kubette.stdx import polling
from kubette.tools.snapshots.lines import Call, Line, Until

PAUSE_S = 0.05
TAIL_LINES = 20
# etcdctl and etcdutl import these only when they run.
_OF_CALLS = (
    "cryptography.hazmat.primitives.asymmetric.ec",
    "cryptography.hazmat.primitives.asymmetric.ed25519",
    "cryptography.hazmat.primitives.asymmetric.padding",
    "cryptography.hazmat.primitives.asymmetric.rsa",
    "cryptography.x509",
    "encodings.idna",
    "kubette.component_base.crypto.tls",
    "kubette.component_base.crypto.tls_engine",
    "kubette.etcd.storage.snapshot_files",
    "kubette.etcd_client.channels",
    "kubette.etcdctl.__main__",
    "kubette.etcdctl.commands",
    "kubette.etcdctl.etcdutl",
    "kubette.etcdctl.loop_thread",
    "kubette.etcdctl.storage",
)


def import_programs() -> None:
    """Import what the calls need. Each script runs in a fork, which would otherwise import all that again."""
    for module in _OF_CALLS:
        importlib.import_module(module)


def carry_out(lines: Sequence[Line], programs: Programs) -> int:
    """Return the exit code of the first line that fails, or 0. The caller provides a process group for this alone."""
    for which in (signal.SIGTERM, signal.SIGHUP):  # The caller is gone, or has stopped waiting.
        signal.signal(which, _stop)
    os.umask(0o077)
    with contextlib.ExitStack() as stack:
        servers: list[tuple[subprocess.Popen[bytes], str]] = []
        for line in lines:
            if isinstance(line, str):
                code = subprocess.run([enter.login_shell(), "-euc", line], check=False).returncode
            elif isinstance(line, Call):
                code = programs.call(line.words, line.into)
            elif isinstance(line, Until):
                code = _until(line.call, programs, servers)
            else:
                log = stack.enter_context(open(line.log, "wb"))
                server = subprocess.Popen(line.words, stdout=log, stderr=log)
                stack.callback(_end, server)
                servers.append((server, line.log))
                code = 0
            if code:
                return code
    return 0


def _stop(*_: object) -> NoReturn:
    # Only the process group reaches a shell's children, and a server whose start this signal has interrupted.
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    os.killpg(0, signal.SIGTERM)
    sys.exit(1)


def _end(server: subprocess.Popen[bytes]) -> None:
    # After SIGTERM, etcd would first save data that nobody needs. After SIGKILL, a fork of PID 1 could not be awaited.
    server.send_signal(signal.SIGHUP)
    server.wait()


def _until(call: Call, programs: Programs, servers: Sequence[tuple[subprocess.Popen[bytes], str]]) -> int:
    for _ in polling.Attempts(pause=PAUSE_S):
        if not programs.call(call.words, os.devnull, silent=True):
            break
        for server, log in servers:
            if server.poll() is not None:
                print(*Path(log).read_text(errors="replace").splitlines()[-TAIL_LINES:], sep="\n")
                return 1
    return 0
