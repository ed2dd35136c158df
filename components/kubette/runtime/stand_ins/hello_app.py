"""google-samples/hello-app: every request on $PORT (8080) gets a greeting, the image's version and the host name."""

import http.server
import os
import signal
import socket
import sys
import time
from collections.abc import Sequence

from kubette.runtime.stand_ins import http_server


def _log(text: str) -> None:
    print(time.strftime("%Y/%m/%d %H:%M:%S"), text, file=sys.stderr, flush=True)


class _Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        version = os.environ.get("KUBETTE_HELLO_APP_VERSION", "1.0")
        body = f"Hello, world!\nVersion: {version}.0\nHostname: {socket.gethostname()}\n".encode()
        self.send_response(200)
        self.send_header("Content-Type", "text/plain; charset=utf-8")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:
        _log(f"Serving request: {getattr(self, 'path', '')}")


def main(argv: Sequence[str] | None = None) -> int:
    """Run the program hello-app, which takes no arguments."""
    port = os.environ.get("PORT") or "8080"
    try:
        server = http_server.Server(("", int(port)), _Handler)
    except (OSError, ValueError, OverflowError) as error:
        _log(f"listen tcp :{port}: {error}")
        return 1
    signal.signal(signal.SIGTERM, lambda *_: os._exit(2))
    _log(f"Server listening on port {server.server_port}")
    server.serve_forever()
    return 0
