"""For tests of foreign programs: small scripts that play them, a mirror of the download sites, and what really runs."""

import contextlib
import hashlib
import http.server
import io
import signal
import subprocess
import tarfile
import threading
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from harness.clusters.cluster import Cluster
from kubette.component_base import version

SWAP_TIMEOUT_S = 600.0
LAST_WORDS = "cannot load the plugin Favourite"
KUBERNETES = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
RELEASE = "v1.34.3"
ETCD_ARCHIVE = f"etcd-v3.6.4-{version.go_platform().replace('/', '-')}"  # What kubeadm 1.34.0 uses.


def script(path: Path, commands: str) -> str:
    path.write_text(f"#!/bin/sh\n{commands}\n")
    path.chmod(0o755)
    return str(path)


def broken_program(directory: Path) -> str:
    return script(directory / "broken", f"echo {LAST_WORDS} >&2; exit 1")


def make_believe(directory: Path, release: str = RELEASE) -> dict[str, Path]:
    """Write programs that only print their versions."""
    directory.mkdir(exist_ok=True)
    for name in KUBERNETES:
        script(directory / name, f"echo Kubernetes {release}; echo I am {name}")
    script(directory / "etcd", "echo etcd Version: 3.6.4")
    return {path.name: path for path in directory.iterdir()}


def owners(cluster: Cluster) -> dict[str, str]:
    return {program["component"]: program["owner"] for program in cluster.status()["programs"]}


def executable(cluster: Cluster, component: str, machine: str = "controlplane") -> str:
    """Return the file that the component's process executes, as the kernel tells it."""
    return cluster.typed(machine, f"readlink /proc/$(pgrep -ox {component[:15]})/exe").strip()


def is_python(cluster: Cluster, component: str, machine: str = "controlplane") -> bool:
    return "python" in executable(cluster, component, machine)


@dataclass
class Mirror:
    """`files` are served by path. Those in `cut_off` end halfway. Like the real sites, it redirects each request."""

    files: dict[str, bytes]
    url: str = ""
    cut_off: set[str] = field(default_factory=set)
    requests: list[str] = field(default_factory=list)

    @property
    def environment(self) -> dict[str, str]:
        return {"KUBETTE_KUBERNETES_MIRROR": f"{self.url}/release", "KUBETTE_ETCD_MIRROR": f"{self.url}/etcd"}

    def path_of(self, name: str) -> str:
        return next(path for path in self.files if path.endswith(name))


def _published(programs: Mapping[str, Path]) -> dict[str, bytes]:
    files = {}
    for name in KUBERNETES:
        path = f"/release/{RELEASE}/bin/{version.go_platform()}/{name}"
        files[path] = programs[name].read_bytes()
        files[f"{path}.sha256"] = hashlib.sha256(files[path]).hexdigest().encode()
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz", compresslevel=1, dereference=True) as archive:
        archive.add(programs["etcd"], f"{ETCD_ARCHIVE}/etcd")
    checksum = hashlib.sha256(packed.getvalue()).hexdigest()
    files[f"/etcd/v3.6.4/{ETCD_ARCHIVE}.tar.gz"] = packed.getvalue()
    files["/etcd/v3.6.4/SHA256SUMS"] = f"{'0' * 64}  etcd-v3.6.4.zip\n{checksum}  {ETCD_ARCHIVE}.tar.gz\n".encode()
    return files


@contextlib.contextmanager
def mirror(programs: Mapping[str, Path]) -> Iterator[Mirror]:
    """Serve the programs on loopback, laid out as Kubernetes and etcd publish theirs."""
    served = Mirror(_published(programs))

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            served.requests.append(self.path)
            path = self.path.removeprefix("/cdn")
            if path == self.path:
                self.send_response(302)
                self.send_header("Location", f"/cdn{path}")
                self.end_headers()
            elif path in served.files:
                content = served.files[path]
                self.send_response(200)
                self.send_header("Content-Length", str(len(content)))
                self.end_headers()
                self.wfile.write(content[: len(content) // 2] if path in served.cut_off else content)
            else:
                self.send_error(404)

        def log_message(self, *_: object) -> None:
            pass

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        served.url = f"http://127.0.0.1:{server.server_port}"
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.02})
        thread.start()
        try:
            yield served
        finally:
            server.shutdown()
            thread.join()


@contextlib.contextmanager
def checked(cluster: Cluster) -> Iterator[None]:
    """Let `kubette check` record for as long as the block lasts. It must find no violation.

    etcd's watches are exempt, because etcd 3.4.23 can send a progress notification that is older than the last event.
    """
    command = cluster.command("check", "--for=1h", "--settle=120s")
    with subprocess.Popen(
        command, env=cluster.environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as checker:
        try:
            assert checker.stdout is not None
            first_line = checker.stdout.readline()
            assert first_line.startswith("Recording"), first_line
            yield
        finally:
            checker.send_signal(signal.SIGINT)
            report = checker.communicate(timeout=SWAP_TIMEOUT_S)[0]
    kept = [line for line in report.splitlines() if line.startswith(" ✓ ") and "watches of etcd" not in line]
    assert len(kept) == 12, report
