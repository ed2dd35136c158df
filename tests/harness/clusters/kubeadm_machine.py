"""The whole kubeadm in the test's process, on a machine that is a directory.

Commands run in a thread that has the directory as its root, an empty network and a virtual clock. That needs root.
The API server, etcd, the kubelet, systemctl and the container runtime are fakes.
"""

import asyncio
import base64
import contextlib
import functools
import hashlib
import importlib
import io
import json
import os
import pkgutil
import re
import shlex
import socket
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import pytest
import yaml
from cryptography import x509

from harness.clusters.kubeadm_fakes import MAPS, PODS, SECRETS, Api, Etcd, Runtime, node
from harness.nodes.closed_loop import ClosedLoop
from harness.session import library_search
from kubette import kubeadm
from kubette.client.transport import Transport
from kubette.component_base import version
from kubette.kernel import syscalls
from kubette.kubeadm import cli
from kubette.kubeadm.control_plane import addons, etcd_members
from kubette.kubeadm.host import helper_programs, local_address, surroundings

TOKEN = "abcdef.0123456789abcdef"
KEY = "ab" * 32
COMPONENTS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
CRI = "/var/run/containerd/containerd.sock"
KUBELET_CERTIFICATE = "/var/lib/kubelet/pki/kubelet-client-current.pem"
NEW_YEAR_2030 = 1893456000
_CLONE_FS = 0x200
_SYSTEM_FILES = {
    "/etc/passwd": "root:x:0:0::/root:/bin/sh\n",
    "/etc/group": "root:x:0:\n",
    "/etc/systemd/system/multi-user.target.wants/kubelet.service": "",
    "/proc/self/mountinfo": "",
    "/proc/sys/net/ipv4/ip_forward": "1\n",
    "/usr/lib/systemd/system/kubelet.service": "",
}
_PROGRAMS = "conntrack cp crictl ebtables ethtool getent ip iptables kubelet losetup mount nsenter socat tc touch"


class Done(NamedTuple):
    """`err` lacks the headers of log lines, and the hints about stack traces and an upgrade's directory."""

    code: int
    out: str
    err: str


def parsed(text):
    return yaml.load(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader))


def lines(text):
    """Return the lines that are not blank, without indentation."""
    return [line.strip() for line in text.splitlines() if line.strip()]


def assert_printed(text, expected):
    """Compare all lines that are not blank. In `expected`, … stands for any part of a line."""
    found = lines(text)
    wanted = lines(expected)
    for index, (line, pattern) in enumerate(zip(found, wanted, strict=False)):
        if "…" in pattern and re.fullmatch(re.escape(pattern).replace("…", ".*"), line):
            wanted[index] = line
    assert found == wanted, f"missing: {[line for line in wanted if line not in found]}\n{text}"


@functools.cache
def _load_everything():
    """Nothing can be imported inside the machine."""
    for module in pkgutil.walk_packages(kubeadm.__path__, "kubette.kubeadm."):
        if not module.name.endswith("__main__"):
            importlib.import_module(module.name)
    for name in (
        "cryptography.hazmat.backends.openssl.backend",
        "encodings.idna",
        "kubette.apimachinery.go_template",
        "kubette.apimachinery.jsonpath",
        "kubette.cri.services",
    ):
        importlib.import_module(name)
    addons.templates()


@functools.cache
def _mirror_pod(manifest, name, is_ready, unready_phase):
    pod = parsed(manifest)
    pod["metadata"]["name"] += f"-{name}"
    pod["metadata"].setdefault("annotations", {})["kubernetes.io/config.hash"] = hashlib.sha256(manifest).hexdigest()
    pod["spec"]["nodeName"] = name
    pod["status"] = {"conditions": [{"type": "Ready", "status": str(is_ready)}]}
    pod["status"]["phase"] = "Running" if is_ready else unready_phase
    return pod


