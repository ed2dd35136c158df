"""Cuts an operation short, types what a user would type next, and judges what comes of it.

Nothing here knows what an operation does. The states before and after an undisturbed run are the only right outcomes.
"""

import dataclasses
import json
import os
import shutil
import subprocess
from pathlib import Path

import psutil
import yaml

from harness.checks import log_check
from harness.clusters import upstream
from harness.clusters.cluster import CONTROL_PLANE, Cluster
from harness.faults import cut_short
from harness.faults.cut_short import Cut
from harness.images import addon_images
from harness.images.oci_images import Layout, file, layer
from harness.processes import warm_programs
from harness.processes.eventually import eventually
from harness.processes.ports import free_port
from harness.samples.originals import Original
from kubette.cluster import status
from kubette.cluster.errors import ClusterError
from kubette.cluster.operations import journal
from kubette.library.api import Api
from kubette.machines import layout
from kubette.oci import index
from kubette.tools.addons import registry

FAULTS = ("SIGKILL", "SIGINT", "full-disk")
FOLLOW_UPS = ("up", "down", "same", "purge")
TIMEOUT_S = 240
USERS_CONTEXT = {"contexts": [{"name": "production", "context": {"cluster": "production", "user": "me"}}]}
# A script in the place of a component may start our program in the end.
OWN_PROGRAM = '[ "$1" = --version ] || exec kube-scheduler "$@"'
LEFTOVERS = ("var/lib/kubette-snapshots/*", "var/lib/etcd*-new-*", "etc/kubernetes/kubette-restore/*")


@dataclasses.dataclass(frozen=True)
class Example:
    """A command that runs an operation on the cluster `subject`. The `set_up` commands come once before it."""

    command: str
    set_up: tuple[str, ...] = ()
    subject: str = "kubette"
    is_stopped: bool = False


_UP = "up --workers=0 --api-port={port}"
_REGISTRY = (f"load --tag={registry.ADDON.image} {{registry}}", "addon enable registry --port={other_port}")
EXAMPLES = {
    "create": Example(_UP, ("down --purge",)),
    "import": Example("up --from={dump} --accept-incomplete --api-port={port}", ("down --purge",)),
    "start": Example("up", is_stopped=True),
    "fork": Example("fork copy", subject="copy", is_stopped=True),
    "copy": Example("fork copy"),
    "stop": Example("down"),
    "purge": Example("down --purge", is_stopped=True),
    "machine-add": Example("machine add"),
    "machine-remove": Example("machine remove node01", ("machine add",)),
    "load": Example("load --tag=app:1 {image}"),
    "backup": Example("backup files/snapshot.db"),
    "restore": Example("restore --yes", ("backup", "kubectl create configmap later")),
    "checkpoint": Example("checkpoint"),
    "rollback": Example("rollback --reboot", ("checkpoint", "kubectl create configmap later")),
    "export": Example("export files/export"),
    "swap": Example("swap kube-scheduler {program}"),
    "addon-enable": Example(_REGISTRY[1], _REGISTRY[:1]),
    "addon-disable": Example("addon disable registry", _REGISTRY),
}


def _write_dump(path):
    original = Original()
    original.node("server1")
    original.add("v1", "ConfigMap", "keepsake")
    original.write(path)


