"""The Python API as its users meet it: the manual's example, and a process with threads and a running event loop."""

import asyncio
import io
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

import kubette
from harness.checks import log_check
from harness.documents.documentation import blocks
from harness.processes.eventually import eventually
from harness.samples import gadgets

APP = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: nginx}]}
"""
SETTINGS = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}, "data": {"mode": "safe"}}


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="kubette-library-") as directory:
        monkeypatch.setenv("KUBETTE_HOME", directory)
        monkeypatch.setenv("KUBECONFIG", str(tmp_path / "untouched"))
        with log_check.no_faults_in(Path(directory)):
            yield Path(directory)
            left = kubette.Cluster.open_all()
            for cluster in left:
                cluster.destroy()
        assert left == []
        assert not (tmp_path / "untouched").exists()


def test_the_example_of_the_manual_runs_as_a_script(tmp_path: Path) -> None:
    example = next(text for language, text in blocks("docs/python-reference.md") if language == "python")
    (tmp_path / "example.py").write_text(example)
    (tmp_path / "app.yaml").write_text(APP)
    done = subprocess.run([sys.executable, "example.py"], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    assert "web-" in done.stdout


async def test_a_cluster_is_made_in_a_thread_and_used_inside_an_event_loop(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "fork", lambda: pytest.fail("the library has forked a process with threads"))
    handlers = [signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)]
    output = io.StringIO()
    with await asyncio.to_thread(kubette.Cluster.create, kubette.ClusterConfig(workers=0), output=output) as cluster:
        assert "Starting machines: controlplane" in output.getvalue()
        check_commands(cluster.machines["controlplane"])
        cluster.apply(SETTINGS)
        with pytest.raises(kubette.ApiError, match="not found"):
            cluster.get("configmap", "coredns")
        with cluster.watch("configmaps", "coredns") as events:
            assert events.until(bool).namespace == "kube-system"
        check_objects(cluster)
        check_a_kind_that_changes(cluster)
        added = cluster.add_machine()
        assert cluster.get("node", added.name)
        cluster.remove_machine("w1", force=True)
        assert list(cluster.machines) == ["controlplane"]
        cluster.stop()
        with cluster.fork() as copy:
            assert copy.get("configmap", "settings")["data"] == SETTINGS["data"]
        cluster.start(api_port=0, host_ports=[5432])
        assert cluster.config.host_ports == (5432,)
        assert cluster.get("configmap", "settings")["data"] == SETTINGS["data"]
    assert [signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)] == handlers


def test_large_objects_and_kustomizations_are_applied(tmp_path: Path) -> None:
    definition = yaml.safe_load(gadgets.definition("Namespaced", "v1"))
    schema = definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    gadget = {"apiVersion": "example.com/v1", "kind": "Gadget", "metadata": {"name": "one"}}
    sizes = {"kustomization.yaml": 10, "kustomization.yml": 300_000, "Kustomization": 400_000}
    with kubette.Cluster.create(kubette.ClusterConfig(workers=0)) as cluster:
        for name, size in sizes.items():
            schema["description"] = "x" * size
            directory = tmp_path / str(size)
            directory.mkdir()
            (directory / "all.yaml").write_text(yaml.safe_dump_all([definition, gadget]))
            (directory / name).write_text(f"{{resources: [all.yaml], nameSuffix: -of-{size}}}")
            cluster.apply(directory, {**SETTINGS, "data": {name: "x" * size}})
            (version,) = cluster.get("crd", "gadgets.example.com")["spec"]["versions"]
            assert len(version["schema"]["openAPIV3Schema"]["description"]) == size
            assert cluster.exists("gadget", f"one-of-{size}")
            assert list(cluster.get("configmap", "settings")["data"]) == [name]


def check_objects(cluster: kubette.Cluster) -> None:
    held = {**SETTINGS, "metadata": {"name": "held", "labels": {"a": "b"}, "finalizers": ["example.com/hold"]}}
    cluster.apply(held)
    assert cluster.list("cm", selector="a=b") == [cluster.wait("cm", "held")]
    assert cluster.list("deploy") == []
    assert cluster.list("deploy", namespace="")[0]["kind"] == "Deployment"
    assert cluster.wait("node", "controlplane", "Ready")["kind"] == "Node"
    with pytest.raises(kubette.WaitTimeoutError, match='condition "PIDPressure"'):
        cluster.wait("node", "controlplane", "PIDPressure", timeout=0)
    with pytest.raises(kubette.WaitTimeoutError, match=r"KeyError\('status'\).*safe"):
        cluster.wait("cm", "held", lambda one: one["status"], timeout=0)
    for mistake in (["cm", ""], ["cm", None], [None, "held"], ["cm", "held", ""]):
        with pytest.raises(kubette.ClusterError, match="expected"):
            cluster.delete(*mistake)
    cluster.delete("cm", "held")
    assert cluster.exists("cm", "held")
    with pytest.raises(TimeoutError, match=r"to be deleted.*example.com/hold"):
        cluster.wait("cm", "held", deleted=True, timeout=0.1)
    with cluster.spawn("kubectl", "patch", "cm", "held", "--type=merge", '--patch={"metadata":{"finalizers":null}}'):
        cluster.wait("cm", "held", deleted=True)
    assert not cluster.exists("cm", "held")
    cluster.delete("cm", "held", missing_ok=True)
    with pytest.raises(kubette.ApiError, match="not found"):
        cluster.delete("cm", "held")


def check_a_kind_that_changes(cluster: kubette.Cluster) -> None:
    for scope, version in (("Namespaced", "v1"), ("Cluster", "v2")):
        cluster.apply(gadgets.definition(scope, version))
        assert cluster.list("gadgets") == []
        cluster.delete("crd", "gadgets.example.com")
        cluster.wait("crd", "gadgets.example.com", deleted=True)


def check_commands(machine: kubette.Machine) -> None:
    done = machine.run("cat; hostname >&2; exit 3", stdin="given", check=False)
    assert (done.returncode, done.stdout, done.stderr) == (3, "given", "controlplane\n")
    with pytest.raises(kubette.ProgramError, match="on controlplane: exit code 127"):
        machine.run("absent", "--flag")
    with pytest.raises(kubette.ProgramTimeoutError):
        machine.run("trap '' TERM HUP; sleep 600", timeout=0.2)
    with pytest.raises(kubette.ClusterError, match="etcd would lose its quorum"):
        machine.pause()
    machine.pause(force=True)
    assert machine.state == "paused"
    machine.resume()
    assert "kubelet" in machine.logs("kubelet")


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_a_caller_that_is_interrupted_during_create_leaves_nothing(home: Path, number: signal.Signals) -> None:
    script = "import sys, kubette; kubette.Cluster.create(workers=0, output=sys.stdout)"
    # Machines do not get PYTHONPATH, so with it the worker has to execute itself again in a Python of the cluster's
    # own.
    env = {**os.environ, "PYTHONPATH": str(Path(kubette.__file__).parents[1])}
    with subprocess.Popen([sys.executable, "-c", script], stdout=subprocess.PIPE, text=True, env=env) as caller:
        assert any("✓ Starting machines" in line for line in caller.stdout)
        assert list(home.glob("tmp-*/python/bin/python"))
        caller.send_signal(number)
    eventually(lambda: list(home.glob("tmp-*")), lambda left: not left)
