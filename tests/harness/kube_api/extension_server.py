"""A server on loopback that plays webhooks and aggregated APIs: each path answers as a test says, and what was asked is
kept.
"""

import base64
import contextlib
import json
import socket
import ssl
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from harness.tls.pki import Authority
from kubette.apimachinery.objects import Object

SERVICE = "extension"  # in the namespace `default`; the certificate has its name


@dataclass(frozen=True)
class Asked:
    target: str
    headers: Any
    body: Any
    client: str  # the common name of its certificate


@dataclass(frozen=True)
class Raw:
    """An answer that is not JSON with 200."""

    code: int
    body: bytes = b""
    headers: dict[str, str] = field(default_factory=lambda: {"Content-Type": "text/plain"})


Behaviour = Callable[[Asked], Object | Raw]


def answering(**response: Any) -> Behaviour:
    """An admission webhook; it allows unless told otherwise."""

    def behave(asked: Asked) -> Object:
        head = {key: asked.body[key] for key in ("apiVersion", "kind")}
        return {**head, "response": {"uid": asked.body["request"]["uid"], "allowed": True, **response}}

    return behave


def encoded(value: Any) -> str:
    return base64.b64encode(json.dumps(value).encode()).decode()


def patching(*operations: Object) -> Behaviour:
    return answering(patch=encoded(operations), patchType="JSONPatch")


def add(path: str, value: Any) -> Object:
    return {"op": "add", "path": path, "value": value}


def rule(*resources: str, group: str = "", version: str = "*", operation: str = "*", **more: Any) -> Object:
    return {
        "apiGroups": [group],
        "apiVersions": [version],
        "operations": [operation],
        "resources": list(resources),
        **more,
    }


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: "ExtensionServer"

    def do_POST(self) -> None:
        raw = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        subject = dict(pair for part in (self.connection.getpeercert() or {}).get("subject", ()) for pair in part)
        asked = Asked(self.path, self.headers, json.loads(raw) if raw else None, subject.get("commonName", ""))
        self.server.asked.append(asked)
        said = self.server.paths.get(self.path.partition("?")[0], lambda _: Raw(404))(asked)
        said = (
            said if isinstance(said, Raw) else Raw(200, json.dumps(said).encode(), {"Content-Type": "application/json"})
        )
        self.send_response(said.code)
        for name, value in {**said.headers, "Content-Length": str(len(said.body))}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(said.body)

    do_GET = do_POST

    def handle(self) -> None:
        with contextlib.suppress(OSError):  # clients that distrust the certificate, or have given up
            super().handle()

    def log_message(self, *_: Any) -> None: ...


class ExtensionServer(ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self, directory: Path) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.authority = Authority(directory, "extensions")
        issued = self.authority.issue(SERVICE, addresses=["127.0.0.1"], names=[f"{SERVICE}.default.svc"])
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(issued.cert, issued.key)
        context.load_verify_locations(self.authority.cert)
        context.verify_mode = ssl.CERT_OPTIONAL
        self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.url = f"https://127.0.0.1:{self.server_port}"
        self.deaf = socket.socket()  # has a port, and does not listen
        self.deaf.bind(("127.0.0.1", 0))
        self.nobody = {"url": f"https://127.0.0.1:{self.deaf.getsockname()[1]}/"}
        self.ca_bundle = base64.b64encode(Path(self.authority.cert).read_bytes()).decode()
        self.paths: dict[str, Behaviour] = {}
        self.asked: list[Asked] = []

    def webhook(self, name: str, behaviour: Behaviour, *rules: Object, **more: Any) -> Object:
        """An entry of a configuration's `webhooks`; without rules it is about config maps."""
        self.paths[f"/{name}"] = behaviour
        way = {"url": f"{self.url}/{name}", "caBundle": self.ca_bundle}
        head = {"name": f"{name}.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None"}
        return {**head, "clientConfig": way, "rules": list(rules) or [rule("configmaps")], **more}


@contextlib.contextmanager
def running(directory: Path) -> Iterator[ExtensionServer]:
    with ExtensionServer(directory) as server, server.deaf:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
