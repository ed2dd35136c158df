"""A host with a world around it, all made of namespaces: whatever a cluster sends there reaches nobody else.

The world has SERVER (as NAME): a web server, and an echo by TCP and UDP. The host has an echo of its own and dnsmasq,
both on its loopback.
"""

import contextlib
import http.server
import os
import socketserver
import ssl
import subprocess
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from harness.processes.eventually import eventually
from harness.session import isolation, judges

NEEDS = ("ip", "unshare", "dnsmasq", "openssl", "curl")
HOST, ROUTER, SERVER, NAME = "192.0.2.10", "192.0.2.1", "198.51.100.7", "example.com"
ALSO_SERVER = ("10.244.200.7", "169.254.7.7")  # addresses for which nothing should leave a cluster
RESOLVER = "127.0.0.53"
ECHO_PORT, PRIVATE_PORT, SHARED_PORT = 7, 5001, 5002


@dataclass
class World:
    on_host: tuple[str, ...]
    certificate: Path
    queries: Path  # dnsmasq's log


class _Echo(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        if isinstance(self.request, tuple):
            self.request[1].sendto(self.request[0], self.client_address)
            return
        while data := self.request.recv(1 << 16):
            self.request.sendall(data)


class _Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        body = f"hello, {self.client_address[0]}".encode()
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


class _Tcp(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128


def _serve(stack: contextlib.ExitStack, server: socketserver.BaseServer) -> None:
    threading.Thread(target=stack.enter_context(server).serve_forever, args=(0.1,), daemon=True).start()
    stack.callback(server.shutdown)


def _echo(stack: contextlib.ExitStack, address: str, port: int) -> None:
    for kind in (_Tcp, socketserver.UDPServer):
        _serve(stack, kind((address, port), _Echo))


def ip(*lines: str) -> str:
    assert isolation.is_sealed()
    return subprocess.run(
        [str(judges.find("ip")), "-4", "-batch", "-"],
        input="\n".join(lines),
        stdout=subprocess.PIPE,
        text=True,
        check=True,
    ).stdout


def _web_server(certificate: Path) -> socketserver.BaseServer:
    key = certificate.with_suffix(".key")
    request = f"req -x509 -nodes -newkey ed25519 -subj /CN={NAME} -addext subjectAltName=DNS:{NAME}"
    subprocess.run(["openssl", *request.split(), "-keyout", key, "-out", certificate], check=True, capture_output=True)
    tls, server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), _Tcp((SERVER, 443), _Page)
    tls.load_cert_chain(certificate, key)
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    return server


def on_host(resolv_conf: Path) -> tuple[str, ...]:
    """Return what to put before a command, so that it sees this file, and a desktop's /dev/net/tun for everybody."""
    mounts = (
        f"mount --bind {resolv_conf} /etc/resolv.conf && mount -t tmpfs none /dev/net && mknod -m 666 /dev/net/tun c "
        '10 200 && exec "$@"'
    )
    return ("unshare", "--mount", "sh", "-c", mounts, "-")


@contextlib.contextmanager
def world(folder: Path) -> Iterator[World]:
    """For the block this thread is on the host."""
    resolv_conf = folder / "resolv.conf"
    resolv_conf.write_text(f"nameserver 127.0.0.99\nnameserver {RESOLVER}\n")  # the first is dead
    made = World(on_host(resolv_conf), folder / "server.crt", folder / "queries")
    with isolation.sealed(), open(isolation.NETWORK) as host, contextlib.ExitStack() as stack:
        with isolation.sealed():  # its servers keep it
            ip(f"link add eth0 type veth peer name wlan0 netns /proc/{os.getpid()}/fd/{host.fileno()}")
            ip(f"address add {ROUTER}/24 dev eth0", "link set eth0 up")
            for address in (SERVER, *ALSO_SERVER):
                ip(f"address add {address}/32 dev eth0")
                _echo(stack, address, ECHO_PORT)
            _serve(stack, _web_server(made.certificate))
        ip(f"address add {HOST}/24 dev wlan0", "link set wlan0 up", f"route add default via {ROUTER}")
        for port in (PRIVATE_PORT, SHARED_PORT):
            _echo(stack, "127.0.0.1", port)
        flags = (
            f"--no-daemon --conf-file=/dev/null --no-resolv --no-hosts --bind-interfaces --listen-address={RESOLVER} "
            "--log-queries --log-facility=-"
        )
        with made.queries.open("w") as log:
            dnsmasq = subprocess.Popen(
                [str(judges.find("dnsmasq")), *flags.split(), f"--host-record={NAME},{SERVER}", "--local=/#/"],
                stderr=log,
            )
        stack.callback(stack.enter_context(dnsmasq).kill)
        eventually(made.queries.read_text, lambda text: "started" in text)
        yield made
