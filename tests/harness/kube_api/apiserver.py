"""Our API server over an etcd, for tests: processes on free ports, a token file, a kubeconfig.

    with apiserver.running(tmp_path) as server:
        server.kubeconfig        # a file; the user is in system:masters
        server.url, server.token

By hand: `python -m harness.kube_api.apiserver DIR [--etcd etcd] [flags of kube-apiserver…]` in `tests/` runs until it
is interrupted and prints the kubeconfig. The etcd is the `etcd` on PATH (`--etcd PROGRAM` another; `kubette` ours).
"""

import contextlib
import functools
import json
import os
import ssl
import subprocess
import sys
import time
import urllib.request
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from harness.processes import warm_programs
from harness.processes.ports import free_port
from harness.session import judges
from harness.tls.handshakes import unverified_client

TOKEN = "admintoken"
START_TIMEOUT_S = 120.0
REAL_RELEASE = judges.upstream_release()
OURS = [sys.executable, "-m", "kubette.etcd"]


@dataclass(slots=True)
class Server:
    """A running API server."""

    url: str
    token: str
    kubeconfig: Path
    etcd: str
    directory: Path
    process: warm_programs.AnyProcess

    def log(self) -> str:
        return (self.directory / "kube-apiserver.log").read_text()


def real(name: str = "kube-apiserver") -> list[str]:
    """Upstream's program."""
    return [judges.find(name) or name]


def ours_of_its_release(name: str = "kube-apiserver") -> list[str]:
    """Our program as the release that `real` is of."""
    return [
        "env",
        f"KUBETTE_KUBERNETES_VERSION={REAL_RELEASE}",
        sys.executable,
        "-m",
        f"kubette.{name.replace('-', '_')}",
    ]


def unverified_tls() -> ssl.SSLContext:
    """Return a client's context that accepts any server. Its key exchange is a cheap one, whatever the host prefers."""
    context = unverified_client()
    context.set_ecdh_curve("prime256v1")
    return context


def _start(directory: Path, name: str, argv: Sequence[str]) -> warm_programs.AnyProcess:
    return warm_programs.start(argv, directory / f"{name}.log")


@functools.cache
def _service_account_key() -> bytes:
    """Servers share one key, because an RSA key takes long to make."""
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())


def _stop(process: warm_programs.AnyProcess) -> None:
    if process.poll() is None:
        process.terminate()
        try:
            process.wait(10)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


@contextlib.contextmanager
def running_etcd(directory: Path, program: Sequence[str] = ()) -> Iterator[str]:
    """One member; yields its client URL."""
    found = judges.find("etcd")
    argv = list(program) or [found or "etcd"]
    client, peer = f"http://127.0.0.1:{free_port()}", f"http://127.0.0.1:{free_port()}"
    flags = ["--data-dir", str(directory / "etcd"), "--listen-client-urls", client, "--advertise-client-urls", client]
    flags += ["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", f"default={peer}"]
    process = _start(directory, "etcd", [*argv, *flags])
    try:
        yield client
    finally:
        _stop(process)


@contextlib.contextmanager
def running(
    directory: Path,
    flags: Sequence[str] = (),
    etcd: str = "",
    etcd_program: Sequence[str] = (),
    program: Sequence[str] = (),
    excluded_check: str = "",
) -> Iterator[Server]:
    """An API server, with an etcd of its own unless `etcd` names one.

    Ours, unless `program` names another (`real()`).
    """
    directory.mkdir(parents=True, exist_ok=True)
    with contextlib.ExitStack() as stack:
        url = etcd or stack.enter_context(running_etcd(directory, etcd_program))
        server = start(directory, url, flags, program)
        stack.callback(_stop, server.process)
        wait_ready(server, excluded_check=excluded_check)
        yield server


def start(directory: Path, etcd: str, flags: Sequence[str] = (), program: Sequence[str] = ()) -> Server:
    """Start only; the caller waits and stops."""
    directory.mkdir(parents=True, exist_ok=True)
    tokens, key, port = directory / "tokens.csv", directory / "sa.key", free_port()
    tokens.write_text(f'{TOKEN},admin,admin,"system:masters"\nusertoken,user,user,\n')
    if not key.exists():
        key.write_bytes(_service_account_key())
    own = {
        "etcd-servers": etcd,
        "secure-port": str(port),
        "bind-address": "127.0.0.1",
        "advertise-address": "192.0.2.10",  # nobody connects to it; a loopback address may not be an endpoint
        "cert-dir": str(directory / "certs"),
        "token-auth-file": str(tokens),
        "authorization-mode": "Node,RBAC",
        "service-cluster-ip-range": "10.96.0.0/12",
        "service-account-issuer": "https://kubernetes.default.svc.cluster.local",
        "service-account-key-file": str(key),
        "service-account-signing-key-file": str(key),
        "allow-privileged": "true",
    }
    given = {flag.lstrip("-").partition("=")[0] for flag in flags}
    if "authorization-config" in given:
        del own["authorization-mode"]
    argv = [f"--{name}={value}" for name, value in own.items() if name not in given]
    process = _start(
        directory, "kube-apiserver", [*(program or [sys.executable, "-m", "kubette.kube_apiserver"]), *argv, *flags]
    )
    url = f"https://127.0.0.1:{next((f.partition('=')[2] for f in flags if f.startswith('--secure-port=')), port)}"
    kubeconfig = directory / "kubeconfig"
    kubeconfig.write_text(
        json.dumps(
            {
                "apiVersion": "v1",
                "kind": "Config",
                "clusters": [
                    {
                        "name": "test",
                        "cluster": {"server": url, "certificate-authority": str(directory / "certs" / "apiserver.crt")},
                    }
                ],
                "users": [{"name": "admin", "user": {"token": TOKEN}}],
                "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
                "current-context": "test",
            }
        )
    )
    return Server(url, TOKEN, kubeconfig, etcd, directory, process)


def wait_ready(server: Server, timeout_s: float = START_TIMEOUT_S, excluded_check: str = "") -> None:
    """Until /readyz says so. Fails with the log when the process ends first."""
    context = unverified_tls()
    path = f"/readyz?exclude={excluded_check}" if excluded_check else "/readyz"
    request = urllib.request.Request(server.url + path, headers={"Authorization": f"Bearer {server.token}"})
    deadline = time.monotonic() + timeout_s
    while True:
        try:
            with urllib.request.urlopen(request, context=context, timeout=5):
                return
        except OSError:
            if server.process.poll() is not None or time.monotonic() > deadline:
                raise AssertionError(f"kube-apiserver did not become ready:\n{server.log()[-4000:]}") from None
            time.sleep(0.05)


def main() -> None:
    words = sys.argv[1:]
    program: list[str] = []
    if "--etcd" in words:
        at = words.index("--etcd")
        program = OURS if words[at + 1] == "kubette" else [words[at + 1]]
        del words[at : at + 2]
    with running(Path(words[0]).resolve(), words[1:], etcd_program=program) as server:
        print(f"export KUBECONFIG={server.kubeconfig}  # etcd {server.etcd}, pid {server.process.pid}", flush=True)
        with contextlib.suppress(KeyboardInterrupt):
            server.process.wait()


if __name__ == "__main__":
    os.environ.setdefault("PYTHONUNBUFFERED", "1")
    main()
