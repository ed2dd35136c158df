"""The programs of `kubette envtest` start with the command lines that controller-runtime's envtest gives them."""

import contextlib
import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from harness.processes.eventually import eventually
from harness.processes.ports import free_ports
from harness.tls import pki

KUBETTE = Path(sys.executable).with_name("kubette")


@contextlib.contextmanager
def started(program: Path, flags: dict[str, object]) -> Iterator[None]:
    command = [str(program), *(f"--{name}={value}" for name, value in flags.items())]
    with subprocess.Popen(command, cwd="/", env={}) as process:
        try:
            yield
        finally:
            process.terminate()


def has_flag(program: Path, flag: str) -> bool:
    """envtest asks `--help` before it passes a flag that not every release has."""
    done = subprocess.run([program, "--help"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=True)
    return bool(re.search(rf"^\s*--{flag}\b", done.stdout, re.MULTILINE))


def test_the_programs_serve_the_release_that_was_asked_for(tmp_path: Path) -> None:
    environment = {**os.environ, "KUBETTE_HOME": str(tmp_path / "a home")}
    printed = subprocess.check_output([KUBETTE, "envtest", "--kubernetes-version=1.34.x"], env=environment, text=True)
    assets = Path(printed.removesuffix("\n"))
    assert sorted(os.listdir(assets)) == ["etcd", "kube-apiserver", "kubectl"]
    assert has_flag(assets / "etcd", "unsafe-no-fsync")
    assert not has_flag(assets / "kube-apiserver", "insecure-port")

    client_port, peer_port, api_port = free_ports(3)
    authority = pki.Authority(tmp_path, "envtest")
    serving = authority.issue("localhost", addresses=["127.0.0.1"])
    Path(serving.cert).rename(tmp_path / "apiserver.crt")
    Path(serving.key).rename(tmp_path / "apiserver.key")
    signer = authority.issue("sa-signer")
    admin = authority.issue("admin", organization="system:masters")
    etcd_flags = {
        "advertise-client-urls": f"http://127.0.0.1:{client_port}",
        "data-dir": tmp_path / "etcd",
        "listen-client-urls": f"http://127.0.0.1:{client_port}",
        "listen-peer-urls": f"http://127.0.0.1:{peer_port}",
        "unsafe-no-fsync": "true",
    }
    api_flags = {
        "allow-privileged": "true",
        "authorization-mode": "RBAC",
        "bind-address": "127.0.0.1",
        "cert-dir": tmp_path,
        "client-ca-file": authority.cert,
        "disable-admission-plugins": "ServiceAccount",
        "etcd-servers": f"http://127.0.0.1:{client_port}",
        "secure-port": api_port,
        "service-account-issuer": f"https://127.0.0.1:{api_port}/",
        "service-account-key-file": signer.cert,
        "service-account-signing-key-file": signer.key,
        "service-cluster-ip-range": "10.0.0.0/24",
    }
    kubectl = [
        assets / "kubectl",
        f"--kubeconfig={os.devnull}",
        f"--cache-dir={tmp_path}/cache",
        f"--server=https://127.0.0.1:{api_port}",
        f"--certificate-authority={authority.cert}",
        f"--client-certificate={admin.cert}",
        f"--client-key={admin.key}",
    ]
    with started(assets / "etcd", etcd_flags), started(assets / "kube-apiserver", api_flags):
        eventually(lambda: subprocess.run([*kubectl, "get", "--raw=/readyz"], check=False).returncode == 0)
        version = json.loads(subprocess.check_output([*kubectl, "get", "--raw=/version"]))
        assert version["gitVersion"].startswith("v1.34.")
        subprocess.run([*kubectl, "run", "web", "--image=nginx"], check=True)
