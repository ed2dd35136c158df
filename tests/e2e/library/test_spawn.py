"""`kubette spawn` on an ordinary cluster, and the webhooks of spawned programs."""

import json
import socket
import subprocess
import sys

import psutil
import pytest
import yaml

import kubette
from harness.processes import escaping
from harness.processes.eventually import eventually
from harness.samples import webhook_server

pytestmark = pytest.mark.logs("failed calling webhook", "conversion webhook")

SERVER = (sys.executable, webhook_server.__file__)


@pytest.fixture(scope="module")
def prepared(new_cluster):
    made = new_cluster("spawn")
    made.boot_prepared(workers=0)
    made("checkpoint", "empty")
    yield made
    made.remove()


@pytest.fixture
def own(prepared, monkeypatch):
    monkeypatch.setenv("KUBETTE_HOME", str(prepared.home))
    if not prepared.is_running():
        prepared("rollback", "empty")
    with kubette.Cluster.open(prepared.name) as opened:
        prepared.kubeconfig.write_text(opened.kubeconfig.read_text())
    yield prepared
    if prepared.is_running():
        prepared("rollback", "empty")


def configuration(kind, path, name="test.example"):
    webhook = {
        "name": f"{path}.{name}",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "timeoutSeconds": 30,
        "clientConfig": {"service": {"namespace": "system", "name": "webhook-service", "path": f"/{path}"}},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["secrets"]}],
    }
    if path == "refuse":
        webhook["matchConditions"] = [{"name": "bad", "expression": "object.metadata.name == 'bad'"}]
    header = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": f"{kind}WebhookConfiguration"}
    return {**header, "metadata": {"name": "scaffold"}, "webhooks": [webhook]}


def definition(kind):
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    plural = f"{kind.lower()}s"
    versions = [{"name": name, "served": True, "storage": name == "v2", "schema": schema} for name in ("v1", "v2")]
    names = {"kind": kind, "plural": plural}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.test.example"},
        "spec": {"group": "test.example", "scope": "Namespaced", "names": names, "versions": versions},
    }


@pytest.fixture
def webhooks(tmp_path):
    documents = [configuration("Mutating", "label"), configuration("Validating", "refuse"), {"kind": "Service"}]
    (tmp_path / "manifests.yaml").write_text(yaml.safe_dump_all(documents))
    (tmp_path / "kustomization.yaml").write_text("resources: [manifests.yaml]\n")
    return tmp_path


def spawn(cluster, *words):
    return json.loads(cluster("spawn", "-o", "json", *map(str, words)))


def labels_of_new_secret(cluster, name):
    return cluster.kubectl.json("create", "secret", "generic", name)["metadata"].get("labels")


def running(cluster):
    """Return the pids of the cluster's programs by name."""
    entries = (cluster.home / cluster.name / "chaos").glob("program-*.json")
    return {path.stem.removeprefix("program-"): json.loads(path.read_text())[0] for path in entries}


def test_a_rollback_stops_later_programs_and_restarts_those_of_the_checkpoint(own, monkeypatch):
    monkeypatch.setenv("ONLY_FIRST", "yes")
    kept = spawn(own, "--", "sleep", 1000)
    monkeypatch.delenv("ONLY_FIRST")
    stopped = spawn(own, "--", "sleep", 1000)
    assert (kept["target"], stopped["target"]) == ("program/sleep", "program/sleep-2")
    assert "ONLY_FIRST" in psutil.Process(kept["pid"]).environ()
    assert "ONLY_FIRST" not in psutil.Process(stopped["pid"]).environ()
    name = json.loads(own("checkpoint", "-o", "json"))["name"]

    own("spawn", "--stop=sleep-2")
    later = spawn(own, "--program=later", "--", "sleep", 1000)
    assert running(own) == {"sleep": kept["pid"], "later": later["pid"]}
    assert json.loads(own("rollback", name, "-o", "json")) == {"name": name, "rebooted": False, "reason": ""}
    assert running(own).keys() == {"sleep", "sleep-2"}
    assert running(own)["sleep"] == kept["pid"]
    assert not psutil.pid_exists(later["pid"])


def test_faults_and_a_stop_reach_all_descendants_of_one_program(own, tmp_path):
    pids = tmp_path / "pids"
    spawn(own, "--program=other", "--", *escaping.command(pids))
    others = escaping.descendants(pids)
    spawn(own, "--program=target", "--", *escaping.command(pids))
    family = escaping.descendants(pids)

    own("chaos", "pause", "program/target")
    assert [pid for pid in family + others if psutil.Process(pid).status() == psutil.STATUS_STOPPED] == family
    own("chaos", "heal")
    own("chaos", "limit", "program/target", "--descriptors=20")
    assert [pid for pid in family + others if psutil.Process(pid).rlimit(psutil.RLIMIT_NOFILE)[0] == 20] == family
    own("chaos", "heal")
    for verb in ("kill", "restart"):
        own("chaos", verb, "program/target")
        successors = escaping.descendants(pids)
        assert not escaping.living(family)
        family = successors
    own("spawn", "--stop=target")
    assert escaping.living(family + others) == others


