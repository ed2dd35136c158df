"""Debian's docker-registry: plain, with TLS, with a password, or with tokens as Docker Hub has them; and a front for it
that misbehaves on request.
"""

import base64
import contextlib
import http.client
import http.server
import json
import socket
import ssl
import subprocess
import threading
import time
import urllib.parse
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import bcrypt
import jwt

from harness.images.oci_images import skopeo
from harness.processes.eventually import eventually
from harness.processes.ports import free_port
from harness.tls import pki

USER, PASSWORD, REFRESH_TOKEN = "me", "se:same", "refresh-me"
AUTH = base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()


@contextlib.contextmanager
def registry(
    folder: Path, address: str = "", tls: dict[str, Any] | None = None, auth: dict[str, Any] | None = None
) -> Iterator[str]:
    """Yields its address.

    All registries of one directory have the same images; `folder/ADDRESS.log` lists the requests.
    """
    address = address or f"127.0.0.1:{free_port()}"
    storage = {"filesystem": {"rootdirectory": str(folder / "storage")}}
    settings = {
        "version": "0.1",
        "log": {"level": "error"},
        "storage": storage,
        "http": {"addr": address, "tls": tls or {}},
    }
    (folder / f"{address}.yaml").write_text(json.dumps({**settings, **({"auth": auth} if auth else {})}))
    log, (host, port) = folder / f"{address}.log", address.split(":")
    with (
        log.open("w") as out,
        subprocess.Popen(["docker-registry", "serve", folder / f"{address}.yaml"], stdout=out, stderr=out) as process,
    ):

        def is_decided() -> bool:
            with socket.socket() as probe:
                return process.poll() is not None or probe.connect_ex((host, int(port))) == 0

        try:
            eventually(is_decided)
            assert process.poll() is None, log.read_text()
            yield address
        finally:
            process.kill()


def push(source: str, name: str, *flags: str) -> None:
    skopeo("copy", "--quiet", "--dest-tls-verify=false", *flags, source, f"docker://{name}")


def with_tls(issued: pki.Issued) -> dict[str, Any]:
    return {"certificate": issued.cert, "key": issued.key}


def with_password(folder: Path) -> dict[str, Any]:
    (folder / "htpasswd").write_text(f"{USER}:{bcrypt.hashpw(PASSWORD.encode(), bcrypt.gensalt(4)).decode()}\n")
    return {"htpasswd": {"realm": "test", "path": str(folder / "htpasswd")}}


class Request(http.server.BaseHTTPRequestHandler):
    def reply(self, status: int, body: bytes = b"", headers: dict[str, str] | None = None) -> None:
        self.send_response(status)
        for name, value in {"Content-Length": str(len(body)), **(headers or {})}.items():
            self.send_header(name, value)
        with contextlib.suppress(ConnectionError):
            self.end_headers()
            self.wfile.write(b"" if self.command == "HEAD" else body)

    def ask(self, address: str) -> tuple[int, bytes, dict[str, str]]:
        """What another server answers to the same."""
        with contextlib.closing(http.client.HTTPConnection(address)) as connection:
            connection.request(self.command, self.path, headers=dict(self.headers))
            answer = connection.getresponse()
            return answer.status, answer.read(), dict(answer.headers)

    def handle(self) -> None:
        if self.rfile.peek(1).startswith(b"\x16"):  # TLS; Go's servers say so at once
            self.wfile.write(b"HTTP/1.0 400 Bad Request\r\n\r\n")
        else:
            super().handle()

    def log_message(self, *_: Any) -> None:
        pass


@contextlib.contextmanager
def serving(answer: Callable[[Request], None], host: str = "127.0.0.1") -> Iterator[str]:
    """A web server; yields its address."""
    handler = type("Handler", (Request,), {f"do_{method}": answer for method in ("GET", "HEAD", "POST", "CONNECT")})
    with http.server.ThreadingHTTPServer((host, 0), handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield f"{host}:{server.server_port}"
        finally:
            server.shutdown()


@contextlib.contextmanager
def with_tokens(authority: pki.Authority, host: str = "127.0.0.1") -> Iterator[dict[str, Any]]:
    """A token service: `library/` is for everybody, the rest for USER."""
    signer = authority.issue("tokens")
    chain = [base64.b64encode(ssl.PEM_cert_to_DER_cert(Path(signer.cert).read_text())).decode()]

    def answer(request: Request) -> None:
        posted = request.rfile.read(int(request.headers.get("Content-Length", 0))).decode()
        form = dict(urllib.parse.parse_qsl(posted or request.path.partition("?")[2]))
        shown = request.headers.get("Authorization") or form.get("refresh_token")
        if shown not in (None, f"Basic {AUTH}", REFRESH_TOKEN):
            return request.reply(401)
        kind, name, actions = form["scope"].split(":")
        access = (
            [{"type": kind, "name": name, "actions": actions.split(",")}]
            if shown or name.startswith("library/")
            else []
        )
        claims = {"iss": "test", "aud": form["service"], "exp": int(time.time()) + 600, "access": access}
        token = jwt.encode(claims, Path(signer.key).read_text(), "ES256", {"x5c": chain})
        request.reply(200, json.dumps({"access_token" if posted else "token": token}).encode())

    with serving(answer, host) as address:
        yield {
            "token": {
                "realm": f"http://{address}/token",
                "service": "registry",
                "issuer": "test",
                "rootcertbundle": authority.cert,
            }
        }