class Desk:
    """A user's directory, with the clusters, the kubeconfig and other files. For root it is a small file system."""

    def __init__(self, directory: Path, user: str = ""):
        self.directory = directory
        self.disk = directory / "disk"
        self.user = user
        self.cluster = Cluster("kubette", self.disk)
        self.other_port = free_port()
        self._logs = log_check.Logs()
        self.disk.mkdir()
        directory.chmod(0o755)
        self._mount()
        (self.disk / "files").mkdir()
        self.cluster.kubeconfig.write_text(json.dumps(USERS_CONTEXT))
        if user:
            subprocess.run(["chown", "-R", f"{user}:", self.disk], check=True)

    def _mount(self):
        if os.geteuid() == 0:
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=800m,mode=755", "desk", self.disk], check=True)

    def _unmount(self):
        subprocess.run(["umount", "--lazy", self.disk], check=True)

    def close(self):
        self.clear()
        if self.disk.is_mount():
            self._unmount()
        self._logs.check()

    def __getitem__(self, name):
        """Return the value of a placeholder in a command, and make the file that it names."""
        if name.endswith("port"):
            return self.cluster.api_port if name == "port" else self.other_port
        makers = {
            "registry": addon_images.registry,
            "image": lambda path: Layout(path).add("app", [layer(file("data", "x" * 100_000))]),
            "program": lambda path: upstream.script(path, OWN_PROGRAM),
            "dump": _write_dump,
        }
        path = self.directory / name
        if not path.exists():
            makers[name](path)
        return path

    def run(self, line, cut=None, stdin=""):
        """Return the exit code and the output of a kubette command."""
        environment = self.cluster.environment | {"CUT_SHORT_USER": self.user} | (cut.environment() if cut else {})
        words = line.format_map(self).split()
        self._logs.collect(self.cluster.home, faults_only=True)  # The command may delete the logs.
        code, out, err = warm_programs.run(
            cut_short.__name__,
            words,
            stdin=stdin.encode(),
            environment=environment,
            cwd=self.disk,
            timeout_s=TIMEOUT_S,
            boots=True,
        )
        output = (err + out).decode()
        print(f"$ kubette {line}  # exit code {code} {cut or ''}\n{output.partition('Try next')[0]}", end="")
        assert "Traceback" not in output
        return code, output

    def __call__(self, line):
        if line.startswith("kubectl "):
            return self.cluster.kubectl(*line.split()[1:])
        code, output = self.run(line)
        assert code == 0, output
        return output

    def cluster_dir(self, name="kubette"):
        return layout.Layout(self.cluster.home / name)

    def furnish(self, *flags):
        """Make a cluster that has data in etcd and on its disk."""
        self(" ".join([_UP, *flags]))
        self("kubectl create configmap keepsake")
        self("kubectl delete deployment coredns --namespace=kube-system")  # It would only slow every boot.
        self("ssh controlplane -- touch /root/keepsake")

    def free_space(self):
        (self.disk / cut_short.FILLER).unlink(missing_ok=True)

    def clear(self):
        self.free_space()
        for root in self.cluster.home.glob("[!.]*"):
            self(f"down --purge --name={root.name}")

    def save(self):
        """Stop the cluster, and keep a copy of everything."""
        self.run("down")
        subprocess.run(["cp", "-a", self.disk, self.directory / "saved"], check=True)

    def reset(self):
        self.clear()
        for entry in self.disk.iterdir():
            (shutil.rmtree if entry.is_dir() else os.unlink)(entry)
        # etcd has reserved the space for its log, and the copy must have it too.
        subprocess.run(["cp", "-a", "--sparse=never", f"{self.directory}/saved/.", self.disk], check=True)

    def state(self, name):
        """Return what the user has: files, images, and the content of one cluster, which is started for that."""
        cluster_dir = self.cluster_dir(name)
        if cluster_dir.exists() and not cluster_dir.is_running():
            self(f"up --name={name}")
        contexts = {entry["name"] for entry in yaml.safe_load(self.cluster.kubeconfig.read_text())["contexts"]}
        assert "production" in contexts
        has_context = not contexts.isdisjoint({name.replace("copy", "kubette-copy"), f"kubette-copy-{name}"})
        assert has_context == cluster_dir.exists() == cluster_dir.root.exists()
        assert journal.read(cluster_dir) == []
        return {
            "scratch": (cluster_dir.checkpoints / ".scratch").exists(),
            "files": sorted(str(path.relative_to(self.disk)) for path in self.disk.glob("files/**/*")),
            "images": sorted(index.read(cluster_dir.image_store).names),
            "cluster": _content(cluster_dir) if cluster_dir.exists() else None,
        }


def _content(cluster_dir):
    api = Api(cluster_dir.kubeconfig)
    shown = status.read(cluster_dir)
    of_node = ("hollow-nodes",) if cluster_dir.load().is_copy else ("kubelet", "containerd")

    def items(path):
        return {item["metadata"]["name"]: item for item in api.get(f"/api/v1/{path}", timeout_s=TIMEOUT_S)["items"]}

    def on_disks(pattern):
        return sorted(str(path.relative_to(cluster_dir.root)) for path in cluster_dir.root.glob(f"machines/{pattern}"))

    def stopped():
        pids = {process.pid for process in psutil.Process(shown["pid"]).children(recursive=True)}
        running = {Path(f"/proc/{pid}/comm").read_text().strip() for pid in pids}
        return [name for name in (*CONTROL_PLANE, *of_node) if name[:15] not in running]

    eventually(stopped, lambda names: not names, TIMEOUT_S)
    leftovers = [path for pattern in LEFTOVERS for path in on_disks(f"*/{pattern}")]
    assert not leftovers, f"the operation has left {leftovers}"
    return {
        "machines": {machine["name"]: machine["state"] for machine in shown["machines"]},
        "disks": on_disks("*") + on_disks("*/root/keepsake"),
        "programs": {program["component"]: program["owner"] for program in shown["programs"]},
        "nodes": {name: bool(node["spec"].get("unschedulable")) for name, node in items("nodes").items()},
        "namespaces": sorted(items("namespaces")),
        "configmaps": sorted(items("namespaces/default/configmaps").keys() - {"kube-root-ca.crt"}),
    }


