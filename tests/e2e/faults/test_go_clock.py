"""Go programs in pods, on machines and from `spawn` follow the clock, which disturbs no fault and no other program."""

import json
import time

import pytest

import kubette
from harness.images import debian_images
from harness.images.oci_images import Layout, file, layer, skopeo
from harness.processes.eventually import eventually
from harness.samples import timekeeper
from harness.samples.timekeeper import DAY_S, times

pytestmark = pytest.mark.needs("go", "skopeo")


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    return timekeeper.build(tmp_path_factory.mktemp("go"))


@pytest.fixture(scope="module")
def own(new_cluster, program):
    made = new_cluster("go-clock")
    made.up("--workers=1")
    layers = [debian_images.base(), layer(file("bin/timekeeper", program.read_bytes(), 0o755))]
    image = Layout(program.parent / "images").add("timekeeper", layers)
    skopeo("copy", image, f"docker-archive:{program.parent}/image.tar:timekeeper:1")
    made("load", str(program.parent / "image.tar"))
    installed = made.home / made.name / "machines/node01/root/timekeeper"
    installed.write_bytes(program.read_bytes())
    installed.chmod(0o755)
    made.kubectl.wait("create", "serviceaccount/default")
    yield made
    made.remove()


def days_ahead(output, word="began"):
    return [round((each - time.time()) / DAY_S) for each in times(output, word)]


def run_pod(cluster, name, *command, user=0):
    overrides = json.dumps({"spec": {"securityContext": {"runAsUser": user}, "terminationGracePeriodSeconds": 0}})
    cluster.kubectl("run", name, "--image=timekeeper:1", f"--overrides={overrides}", "--command", "--", *command)
    eventually(lambda: cluster.kubectl.run("logs", name).stdout)


def test_go_programs_follow_a_step_wherever_and_whenever_they_start(own, program, monkeypatch):
    kubectl = own.kubectl
    run_pod(own, "direct", "timekeeper", "wait", user=65532)
    run_pod(own, "scripted", "sh", "-c", "timekeeper wait; true")
    monkeypatch.setenv("KUBETTE_HOME", str(own.home))
    with kubette.Cluster.open(own.name).spawn(program, "wait") as spawned:
        eventually(spawned.log.read_text)
        report = json.loads(own("clock", "+61d", "-o", "json"))
        assert report["programsInHostTime"] == {"pod/default/scripted": ["sh"]}
        assert "not a Go program" in report["reasonsForHostTime"]["pod/default/scripted"]["sh"]
        assert eventually(lambda: days_ahead(spawned.log.read_text(), "called")) == [61]
    for pod in ("direct", "scripted"):
        assert eventually(lambda pod=pod: days_ahead(kubectl("logs", pod), "called")) == [61]
        assert kubectl.jsonpath("{.status.containerStatuses[0].restartCount}", "pod", pod) == "0"

    run_pod(own, "late", "sh", "-c", "timekeeper; timekeeper wait")
    assert eventually(lambda: days_ahead(kubectl("logs", "late")), lambda days: len(days) == 2) == [61, 61]
    assert days_ahead(kubectl("exec", "direct", "--", "timekeeper", "child")) == [61, 61]
    assert days_ahead(own.on("node01", "/root/timekeeper")) == [61]


def test_they_follow_a_skew_and_outlast_a_disk_fault_a_pause_and_a_reboot(own):
    kubectl = own.kubectl
    proof = own("chaos", "clock", "node01", "+2d")
    assert "the clock of node01 is 48h0m0s ahead" in proof
    assert "pod/default/scripted: sh (not a Go program" in proof
    assert days_ahead(own.on("node01", "/root/timekeeper")) == [63]
    own("chaos", "disk", "node01", "full", "--path=/root")
    assert "No space left on device" in own.refused("node01", "echo some > /root/file")
    assert days_ahead(kubectl("exec", "direct", "--", "timekeeper", "child")) == [63, 63]
    own("chaos", "heal")
    assert days_ahead(own.on("node01", "/root/timekeeper")) == [61]

    own("machine", "pause", "node01")
    own("clock", "+61d")
    own("machine", "resume", "node01")
    assert eventually(lambda: days_ahead(kubectl("logs", "late"), "called")) == [122]

    own("machine", "reboot", "node01")
    assert eventually(lambda: days_ahead(kubectl.run("logs", "direct").stdout), lambda days: days == [122])


def test_a_container_that_crashes_still_ends(own):
    # A stack that is too small makes the shell, which is the container's PID 1, fault.
    run_pod(own, "crashing", "sh", "-c", "echo falling; ulimit -s 200; fall() { fall; }; fall")
    exit_code = "{.status.containerStatuses[0].lastState.terminated.exitCode}"
    assert eventually(lambda: own.kubectl.jsonpath(exit_code, "pod/crashing")) == "139"
