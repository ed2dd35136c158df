"""Publishes the ports that open between the user's commands, such as the node port of a new Service.

Nobody would read a problem here. `kubette status` meets the same problem, and prints it.
"""

import os
import sys
import threading
import time

from kubette.cli.container import ports, sessions
from kubette.cluster.access import launcher

INTERVAL_S = 0.5
RETRY_INTERVAL_S = 30.0


def run(session: sessions.Session) -> None:
    """Watch until the container or the launcher ends. Of two watchers that start at once, only one stays."""
    os.environ[launcher.SESSION_VARIABLE] = str(session.directory)
    with session.watching():
        if sessions.maybe_become_watcher():
            threading.Thread(target=_end_with_launcher, daemon=True).start()
            _follow_ports()


def _end_with_launcher() -> None:
    """End the process even in the middle of a request, whose lock would hold up the user's commands."""
    os.read(sys.stdin.fileno(), 1)
    os._exit(0)


def _follow_ports() -> None:
    known = None
    retry_at = 0.0
    while True:
        current = [ports.wanted(status) for status in ports.running_clusters().values()]
        if current != known or time.monotonic() > retry_at:
            ports.synchronize()
            known = current
            retry_at = time.monotonic() + RETRY_INTERVAL_S
        time.sleep(INTERVAL_S)
