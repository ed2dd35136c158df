"""A whole kubelet and its API server in the test's process, on a closed loop.

The machine, its mounts and cgroups, and the container runtime are fakes, and the kubelet's ports have no TLS. Tests are
synchronous: a call that changes something returns when all have reacted, and time passes only in `advance`.

node.start(maxPods=1)
node.create(pod())
assert node.status()["phase"] == "Running"
"""

import asyncio
import collections
import contextlib
import datetime
import functools
import json
import posixpath
import socket
import tempfile
import time
import types
from pathlib import Path

import aiohttp
import pytest
from aiohttp import web
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from google.protobuf import json_format

from harness.kube_api import api_in_process
from harness.nodes.closed_loop import ClosedLoop, Context
from harness.nodes.memory_runtime import MemoryRuntime
from harness.tls import pki
from kubette.client.events import Recorder
from kubette.component_base import version
from kubette.component_base.http import http_server
from kubette.kernel import syscalls
from kubette.kubelet import app
from kubette.kubelet.decisions.eviction import Signal
from kubette.kubelet.devices import lazy_server, pod_resources_pb2
from kubette.kubelet.node import machine, node_addresses
from kubette.kubelet.node.node_status import Machine
from kubette.kubelet.probes import prober
from kubette.kubelet.volumes import mounts
from kubette.program_options.kubelet import options
from kubette.stdx import control_groups

NODE_IP = "127.0.0.7"
GIB = 1 << 30
MOMENT_S = 0.02
MACHINE = Machine(4, 8 * GIB, 100 * GIB, 1000, "machine", "uuid", "boot-1", "6.1", "Debian", "amd64")
_COLLECTIONS = {
    "Node": "/api/v1/nodes",
    "Namespace": "/api/v1/namespaces",
    "PersistentVolume": "/api/v1/persistentvolumes",
    "Lease": "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases",
    "CSIDriver": "/apis/storage.k8s.io/v1/csidrivers",
    "CSINode": "/apis/storage.k8s.io/v1/csinodes",
    "VolumeAttachment": "/apis/storage.k8s.io/v1/volumeattachments",
    "RuntimeClass": "/apis/node.k8s.io/v1/runtimeclasses",
    "ResourceClaim": "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims",
    "ResourceSlice": "/apis/resource.k8s.io/v1/resourceslices",
    "CertificateSigningRequest": "/apis/certificates.k8s.io/v1/certificatesigningrequests",
    "ClusterTrustBundle": "/apis/certificates.k8s.io/v1/clustertrustbundles",
    "PodCertificateRequest": "/apis/certificates.k8s.io/v1/namespaces/default/podcertificaterequests",
}


def _path(kind, name=""):
    return f"{_COLLECTIONS.get(kind, f'/api/v1/namespaces/default/{kind.lower()}s')}/{name}".rstrip("/")


def api_object(kind, name, **fields):
    api_version = "/".join(_path(kind).split("/")[2:4]) if "/apis/" in _path(kind) else "v1"
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}


def container(name="main", **fields):
    return {"name": name, "image": "app:1", **fields}


def pod(*containers, name="web", **spec):
    return api_object("Pod", name, spec={"nodeName": "n1", "containers": list(containers) or [container()], **spec})


def command(line, **fields):
    """Return a probe or a hook."""
    return {"exec": {"command": line.split()}, **fields}


class _Cgroups(control_groups.Tree):
    def __init__(self):
        super().__init__(None)
        self.controllers = frozenset({"cpu", "memory", "pids"})
        self.limits = {}

    def make(self, group, limits):
        self.limits[group] = limits

    def remove(self, group):
        self.limits.pop(group, None)

    def children(self, group):
        return {posixpath.basename(one) for one in self.limits if posixpath.dirname(one) == group}


