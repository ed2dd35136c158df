"""A planted Secret is in nothing that tests and the explorer leave behind, although the operator spreads it."""

import base64
import gzip
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest
import yaml

from harness.checks import log_check
from harness.session import judges

PLANTED = Path(__file__).with_name("planted_operators")
PASSWORD = "planted-0pen-sesame"
DELETED = "planted-and-deleted"
OPERATOR = [sys.executable, "talkative.py"]
TESTS = """
import sys
from pathlib import Path

import pytest

@pytest.fixture
def cluster(kubette_cluster):
    cluster = kubette_cluster()
    cluster.apply(Path("definition.yaml"))
    cluster.spawn(sys.executable, "talkative.py")
    return cluster

@pytest.mark.kubette_explore(runs=2, jobs=2, settle=2, patience=5, faults="kill", max_findings=1)
def test_explored(cluster):
    cluster.apply(Path("objects.yaml"))
    cluster.wait("configmap", "front")

def test_failing(cluster):
    cluster.apply(Path("objects.yaml"))
    cluster.wait("configmap", "front")
    cluster.delete("secret", "payments")
    assert False
"""


@pytest.fixture
def home():
    with tempfile.TemporaryDirectory(prefix="kubette-secrets-") as folder, log_check.no_faults_in(Path(folder)):
        yield Path(folder)


@pytest.fixture
def run(tmp_path, home):
    """Runs a module of Python in a project that has the operator and its files. Returns what that has printed."""
    for name in ("talkative.py", "databases.py"):
        shutil.copy(PLANTED / name, tmp_path)
    definition, secret, shop = yaml.safe_load_all((PLANTED / "shop.yaml").read_text())
    secret["stringData"] = {"password": PASSWORD}
    documents = {"definition": [definition], "objects": [secret, shop], "sample": [definition, secret, shop]}
    for name, objects in documents.items():
        (tmp_path / f"{name}.yaml").write_text(yaml.safe_dump_all(objects))
    (tmp_path / "pytest.ini").touch()
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    environment |= {
        "KUBETTE_HOME": str(home),
        "KUBECONFIG": str(home / ".kubeconfig"),
        "XDG_CACHE_HOME": str(tmp_path / "cache"),
        "XDG_STATE_HOME": str(home / ".state"),
    }

    def run(*words, bugs="all"):
        command = [sys.executable, "-m", *words]
        variables = {**environment, "BUGS": bugs}
        done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True, check=False)
        return done.stdout + done.stderr

    return run


def has_secret(content):
    """Search bytes, and whatever they hold in Base64 or in gzip, at any depth."""
    if re.search(rb"planted-(0pen|and)|generated-[0-9a-f]|PRIVATE KEY-----\s+[A-Za-z0-9+/]{40}", content):
        return True
    inner = [gzip.decompress(content)] if content.startswith(b"\x1f\x8b") else []
    for word in re.findall(rb"[A-Za-z0-9+/]{16,}", content):
        for start in range(4):
            inner.append(base64.b64decode(word[start:][: (len(word) - start) // 4 * 4]))
    return any(map(has_secret, inner))


def leaks(*directories):
    paths = [path for directory in directories for path in directory.rglob("*") if path.is_file()]
    assert all(any(path.is_relative_to(directory) for path in paths) for directory in directories), paths
    return [path for path in paths if has_secret(path.read_bytes())]


@pytest.mark.batch
@pytest.mark.timeout(900)
def test_pytest_and_its_explorer_leave_no_secret_and_can_resume(tmp_path, home, run):
    (tmp_path / "test_shop.py").write_text(TESTS)
    printed = run("pytest", "-q", "--junit-xml=out/junit.xml")
    assert "2 failed" in printed, printed
    assert "ConfigMap default/front is missing" in printed
    assert "logging in with [redacted]" in printed
    assert not has_secret(printed.encode()), printed
    printed = run("pytest", "-q", "-k", "explored", "--kubette-resume")
    assert "in an earlier call" in printed, printed
    cache = tmp_path / "cache/kubette/explorer"
    assert leaks(cache, tmp_path / "explore-report", tmp_path / "out") == []
    assert {path.suffix for path in cache.glob("[!.]*")} == {".recordings", ".results"}
    assert (home / ".state/kubette/explorer/salt").is_file()
    patterns = ["-e", PASSWORD, "-e", base64.b64encode(PASSWORD.encode()).decode()]
    assert (
        subprocess.run(["grep", "-rl", "-D", "skip", *patterns, home], capture_output=True, check=False).stdout == b""
    )


@pytest.mark.long
@pytest.mark.timeout(900)
def test_a_sample_leaves_no_secret_and_its_written_test_fails_until_the_repair(tmp_path, run):
    words = ["kubette.cli", "explore", "--sample=sample.yaml", f"--spawn={shlex.join(OPERATOR)}"]
    words += ["--runs=2", "--settle=2s", "--patience=5s", "--jobs=1", "--max-findings=1"]
    printed = run(*words, '--replay=sample -> spec.title="Shop 2"')
    assert 'url is "db://shop:[redacted]@db/Shop 1" instead of' in printed, printed
    for bugs, summary in (("all", "1 failed in"), ("none", "1 passed in")):
        outcome = run("pytest", "-q", "explore-report", bugs=bugs)
        assert summary in outcome, outcome
    printed += run(*words, "--budget=1s")
    printed += run(*words, "--budget=1s", "--resume")
    assert "in an earlier call" in printed, printed
    assert not has_secret(printed.encode()), printed
    assert leaks(tmp_path / "cache/kubette/explorer", tmp_path / "explore-report") == []


@pytest.mark.batch
@pytest.mark.parametrize("flag", ["--style=kubeadm", "--style=systemd"])  # The second encrypts its Secrets.
def test_the_report_and_the_export_have_no_secret_even_of_a_stopped_cluster(tmp_path, home, run, flag):
    def kubectl(*words):
        command = [judges.find("kubectl"), f"--kubeconfig={home / '.kubeconfig'}", *words]
        subprocess.run(command, check=True, capture_output=True)

    references = [{"secretRef": {"name": name}} for name in ("kept", "deleted")]
    script = "echo kept=$KEPT; echo deleted=$DELETED; printf me:$KEPT | base64"
    container = {"name": "main", "image": "busybox", "command": ["sh", "-c", script], "envFrom": references}
    try:
        run("kubette.cli", "up", "--api-port=0", "--offline", "--workers=0", flag)
        kubectl("create", "secret", "generic", "kept", f"--from-literal=KEPT={PASSWORD}")
        kubectl("create", "secret", "generic", "deleted", f"--from-literal=DELETED={DELETED}")
        kubectl("wait", "--for=create", "serviceaccount/default")
        overrides = json.dumps({"spec": {"containers": [container]}})
        kubectl("run", "talker", "--image=busybox", "--restart=Never", f"--overrides={overrides}")
        kubectl("wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/talker", "--timeout=2m")
        kubectl("delete", "secret", "deleted")
        printed = run("kubette.cli", "report")
        assert "kept=[redacted]\ndeleted=[redacted]" in printed, printed
        assert not has_secret(printed.encode()), printed
        run("kubette.cli", "logs", "--export", "running")
        run("kubette.cli", "down")
        run("kubette.cli", "logs", "--export", "stopped")
    finally:
        run("kubette.cli", "down", "--purge")
    assert leaks(tmp_path / "running", tmp_path / "stopped") == []
    [log] = tmp_path.glob("stopped/*/pods/default_talker_*/main/0.log")
    assert "deleted=[redacted]" in log.read_text()