class Trial:
    """The interruptions of one operation, on a furnished desk."""

    def __init__(self, desk: Desk, example: Example):
        self._desk = desk
        self._example = example
        self._subject = desk.cluster_dir(example.subject)
        for line in example.set_up:
            desk(line)
        self._before = self._state()
        desk.save()
        self._last = self._before
        self._arrange()
        desk(example.command)
        self._after = self._last = self._state()

    def run(self, cut: Cut, follow_up: str) -> list[str]:
        """Try one case. Return the names of the operation's steps."""
        print(f"\n===== {cut}, then {follow_up}")
        self._arrange()
        code, output = self._desk.run(self._example.command, cut)
        (steps,) = (line.partition(cut_short.STRUCK)[2] for line in output.splitlines() if cut_short.STRUCK in line)
        self._check_report(cut, code, output)
        processes = self._processes()
        if follow_up in ("down", "purge"):  # These have to work while the disk is still full.
            self._down("--purge" if follow_up == "purge" else "")
            eventually(lambda: [process for process in processes if _is_alive(process)], lambda left: not left)
        self._desk.free_space()
        allowed = [self._after] if code == 0 or follow_up == "same" else [self._before, self._after]
        if follow_up == "same":
            self._repeat(has_succeeded=code == 0)
        elif follow_up == "up":
            self._up()
        elif follow_up == "purge":
            allowed = [state | {"cluster": None} for state in allowed]
        self._last = self._state()
        assert self._last in allowed, f"{self._last} is none of {allowed}"
        return steps.split()

    def _state(self):
        return self._desk.state(self._example.subject)

    def _arrange(self):
        """Bring about the state before the operation. A cluster that a rollback has left in it is used again."""
        if self._last != self._before:
            self._desk.reset()
        if self._desk.cluster_dir("copy").root.exists():
            self._desk("down --purge --name=copy")
        original = self._desk.cluster_dir()
        if original.exists() and original.is_running() == self._example.is_stopped:
            self._desk("down" if self._example.is_stopped else "up")

    def _check_report(self, cut, code, output):
        if cut.fault == "full-disk":  # A step may need no space.
            assert code == 0 or (code == 1 and "no space" in output.rpartition("error: ")[2].lower())
        else:
            assert code == {"SIGKILL": -9, "SIGINT": 130}[cut.fault]
        if cut.fault == "SIGKILL" and self._subject.root.exists():
            eventually(lambda: self._typed("status")[1], lambda said: "was interrupted" in said)

    def _typed(self, line):
        return self._desk.run(f"{line} --name={self._example.subject}")

    def _down(self, flags):
        exists = self._subject.root.exists()
        code, output = self._typed(f"down {flags}")
        if exists:
            assert code == 0
        else:  # A full disk may have kept an earlier purge from removing the context.
            assert "no cluster" in output or (code == 0 and "was already removed" in output)
        assert not self._subject.is_running()

    def _up(self):
        is_settled = self._subject.is_running() and not journal.read(self._subject)
        is_new = not self._subject.exists() or self._before["cluster"] is None
        flags = "--workers=0" if self._subject.exists() else f"--workers=0 --api-port={free_port()}"
        code, output = self._typed(f"up {flags if is_new else ''}")
        assert "is already running" in output if is_settled else code == 0
        if "Creating cluster" in output:  # The subject was gone, and this new cluster has only its name.
            assert self._state()["cluster"]["configmaps"] == []
            self._down("--purge")

    def _repeat(self, has_succeeded):
        if has_succeeded:  # Nobody repeats that, and some commands would do their work a second time.
            return
        code, output = self._desk.run(self._example.command)
        assert code == 0 or (self._after["cluster"] is None and "no cluster" in output)

    def _processes(self):
        try:
            pid = status.read(self._subject)["pid"] if self._subject.is_running() else 0
            return [psutil.Process(pid), *psutil.Process(pid).children(recursive=True)] if pid else []
        except (psutil.NoSuchProcess, ClusterError):  # It is shutting down.
            return []


def _is_alive(process):
    try:
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False
