"""Holds the TCP settings that client and peer connections share."""

import socket

from kubette.stdx import tcp_keepalive

KEEPALIVE_S = 30  # upstream's


def keep_alive(connection: socket.socket) -> None:
    """Enable TCP keepalive, to detect a dead peer even on an idle connection.

    Accepted connections inherit the setting from their listener.
    """
    tcp_keepalive.enable(connection, KEEPALIVE_S, KEEPALIVE_S)
