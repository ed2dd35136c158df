"""Opens sockets in a node's network for programs on the host (see `library/connect_trap.py`)."""

import socket
from pathlib import Path

from kubette.stdx import unix_sockets
from kubette.tools import netns
from kubette.tools.chaos import names, targets


def hand_over(site: targets.Site, node: str, family: int, kind: int, handover: str) -> None:
    """Send a new socket of this node, or else of any that runs, to the Unix socket `handover`. Raises ChaosError."""
    running = site.running()
    pids = {machine.node_name: running[machine.name] for machine in site.cluster.nodes if machine.name in running}
    if not pids:
        raise names.ChaosError("no node is running")
    pid = pids.get(node) or next(iter(pids.values()))
    with (
        netns.inside(f"/proc/{pid}/ns/net", lambda: socket.socket(family, kind)) as opened,
        socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as caller,
        unix_sockets.in_directory_of(Path(handover)) as name,
    ):
        caller.connect(name)
        socket.send_fds(caller, [b"s"], [opened.fileno()])
