"""The client of a cluster's chaos daemon."""

import socket
import subprocess
import sys
from typing import Any

from kubette.cluster import fault_journal
from kubette.machines import layout, stopped_processes
from kubette.machines.isolation import apparmor
from kubette.stdx import json_lines, polling, unix_sockets
from kubette.tools.chaos.names import ChaosError

START_TIMEOUT_S = 60.0
ANSWER_TIMEOUT_S = 600.0  # the daemon's own limits are lower
_PROMPT_S = 5.0


def call(cluster_dir: layout.Layout, method: str, **params: Any) -> Any:
    """Call a method of the daemon, and start the daemon first if it does not run. Raises ChaosError."""
    cluster_dir.check_build()
    with _connect(cluster_dir) or _start_daemon(cluster_dir) as daemon:
        try:
            json_lines.send(daemon, {"method": method, "params": params})
            stopped_processes.wait_for_response(daemon, cluster_dir)
            answer = json_lines.receive(daemon)
        except TimeoutError:
            raise ChaosError("the chaos daemon does not respond") from None
        except (OSError, ValueError):
            raise ChaosError("the chaos daemon went away: the cluster went down, or it was killed") from None
    if "error" in answer:
        raise ChaosError(answer["error"])
    return answer["result"]


def lapses(cluster_dir: layout.Layout) -> dict[str, str]:
    """Return why each fault that has stopped holding has done so, by its number. Raises ChaosError."""
    return dict(call(cluster_dir, "Lapses"))


def lapses_if_prompt(cluster_dir: layout.Layout) -> dict[str, str] | None:
    """Return what `lapses` does, or None unless a running daemon tells it within a few seconds."""
    daemon = _connect(cluster_dir)
    if daemon is None:
        return None
    with daemon:
        daemon.settimeout(_PROMPT_S)
        try:
            json_lines.send(daemon, {"method": "Lapses", "params": {}})
            return dict(json_lines.receive(daemon).get("result", {}))
        except (OSError, ValueError):
            return None


def _connect(cluster_dir: layout.Layout) -> socket.socket | None:
    try:
        daemon = unix_sockets.connect(fault_journal.daemon_socket(cluster_dir))
    except OSError:
        return None
    daemon.settimeout(ANSWER_TIMEOUT_S)
    return daemon


def _start_daemon(cluster_dir: layout.Layout) -> socket.socket:
    command = apparmor.under_profile([sys.executable, "-P", "-m", "kubette.tools.chaos.daemon", str(cluster_dir.root)])
    started = subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, start_new_session=True, check=False
    )
    daemon = None if started.returncode else polling.wait_for(lambda: _connect(cluster_dir), START_TIMEOUT_S)
    if daemon is None:
        raise ChaosError(started.stderr.strip().rpartition("\n")[2] or "the chaos daemon did not start")
    return daemon
