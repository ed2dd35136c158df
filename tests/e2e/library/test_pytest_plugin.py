"""The plugin as its users meet it: pytest is run on projects of theirs, the example and the manual's among them.

All share one home, and so the prepared states.
"""

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from harness.checks import log_check
from harness.documents.documentation import ROOT, blocks
from harness.images import oci_images
from harness.processes.eventually import eventually
from harness.samples import gadgets
from harness.samples.originals import Original
from harness.session import isolation, judges

EXAMPLE = ROOT / "manifests/examples/widget-operator"
WAITS = """
import pathlib, signal

def test_it(kubette_cluster, chaos):
    cluster = kubette_cluster()
    cluster.spawn("sleep", "600")
    chaos.pause("kube-scheduler")
    pathlib.Path("ready").write_text(cluster.name)
    signal.pause()
"""
OPERATOR = """
import os, ssl, urllib.request

if "KUBECONFIG" in os.environ:
    import kubernetes
    api = kubernetes.client.CustomObjectsApi(kubernetes.config.new_client_from_config())
    api.patch_namespaced_custom_object("example.com", "v1", "default", "gadgets", "one", {"status": {"phase": "Stuck"}})
else:
    account = "/var/run/secrets/kubernetes.io/serviceaccount/"
    url = f"https://{os.environ['KUBERNETES_SERVICE_HOST']}/apis/example.com/v1/namespaces/default/gadgets/one"
    request = urllib.request.Request(url, headers={"Authorization": "Bearer " + open(account + "token").read()})
    urllib.request.urlopen(request, context=ssl.create_default_context(cafile=account + "ca.crt"))
"""
FAILS = """
import pathlib, sys

def test_fails(kubette_cluster, kubectl, chaos):
    cluster = kubette_cluster(scope="session")
    cluster.spawn("sh", "-c", "echo on the $0; exit 3", "host").process.wait()
    gadget = {"apiVersion": "example.com/v1", "kind": "Gadget", "metadata": {"name": "one"}, "spec": {"size": 3}}
    cluster.apply("gadgets.yaml", gadget)
    cluster.spawn(sys.executable, "gadget_operator.py").process.wait()
    code = pathlib.Path("gadget_operator.py").read_text()
    command = ["sh", "-c", 'kubette-python -c "$1"; echo last $0', "words", code]
    with cluster.watch("pods", "talker") as events:
        kubectl("run", "talker", "--image=busybox", "--restart=Never", "--", *command)
        events.until(lambda event: event.status.get("phase") == "Succeeded")
    with cluster.watch("events", namespace="default") as events:  # after a boot they may wait ten seconds behind one \
that found no server
        events.until(lambda event: event.object["reason"] == "Started" and event.name.startswith("talker"))
    with cluster.cluster_dir.gateway_log.open("a") as log:
        print("Task exception was never retrieved (planted)", file=log)
    chaos.pause("kube-scheduler")
    kubectl("get", "nonsense")


def test_the_next_finds_it_healed(kubette_cluster, chaos):
    assert kubette_cluster(scope="session").get("pod", "talker")
    assert chaos.in_force() == []
"""
TOOLS = """
import pathlib, subprocess

def test_tools(kubette_cluster, helm):
    cluster = kubette_cluster()
    subprocess.run(["kubectl", "get", "nodes"], env=cluster.env, check=True)
    helm("install", "web", "chart")
    assert cluster.get("configmap", "web")
    assert cluster.load("image", tag="app:1") == ["docker.io/library/app:1"]
    cluster.kubette("load", "image", "--tag=app:2")
    assert "app:2" in cluster.machines["controlplane"].run("crictl images --output=json").stdout
"""
CAVEATS = """
import pytest

def run(kubectl, image, command="true", *flags):
    kubectl("create", "namespace", "brief")
    kubectl("-n", "brief", "wait", "--for=create", "serviceaccount/default")
    kubectl("-n", "brief", "run", "job", f"--image={image}", "--restart=Never", *flags, "--command", "--", command)
    kubectl("-n", "brief", "wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/job")

def test_deleted(kubectl):
    run(kubectl, "busybox")
    kubectl("delete", "namespace", "brief")

def test_rolled_back(kubette_cluster, kubectl):
    cluster = kubette_cluster()
    clean = cluster.checkpoint()
    labelled = '{"spec": {"securityContext": {"seLinuxOptions": {"level": "s0"}}}}'
    run(kubectl, "registry.k8s.io/etcd:3.6.5-0", "etcdutl", f"--overrides={labelled}")
    cluster.rollback(clean, reboot=True)

def test_innocent(kubectl):
    kubectl("get", "nodes")

@pytest.fixture
def untidy(kubectl):
    yield
    run(kubectl, "alpine")

def test_last(untidy):
    pass
"""
REUSED = """
import pytest

names = []

@pytest.mark.parametrize("number", range(3))
def test_it(kubette_cluster, kubectl, number):
    cluster = kubette_cluster()
    names.append(cluster.name)
    kubectl("create", "configmap", "mine")
    program = cluster.spawn("echo", number)
    program.process.wait()
    assert program.log.read_text() == f"{number}\\n"
    assert cluster.machines["controlplane"].run("test -e /root/mine", check=False).returncode == 1
    if number == 1:
        cluster.machines["controlplane"].run("touch /root/mine")

def test_only_the_file_cost_a_boot():
    assert names[0] == names[1] != names[2]
"""
COPIES = """
import pathlib, kubette, pytest

@pytest.mark.parametrize("node", ["a1", "a2"])
def test_each_test_gets_the_whole_copy(kubette_cluster, kubectl, node):
    kubette_cluster(from_="dump.json", accept_incomplete=True)
    assert kubectl("get", "pods", "-o", "jsonpath={.items[*].spec.nodeName}").split() == ["a1", "a2"]
    kubectl("drain", node, "--timeout=50s")

def test_a_changed_input_is_read_again(kubette_cluster, kubectl):
    dump = pathlib.Path("dump.json")
    dump.write_text(dump.read_text().replace('"a2"', '"b22"'))
    assert kubette_cluster(from_="dump.json", accept_incomplete=True).get("node", "b22")

def test_the_library():
    with kubette.Cluster.create(from_=[pathlib.Path("dump.json")], accept_incomplete=True) as cluster:
        assert cluster.get("node", "a1")

def test_an_incomplete_copy_must_be_accepted(kubette_cluster):
    with pytest.raises(kubette.ClusterError, match="The input has no Secrets"):
        kubette.Cluster.create(from_="dump.json")
    with pytest.raises(pytest.fail.Exception, match="The input has no Secrets"):
        kubette_cluster(from_="dump.json")
"""


