"""The HTTP server of the stand-ins for Go programs. As in Go, it listens on both address families."""

import http.server
import socket
from typing import Any

from kubette.stdx import ip_family, own_addresses


def widest(host: str) -> str:
    """Return the one address that covers all that `host` means. The IPv6 wildcard takes IPv4 clients too."""
    return own_addresses.listen_hosts(host.strip("[]"))[-1]


def plain(address: str) -> str:
    return address.removeprefix("::ffff:")


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, address: tuple[str, int], handler: type[http.server.BaseHTTPRequestHandler]) -> None:
        host = widest(address[0])
        self.address_family = ip_family.of(host).number
        super().__init__((host, address[1]), handler)

    def get_request(self) -> tuple[socket.socket, Any]:
        connection, peer = super().get_request()
        return connection, (plain(peer[0]), peer[1])
