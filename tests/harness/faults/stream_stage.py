"""A cluster of one machine whose streams the test can hold at both ends. It needs root and `isolation.sealed()`.

The pod "far" runs nothing. The test opens listening sockets in that pod's network, and so plays its servers itself.
"""

import base64
import contextlib
import itertools
import json
import queue
import socket
import ssl
import threading
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

import psutil

from harness.clusters.cluster import Cluster
from harness.faults.stream_ends import PATIENCE_S, read_head
from harness.kube_api import api
from harness.networks import outside
from harness.processes.eventually import eventually
from harness.tls.pki import Authority
from kubette.kernel import syscalls

MACHINE = "controlplane"
PODS = "/api/v1/namespaces/default/pods"
# The test has a network of its own, so these ports are free.
RAW_PORT = 7001  # of the pod, and of its LoadBalancer Service
HTTP_PORT = 7002
TLS_PORT = 7003
NODE_PORT = 30001
HOST_PORT = 7004  # of the machine; it leads to RAW_PORT
MAPPED_PORT = 7005  # of the host; it leads to HOST_PORT
SHARED_PORT = 7006  # of the host's loopback, which pods may reach
GROUP = "streams.example.com"
HELD = "/held"
_TLS_HANDSHAKE = b"\x16"


class HeldServer:
    """An HTTP server that hands a request to the test if its target contains `held`. The others get `document`."""

    def __init__(
        self,
        listener: socket.socket,
        tls: ssl.SSLContext | None = None,
        document: Callable[[str], bytes] = lambda _: b"{}",
        held: str = HELD,
    ) -> None:
        self._listener = listener
        self._tls = tls
        self._document = document
        self._held_text = held
        self._held: queue.Queue[tuple[socket.socket, bytes]] = queue.Queue()
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=(self._listener.accept()[0],), daemon=True).start()

    def _serve(self, sock: socket.socket) -> None:
        with contextlib.suppress(OSError):
            sock.settimeout(PATIENCE_S)
            if self._tls is not None:
                sock = self._tls.wrap_socket(sock, server_side=True)
            elif sock.recv(1, socket.MSG_PEEK) == _TLS_HANDSHAKE:
                sock.sendall(b"HTTP/1.0 400 Bad Request\r\n\r\n")  # A pull tries TLS first.
            head = read_head(sock)
            target = head.split()[1].decode()
            if self._held_text and self._held_text in target:
                self._held.put((sock, head))
                return
            sock.sendall(response(self._document(target)))
        sock.close()

    def take(self) -> tuple[socket.socket, bytes]:
        """Wait for the next request that is held. Return its connection and its head."""
        return self._held.get(timeout=PATIENCE_S)

    def stop_holding(self) -> None:
        self._held_text = ""

    def drop_held(self) -> None:
        while not self._held.empty():
            self._held.get()[0].close()

    def close(self) -> None:
        self._listener.shutdown(socket.SHUT_RDWR)  # This wakes the thread that accepts.
        self._listener.close()
        self.drop_held()


def response(body: bytes) -> bytes:
    head = f"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: {len(body)}\r\nConnection: close"
    return head.encode() + b"\r\n\r\n" + body


def request(method: str, path: str, headers: Mapping[str, str], body: bytes = b"") -> bytes:
    given = {"Host": "localhost", **headers}
    if body:
        given |= {"Content-Type": "application/json", "Content-Length": str(len(body))}
    lines = [f"{method} {path} HTTP/1.1", *(f"{name}: {value}" for name, value in given.items())]
    return "\r\n".join(lines).encode() + b"\r\n\r\n" + body


