"""Holds the TCP settings that client and peer connections share."""

import socket

KEEPALIVE_S = 30  # upstream's


def keep_alive(connection: socket.socket) -> None:
    """Enable TCP keepalive, to detect a dead peer even on an idle connection.

    Accepted connections inherit the setting from their listener.
    """
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option in (socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL):
        connection.setsockopt(socket.IPPROTO_TCP, option, KEEPALIVE_S)
