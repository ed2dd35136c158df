"""Opens a stream of each kind on a `Stage`, and says what each kind promises when one of its ends breaks."""

import base64
import contextlib
import json
import os
import socket
import urllib.parse
from collections.abc import Callable, Iterator
from dataclasses import dataclass

import psutil

from harness.documents import page
from harness.faults.stream_ends import (
    LENDER,
    LINE_BYTES,
    PATIENCE_S,
    CommandEnd,
    End,
    LentEnd,
    ResponseEnd,
    SocketEnd,
    WebSocketEnd,
    read_head,
)
from harness.faults.stream_stage import (
    GROUP,
    HELD,
    HTTP_PORT,
    MACHINE,
    MAPPED_PORT,
    NODE_PORT,
    PODS,
    RAW_PORT,
    SHARED_PORT,
    HeldServer,
    Stage,
    request,
)
from harness.networks import outside
from harness.processes.eventually import eventually
from kubette.machines import spec

CLIENT = "client"
SERVER = "server"
BOTH = (CLIENT, SERVER)
CLOSE = "close"
RESET = "reset"
HALF_CLOSE = "half_close"
STALL = "stall"
FAULTS = (CLOSE, RESET, HALF_CLOSE, STALL)
WEBSOCKET = {
    "Connection": "Upgrade",
    "Upgrade": "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": base64.b64encode(bytes(16)).decode(),
}
TEMPLATES = "/api/v1/namespaces/default/podtemplates"  # No controller watches these.


@dataclass(frozen=True)
class Stream:
    """Some servers, such as a container, cannot see their client leave. `is_released` says whether the cluster has."""

    client: End
    server: End
    is_released: Callable[[], bool] | None = None


@dataclass(frozen=True)
class Kind:
    """`open` puts what must be closed afterwards on the stack. The tuples of ends name those that a rule holds for."""

    open: Callable[[Stage, contextlib.ExitStack], Stream]
    senders: tuple[str, ...] = BOTH
    client_faults: tuple[str, ...] = FAULTS
    server_faults: tuple[str, ...] = FAULTS
    half_closers: tuple[str, ...] = ()  # After such an end's half-close, the other direction still works.
    loud_resets: tuple[str, ...] = ()  # The other end sees such an end's reset as an error.
    loud_closes: tuple[str, ...] = ()
    # A log does not slow its container down. So a stalled reader may miss the files that were rotated away.
    may_have_gaps: bool = False
    flood_bytes: int = 128 << 20


def _closing(stack: contextlib.ExitStack, end: End) -> End:
    stack.callback(end.close)
    return end


def _join(
    stack: contextlib.ExitStack, dial: Callable[[], socket.socket], listener: socket.socket
) -> tuple[socket.socket, socket.socket]:
    """Return both sockets of a new connection. A port may be open before its rules are, so this tries again."""

    def attempt() -> tuple[socket.socket, socket.socket]:
        greeting = os.urandom(16)
        client = stack.enter_context(dial())
        client.sendall(greeting)
        listener.settimeout(5)
        while True:  # Connections of earlier attempts may come first.
            server = stack.enter_context(listener.accept()[0])
            server.settimeout(PATIENCE_S)
            if server.recv(len(greeting)) == greeting:
                return client, server

    return eventually(attempt, timeout_s=PATIENCE_S, what="a connection")


def _into_pod(stage: Stage, stack: contextlib.ExitStack, host: str, port: int) -> Stream:
    client, server = _join(stack, lambda: socket.create_connection((host, port), 5), stage.raw_server)
    return Stream(SocketEnd(client), SocketEnd(server))


def _out_of_pod(stage: Stage, stack: contextlib.ExitStack, listener: socket.socket, host: str) -> Stream:
    def dial() -> socket.socket:
        with stage.in_pod():
            return socket.create_connection((host, listener.getsockname()[1]), 5)

    with listener:
        client, server = _join(stack, dial, listener)
    return Stream(SocketEnd(client), SocketEnd(server))


def node_port(stage: Stage, stack: contextlib.ExitStack) -> Stream:
    return _into_pod(stage, stack, "127.0.0.1", NODE_PORT)


def load_balancer(stage: Stage, stack: contextlib.ExitStack) -> Stream:
    return _into_pod(stage, stack, stage.balancer_address, RAW_PORT)