@pytest.fixture(scope="module")
def home() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="kubette-plugin-") as folder:
        yield Path(folder)


@pytest.fixture(autouse=True)
def no_faults(home: Path) -> Iterator[None]:
    with log_check.no_faults_in(home, expected=["logged a warning of Python: .*planted"]):
        yield


def start_pytest(project: Path, home: Path, *args: str) -> subprocess.Popen[str]:
    (project / "pytest.ini").touch()
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    environment |= {"KUBETTE_HOME": str(home), "KUBECONFIG": str(project / "untouched")}
    command = [sys.executable, "-m", "pytest", "-q", *args]
    return subprocess.Popen(
        command,
        cwd=project,
        env=environment,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        process_group=0,
    )


def run_pytest(project: Path, home: Path, *args: str) -> str:
    printed = start_pytest(project, home, *args).communicate()[0]
    assert left_in(home) == [], printed
    assert not (project / "untouched").exists()
    return printed


def left_in(home: Path) -> list[Path]:
    return [*home.glob("pytest-*"), *home.glob(".pytest/runs/*")]


def is_alive(process: psutil.Process) -> bool:
    try:
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


def start_waiting(project: Path, home: Path) -> tuple[subprocess.Popen[str], list[psutil.Process]]:
    """A pytest in the middle of a test, and all that it has started."""
    (project / "test_waits.py").write_text(WAITS)
    running = start_pytest(project, home, "test_waits.py")
    eventually(lambda: (project / "ready").exists() or running.poll() is not None, timeout_s=400)
    assert running.poll() is None, running.communicate()[0]
    started = psutil.Process(running.pid).children(recursive=True)
    assert {"sleep", "etcd"} <= {process.name() for process in filter(is_alive, started)}
    return running, started


def test_the_operator_of_the_example_survives_a_new_leader(tmp_path: Path, home: Path) -> None:
    shutil.copytree(EXAMPLE, tmp_path, dirs_exist_ok=True)
    printed = run_pytest(tmp_path, home, "tests/test_failover.py")
    assert "1 passed" in printed, printed


def test_caveats_are_listed_after_their_events_are_gone_and_fail_a_test_on_request(
    tmp_path: Path, home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "test_it.py").write_text(CAVEATS)
    monkeypatch.setenv("KUBETTE_FAIL_ON_CAVEATS", "true,-StandInImage")
    printed = run_pytest(tmp_path, home, "--numprocesses=1")
    assert "FAILED test_it.py::test_rolled_back" in printed, printed
    assert "1 failed, 3 passed" in printed, printed
    assert sorted(re.findall(r"(\w+): pod brief/job: .*\n    in test_it.py::(.*)", printed)) == [
        ("SELinuxNotEnforced", "test_rolled_back"),
        ("StandInImage", "test_deleted"),
        ("StandInImage", "test_last"),
    ], printed


