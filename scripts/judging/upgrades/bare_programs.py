"""A control plane of upstream's programs without a container runtime, on which a trial takes seconds.

kubeadm writes the manifests, and judges each upgrade in a dry run. This module plays the kubelet: it starts each static
pod's command with nothing but its volumes, and makes the mirror pods. The real kubelet and kube-proxy run without
privileges until they miss the runtime or the API server. One etcd serves all releases, so its flags are not judged.
"""

import contextlib
import re
import shlex
import shutil
import ssl
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import yaml

from harness.kube_api import apiserver, current_etcd
from harness.session import judges
from judging.upgrades import trials
from judging.upgrades.setups import ADDRESS, NODE, Gate, Offer, Setup
from judging.upgrades.trials import CONFIGURATION, MANIFESTS, Failure

_START_S_MAX = 150
_SETTLING_S = 2.0  # The controllers are built after the port has opened.
_PORTS = {
    "kube-apiserver": "6443/readyz",
    "kube-controller-manager": "10257/healthz",
    "kube-scheduler": "10259/healthz",
}
# The arguments are the new root, pairs of a source and a target, `--` and the command. It gets no capabilities.
_ENTER = f"""
root=$1; shift
hostname {NODE}
mkdir -p "$root"/{{usr,dev,proc,sys,tmp,run,root}}
for name in bin sbin lib lib64; do [ -L "$root/$name" ] || ln -s "usr/$name" "$root/$name"; done
mount --bind -o ro /usr "$root/usr"
mount --rbind /dev "$root/dev"
mount -t proc -o ro proc "$root/proc"
mount -t sysfs -o ro sysfs "$root/sys"
while [ "$1" != -- ]; do
  if [ -d "$1" ]; then mkdir -p "$root$2"; elif [ ! -e "$root$2" ]; then install -D /dev/null "$root$2"; fi
  mount --bind "$1" "$root$2"
  shift 2
done
shift
exec chroot "$root" setpriv --bounding-set=-all env -i PATH=/programs:/judges:/usr/bin:/usr/sbin HOME=/root \
  KUBECONFIG=/etc/kubernetes/super-admin.conf "$@"
"""
# These checks are about the host, and about a Job that no kubelet would run.
_IGNORED = "--ignore-preflight-errors=SystemVerification,CreateJob,ContainerRuntimeVersion"


