"""The explorer takes the tests that people have: with kind, with envtest and with kopf's runner."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from harness.checks import log_check
from harness.clusters.cluster import KUBETTE
from harness.images import oci_images
from harness.processes.eventually import eventually

pytestmark = pytest.mark.timeout(1200)

HERE = Path(__file__).parent
QUICK = ["--runs=2", "--settle=2s", "--patience=5s", "--jobs=1"]


@pytest.fixture(scope="module")
def home():
    with tempfile.TemporaryDirectory(prefix="kubette-suites-") as folder, log_check.no_faults_in(Path(folder)):
        yield Path(folder)


@pytest.fixture
def start(tmp_path, home):
    """Return a function that starts a command in a project, as a user who has a real kind."""
    for directory in ("planted_operators", "existing_suites"):
        shutil.copytree(HERE / directory, tmp_path, dirs_exist_ok=True)
    (tmp_path / "pytest.ini").touch()
    for name, script in {"kind": "exit 1", "docker": f"cat {tmp_path}/image.tar"}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    environment |= {
        "KUBETTE_HOME": str(home),
        "KUBECONFIG": str(tmp_path / "kubeconfig"),
        "XDG_CACHE_HOME": str(tmp_path / "cache"),
        "XDG_STATE_HOME": str(tmp_path / "state"),
        "PATH": f"{tmp_path}:{os.environ['PATH']}",
    }

    def started(*command):
        output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        return subprocess.Popen(command, cwd=tmp_path, env=environment, text=True, **output)

    return started


def write_image(archive):
    layer = oci_images.layer(oci_images.file("name", b"shop"))
    config = {
        "os": "linux",
        "architecture": oci_images.ARCHITECTURE,
        "rootfs": {"type": "layers", "diff_ids": [oci_images.digest(layer)]},
    }
    manifest = [{"Config": "config.json", "RepoTags": ["shop:latest"], "Layers": ["layer.tar"]}]
    members = {"layer.tar": layer, "config.json": json.dumps(config).encode()}
    members["manifest.json"] = json.dumps(manifest).encode()
    archive.write_bytes(oci_images.layer(*(oci_images.file(name, content) for name, content in members.items())))


def test_a_makefile_that_creates_and_deletes_a_kind_cluster_is_explored(start, tmp_path, home):
    write_image(tmp_path / "image.tar")
    printed, _ = start(KUBETTE, "explore", *QUICK, "--max-findings=1", "--", "make", "test-e2e").communicate()
    assert 'killed after "create secrets admin", before "create secrets replication"' in printed, printed
    assert "/replication is missing" in printed, printed
    loads = (tmp_path / "loads.txt").read_text().splitlines()
    assert len(loads) > 2
    assert all("not yet present" in line for line in loads), loads
    assert not list(home.glob("tmp-*"))


def test_a_trial_cannot_reach_the_original_and_its_copy_ends_with_a_killed_explorer(start, tmp_path, home):
    kind = start(KUBETTE, "shim", "kind").communicate()[0].strip()
    script = f"""
        set -e
        test "$(kubectl config current-context)" = kind-shop
        kubectl --context kind-shop create configmap by-context
        {KUBETTE} ssh --name shop shop-control-plane -- kubectl create configmap by-ssh
        kind get kubeconfig --name shop >exported
        kubectl --kubeconfig exported create configmap by-export
        {kind} delete cluster --name shop
        {KUBETTE} down --name shop --purge
        kubectl get configmaps by-context by-ssh by-export
        echo $$ >pid && mv pid began
        exec sleep 600
    """
    try:
        printed, _ = start(kind, "create", "cluster", "--name=shop").communicate()
        assert "Set kubectl context" in printed, printed
        with start(KUBETTE, "explore", "--name=shop", "--", "sh", "-c", script) as explorer:
            try:
                eventually(lambda: (tmp_path / "began").exists() or explorer.poll() is not None, timeout_s=600)
                assert explorer.poll() is None, explorer.communicate()[0]
            finally:
                explorer.kill()
        eventually(lambda: not list(home.glob("tmp-*")))
        assert not Path("/proc", (tmp_path / "began").read_text().strip(), "cwd").exists()
        printed, _ = start(Path(KUBETTE).with_name("kubectl"), "get", "configmaps", "--output=name").communicate()
        assert printed.split() == ["configmap/kube-root-ca.crt"]
    finally:
        start(kind, "delete", "cluster", "--name=shop").communicate()


@pytest.mark.parametrize("flags", [[], pytest.param(["--own-server"], marks=pytest.mark.long)])
def test_an_envtest_suite_gets_only_an_api_server_and_its_controller_gets_the_faults(start, flags):
    replay = "--replay=fail program/in-test 500 --nth=2 --verb=create --resource=secrets"
    printed, _ = start(
        KUBETTE, "explore", *QUICK, replay, "--", sys.executable, "like_envtest.py", *flags
    ).communicate()
    assert "Secret default/replication is missing" in printed, printed
    assert "The scenario fails" not in printed, printed
    assert flags or "are ignored: --audit-log-path." in printed, printed


def test_an_operator_in_the_process_of_pytest_gets_the_faults(start):
    options = ["--kubette-explore", "--kubette-runs=2", "--kubette-settle=2s"]
    replay = "--kubette-replay=fail program/in-test 429 --verb=patch"
    printed, _ = start(sys.executable, "-m", "pytest", "with_runner.py", *options, replay).communicate()
    assert "1 passed" in printed, printed
    assert "No findings in 1 " in printed, printed
