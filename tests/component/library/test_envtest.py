"""The programs of `kubette envtest` start with the command lines that controller-runtime's envtest gives them."""

import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from harness.processes.eventually import eventually
from harness.processes.ports import free_ports
from harness.tls import pki
from kubette.stdx import package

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


def assets_of(tmp_path: Path, *flags: str) -> Path:
    environment = {**os.environ, "KUBETTE_HOME": str(tmp_path / "a home")}
    printed = subprocess.check_output([KUBETTE, "envtest", *flags], env=environment, text=True)
    return Path(printed.removesuffix("\n"))


@contextlib.contextmanager
def serving(assets: Path, tmp_path: Path) -> Iterator[list[str | Path]]:
    """Start the servers, and yield the administrator's kubectl."""
    client_port, peer_port, api_port = free_ports(3)
    authority = pki.Authority(tmp_path, "envtest")
    issued = authority.issue("localhost", addresses=["127.0.0.1"])
    Path(issued.cert).rename(tmp_path / "apiserver.crt")
    Path(issued.key).rename(tmp_path / "apiserver.key")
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
        yield kubectl


def test_the_programs_serve_the_release_that_was_asked_for(tmp_path: Path) -> None:
    assets = assets_of(tmp_path, "--kubernetes-version=1.34.x")
    assert sorted(os.listdir(assets)) == ["etcd", "kube-apiserver", "kubectl"]
    assert has_flag(assets / "etcd", "unsafe-no-fsync")
    assert not has_flag(assets / "kube-apiserver", "insecure-port")

    with serving(assets, tmp_path) as kubectl:
        version = json.loads(subprocess.check_output([*kubectl, "get", "--raw=/version"]))
        assert version["gitVersion"].startswith("v1.34.")
        subprocess.run([*kubectl, "run", "web", "--image=nginx"], check=True)


def test_the_saved_help_is_that_of_the_program(tmp_path: Path) -> None:
    program = assets_of(tmp_path) / "kube-apiserver"
    wanted = subprocess.check_output([KUBETTE.with_name("kube-apiserver"), "--help"], text=True)
    assert subprocess.check_output([program, "--help"], text=True) == wanted
    (saved,) = tmp_path.glob("**/help/*")
    saved.write_text("from an earlier installation")
    os.utime(saved, (0, 0))
    for _ in range(2):
        assert subprocess.check_output([program, "--help"], text=True) == wanted
    assert saved.read_text() == wanted


def test_the_saved_help_is_renewed_after_an_upgrade_that_changes_only_a_flag(tmp_path: Path) -> None:
    copy = shutil.copytree(package.DIRECTORY, tmp_path / "kubette")
    command = [sys.executable, "-m", "kubette.cluster.envtest_programs", "etcd", tmp_path / "help.txt", "--help"]
    assert "--data-dir" in subprocess.check_output(command, cwd=tmp_path, text=True)
    (copy / "etcd/__main__.py").write_text("def main(words):\n    print('--new-flag')\n")
    assert subprocess.check_output(command, cwd=tmp_path, text=True) == "--new-flag\n"


# A namespace takes five seconds to go.
@pytest.mark.more
@pytest.mark.parametrize("deletes_namespace", [False, True])
def test_with_garbage_collection_owned_objects_and_deleted_namespaces_go_away(
    tmp_path: Path, deletes_namespace: bool
) -> None:
    assets = assets_of(tmp_path, "--garbage-collection")
    assert not has_flag(assets / "kube-apiserver", "insecure-port")
    with serving(assets, tmp_path) as kubectl:

        def run(*words: str, stdin: object = None) -> str:
            return subprocess.check_output([*kubectl, "--namespace=shop", *words], input=json.dumps(stdin), text=True)

        run("create", "namespace", "shop")
        uid = run("create", "deployment", "web", "--image=nginx", "--output=jsonpath={.metadata.uid}")
        owner = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "uid": uid}
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "web", "ownerReferences": [owner]}}
        run("create", "--filename=-", stdin=secret)
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}, "spec": spec}
        run("create", "--filename=-", stdin=claim)
        run("delete", "deployment", "web")
        eventually(lambda: not run("get", "secrets", "--output=name"))
        run("create", "deployment", "idle", "--image=nginx")
        assert not run("get", "replicasets,serviceaccounts", "--output=name")
        if deletes_namespace:
            run("delete", "namespace", "shop", "--timeout=60s")
        # Earlier tests may have left zombies, which have no command line.
        children = [each for each in psutil.Process().children() if each.status() != psutil.STATUS_ZOMBIE]
        (server,) = [each for each in children if f"--cert-dir={tmp_path}" in each.cmdline()]
        (manager,) = [each for each in server.children() if "--leader-elect=false" in each.cmdline()]
    eventually(lambda: not Path(f"/proc/{manager.pid}/cwd").exists())
