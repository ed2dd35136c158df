"""Holds the TCP settings that client and peer connections share."""

import socket

KEEPALIVE_S = 30  # upstream's


def keep_alive(connection: socket.socket) -> None:
    """Find out when the other end has lost its power, also where nothing is sent to it.

    A listener's connections have it from the listener.
    """
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option in (socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL):
        connection.setsockopt(socket.IPPROTO_TCP, option, KEEPALIVE_S)