class Node:
    """The node `n1`. Objects are in the namespace `default`, and the usual pod is `web` with the container `main`."""

    def __init__(self, directory, runner, monkeypatch):
        self.directory = directory
        self.root = directory / "root"
        self.loop = runner.get_loop()
        self.run = self.loop.run_until_complete
        self.runtime = MemoryRuntime()
        self.authority = pki.Authority(directory, "ca")
        self.machine = MACHINE
        self.signals = {"memory.available": Signal(4 * GIB, 8 * GIB), "pid.available": Signal(900, 1000)}
        self.cgroups = _Cgroups()
        self.mounts = {}  # the source and the options, by mount point
        self.tls = {}  # what each port of the kubelet would use
        self._grpc_handlers = {}  # of the kubelet's own sockets, by their directory's name
        self.refused = []  # The API server fails the requests whose method and path contain one of these texts.
        self.sends_events = False  # Storing them in the API server is a large part of the cost of a test.
        self._events = collections.Counter()
        self._collect_events(monkeypatch)
        self._program = None
        self._stack = contextlib.AsyncExitStack()
        self._fake_machine(monkeypatch)
        self._api = self.run(self._serve_api())
        self.serve_grpc(directory / "cri.sock", self.runtime)
        self.create(api_object("Namespace", "kube-node-lease"))
        self.write_kubeconfig("kubeconfig", token=api_in_process.TOKEN)
        (directory / "manifests").mkdir()
        (directory / "resolv.conf").write_text("nameserver 192.0.2.53\n")

    def _collect_events(self, monkeypatch):
        send = Recorder.event

        def collect(recorder, about, severity, reason, message, *args, **more):
            self._events[about.get("metadata", about)["name"], severity, reason, message, more.get("field_path")] += 1
            if self.sends_events:
                send(recorder, about, severity, reason, message, *args, **more)

        monkeypatch.setattr(Recorder, "event", collect)

    def _fake_machine(self, monkeypatch):
        def mount(source, target, kind="", flags=0, data=""):
            if source:
                self.mounts[Path(target)] = f"{kind or Path(source).resolve()} {data}".strip()
            elif flags & syscalls.MS_RDONLY:
                self.mounts[Path(target)] += " ro"

        async def serve_socket(path, handler_of):
            self._grpc_handlers[path.parent.name] = functools.cache(handler_of)

        monkeypatch.setattr(syscalls, "mount", mount)
        monkeypatch.setattr(syscalls, "umount", lambda target: self.mounts.pop(Path(target), None))
        monkeypatch.setattr(mounts, "is_mount_point", self.mounts.__contains__)
        monkeypatch.setattr(control_groups.Tree, "of_machine", lambda: self.cgroups)
        monkeypatch.setattr(machine, "of_host", lambda _: self.machine)
        monkeypatch.setattr(machine.machine_size, "read", lambda: None)
        monkeypatch.setattr(machine, "signals", lambda _: dict(self.signals))
        monkeypatch.setattr(machine, "has_app_armor", lambda: False)
        monkeypatch.setattr(node_addresses, "is_foreign", lambda address: not address.startswith("127."))
        monkeypatch.setattr(http_server, "serving", self._serving)
        monkeypatch.setattr(lazy_server, "serve", serve_socket)
        # A new kubelet delays its first probes by a random part of their period, which would move them between steps.
        monkeypatch.setattr(prober, "random", types.SimpleNamespace(random=lambda: 0.5))

    @contextlib.asynccontextmanager
    async def _serving(self, application, host, port, tls=None, grace_s=0.01):
        runner = web.AppRunner(application, handler_cancellation=True, shutdown_timeout=grace_s, access_log=None)
        await runner.setup()
        self.loop.listeners[NODE_IP, port] = runner.server
        self.tls[port] = tls
        try:
            yield port
        finally:
            del self.loop.listeners[NODE_IP, port]
            await runner.cleanup()

    async def _serve_api(self):
        flags = [
            "--disable-admission-plugins=ServiceAccount,Priority,RuntimeClass",
            "--service-account-issuer=https://issuer.test",
            f"--service-account-key-file={self.authority.key}",
            f"--service-account-signing-key-file={self.authority.key}",
        ]
        api = await self._stack.enter_async_context(api_in_process.serving(self.directory, flags))

        async def handle(request):
            if any(text in f"{request.method} {request.path}" for text in self.refused):
                return web.json_response({"kind": "Status", "code": 500, "message": "refused"}, status=500)
            return await api.app.server.handle(request)

        self.serve_http("127.0.0.1", 6443, handle)
        return api

    def serve_http(self, host, port, handle):
        server = web.Server(handle, handler_cancellation=True, loop=self.loop, access_log=None)
        self.loop.listeners[host, port] = server
        self._stack.push_async_callback(server.shutdown, 0.01)

    def serve_grpc(self, path, service):
        """Put a service behind a Unix socket, and return the listener."""
        self.loop.services[str(path)] = service
        path.unlink(missing_ok=True)
        listener = self._stack.enter_context(socket.socket(socket.AF_UNIX))
        listener.bind(str(path))
        listener.listen()
        self.advance()
        return listener

    def write_kubeconfig(self, name, **user):
        document = {
            "clusters": [{"name": "c", "cluster": {"server": "http://127.0.0.1:6443"}}],
            "users": [{"name": "u", "user": user}],
            "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}],
            "current-context": "x",
        }
        (self.directory / name).write_text(json.dumps(document))

    def certify(self, public_key, life_s):
        """Return the PEM of a certificate that is valid from now on."""
        now = datetime.datetime.fromtimestamp(time.time(), datetime.UTC).replace(tzinfo=None)
        name = x509.Name.from_rfc4514_string("CN=test")
        builder = x509.CertificateBuilder(name, name, public_key, 1, now, now + datetime.timedelta(seconds=life_s))
        key = serialization.load_pem_private_key(Path(self.authority.key).read_bytes(), None)
        return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)

    def launch(self, *flags, **fields):
        """Run a kubelet with these flags and configuration fields, in place of the one that ran before."""
        document = {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "staticPodPath": f"{self.directory}/manifests",
            "podLogsDir": f"{self.directory}/log/pods",
            "resolvConf": f"{self.directory}/resolv.conf",
            "containerRuntimeEndpoint": f"{self.directory}/cri.sock",
            "clusterDNS": ["10.96.0.10"],
            "clusterDomain": "cluster.local",
            "makeIPTablesUtilChains": False,
        }
        (self.directory / "config").write_text(json.dumps(document | fields))
        files = [f"--{name}={self.directory}/{name}" for name in ("config", "kubeconfig")]
        argv = [*files, f"--root-dir={self.root}", "--hostname-override=n1", f"--node-ip={NODE_IP}", *flags]
        self.run_program(app.serve(options.flag_set(version.major_minor()).parse(argv)))

    def run_program(self, serve):
        self.stop()
        self._program = self.loop.create_task(serve)
        self.advance(0.2)

    def start(self, *flags, **fields):
        """Launch a kubelet, and give its node a pod network."""
        self.launch(*flags, **fields)
        self.patch("Node", "n1", spec={"podCIDR": "127.10.0.0/24"})

    def stop(self):
        if self._program is not None:
            self._program.cancel()
            self.run(asyncio.wait([self._program]))
            self._program = None

    def close(self):
        self.stop()
        self.run(self._stack.aclose())

    def advance(self, seconds=MOMENT_S):
        """Let time pass. If an error has ended the kubelet, raise it."""
        self.run(asyncio.sleep(seconds))
        if self._program is not None and self._program.done():
            self._program.result()

    def _request(self, method, path, body=None, **more):
        response = self.run(self._api(method, path, body, **more))
        assert response.status < 300, response.body
        if method != "GET":
            self.advance()
        return response.body

    def create(self, *objects):
        """Return the UID of the last object."""
        return [self._request("POST", _path(one["kind"]), one) for one in objects][-1]["metadata"]["uid"]

    def patch(self, kind, name, **fields):
        self._request("PATCH", _path(kind, name), fields, content_type="application/strategic-merge-patch+json")

    def bind(self, name):
        self._request("POST", _path("Pod", f"{name}/binding"), api_object("Binding", name, target={"name": "n1"}))

    def delete(self, name="web", grace_s=None, kind="Pod"):
        self._request("DELETE", _path(kind, name), query={} if grace_s is None else {"gracePeriodSeconds": grace_s})

    def get(self, kind, name):
        return self._request("GET", _path(kind, name))

    def all(self, kind):
        return self.get(kind, "")["items"]

    def phases(self):
        """Return each pod's reason, or else its phase."""
        return {p["metadata"]["name"]: p["status"].get("reason") or p["status"]["phase"] for p in self.all("Pod")}

    def status(self, name="web"):
        return self.get("Pod", name)["status"]

    def conditions(self, name="web", kind="Pod"):
        """Return the status, the reason and the message of each condition in one text."""
        found = {}
        for one in self.get(kind, name)["status"]["conditions"]:
            found[one["type"]] = " ".join(one[key] for key in ("status", "reason", "message") if one.get(key))
        return found

    def states(self, name="web"):
        """Return the reason and the message of each container's state, or `running`."""
        status = self.status(name)
        found = {}
        for group in ("initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses"):
            for entry in status.get(group, ()):
                [(kind, state)] = entry["state"].items()
                found[entry["name"]] = ": ".join(filter(None, [state.get("reason", kind), state.get("message")]))
        return found

    def events(self, name="web", **wanted):
        """Return the distinct events about an object that have the wanted `type`, `reason` and `count`."""
        return [
            f"{reason}: {message}"
            for (about, severity, reason, message, _), count in self._events.items()
            if about == name and wanted.items() <= {"type": severity, "reason": reason, "count": count}.items()
        ]

    def warnings(self, name="web"):
        return self.events(name, type="Warning")

    def exit(self, code, name="main"):
        self.runtime.end(self.runtime.latest(name), code)
        self.advance()

    def config(self, name="main"):
        return self.runtime.latest(name)["config"]

    def mounted(self, path, name="main"):
        """Return the node's path for a mount of a container."""
        return next(Path(one.host_path) for one in self.config(name).mounts if one.container_path == path)

    def ask(self, path, method="GET", port=10250, token=api_in_process.TOKEN, **headers):
        """Return the status and the text of the kubelet's response."""
        headers |= {"Authorization": f"Bearer {token}"} if token else {}

        async def send():
            async with aiohttp.request(method, f"http://{NODE_IP}:{port}{path}", headers=headers) as response:
                return response.status, await response.text()

        return self.run(send())

    def call(self, directory, method, request):
        """Call the gRPC server that the kubelet has in this directory."""
        handler = self._grpc_handlers[directory]().service(types.SimpleNamespace(method=method))
        response = self.run(handler.unary_unary(request, Context()))
        self.advance()
        return json_format.MessageToDict(response)

    def pod_resources(self, method, **fields):
        return self.call("pod-resources", f"/v1.PodResourcesLister/{method}", pod_resources_pb2.GetRequest(**fields))

    def metrics(self, *prefixes, path="/metrics"):
        """Return the values of the series that have one of the prefixes."""
        samples = [line.split() for line in self.ask(path)[1].splitlines() if line.startswith(prefixes)]
        return {words[0]: float(words[1]) for words in samples}


@contextlib.contextmanager
def node_without_kubelet():
    with (
        tempfile.TemporaryDirectory() as directory,  # pytest's directories are too long for the paths of sockets.
        pytest.MonkeyPatch.context() as monkeypatch,
        asyncio.Runner(loop_factory=lambda: ClosedLoop(monkeypatch)) as runner,
        contextlib.closing(Node(Path(directory).resolve(), runner, monkeypatch)) as node,
    ):
        yield node
