"""`kubette temporary`, and every other way to start a cluster at the same instant as another."""

import json
import os
import signal
import socket
import subprocess
import tempfile
import urllib.parse
from pathlib import Path

import pytest

from harness.checks import host_leftovers, log_check
from harness.clusters.cluster import KUBETTE, UP_TIMEOUT_S
from harness.processes import escaping
from harness.processes.eventually import eventually
from harness.session import isolation

USERS_KUBECONFIG = "apiVersion: v1\nkind: Config\ncurrent-context: production\n"


@pytest.fixture(scope="module")
def home():
    with tempfile.TemporaryDirectory(prefix="kubette-temporary-") as directory:
        yield Path(directory, "home")


@pytest.fixture
def environment(home, tmp_path):
    (tmp_path / "kubeconfig").write_text(USERS_KUBECONFIG)
    path = f"{Path(KUBETTE).parent}:{os.environ['PATH']}"
    with log_check.no_faults_in(home):
        yield {**os.environ, "KUBETTE_HOME": str(home), "KUBECONFIG": str(tmp_path / "kubeconfig"), "PATH": path}


def start(environment, *command):
    return subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def finish(process, code=0):
    output, errors = process.communicate(timeout=2 * UP_TIMEOUT_S)
    assert process.returncode == code, errors
    return output


def test_commands_side_by_side_each_get_a_cluster_that_ends_with_them(environment, home):
    script = "kubectl create configmap mine >&2 && kubette status -o json; (setsid sleep 1000 &); exit 7"
    both = [start(environment, "kubette", "temporary", "--", "sh", "-c", script) for _ in range(2)]
    first, second = (json.loads(finish(process, code=7)) for process in both)
    assert first["name"] != second["name"]
    assert first["apiPort"] != second["apiPort"]
    assert Path(environment["KUBECONFIG"]).read_text() == USERS_KUBECONFIG
    eventually(lambda: host_leftovers.of(home), lambda left: left == [])


@pytest.mark.parametrize(
    ("settings", "code"),
    [
        ({"KUBETTE_OFFLINE": "false"}, 1),
        pytest.param({"KUBETTE_OFFLINE": "true"}, 0, marks=pytest.mark.long),
        pytest.param({"KUBETTE_OFFLINE": "true", "KUBETTE_FAIL_ON_CAVEATS": "true"}, 1, marks=pytest.mark.long),
    ],
)
def test_a_stand_in_fails_a_command_unless_it_was_asked_for(environment, settings, code):
    script = (
        "kubectl wait --for=create serviceaccount/default && kubectl run job --image=busybox --restart=Never -- true "
        "&& kubectl wait --for=jsonpath={.status.phase}=Succeeded pod/job"
    )
    with isolation.sealed():
        process = start(environment | settings, "kubette", "temporary", "--", "sh", "-c", script)
        errors = process.communicate(timeout=2 * UP_TIMEOUT_S)[1]
    assert "This may fail in production: StandInImage: pod default/job" in errors
    assert errors.endswith("KUBETTE_FAIL_ON_CAVEATS chooses the caveats that fail a test.\n") == bool(code)
    assert process.returncode == code


@pytest.mark.parametrize("victim", ["its caller", "itself"])
def test_nothing_is_left_after_a_sigkill(environment, home, victim, tmp_path):
    with start(environment, "sh", "-c", "kubette temporary -o json & echo $! >&2; exec sleep 1000") as caller:
        try:
            holder = int(caller.stderr.readline())
            cluster = json.loads(caller.stdout.readline())
            program = escaping.command(tmp_path / "pids")
            finish(start({**environment, **cluster["env"]}, "kubette", "spawn", "--", *program))
            descendants = escaping.descendants(tmp_path / "pids")
            assert any("sleep" in each for each in host_leftovers.of(home))
            if victim == "itself":
                os.kill(holder, signal.SIGKILL)
                eventually(lambda: not Path(cluster["kubeconfig"]).exists())
        finally:
            caller.kill()
    eventually(lambda: host_leftovers.of(home), lambda left: left == [])
    eventually(lambda: not escaping.living(descendants))
    socket.create_server(("127.0.0.1", urllib.parse.urlsplit(cluster["server"]).port)).close()


def test_a_mistake_is_told_before_anything_boots(environment, home):
    for words, message in (
        (["--", "no-such-program"], "cannot run no-such-program"),
        (["--workers=-1"], "workers"),
        (["--name=mine"], "unknown flag: --name"),
    ):
        process = start(environment, "kubette", "temporary", *words)
        assert message in process.communicate()[1]
        assert process.returncode == 1
    assert host_leftovers.of(home) == []


@pytest.mark.batch
def test_clusters_that_start_at_the_same_instant_get_ports_and_contexts_of_their_own(environment):
    Path(environment["KUBECONFIG"]).unlink()
    kinds = [start(environment, "kubette", "shim", "kind") for _ in range(2)]
    assets = [start(environment, "kubette", "envtest") for _ in range(2)]
    (kind,) = {finish(process).strip() for process in kinds}
    assert len({finish(process) for process in assets}) == 1
    commands = {
        "first": ["kubette", "up", "--workers=0"],
        "second": ["kubette", "up", "--workers=0"],
        "any": ["kubette", "up", "--workers=0", "--api-port=0"],
        "shim": [kind, "create", "cluster"],
    }
    starting = [start(environment, *command, f"--name={name}") for name, command in commands.items()]
    try:
        for process in starting:
            finish(process)
        clusters = json.loads(finish(start(environment, "kubette", "list", "-o", "json")))
        assert len({cluster["server"] for cluster in clusters}) == len(commands)
        for context in ("kubette-first", "kubette-second", "kubette-any", "kind-shim"):
            assert "Ready" in finish(start(environment, "kubectl", f"--context={context}", "get", "nodes"))
    finally:
        for process in [start(environment, "kubette", "down", "--purge", f"--name={name}") for name in commands]:
            process.communicate()
    assert finish(start(environment, "kubectl", "config", "get-contexts", "-o", "name")) == ""
