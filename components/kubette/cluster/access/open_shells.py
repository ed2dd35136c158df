"""Writes to the terminals that are open on a cluster's machines, like wall(1), and logs their users out.

The work is done inside each machine, so no path or process ID of a machine is ever used on the host.
"""

import contextlib
import os
import signal
from collections.abc import Callable, Collection
from pathlib import Path

from kubette.cluster.access import on_machines
from kubette.machines import client, errors, layout
from kubette.machines.isolation import processes
from kubette.stdx import polling

_TIMEOUT_S = 10.0
_EXIT_WITHIN_S = 2.0


def tell(cluster_dir: layout.Layout, text: str) -> None:
    """Show a message in every terminal. The process must have a single thread."""
    _on_machines(cluster_dir, (), lambda: _write(text))


def log_out(cluster_dir: layout.Layout, text: str, machines: Collection[str] = ()) -> None:
    """End the logins of these machines, or of all, with a message. Shells save their history, and vim its swap file."""
    _on_machines(cluster_dir, machines, lambda: _hang_up(text))


def _on_machines(cluster_dir: layout.Layout, names: Collection[str], work: Callable[[], None]) -> None:
    try:
        with client.Control(cluster_dir) as control:
            init_pids = control.init_pids("running")
    except (errors.ControlError, ConnectionError):  # A stopped cluster has no logins.
        return

    def command() -> int:
        work()
        return 0

    chosen = {name: pid for name, pid in init_pids.items() if not names or name in names}
    on_machines.run_all(chosen, lambda _: command, _TIMEOUT_S)


def _write(text: str) -> None:
    # A terminal in raw mode does not add the carriage returns.
    message = f"\n\nMessage from kubette: {text}\n".replace("\n", "\r\n").encode(errors="replace")
    for terminal in Path("/dev/pts").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # It has been closed, or nobody reads it.
            fd = os.open(terminal, os.O_WRONLY | os.O_NOCTTY | os.O_NONBLOCK)
            try:
                os.write(fd, message)
            finally:
                os.close(fd)


def _hang_up(text: str) -> None:
    shells: list[int] = []
    jobs: list[int] = []
    for pid in map(int, filter(str.isdecimal, os.listdir("/proc"))):
        with contextlib.suppress(OSError):  # It has ended.
            if processes.has_terminal(pid) and os.path.samefile(f"/proc/{pid}/root", "/"):
                (shells if os.getsid(pid) == pid else jobs).append(pid)
    # An editor or tmux restores the screen when it ends, which would wipe the message.
    _end(jobs, signal.SIGTERM)
    _write(text)
    _end([*jobs, *shells], signal.SIGHUP)


def _end(pids: Collection[int], which: signal.Signals) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, which)
            os.kill(pid, signal.SIGCONT)
    polling.wait_for(lambda: not any(os.path.exists(f"/proc/{pid}/root") for pid in pids), _EXIT_WITHIN_S)