def _discovery(_target: str) -> bytes:
    document = {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": f"{GROUP}/v1", "resources": []}
    return json.dumps(document).encode()


class Stage:
    """`stack` closes what the stage opens."""

    def __init__(self, cluster: Cluster, directory: Path, stack: contextlib.ExitStack, egress: str) -> None:
        self.cluster = cluster
        self.directory = directory
        self._numbers = itertools.count()
        self.egress = egress
        outside.ip(f"address add {outside.HOST}/32 dev lo")
        if egress == "pasta":  # It starts only with a default route, even one that leads nowhere.
            outside.ip("link add wlan0 up type veth peer name nowhere", "link set nowhere up")
            outside.ip("address add 192.0.2.11/24 dev wlan0", f"route add default via {outside.ROUTER}")
        cluster.up(
            "--workers=0", f"--egress={egress}", f"--host-ports={SHARED_PORT}", f"--port={MAPPED_PORT}:{HOST_PORT}"
        )
        if egress == "pasta":
            eventually(cluster.status, lambda status: status["gateway"].get("wayOut") == {"carrier": egress})
            outside.ip("route delete default")  # With a route, images would be pulled and not replaced by stand-ins.
        self._init = psutil.Process(cluster.status()["machines"][0]["pid"])
        self._api_tls = api.endpoint(cluster.kubeconfig)[1]
        eventually(lambda: self.api("GET", "/api/v1/namespaces/default/serviceaccounts/default"), timeout_s=120)
        ports = [{"containerPort": RAW_PORT, "hostPort": HOST_PORT}]
        self.create_pod("far", {"command": ["sleep", "7654321"], "ports": ports})
        self.create_pod("shell", {"command": ["sleep", "infinity"]}, hostNetwork=True)
        cluster.kubectl.wait("condition=Ready", "pod/far", "pod/shell", timeout_s=120)
        self.pod_address = self.api("GET", f"{PODS}/far")["status"]["podIP"]
        self._far = eventually(lambda: self.find_process("sleep", "7654321"))
        self.raw_server = stack.enter_context(self._listen_in_pod(RAW_PORT))
        self.http_server = stack.enter_context(contextlib.closing(HeldServer(self._listen_in_pod(HTTP_PORT))))
        with self.in_machine():
            listener = socket.create_server(("", HTTP_PORT))
        self.machine_server = stack.enter_context(contextlib.closing(HeldServer(listener)))
        authority = Authority(directory, "streams")
        self.ca_bundle = base64.b64encode(Path(authority.cert).read_bytes()).decode()
        issued = authority.issue("far", addresses=[self.pod_address], names=["far.default.svc"])
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(issued.cert, issued.key)
        tls_server = HeldServer(self._listen_in_pod(TLS_PORT), tls, _discovery)
        self.tls_server = stack.enter_context(contextlib.closing(tls_server))
        self.dns_address = self.api("GET", "/api/v1/namespaces/kube-system/services/kube-dns")["spec"]["clusterIP"]
        self.balancer_address = self._create_services()

    def _create_services(self) -> str:
        """Return the address of the load balancer."""
        ports = [
            {"name": "raw", "port": RAW_PORT, "nodePort": NODE_PORT},
            {"name": "http", "port": HTTP_PORT},
            {"name": "tls", "port": TLS_PORT},
        ]
        services = "/api/v1/namespaces/default/services"
        service = {"type": "LoadBalancer", "selector": {"name": "far"}, "ports": ports}
        self.api("POST", services, {"metadata": {"name": "far"}, "spec": service})
        aggregated = {
            "group": GROUP,
            "version": "v1",
            "groupPriorityMinimum": 100,
            "versionPriority": 1,
            "service": {"namespace": "default", "name": "far", "port": TLS_PORT},
            "caBundle": self.ca_bundle,
        }
        api_service = {"metadata": {"name": f"v1.{GROUP}"}, "spec": aggregated}
        self.api("POST", "/apis/apiregistration.k8s.io/v1/apiservices", api_service)
        self.cluster.kubectl.wait("condition=Available", f"apiservice/v1.{GROUP}", timeout_s=120)
        ingress = eventually(lambda: self.api("GET", f"{services}/far")["status"]["loadBalancer"].get("ingress"))
        return str(ingress[0]["ip"])

    def new_name(self) -> str:
        return f"stream-{next(self._numbers)}"

    def api(self, method: str, path: str, body: Any = None) -> Any:
        with api.Api(self.cluster.kubeconfig, PATIENCE_S) as connection:
            return connection(method, path, body)

    def connect_to_api(self) -> socket.socket:
        sock = socket.create_connection(("127.0.0.1", self.cluster.api_port), PATIENCE_S)
        return self._api_tls.wrap_socket(sock, server_hostname="127.0.0.1")

    def create_pod(self, name: str, container: dict[str, Any], **more: Any) -> None:
        containers = [{"name": "main", "image": "python", **container}]
        spec = {"containers": containers, "restartPolicy": "Never", "terminationGracePeriodSeconds": 1, **more}
        self.api("POST", PODS, {"metadata": {"name": name, "labels": {"name": name}}, "spec": spec})

    def in_machine(self) -> contextlib.AbstractContextManager[None]:
        """Sockets that the block makes belong to the machine's network."""
        return syscalls.in_network_namespace(f"/proc/{self._init.pid}/ns/net")

    def in_pod(self) -> contextlib.AbstractContextManager[None]:
        return syscalls.in_network_namespace(f"/proc/{self._far.pid}/ns/net")

    def _listen_in_pod(self, port: int) -> socket.socket:
        with self.in_pod():
            return socket.create_server(("", port))

    def _commands(self) -> Iterator[tuple[psutil.Process, list[str]]]:
        """Yield the supervisor, its descendants and `kubette ui`, with their command lines."""
        supervisor = self._init.parent()
        for process in (supervisor, *supervisor.children(recursive=True)):
            with contextlib.suppress(psutil.NoSuchProcess):
                yield process, process.cmdline()
        for process in psutil.Process().children():
            with contextlib.suppress(psutil.NoSuchProcess):
                if "ui" in (command := process.cmdline()):
                    yield process, command

    def find_process(self, program: str, *words: str) -> psutil.Process | None:
        """Return the process that runs this program with these among its arguments."""
        for process, command in self._commands():
            if command and Path(command[0]).name == program and set(words) <= set(command):
                return process
        return None

    def memory_bytes(self) -> dict[tuple[int, str], int]:
        """Return the anonymous memory of each process, by its ID and its program."""
        sizes = {}
        for process, command in self._commands():
            with contextlib.suppress(psutil.NoSuchProcess):
                memory = process.memory_info()
                sizes[process.pid, " ".join(command[:2])] = memory.rss - memory.shared
        return sizes

    def open_files(self, program: str) -> set[str]:
        """Return the paths and sockets that a program has open. psutil omits the files of another mount namespace."""
        process = self.find_process(program)
        assert process is not None, f"{program} does not run"
        files = set()
        for link in Path(f"/proc/{process.pid}/fd").iterdir():
            with contextlib.suppress(FileNotFoundError):
                files.add(str(link.readlink()))
        return files