class Machine:
    """Relative paths begin at its /etc/kubernetes."""

    def __init__(self, root, name, loop, patch):
        self.root = root
        self.name = name
        self.loop = loop
        self.api = Api(self.report_static_pods)
        self.etcd = Etcd()
        self.runtime = loop.services[f"//{CRI}"] = Runtime()
        self.systemctl = []
        self.systemctl_result = (0, "")
        self.unmounted = []
        self.kubelet_works = True
        self.crashing_image = "no image"
        self.unready_phase = "Pending"
        self._patch = patch
        self._thread = ThreadPoolExecutor(1)
        self._thread_id = None

    def path(self, name):
        root = Path("/") if threading.get_ident() == self._thread_id else self.root
        return root / os.path.join("/etc/kubernetes", name).lstrip("/")

    def write(self, name, content=""):
        self.path(name).parent.mkdir(parents=True, exist_ok=True)
        self.path(name).write_text(content if isinstance(content, str) else json.dumps(content))

    def text(self, name):
        return self.path(name).read_text()

    def yaml(self, name):
        return parsed(self.text(name))

    def container(self, component):
        return self.yaml(f"manifests/{component}.yaml")["spec"]["containers"][0]

    def configure(self, **kinds):
        """Write /config.yaml. `Init={...}` is an InitConfiguration."""
        head = {"apiVersion": "kubeadm.k8s.io/v1beta4"}
        documents = [head | {"kind": f"{kind}Configuration"} | fields for kind, fields in kinds.items()]
        self.write("/config.yaml", "\n---\n".join(map(json.dumps, documents)))

    def certificate(self, name):
        """Return the certificate in a file of its own, or in a kubeconfig."""
        if name.endswith(".conf"):
            pem = base64.b64decode(self.yaml(name)["users"][0]["user"]["client-certificate-data"])
            return x509.load_pem_x509_certificate(pem)
        return x509.load_pem_x509_certificate(self.path(name).read_bytes())

    def server(self, kubeconfig):
        return self.yaml(kubeconfig)["clusters"][0]["cluster"]["server"]

    def secret(self, name):
        data = self.api.objects[f"{SECRETS}/{name}"]["data"]
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    def edit_cluster(self, **fields):
        """Change the stored ClusterConfiguration."""
        data = self.api.objects[f"{MAPS}/kubeadm-config"]["data"]
        data["ClusterConfiguration"] = json.dumps(parsed(data["ClusterConfiguration"]) | fields)

    def files(self):
        """Return the mode and the content of each file in /etc/kubernetes and /var/lib."""
        found = {}
        for directory, _, names in (*os.walk(self.path("")), *os.walk(self.path("/var/lib"))):
            for name in names:
                with open(f"{directory}/{name}", "rb") as file:
                    shown = file.name.removeprefix(str(self.root)).removeprefix("/etc/kubernetes/")
                    found[shown] = (os.fstat(file.fileno()).st_mode & 0o777, file.read())
        return found

    def changed_since(self, before):
        return {name for name, _ in self.files().items() ^ before.items()}

    def install(self, release):
        self._patch.setenv(version.VARIABLE, release)

    def install_kubelet(self, release):
        self._patch.setattr(version, "installed", lambda _: release)

    def inside(self, function, *arguments):
        assert os.path.samestat(self._thread.submit(os.stat, "/").result(), self.root.stat())
        return self._thread.submit(function, *arguments).result()

    def run(self, command, answer=""):
        self._patch.setattr(sys, "stdin", io.StringIO(answer))
        with contextlib.redirect_stdout(io.StringIO()) as out, contextlib.redirect_stderr(io.StringIO()) as err:
            code = self.inside(cli.main, shlex.split(command))
        plain = re.sub(r"(?m)^[IW]\d{4} .*?\.py\] |^To see the stack trace.*", "", err.getvalue())
        plain = re.sub(r"Using temporary directory .*\n", "", plain)
        return Done(code, out.getvalue(), plain.strip())

    def ok(self, command, answer=""):
        """Return the output of a command that must succeed without a warning."""
        done = self.run(command, answer)
        assert (done.code, done.err) == (0, ""), done
        return done.out

    def warns(self, command, warning):
        """Return the output of a command that must succeed with this one warning."""
        done = self.run(command)
        assert (done.code, len(done.err.splitlines())) == (0, 1), done
        assert warning in done.err
        return done.out

    def fails(self, command):
        done = self.run(command)
        assert done.code == 1, done
        return done.err

    def _enter(self):
        syscalls.unshare(_CLONE_FS | syscalls.CLONE_NEWNET)
        os.chroot(self.root)
        os.chdir("/")
        self._thread_id = threading.get_ident()

    def report_static_pods(self):
        for path in self.path("manifests").glob("*.yaml") if self.kubelet_works else ():
            manifest = path.read_bytes()
            pod = _mirror_pod(manifest, self.name, self.crashing_image.encode() not in manifest, self.unready_phase)
            self.api.objects[f"{PODS}/{path.stem}-{self.name}"] = pod

    async def _systemctl(self, _, verb, unit):
        self.systemctl.append(f"{verb} {unit}")
        if verb == "restart" and self.kubelet_works:
            self._start_kubelet()
        return self.systemctl_result

    def _start_kubelet(self):
        if f"/api/v1/nodes/{self.name}" not in self.api.objects:
            self.api.put(f"/api/v1/nodes/{self.name}", node(version.git_version()))
        if not self.path("kubelet.conf").exists():
            self.write("kubelet.conf", self.text("bootstrap-kubelet.conf"))
        elif data := self.yaml("kubelet.conf")["users"][0]["user"].get("client-certificate-data"):
            self.write(KUBELET_CERTIFICATE, base64.b64decode(data).decode())

    def _unmount(self, path, flags):
        self.unmounted.append((path, flags))