def host_port(stage: Stage, stack: contextlib.ExitStack) -> Stream:
    return _into_pod(stage, stack, "127.0.0.1", MAPPED_PORT)


def host_loopback(stage: Stage, stack: contextlib.ExitStack) -> Stream:
    return _out_of_pod(stage, stack, socket.create_server(("127.0.0.1", SHARED_PORT)), spec.SWITCH_ADDRESS)


def egress(stage: Stage, stack: contextlib.ExitStack) -> Stream:
    return _out_of_pod(stage, stack, socket.create_server((outside.HOST, 0)), outside.HOST)


def _forwarded(stage: Stage, stack: contextlib.ExitStack) -> tuple[Stream, psutil.Process]:
    command = ("port-forward", "--address=127.0.0.1", "pod/far", f":{RAW_PORT}")
    lines = stack.enter_context(stage.cluster.kubectl.follow(*command))
    port = int(lines.until("Forwarding from").split()[2].partition(":")[2])
    return _into_pod(stage, stack, "127.0.0.1", port), psutil.Process(lines.process.pid)


def port_forward(stage: Stage, stack: contextlib.ExitStack) -> Stream:
    return _forwarded(stage, stack)[0]


class _ForwarderEnd(SocketEnd):
    """A client of `kubectl port-forward` that is reset by killing kubectl."""

    def __init__(self, sock: socket.socket, kubectl: psutil.Process) -> None:
        super().__init__(sock)
        self._kubectl = kubectl

    def reset(self) -> None:
        self._kubectl.kill()


def port_forward_killed(stage: Stage, stack: contextlib.ExitStack) -> Stream:
    stream, kubectl = _forwarded(stage, stack)
    assert isinstance(stream.client, SocketEnd)
    return Stream(_ForwarderEnd(stream.client.sock, kubectl), stream.server)


def ask_api(stage: Stage, stack: contextlib.ExitStack, path: str, headers: dict[str, str]) -> socket.socket:
    sock = stack.enter_context(stage.connect_to_api())
    sock.sendall(request("GET", path, headers))
    return sock


def proxy_paths() -> dict[str, str]:
    return {
        "pod-proxy": f"{PODS}/far:{HTTP_PORT}/proxy{HELD}",
        "service-proxy": f"/api/v1/namespaces/default/services/far:http/proxy{HELD}",
        "node-proxy": f"/api/v1/nodes/{MACHINE}:{HTTP_PORT}/proxy{HELD}",
        "aggregated-api": f"/apis/{GROUP}/v1{HELD}",
    }


def server_behind(stage: Stage, proxy: str) -> HeldServer:
    return {"node-proxy": stage.machine_server, "aggregated-api": stage.tls_server}.get(proxy, stage.http_server)


def _download(proxy: str, framing: str) -> Callable[[Stage, contextlib.ExitStack], Stream]:
    def open_stream(stage: Stage, stack: contextlib.ExitStack) -> Stream:
        client = ask_api(stage, stack, proxy_paths()[proxy], {})
        server = stack.enter_context(server_behind(stage, proxy).take()[0])
        server.sendall(f"HTTP/1.1 200 OK\r\n{framing}\r\n\r\n".encode())
        return Stream(_closing(stack, ResponseEnd(client)), SocketEnd(server))

    return open_stream


