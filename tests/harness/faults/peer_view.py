"""Echo servers on node01, and a peer's connections to them on every path. It needs root and `isolation.sealed()`."""

import contextlib
import errno
import socket
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor

import psutil

from harness.clusters.cluster import Cluster
from harness.networks import outside
from harness.processes.eventually import eventually
from kubette.kernel import syscalls
from kubette.machines import layout, spec

VICTIM = "node01"
# The test has a network of its own, so these ports are free.
PORT = 7001
NODE_PORT = 30001
PUBLISHED_PORT = 7002
HOSTS_PORT = 7003
FLAGS = ("--ip-family=dual", "--egress=relay", f"--host-ports={HOSTS_PORT}", f"--port={PUBLISHED_PORT}:{PORT}")

TO_MACHINE = ("machine to machine", "machine to machine over IPv6")
TO_POD = ("pod to pod", "pod to pod over IPv6", "Service")
FROM_HOST = ("node port", "LoadBalancer", "published port")
TO_HOST = {"host port": spec.SWITCH_ADDRESS, "egress": outside.HOST}
INWARDS = (*TO_MACHINE, *TO_POD, *FROM_HOST)
PATHS = (*INWARDS, *TO_HOST)

DATA = "data"
NOTHING = "nothing"
END = "end of file"
RESET = "reset"
REFUSED = "refused"
UNREACHABLE = "unreachable"
DROPPED = "accepted and closed"

PATIENCE_S = 90.0
# A message that begins with @ makes the server connect to that address, and echo there.
_SERVER = f"""
import contextlib, socket, threading
def serve(sock):
    with contextlib.suppress(OSError), sock:
        while data := sock.recv(99):
            if data.startswith(b"@"):
                return serve(socket.create_connection((data[1:].decode(), {HOSTS_PORT})))
            sock.send(data)
listener = socket.create_server(("", {PORT}), family=socket.AF_INET6, dualstack_ipv6=True)
while True:
    threading.Thread(target=serve, args=listener.accept()[:1]).start()
"""
_SLEEP = "7654321"


def heard(sock: socket.socket, timeout_s: float) -> str:
    sock.settimeout(timeout_s)
    try:
        return DATA if sock.recv(1 << 16) else END
    except TimeoutError:
        return NOTHING
    except ConnectionError:
        return RESET


def on_each(paths: Iterable[str], look: Callable[[str], str]) -> dict[str, str]:
    """Look at all paths at once, because silence takes time to hear."""
    names = list(paths)
    with ThreadPoolExecutor(len(names)) as threads:
        return dict(zip(names, threads.map(look, names), strict=True))


def _pod(name: str, node: str, command: list[str], **more: object) -> dict[str, object]:
    containers = [{"name": "main", "image": "python", "command": command}]
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": {"name": name}},
        "spec": {"nodeName": node, "containers": containers, **more},
    }


class Peer:
    """`listener` is a server of the host, on HOSTS_PORT."""

    def __init__(self, cluster: Cluster, listener: socket.socket) -> None:
        self.cluster = cluster
        self._listener = listener
        self._routes: dict[str, tuple[str, str, int]] = {}
        serve = ["sh", "-c", 'echo started; while :; do python3 -c "$0"; done', _SERVER]
        ports = [{"port": PORT, "nodePort": NODE_PORT}]
        balanced = {"type": "LoadBalancer", "selector": {"name": "server"}, "ports": ports}
        objects = (
            _pod("server", VICTIM, serve),
            _pod("on-machine", VICTIM, serve, hostNetwork=True),
            _pod("client", "controlplane", ["sleep", _SLEEP]),
            {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "server"}, "spec": balanced},
        )
        eventually(lambda: cluster.kubectl.apply(*objects))
        cluster.kubectl.wait("condition=Ready", "pods", "--all", timeout_s=PATIENCE_S)
        cluster.kubectl.wait("jsonpath={.status.loadBalancer.ingress}", "service/server")

    def machine(self, name: str) -> dict:
        return next(each for each in self.cluster.status()["machines"] if each["name"] == name)

    def _processes(self, machine: str, last_words: list[str]) -> list[psutil.Process]:
        found = []
        for process in psutil.Process(self.machine(machine)["pid"]).children(recursive=True):
            with contextlib.suppress(psutil.NoSuchProcess):
                if process.cmdline()[-len(last_words) :] == last_words:
                    found.append(process)
        return found

    def servers(self) -> list[psutil.Process]:
        """Return the servers' processes. The parent of each starts it again."""
        return self._processes(VICTIM, ["-c", _SERVER])

    def wait_served(self) -> None:
        """Wait until a new connection works on every path. A pod may have other addresses after a boot."""

        def look() -> dict[str, str]:
            self._find_routes()
            return on_each(INWARDS, self.try_new)

        eventually(look, lambda found: set(found.values()) == {DATA}, PATIENCE_S)

    def _find_routes(self) -> None:
        server, service = self.cluster.kubectl.json("get", "pod/server", "service/server")["items"]
        assert server["status"].get("podIPs")
        clients = self._processes("controlplane", [_SLEEP])
        assert clients
        machine = f"/proc/{self.machine('controlplane')['pid']}/ns/net"
        pod = f"/proc/{clients[0].pid}/ns/net"
        host = "/proc/thread-self/ns/net"
        victim = layout.Layout(self.cluster.home / self.cluster.name).load().machine(VICTIM)
        routes = [
            *((machine, address, PORT) for address in victim.addresses),
            *((pod, each["ip"], PORT) for each in server["status"]["podIPs"]),
            (pod, service["spec"]["clusterIP"], PORT),
            (host, "127.0.0.1", NODE_PORT),
            (host, service["status"]["loadBalancer"]["ingress"][0]["ip"], PORT),
            (host, "127.0.0.1", PUBLISHED_PORT),
        ]
        self._routes = dict(zip(INWARDS, routes, strict=True))

    def _connect(self, path: str, timeout_s: float) -> socket.socket:
        network, address, port = self._routes[path]
        with syscalls.in_network_namespace(network):
            return socket.create_connection((address, port), timeout_s)

    def open(self, path: str) -> socket.socket:
        """Return a connection that has just carried an echo."""
        if path in TO_HOST:
            with self._connect("pod to pod", PATIENCE_S) as asking:
                asking.sendall(f"@{TO_HOST[path]}".encode())
            self._listener.settimeout(PATIENCE_S)
            sock, _ = self._listener.accept()
        else:
            sock = self._connect(path, PATIENCE_S)
        sock.sendall(b"x")
        assert heard(sock, PATIENCE_S) == DATA, path
        return sock

    def try_new(self, path: str) -> str:
        """Return what becomes of a new connection. Whether silence is "no route to host" depends on the ARP cache."""
        try:
            sock = self._connect(path, 1.0)
        except ConnectionRefusedError:
            return REFUSED
        except OSError as error:
            if error.errno not in (None, errno.EHOSTUNREACH):
                raise
            return UNREACHABLE
        with sock:
            with contextlib.suppress(ConnectionError):
                sock.sendall(b"x")
            outcome = heard(sock, 20.0)
        return DROPPED if outcome in (END, RESET) else outcome