def lookup_failure(name):
    """Every name but one resolves, and no DNS server is asked."""
    return "no such host" if name == "unknown" else ""


@contextlib.contextmanager
def running(root, release="v1.34.0", name="cp", address="192.0.2.10"):
    _load_everything()
    with pytest.MonkeyPatch.context() as patch, contextlib.closing(ClosedLoop(patch)) as loop:
        loop.skip(NEW_YEAR_2030 - int(time.time()))
        machine = Machine(root, name, loop, patch)
        machine.install(release)
        for path, content in _SYSTEM_FILES.items():
            machine.write(path, content)
        for program in _PROGRAMS.split():
            machine.write(f"/bin/{program}", "#!/bin/python\nfrom kubette.kubelet.__main__ import main\n")
            machine.path(f"/bin/{program}").chmod(0o755)
        machine.path(CRI).parent.mkdir(parents=True, exist_ok=True)
        library_search.prepare_root(root)
        patch.setenv("PATH", "/bin")
        patch.setenv("HOME", "/root")
        for variable in ("KUBECONFIG", "https_proxy", "HTTPS_PROXY"):
            patch.delenv(variable, raising=False)
        patch.setattr(asyncio, "run", loop.run_until_complete)
        patch.setattr(socket, "gethostname", name.upper)
        machine.install_kubelet(release)
        patch.setattr(local_address, "default", lambda *_: address)
        patch.setattr(surroundings, "_lookup_failure", lookup_failure)
        patch.setattr(helper_programs, "run", machine._systemctl)
        patch.setattr(syscalls, "umount", machine._unmount)
        patch.setattr(etcd_members, "EtcdClient", machine.etcd.connect)
        patch.setattr(Transport, "send", lambda own, *request, **_: machine.api.send(own.config, *request[:4]))
        with machine._thread, socket.socket(socket.AF_UNIX) as runtime:
            try:
                machine._thread.submit(machine._enter).result()
            except PermissionError:
                pytest.skip("needs the rights to change the root and to make a network namespace")
            machine.inside(runtime.bind, CRI)
            runtime.listen()
            yield machine