def upgraded_proxy(stage: Stage, stack: contextlib.ExitStack) -> Stream:
    client = ask_api(stage, stack, proxy_paths()["pod-proxy"], {"Connection": "Upgrade", "Upgrade": "bytes"})
    server = stack.enter_context(stage.http_server.take()[0])
    server.sendall(b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: bytes\r\n\r\n")
    assert read_head(client).startswith(b"HTTP/1.1 101")
    return Stream(SocketEnd(client), SocketEnd(server))


def _lender(stage: Stage, stack: contextlib.ExitStack) -> tuple[list[str], socket.socket]:
    """Return the command of a lender in the machine's network, and the socket that it will connect to."""
    name = stage.new_name()
    with stage.in_machine():
        listener = stack.enter_context(socket.socket(socket.AF_UNIX))
    listener.bind(f"\0{name}")
    listener.listen()
    return ["kubette-python", "-S", "-c", LENDER, name], listener


def _kubectl(stage: Stage, stack: contextlib.ExitStack, *words: str, is_spdy: bool = False) -> End:
    environment = {**stage.cluster.environment, "KUBECTL_REMOTE_COMMAND_WEBSOCKETS": str(not is_spdy).lower()}
    return _closing(stack, CommandEnd(stage.cluster.kubectl.command(*words), environment))


def _exec(is_spdy: bool) -> Callable[[Stage, contextlib.ExitStack], Stream]:
    def open_stream(stage: Stage, stack: contextlib.ExitStack) -> Stream:
        command, listener = _lender(stage, stack)
        client = _kubectl(stage, stack, "exec", "-i", "shell", "--", *command, is_spdy=is_spdy)
        return Stream(client, _closing(stack, LentEnd(listener)))

    return open_stream


def ssh(stage: Stage, stack: contextlib.ExitStack) -> Stream:
    command, listener = _lender(stage, stack)
    client = CommandEnd(stage.cluster.command("ssh", MACHINE, "--", *command), stage.cluster.environment)
    stack.callback(client.close)
    server = LentEnd(listener)
    return Stream(client, _closing(stack, server), server.has_exited)


def _lending_pod(stage: Stage, stack: contextlib.ExitStack, is_attached: bool = False) -> tuple[str, End]:
    command, listener = _lender(stage, stack)
    name = command[-1]
    # With stdinOnce, the output waits ten seconds for a client that attaches.
    stage.create_pod(name, {"command": command, "stdin": True, "stdinOnce": is_attached}, hostNetwork=True)
    stack.callback(stage.api, "DELETE", f"{PODS}/{name}")
    server = _closing(stack, LentEnd(listener))
    eventually(lambda: stage.api("GET", f"{PODS}/{name}")["status"]["phase"] == "Running", timeout_s=PATIENCE_S)
    return name, server


def attach(stage: Stage, stack: contextlib.ExitStack) -> Stream:
    name, server = _lending_pod(stage, stack, is_attached=True)
    client = _kubectl(stage, stack, "attach", "--quiet", "-i", name)
    # Output is lost until the client is attached. Its input shows when that is.
    client.send(LINE_BYTES)
    server.catch_up(client)
    return Stream(client, server)


def _followed(stage: Stage, pod: str, client: End, server: End) -> Stream:
    def is_released() -> bool:
        return not any(f"_{pod}_" in file for file in stage.open_files("kubelet"))

    eventually(lambda: not is_released(), timeout_s=PATIENCE_S, what="the kubelet opens the log")
    return Stream(client, server, is_released)


def log(stage: Stage, stack: contextlib.ExitStack) -> Stream:
    name, server = _lending_pod(stage, stack)
    sock = ask_api(stage, stack, f"{PODS}/{name}/log?follow=true", {})
    return _followed(stage, name, _closing(stack, ResponseEnd(sock)), server)


def log_over_websocket(stage: Stage, stack: contextlib.ExitStack) -> Stream:
    name, server = _lending_pod(stage, stack)
    sock = ask_api(stage, stack, f"{PODS}/{name}/log?follow=true", WEBSOCKET)
    return _followed(stage, name, WebSocketEnd(sock), server)


@contextlib.contextmanager
def served_page(stage: Stage) -> Iterator[tuple[tuple[str, int], str]]:
    """Run `kubette ui`, which must not complain. Yield its address and the path of the page."""
    with page.served(stage.cluster) as served:
        url = urllib.parse.urlsplit(served.url)
        yield ("127.0.0.1", url.port or 80), url.path


def web_page(stage: Stage, stack: contextlib.ExitStack) -> Stream:
    """The page shows a container's log."""
    name, server = _lending_pod(stage, stack)
    address, path = stack.enter_context(served_page(stage))
    sock = stack.enter_context(socket.create_connection(address, PATIENCE_S))
    sock.sendall(request("GET", f"{path}run", WEBSOCKET))
    client = WebSocketEnd(sock)
    client.say(json.dumps({"action": "logs", "values": {"name": name, "namespace": "default"}}))
    return _followed(stage, name, client, server)


class _WatchEnd(ResponseEnd):
    def __init__(self, sock: socket.socket) -> None:
        super().__init__(sock)
        self._unread = b""

    def _read(self) -> bytes:
        # The response's own `readline` would hide that it has broken off.
        while b"\n" not in self._unread:
            piece = super()._read()
            if not piece:
                assert not self._unread, "the watch ended in order, but within an event"
                return b""
            self._unread += piece
        line, _, self._unread = self._unread.partition(b"\n")
        return str(json.loads(line)["object"]["metadata"]["annotations"]["text"]).encode()


class _WriterEnd(End):
    """It sends text to the watchers of an object by writing the text into an annotation."""

    def __init__(self, stage: Stage, template: dict[str, dict[str, object]]) -> None:
        super().__init__()
        self._stage = stage
        self._template = template

    def _write(self, data: bytes, timeout_s: float) -> int:
        metadata = {**self._template["metadata"], "annotations": {"text": data.decode()}}
        self._stage.api("PUT", f"{TEMPLATES}/{metadata['name']}", {**self._template, "metadata": metadata})
        return len(data)

    def close(self) -> None:
        """It has no connection."""


def watch(stage: Stage, stack: contextlib.ExitStack) -> Stream:
    name = stage.new_name()
    template = {"metadata": {"name": name}, "template": {"spec": {"containers": [{"name": "a", "image": "a"}]}}}
    revision = stage.api("POST", TEMPLATES, template)["metadata"]["resourceVersion"]
    stack.callback(stage.api, "DELETE", f"{TEMPLATES}/{name}")
    path = f"{TEMPLATES}?watch=true&resourceVersion={revision}&fieldSelector=metadata.name={name}"
    earlier = stage.open_files("kube-apiserver")
    client = _closing(stack, _WatchEnd(ask_api(stage, stack, path, {})))
    opened = stage.open_files("kube-apiserver") - earlier  # Usually this is the watch's socket alone.
    return Stream(client, _WriterEnd(stage, template), lambda: not opened <= stage.open_files("kube-apiserver"))


_DOWNLOADS = {"senders": (SERVER,), "loud_resets": (SERVER,)}
_ENDLESS = f"Content-Length: {1 << 40}"  # Whenever such a response ends, it has broken off.
_TCP = {"half_closers": BOTH, "loud_resets": BOTH}
_COMMAND = {"server_faults": (CLOSE, RESET, STALL), "half_closers": (CLIENT,)}
_LOG = {"senders": (SERVER,), "server_faults": (CLOSE, RESET), "may_have_gaps": True, "flood_bytes": 64 << 20}
KINDS = {
    # The flood is small, because the API server keeps recent changes in memory whether anybody watches or not.
    "watch": Kind(watch, senders=(SERVER,), server_faults=(), flood_bytes=1 << 20),
    "log": Kind(log, **_LOG),
    "log-over-websocket": Kind(log_over_websocket, **_LOG),
    "web-page": Kind(web_page, **_LOG),
    "exec": Kind(_exec(is_spdy=False), loud_resets=(SERVER,), **_COMMAND),
    "exec-over-spdy": Kind(_exec(is_spdy=True), loud_resets=(SERVER,), **_COMMAND),
    "attach": Kind(attach, **_COMMAND),
    "ssh": Kind(ssh, loud_resets=(SERVER,), **_COMMAND),
    "port-forward": Kind(port_forward, half_closers=(CLIENT,)),
    "port-forward-killed": Kind(port_forward_killed, client_faults=(RESET,), server_faults=()),
    "pod-proxy": Kind(_download("pod-proxy", _ENDLESS), loud_closes=(SERVER,), **_DOWNLOADS),
    "service-proxy": Kind(_download("service-proxy", "Connection: close"), **_DOWNLOADS),
    "node-proxy": Kind(_download("node-proxy", _ENDLESS), loud_closes=(SERVER,), **_DOWNLOADS),
    "aggregated-api": Kind(_download("aggregated-api", _ENDLESS), loud_closes=(SERVER,), **_DOWNLOADS),
    "upgraded-proxy": Kind(upgraded_proxy),
    "node-port": Kind(node_port, **_TCP),
    "load-balancer": Kind(load_balancer, **_TCP),
    "host-port": Kind(host_port, **_TCP),
    "host-loopback": Kind(host_loopback, **_TCP),
    "egress": Kind(egress, **_TCP),
}
# These programs promise less than our own relay. docs/network.md lists their limits.
EGRESS_BY_PROGRAM = {
    "slirp4netns": Kind(egress, half_closers=BOTH),
    "pasta": Kind(egress, client_faults=(CLOSE, RESET, STALL), half_closers=(SERVER,), loud_resets=(SERVER,)),
}
