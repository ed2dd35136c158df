"""A directory that plays a new server, on which upstream's kubeadm, etcd and API server take over from an export.

It has no kubelet. Its programs run with the command lines of kubeadm's manifests, so they need a network of their own.
"""

import contextlib
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import yaml

from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl
from harness.session import judges

ADDRESS = "192.0.2.10"
NAME = "server"
# Debian's etcd is older than the one that kubeadm expects.
NEWER_ETCD_FLAGS = ("--feature-gates", "--watch-progress-notify-interval")
# The programs need the host's loader. The mounts end with their process.
ENTER = """
for directory in /proc /lib /lib64; do
  if [ -d $directory ]; then mkdir -p "$0$directory" && mount --rbind $directory/ "$0$directory"; fi
done
exec chroot "$0" "$@"
"""


def run(*command: str | Path) -> None:
    done = subprocess.run(command, capture_output=True, text=True, env=os.environ | {"ETCDCTL_API": "3"}, check=False)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"


def add_network() -> None:
    """Give a sealed network the address and the default route that kubeadm looks for. They lead nowhere."""
    run("ip", "link", "add", "eth0", "type", "bridge")
    run("ip", "address", "add", f"{ADDRESS}/24", "dev", "eth0")
    run("ip", "link", "set", "eth0", "up")
    run("ip", "route", "add", "default", "dev", "eth0")


def prepare(export: Path, root: Path) -> None:
    """Do what the export's steps do before the kubelet starts the static pods."""
    add_network()
    shutil.copytree(export / "files", root)
    identity = {"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": "InitConfiguration", "nodeRegistration": {"name": NAME}}
    configuration = (export / "kubeadm-config.yaml").read_text()
    (root / "config.yaml").write_text(f"{configuration}---\n{yaml.safe_dump(identity)}")
    peer = f"https://{ADDRESS}:2380"
    member = (f"--name={NAME}", f"--initial-cluster={NAME}={peer}", f"--initial-advertise-peer-urls={peer}")
    data = f"--data-dir={root}/var/lib/etcd"
    run(judges.find("etcdctl"), "snapshot", "restore", export / "snapshot.db", data, *member)
    kubeadm(root, "config", "validate")
    for phase in ("certs all", "kubeconfig all", "etcd local", "control-plane all"):
        kubeadm(root, "init", "phase", *phase.split())


def in_root(root: Path, program: str) -> list[str]:
    """Return the words that start one of upstream's programs with `root` as its `/`."""
    if not (root / program).exists():
        shutil.copy(judges.find(program), root / program)
    return ["unshare", "--mount", "sh", "-ec", ENTER, str(root), f"/{program}"]


def kubeadm(root: Path, *words: str) -> None:
    run(*in_root(root, "kubeadm"), *words, "--config=/config.yaml")


def flags_of(root: Path, component: str) -> list[str]:
    """Return the flags in a manifest, after checking that the pod would see every file that they name."""
    pod = yaml.safe_load((root / f"etc/kubernetes/manifests/{component}.yaml").read_text())
    container = pod["spec"]["containers"][0]
    mounts = [mount["mountPath"] for mount in container["volumeMounts"]]
    for flag in container["command"][1:]:
        value = flag.partition("=")[2]
        assert not value.startswith("/") or any(Path(value).is_relative_to(mount) for mount in mounts), flag
    return container["command"][1:]


@contextlib.contextmanager
def started(root: Path, component: str) -> Iterator[subprocess.Popen]:
    flags = flags_of(root, component)
    if component == "etcd":
        known = [flag.replace("=/", f"={root}/") for flag in flags if not flag.startswith(NEWER_ETCD_FLAGS)]
        command = [judges.find("etcd"), *known]
    else:
        command = [*in_root(root, component), *flags]
    log = root / f"{component}.log"
    with log.open("wb") as output, subprocess.Popen(command, stdout=output, stderr=output) as process:
        try:
            yield process
        except AssertionError as error:
            error.add_note(f"{component}: {log.read_text()[-1500:]}")
            raise
        finally:
            process.kill()


@contextlib.contextmanager
def serving(root: Path) -> Iterator[Kubectl]:
    """Run etcd and the API server, and yield the administrator's kubectl."""
    kubectl = Kubectl(judges.find("kubectl"), root / "etc/kubernetes/super-admin.conf")
    with started(root, "etcd") as etcd, started(root, "kube-apiserver") as server:
        eventually(lambda: etcd.poll() or server.poll() or kubectl("get", "--raw=/readyz"), timeout_s=120)
        assert etcd.poll() is None
        assert server.poll() is None
        yield kubectl