class BarePrograms(trials.Machine):
    """The machine, in a directory. It needs a network of its own that has ADDRESS.

    RSA keys take long to make, so the first machine leaves its certificates in `shared` for the others.
    """

    def __init__(self, programs: dict[int, Path], directory: Path, shared: Path) -> None:
        super().__init__(programs)
        self._shared = shared / "kubernetes"
        self._directory = directory
        self._root = directory / "root"
        self._minor = min(programs)
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        (self._root / "etc").mkdir(parents=True)
        (self._root / "etc/hostname").write_text(NODE)
        (self._root / "etc/hosts").write_text("127.0.0.1 localhost\n")
        (self._root / "etc/passwd").write_text("root:x:0:0::/root:/bin/bash\n")

    def close(self) -> None:
        for name in list(self._processes):
            self._stop(name)

    def shell(self, script: str) -> list[str]:
        helm = Path(judges.find("helm") or "/dev/null").resolve()
        return self._inside(self._root, [(helm, "/judges/helm")], ["bash", "-c", script])

    def _inside(self, root: Path, mounts: Sequence[tuple[Path, str]], command: Sequence[str]) -> list[str]:
        pairs = [self.programs[self._minor].resolve(), "/programs"]
        for source, target in mounts:
            pairs += [source, target]
        unshare = ["unshare", "--mount", "--uts", "--pid", "--fork", "--kill-child"]
        return [*unshare, "bash", "-ec", _ENTER, "enter", str(root), *map(str, pairs), "--", *command]

    def create(self, setup: Setup) -> None:
        self._minor = setup.start
        if self._shared.exists():
            shutil.copytree(self._shared, self._root / "etc/kubernetes", dirs_exist_ok=True)
        else:
            self._phases("certs all", "kubeconfig all")
            shutil.copytree(self._root / "etc/kubernetes", self._shared)
        self._phases("etcd local", "control-plane all")
        self.run(f"kubeadm init phase kubelet-start --config {CONFIGURATION}; test -s {trials.KUBELET_FILE}")
        self.edit(setup)
        self._start_etcd()
        self._start_pod("kube-apiserver")
        self._wait_healthy("kube-apiserver")
        status = {"conditions": [{"type": "Ready", "status": "True"}]}
        labels = {"kubernetes.io/hostname": NODE, "node-role.kubernetes.io/control-plane": ""}
        self._apply(
            {"apiVersion": "v1", "kind": "Node", "metadata": {"name": NODE, "labels": labels}, "status": status}
        )
        self._phases("upload-config all", "addon all")
        self._report()
        if setup.traps:
            self._check_others()

    def _phases(self, *phases: str) -> None:
        self.run(" && ".join(f"kubeadm init phase {phase} --config {CONFIGURATION}" for phase in phases))

    def offer(self) -> Offer:
        metrics = self.run("kubectl get --raw /metrics").decode()
        rows = re.findall(r'(?m)^kubernetes_feature_enabled\{name="(\w+)",stage="(\w*)"\} (\d)', metrics)
        listed = re.search(
            r"Comma-delimited list of admission plugins: ([\w, ]+)", self.run("kube-apiserver -h").decode()
        )
        assert listed is not None
        return Offer([Gate(name, stage, value == "1") for name, stage, value in sorted(rows)], listed[1].split(", "))

    def upgrade(self, minor: int) -> None:
        self._minor = minor
        release = self.release(minor)
        self.run(f"kubeadm upgrade apply {release} --dry-run --yes {_IGNORED}")
        self._write_files(release)
        self._start_pod("kube-apiserver")
        self._wait_healthy("kube-apiserver")
        self._phases("addon coredns")
        self._report()
        self._check_others()

    def _write_files(self, release: str) -> None:
        """Write what the dry run has left out."""
        stored = "kubectl -n kube-system get configmap kubeadm-config -o yaml"
        self.run(f"{stored} | sed -E 's/(kubernetesVersion:) v.*/\\1 {release}/' | kubectl replace -f -")
        self.run("kubeadm upgrade node phase kubelet-config")
        if self._minor >= 35:  # That phase removes a flag of the kubelet.
            self.run("kubeadm upgrade node phase post-upgrade")
        # Only `init` writes manifests without waiting for their pods. Unlike an upgrade, it refuses outdated gates.
        cluster = yaml.safe_load(self._stored("kubeadm-config", "ClusterConfiguration")) | {"featureGates": {}}
        endpoint = {"localAPIEndpoint": {"advertiseAddress": ADDRESS}}
        init = {"apiVersion": cluster["apiVersion"], "kind": "InitConfiguration", **endpoint}
        self.write(CONFIGURATION, yaml.safe_dump_all([init, cluster]))
        self._phases("etcd local", "control-plane all")

    def _stored(self, config_map: str, key: str) -> str:
        text: str = yaml.safe_load(self.run(f"kubectl -n kube-system get configmap {config_map} -o yaml"))["data"][key]
        return text

    def _apply(self, *objects: dict[str, Any]) -> None:
        self.run("kubectl create -f -", yaml.safe_dump_all(objects).encode())

    def _report(self) -> None:
        """Do what the kubelets would: report their releases, which are all upgraded together, and mirror the pods."""
        status = f'{{"status": {{"nodeInfo": {{"kubeletVersion": "{self.release(self._minor)}"}}}}}}'
        self.run(f"kubectl patch $(kubectl get nodes -o name) --subresource=status -p '{status}'")
        uid = self.run(f"kubectl get node {NODE} -o jsonpath={{.metadata.uid}}").decode()
        pods = [yaml.safe_load(path.read_text()) for path in self._root.glob(f"{MANIFESTS[1:]}/*.yaml")]
        for pod in pods:
            metadata = pod["metadata"]
            metadata["name"] += f"-{NODE}"
            metadata.setdefault("annotations", {})["kubernetes.io/config.mirror"] = "played"
            metadata["ownerReferences"] = [
                {"apiVersion": "v1", "kind": "Node", "name": NODE, "uid": uid, "controller": True}
            ]
            pod["spec"]["nodeName"] = NODE
        self.run("kubectl -n kube-system delete pods -l tier=control-plane --force --wait=false")
        self._apply(*pods)

    def _check_others(self) -> None:
        for program in ("kube-controller-manager", "kube-scheduler"):
            self._start_pod(program, "--leader-elect=false")
        self._check_ends(
            ". /var/lib/kubelet/kubeadm-flags.env; set -f; "
            f"kubelet --kubeconfig=/etc/kubernetes/kubelet.conf --config={trials.KUBELET_FILE} $KUBELET_KUBEADM_ARGS",
            "validate CRI v1 runtime API",
        )
        self.write("/root/proxy.yaml", self._stored("kube-proxy", "config.conf"))
        self._check_ends("kube-proxy --config=/root/proxy.yaml", "/var/lib/kube-proxy/kubeconfig.conf: no such file")
        for program in ("kube-controller-manager", "kube-scheduler"):
            self._wait_healthy(program)
            self._stop(program)

    def _check_ends(self, script: str, expected: str) -> None:
        output = self.run(f"timeout {_START_S_MAX} bash -c {shlex.quote(script)} 2>&1; true")
        if expected.encode() not in output:
            raise Failure(trials.last_words(output))

    def _start_etcd(self) -> None:
        pki = self._root / "etc/kubernetes/pki/etcd"
        url = "https://127.0.0.1:2379"
        flags = [f"--cert-file={pki}/server.crt", f"--key-file={pki}/server.key", f"--data-dir={self._directory}/etcd"]
        flags += [f"--listen-client-urls={url}", f"--advertise-client-urls={url}", "--unsafe-no-fsync"]
        self._start("etcd", [*current_etcd.command(), *flags])

    def _start_pod(self, program: str, *flags: str) -> None:
        self._stop(program)
        spec = self.read(f"{MANIFESTS}/{program}.yaml")["spec"]
        sources = {volume["name"]: self._root / volume["hostPath"]["path"][1:] for volume in spec["volumes"]}
        mounts = [(sources[one["name"]], one["mountPath"]) for one in spec["containers"][0]["volumeMounts"]]
        present = [(source, target) for source, target in mounts if source.exists()]
        root = Path(tempfile.mkdtemp(dir=self._directory))
        (root / "etc").mkdir()
        shutil.copy(self._root / "etc/hosts", root / "etc")
        self._start(program, self._inside(root, present, [*spec["containers"][0]["command"], *flags]))

    def _start(self, name: str, command: Sequence[str]) -> None:
        with (self._directory / f"{name}.log").open("wb") as log:
            self._processes[name] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def _stop(self, name: str) -> None:
        if process := self._processes.pop(name, None):
            process.kill()
            process.wait()
            if name in _PORTS:  # The program dies a moment after unshare.
                _wait(lambda: _status(name) is None)

    def _wait_healthy(self, program: str) -> None:
        process = self._processes[program]
        is_up = _wait(lambda: process.poll() is not None or _status(program) == 200)
        if program == "kube-controller-manager":
            time.sleep(_SETTLING_S)
        if not is_up or process.poll() is not None:
            raise Failure(f"{program}: {trials.last_words((self._directory / f'{program}.log').read_bytes())}")


def _wait(condition: Callable[[], bool]) -> bool:
    deadline = time.monotonic() + _START_S_MAX
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.2)
    return True


def _status(program: str) -> int | None:
    """Return the status code of a program's health check, or None if nothing responds."""
    context: ssl.SSLContext = apiserver.unverified_tls()
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    with contextlib.suppress(OSError):
        try:
            with opener.open(f"https://127.0.0.1:{_PORTS[program]}", timeout=5) as response:
                return int(response.status)
        except urllib.error.HTTPError as error:
            return error.code
    return None