@pytest.mark.long
def test_a_stand_in_fails_a_test_that_is_not_offline(
    tmp_path: Path, home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "test_it.py").write_text(CAVEATS)
    monkeypatch.setenv("KUBETTE_OFFLINE", "false")
    with isolation.sealed():
        printed = run_pytest(tmp_path, home, "-k", "deleted or innocent")
    assert "FAILED test_it.py::test_deleted" in printed, printed
    assert "1 failed, 1 passed" in printed, printed


def test_the_manuals_tests_pass_and_one_that_fails_tells_of_its_cluster(tmp_path: Path, home: Path) -> None:
    for number, text in enumerate(text for language, text in blocks("docs/operators.md") if language == "python"):
        (tmp_path / f"test_manual_{number}.py").write_text(text)
    (tmp_path / "test_report.py").write_text(FAILS)
    (tmp_path / "gadgets.yaml").write_text(gadgets.definition())
    (tmp_path / "gadget_operator.py").write_text(OPERATOR)
    printed = run_pytest(tmp_path, home, "--numprocesses=2", "--dist=loadfile")
    assert "1 failed, 4 passed" in printed, printed
    for told in (
        "kubectl get nonsense: exit code 1",
        "pod/talker",  # among the events
        "hit: kubette chaos pause kube-scheduler",
        "last words",
        "spec:\n  size: 3",
        "status:\n  phase: Stuck",
        "200 patch gadgets default/one",
        "as system:serviceaccount:default:default",
        "403 get gadgets default/one",
        "on the host\n(exit code 3)",
        "kube-apiserver: ",
        "a fault in kubette, and not in your test",
        "gateway on the host logged a warning of Python: Task exception was never retrieved",
    ):
        assert told in printed, printed
    assert printed.count("last requests of") == 2, printed
    assert "managedFields" not in printed


@pytest.mark.needs("helm")
def test_helm_and_subprocesses_reach_the_cluster_and_loaded_images_are_removed(
    tmp_path: Path, home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", f"{Path(judges.find('helm')).parent}:{os.environ['PATH']}")
    (tmp_path / "chart/templates").mkdir(parents=True)
    (tmp_path / "chart/Chart.yaml").write_text("{apiVersion: v2, name: web, version: 1.0.0}")
    (tmp_path / "chart/templates/web.yaml").write_text("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: web}")
    oci_images.Layout(tmp_path / "image").add("a", [oci_images.layer(oci_images.file("version", "1"))])
    (tmp_path / "test_tools.py").write_text(TOOLS)
    printed = run_pytest(tmp_path, home, "test_tools.py")
    assert "1 passed" in printed, printed
    assert list(home.glob(".images/layers/*")) == []


def test_the_next_test_gets_the_same_cluster_unless_a_machine_was_changed(tmp_path: Path, home: Path) -> None:
    (tmp_path / "test_reused.py").write_text(REUSED)
    printed = run_pytest(tmp_path, home, "-rP")
    assert "4 passed" in printed, printed
    assert "because file /root/mine is new on controlplane" in printed


def test_nothing_is_left_of_a_pytest_that_is_killed(tmp_path: Path, home: Path) -> None:
    running, started = start_waiting(tmp_path, home)
    os.killpg(running.pid, signal.SIGKILL)
    running.communicate()
    eventually(lambda: [*left_in(home), *filter(is_alive, started)], lambda left: not left)


@pytest.mark.long
def test_the_next_run_removes_what_a_killed_daemon_left_and_replaces_a_damaged_state(
    tmp_path: Path, home: Path
) -> None:
    running, started = start_waiting(tmp_path, home)
    next(process for process in started if "kubette: keeper" in " ".join(process.cmdline())).kill()
    running.kill()
    running.communicate()
    assert left_in(home)
    for damaged in home.glob(".pytest/prepared/*/*/cluster.json"):
        damaged.write_text("{")
    (tmp_path / "test_next.py").write_text("def test_it(kubectl): assert 'Ready' in kubectl('get', 'nodes')")
    printed = run_pytest(tmp_path, home, "test_next.py")
    assert "1 passed" in printed, printed
    eventually(lambda: list(filter(is_alive, started)), lambda left: not left)


@pytest.mark.long
def test_the_other_tests_of_the_example_pass(tmp_path: Path, home: Path) -> None:
    shutil.copytree(EXAMPLE, tmp_path, dirs_exist_ok=True)
    printed = run_pytest(tmp_path, home, "tests/test_widgets.py")
    assert "2 passed" in printed, printed


def test_the_fixtures_and_the_library_make_copies(tmp_path: Path, home: Path) -> None:
    original = Original()
    original.node("a1")
    original.node("a2")
    original.deployment("web", ["a1", "a2"])
    original.budget("web", maxUnavailable=2)
    original.write(tmp_path / "dump.json")
    (tmp_path / "test_copies.py").write_text(COPIES)
    printed = run_pytest(tmp_path, home)
    assert "5 passed" in printed, printed