def test_a_program_has_the_rights_of_its_service_account_and_its_output_is_reported(own):
    spawn(own, "--service-account=default", "--", "kubectl", "get", "secrets")

    def output():
        sections = json.loads(own("report", "-o", "json"))
        return next(section["text"] for section in sections if "output of kubectl" in section["title"])

    assert "system:serviceaccount:default:default" in eventually(output, lambda text: "(exit code 1)" in text)


def test_a_report_that_is_slow_to_start_still_has_the_faults_since_it_was_asked_for(own):
    spawn(own, "--program=target", "--", "sleep", "1000")
    held_back = ["sh", "-c", 'read -r line; exec "$@"', "sh", sys.executable, "-m", "kubette.cli"]
    words = ["report", f"--name={own.name}", "--since=1ms"]
    with subprocess.Popen([*held_back, *words], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as slow:
        own("chaos", "pause", "program/target")
        assert "chaos pause program/target" in slow.communicate("\n")[0]
    assert "chaos pause program/target" not in own("report", "--since=1ms")


def test_the_api_server_calls_a_program_whose_port_is_taken_on_the_host(own, webhooks):
    with kubette.Cluster.open(own.name) as cluster, socket.create_server(("127.0.0.1", 9443)):
        cluster.apply(definition("Gizmo"), definition("Other"))
        program = cluster.spawn(*SERVER, "python", name="server", webhooks=webhooks)
        first = labels_of_new_secret(own, "first")
        assert first["by"] == "python"
        assert "not today" in own.kubectl.run("create", "secret", "generic", "bad").stderr
        cluster.apply({"apiVersion": "test.example/v2", "kind": "Gizmo", "metadata": {"name": "one"}})
        assert own.kubectl.json("get", "gizmos.v1.test.example", "one")["convertedTo"] == "test.example/v1"
        assert cluster.get("crd", "others.test.example")["spec"]["conversion"] == {"strategy": "None"}

        cluster.chaos.kill(program)
        assert labels_of_new_secret(own, "during-the-restart")["pid"] != first["pid"]
        program.stop()
        assert "connection refused" in own.kubectl.run("create", "secret", "generic", "unserved").stderr
    assert list((own.home / own.name / "chaos").glob("webhooks-*")) == []


def test_copies_in_one_cluster_share_their_webhooks_and_another_operator_keeps_its_own(own, webhooks, tmp_path_factory):
    for name in ("first", "second"):
        spawn(own, f"--program={name}", f"--webhooks={webhooks}", "--", *SERVER, name)
    own("spawn", "--stop=second")
    assert labels_of_new_secret(own, "one")["by"] == "first"

    others = tmp_path_factory.mktemp("other") / "manifests.json"
    others.write_text(json.dumps(configuration("Validating", "refuse", "other.example")))
    spawn(own, f"--webhooks={others}", "--", *SERVER, "other")
    assert len(own.kubectl.json("get", "validatingwebhookconfigurations")["items"]) == 2


def test_a_program_that_cannot_serve_its_webhooks_leaves_none_registered(own, webhooks, tmp_path_factory):
    empty = tmp_path_factory.mktemp("empty")
    for words, message in (
        (
            [f"--webhooks={webhooks}", "--", "sh", "-c", "echo oops; exit 3"],
            "exit code 3 before it listened on port 9443\n  oops",
        ),
        ([f"--webhooks={webhooks}", "--", "no-such-program"], "cannot start no-such-program"),
        ([f"--webhooks={empty}/missing", "--", *SERVER], "missing: no such file or directory"),
        ([f"--webhooks={empty}", "--", *SERVER], "there is no webhook configuration in"),
        (["--webhook-port=1", "--", *SERVER], "no meaning without --webhooks"),
        (["--stop=unknown"], 'has no program "unknown"'),
    ):
        done = own.run("spawn", *words)
        assert done.returncode == 1
        assert message in done.stderr
    assert labels_of_new_secret(own, "unseen") is None
    assert running(own) == {}


def test_webhooks_outlast_a_long_step_and_a_boot_and_programs_end_with_their_cluster(own, webhooks):
    spawn(own, "--program=server", f"--webhooks={webhooks}", "--", *SERVER, "server")
    own("checkpoint")
    own("clock", "+300d")
    before = labels_of_new_secret(own, "same")
    assert json.loads(own("rollback", "-o", "json"))["reason"] == "the clock was moved"
    after = labels_of_new_secret(own, "same")
    assert after["pid"] != before["pid"]

    spawner = psutil.Process(int(after["pid"])).parent().parent()
    own.stop()
    assert not psutil.pid_exists(int(after["pid"]))
    eventually(lambda: not spawner.is_running() or spawner.status() == psutil.STATUS_ZOMBIE)
    assert "is not running" in own.run("spawn", "--", "true").stderr
