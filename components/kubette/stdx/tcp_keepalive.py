"""Detects a peer that has gone silent, as a machine without power does. TCP alone would wait for ever."""

import socket

_IDLE_S = 4
_INTERVAL_S = 2
# client-go pings an HTTP/2 connection after 30 seconds of silence, and waits 15 seconds for the response.
CLIENT_GO_S = 45


def enable(sock: socket.socket, idle_s: int = 15, interval_s: int = 15, probes: int = 9) -> None:
    """Probe an idle connection. The defaults are Go's. Accepted connections inherit this from their listener."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, idle_s)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, interval_s)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, probes)


def limit_silence(sock: socket.socket, limit_s: int) -> None:
    """End an idle connection after this much silence. This stands in for pings, which HTTP/1.1 lacks.

    The probes are frequent, because a peer that has rebooted resets the connection only when it gets one.
    """
    enable(sock, _IDLE_S, _INTERVAL_S, (limit_s - _IDLE_S) // _INTERVAL_S)


def limit_unacknowledged(sock: socket.socket, limit_s: float) -> None:
    """End a connection whose data is not taken for this long. That includes a live peer that has stopped reading."""
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, int(limit_s * 1000))


def is_retransmitting(sock: socket.socket) -> bool:
    """Return whether an acknowledgement is overdue. The kernel of a peer that is only busy sends it in time."""
    _state, _congestion_state, retransmits = sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 3)
    return retransmits > 0
