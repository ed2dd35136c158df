"""The gateway as its supervisor sees it: a child that gets one JSON message per line, and reports in the same way."""

import signal
import socket
from collections.abc import Callable, Mapping
from typing import cast

from kubette.machines import layout, spec
from kubette.machines.gateway import app as gateway
from kubette.machines.isolation import namespaces
from kubette.machines.statuses import GatewayStatus
from kubette.machines.supervision import (
    daemon_log,
    supervisor_sockets,
)
from kubette.machines.supervision.event_loop import EventLoop
from kubette.stdx import forking, json_lines


class GatewayProcess:
    """Starts the gateway, and keeps its latest `status`. It also notices when a user changes a machine by hand."""

    def __init__(self, loop: EventLoop, on_machines_changed: Callable[[], None]) -> None:
        self.pid = 0
        self.status: GatewayStatus = {}
        self._loop = loop
        self._on_machines_changed = on_machines_changed
        self._channel: socket.socket | None = None
        self._reports = b""

    def start(
        self, cluster_dir: layout.Layout, cluster: spec.Cluster, switch_fd: int, api_socket: socket.socket | None
    ) -> None:
        ours, theirs = socket.socketpair()
        ours.setblocking(False)

        def serve() -> int:
            keep = {theirs.fileno(), switch_fd}
            if api_socket is not None:
                keep.add(api_socket.fileno())
            forking.reset(keep)
            namespaces.die_with_parent(signal.SIGKILL)
            daemon_log.redirect(cluster_dir.gateway_log)
            return gateway.main(cluster_dir, cluster, switch_fd, api_socket, theirs)

        self.pid = forking.start(serve)
        theirs.close()
        self._channel = ours
        self._reports = b""
        self._loop.on_readable(ours.fileno(), self._read)

    def send(self, message: Mapping[str, object]) -> None:
        """Send a message if the gateway runs. The next one starts with the present state anyway."""
        if self._channel is not None:
            supervisor_sockets.send_line(self._channel, message)

    def ended(self) -> None:
        self.pid = 0
        self.status = {}

    def _read(self) -> None:
        if self._channel is None or (data := supervisor_sockets.receive_nowait(self._channel, 1 << 16)) is None:
            return
        if not data:
            self._loop.forget(self._channel.fileno())
            self._channel.close()
            self._channel = None
            return
        self._reports += data
        *lines, self._reports = self._reports.split(b"\n")
        for line in lines:
            report = json_lines.decode(line)
            if report == gateway.MACHINES_CHANGED:
                self._on_machines_changed()
            else:
                self.status = cast(GatewayStatus, report)
