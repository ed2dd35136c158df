"""How pods start, restart and end."""

import json
from pathlib import Path

import pytest

from harness.nodes.kubelet_in_process import NODE_IP, command, container, pod
from kubette.cri import api_pb2

pytestmark = pytest.mark.slow

STUBBORN = ["stubborn"]


def sidecar(name, **fields):
    return container(name, restartPolicy="Always", **fields)


def leftovers(node):
    files = [*node.root.glob("pods/*"), *node.directory.glob("log/*/*")]
    cgroups = [one for one in node.cgroups.limits if "/pod" in one]
    return [*files, *cgroups, *node.runtime.containers, *node.runtime.sandboxes]


def test_a_pod_runs_and_leaves_nothing_behind(node):
    node.sends_events = True
    uid = node.create(pod())
    assert node.status().items() >= {"phase": "Running", "podIP": "127.10.0.2", "hostIP": NODE_IP}.items()
    [entry] = node.status()["containerStatuses"]
    assert entry.items() >= {"image": "sha256:app:1", "imageID": "sha256:app:1", "ready": True, "started": True}.items()
    assert entry["user"] == {"linux": {"uid": 1, "gid": 2, "supplementalGroups": [3]}}
    assert entry["state"] == {"running": {"startedAt": node.status()["startTime"]}}
    kinds = ("PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled")
    assert node.conditions() == dict.fromkeys(kinds, "True")
    assert node.events() == [
        'Pulling: Pulling image "app:1"',
        'Pulled: Successfully pulled image "app:1" in 0s (0s including waiting). Image size: 1000 bytes.',
        "Created: Container created",
        "Started: Container started",
    ]
    assert node.all("Event")[-1]["involvedObject"].items() >= {"uid": uid, "fieldPath": "spec.containers{main}"}.items()
    node.advance(11)
    [link] = node.directory.glob("log/containers/web_default_main-*.log")
    assert link.resolve(strict=True) == node.directory / f"log/pods/default_web_{uid}/main/0.log"
    assert f"/kubepods/besteffort/pod{uid}" in node.cgroups.limits
    node.delete()
    assert node.runtime.history() == ["0s main: start", "11s main: stop within 30s"]
    assert node.events()[4:] == ["Killing: Stopping container main"]
    assert node.phases() == {}
    assert leftovers(node) == []


def test_init_containers_run_in_turn_and_a_sidecar_ends_with_the_job(node):
    init = [container("quick", args=["exit", "0"]), sidecar("proxy"), container("slow")]
    node.create(pod(initContainers=init, restartPolicy="OnFailure"))
    assert node.states() == {"quick": "Completed", "proxy": "running", "slow": "running", "main": "PodInitializing"}
    assert (
        node.conditions()["Initialized"] == "False ContainersNotInitialized containers with incomplete status: [slow]"
    )
    assert node.phases() == {"web": "Pending"}
    node.exit(1, "slow")
    assert node.runtime.running() == ["proxy", "slow"]
    node.exit(0, "slow")
    assert node.phases() == {"web": "Running"}
    node.exit(0)
    assert node.phases() == {"web": "Succeeded"}
    assert node.states() == dict.fromkeys(["quick", "proxy", "slow", "main"], "Completed")
    assert [one.name for one in node.root.glob("pods/*/*")] == ["containers"]
    assert node.metrics("kubelet_started_containers_total", "kubelet_terminated") == {
        'kubelet_started_containers_total{container_type="container"}': 1,
        'kubelet_started_containers_total{container_type="init_container"}': 4,
        'kubelet_terminated_containers_total{container_type="container",exit_code="0",reason="Completed"}': 1,
        'kubelet_terminated_containers_total{container_type="init_container",exit_code="0",reason="Completed"}': 3,
        'kubelet_terminated_containers_total{container_type="init_container",exit_code="1",reason="Error"}': 1,
    }
    node.delete()
    assert leftovers(node) == []


def test_a_pod_with_a_failed_init_container_fails_only_when_its_sidecar_has_stopped(node):
    init = [sidecar("proxy", args=STUBBORN), container("init", args=["exit", "2"])]
    node.create(pod(initContainers=init, restartPolicy="Never", terminationGracePeriodSeconds=3))
    assert node.phases() == {"web": "Pending"}
    node.advance(3)
    assert node.phases() == {"web": "Failed"}
    assert node.states() == {"proxy": "Error", "init": "Error", "main": "PodInitializing"}


def test_a_crashing_container_backs_off_until_it_gets_another_image(bare):
    bare.start(crashLoopBackOff={"maxContainerRestartPeriod": "25s"})
    uid = bare.create(pod(container(args=["exit", "3"])))
    assert bare.states() == {"main": "Error"}
    bare.advance(66)
    assert bare.runtime.history() == [f"{at}s main: start" for at in (0, 0, 10, 30, 55)]
    described = f"web_default({uid})"
    assert bare.states() == {"main": f"CrashLoopBackOff: back-off 25s restarting failed container=main pod={described}"}
    assert bare.warnings() == [f"BackOff: Back-off restarting failed container main in pod {described}"]
    [entry] = bare.status()["containerStatuses"]
    assert (entry["restartCount"], entry["lastState"]["terminated"]["exitCode"]) == (4, 3)
    assert [one.name for one in bare.directory.glob("log/pods/*/main/*")] == ["4.log"]
    assert len(list(bare.directory.glob("log/containers/*"))) == len(bare.runtime.containers) == 1
    assert sorted(one.name[0] for one in bare.root.glob("pods/*/containers/main/*")) == ["3", "4"]
    assert bare.metrics("kubelet_started_containers_errors_total") == {}
    bare.patch("Pod", "web", spec={"containers": [container(image="app:2")]})
    assert bare.runtime.history() == ["0s main: start"]


def test_a_new_image_replaces_only_its_container(node):
    node.create(pod(container(), container("other"), initContainers=[sidecar("proxy")]))
    node.runtime.history()
    node.patch("Pod", "web", spec={"containers": [container(image="app:2")]})
    node.patch("Pod", "web", spec={"initContainers": [sidecar("proxy", image="app:2")]})
    steps = ["main: stop within 30s", "main: start", "proxy: stop within 30s", "proxy: start"]
    assert node.runtime.history() == [f"0s {step}" for step in steps]
    assert node.events(reason="Killing") == [
        "Killing: Container main definition changed, will be restarted",
        "Killing: Init container proxy definition changed",
    ]
    node.exit(1, "proxy")
    node.exit(1, "proxy")
    node.exit(1, "other")
    assert node.runtime.running() == ["main", "other"]
    assert node.phases() == {"web": "Running"}


def test_hooks_begin_together_and_sidecars_stop_last_within_one_grace_period(node):
    init = [sidecar("first", lifecycle={"preStop": command("false")}), sidecar("second", args=STUBBORN)]
    main = container(lifecycle={"preStop": {"sleep": {"seconds": 3}}})
    node.create(pod(main, initContainers=init, terminationGracePeriodSeconds=10))
    node.runtime.history()
    node.delete()
    node.advance(11)
    assert node.runtime.history() == [
        "0s first: false",
        "3s main: stop within 7s",
        "3s second: stop within 7s",
        "10s first: stop within 2s",
    ]
    assert node.warnings() == ["FailedPreStopHook: PreStopHook failed"]
    assert node.phases() == {}


@pytest.mark.usefixtures("release_1_37")
def test_a_second_deletion_shortens_the_grace_period_only_by_force(node):
    node.create(pod(container(args=STUBBORN)))
    node.delete()
    node.delete(grace_s=1)
    node.advance(4)
    assert node.runtime.running() == ["main"]
    node.delete(grace_s=0)
    node.advance(3)
    assert node.runtime.running() == []


def test_a_pod_stays_until_the_runtime_has_really_stopped_it(node):
    node.create(pod())
    node.runtime.failures["StopContainer"] = ("UNKNOWN", "stuck")
    node.delete()
    assert node.warnings() == ["FailedKillPod: error killing pod: rpc error: code = Unknown desc = stuck"]
    node.runtime.failures["StopContainer"] = ("NOT_FOUND", "gone")
    node.runtime.latest()["missed_stops"] = 100
    node.advance(1)
    assert node.phases() == {"web": "Running"}
    node.runtime.latest()["missed_stops"] = 0
    node.advance(1)
    assert node.phases() == {}


def test_a_pod_is_unready_at_its_deadline_and_fails_even_with_a_clean_exit(node):
    node.create(pod(container(lifecycle={"preStop": {"sleep": {"seconds": 1}}}), activeDeadlineSeconds=5))
    node.advance(4)
    assert node.conditions()["Ready"] == "True"
    node.advance(1)
    assert (node.phases(), node.conditions()["Ready"]) == ({"web": "Running"}, "False PodFailed")
    node.advance(1)
    assert node.phases() == {"web": "DeadlineExceeded"}
    assert "DeadlineExceeded: Pod was active on the node longer than the specified deadline" in node.events()
    assert "DisruptionTarget" not in node.conditions()
    assert node.runtime.running() == []


def test_a_lost_sandbox_is_replaced_although_the_runtime_has_no_events(bare):
    bare.runtime.failures["GetContainerEvents"] = ("UNIMPLEMENTED", "")
    bare.start()
    bare.create(pod(initContainers=[container("init")]))
    bare.exit(0, "init")
    bare.advance(2)
    [(old, sandbox)] = bare.runtime.sandboxes.items()
    sandbox["status"].state = api_pb2.SANDBOX_NOTREADY
    bare.advance(1)
    assert bare.runtime.running() == ["init"]
    assert [one.name for one in bare.directory.glob("log/pods/*/init/*")] == ["1.log"]
    assert "SandboxChanged: Pod sandbox changed, it will be killed and re-created." in bare.events()
    bare.exit(0, "init")
    bare.advance(1)
    assert bare.status()["podIP"] == "127.10.0.5"
    assert old in bare.runtime.sandboxes
    bare.exit(1)
    bare.advance(1)
    assert [one["status"].metadata.attempt for one in bare.runtime.sandboxes.values()] == [1]


def test_a_rule_restarts_all_containers_in_the_same_sandbox(node):
    rule = {"action": "RestartAllContainers", "exitCodes": {"operator": "In", "values": [42]}}
    main = container(restartPolicy="Never", restartPolicyRules=[rule])
    other = container("other", lifecycle={"preStop": command("never")})
    node.create(pod(main, other, initContainers=[container("init", args=["exit", "0"])], restartPolicy="Never"))
    node.runtime.history()
    node.advance(1)
    node.exit(42)
    assert node.runtime.history() == ["0s other: stop within 2s", "0s init: start", "0s main: start", "0s other: start"]
    for entry in node.status()["containerStatuses"]:
        assert (entry["restartCount"], entry["lastState"]["terminated"]["reason"]) == (1, "RestartingAllContainers")
    assert node.conditions()["AllContainersRestarting"] == "False"
    node.exit(42)
    assert node.conditions()["AllContainersRestarting"].startswith("True RestartAllContainersStarted")
    node.advance(1)
    assert node.runtime.running() == ["main", "other"]
    assert len(node.runtime.sandboxes) == 1
    node.exit(1)
    node.exit(0, "other")
    assert node.conditions()["AllContainersRestarting"] == "False PodFailed"


def test_the_termination_message_is_the_end_of_its_file_or_of_a_failures_log(node):
    logging = [container(name, terminationMessagePolicy="FallbackToLogsOnError") for name in ("file", "log", "good")]
    node.create(pod(container(), *logging, restartPolicy="Never"))
    node.mounted("/dev/termination-log", "file").write_text("cut" + "x" * 4096)
    for name, code in {"main": 1, "file": 1, "log": 1, "good": 0}.items():
        Path(node.runtime.latest(name)["status"].log_path).write_text("2024-01-01T00:00:00Z stderr F oops\n")
        node.exit(code, name)
    assert node.states() == {
        "main": "Error",
        "file": "Error: " + "x" * 3072,
        "log": "Error: oops\n",
        "good": "Completed",
    }


def test_an_ephemeral_container_joins_its_target_and_runs_once(node):
    node.create(pod(container(), container("absent", image="missing")))
    added = [container("debug", targetContainerName="main"), container("lost", targetContainerName="absent")]
    node.patch("Pod", "web/ephemeralcontainers", spec={"ephemeralContainers": added})
    namespaces = node.config("debug").linux.security_context.namespace_options
    assert (namespaces.pid, namespaces.target_id) == (api_pb2.TARGET, node.runtime.latest()["status"].id)
    node.exit(1, "debug")
    assert node.states()["debug"] == "Error"
    assert node.states()["lost"] == "CreateContainerConfigError: unable to find target container absent"


def test_a_new_kubelet_keeps_its_pods_and_removes_those_deleted_meanwhile(node):
    node.create(pod(container(readinessProbe=command("ready"), startupProbe=command("up", periodSeconds=1))))
    node.create(pod(container("done", args=["exit", "0"]), name="done", restartPolicy="Never"))
    kept = leftovers(node)
    node.create(pod(container("orphan", lifecycle={"preStop": command("bye")}), name="orphan"))
    before = [node.status(), node.status("done")]
    node.stop()
    node.delete("orphan", 0)
    node.runtime.history()
    node.runtime.exit_codes |= {"ready": 1, "up": 1}
    node.refused = ["GET /api/v1/pods"]
    node.launch()
    node.advance(11)
    assert node.runtime.history() == []
    node.refused = []
    node.launch()
    assert sorted(node.runtime.history()) == ["0s orphan: bye", "0s orphan: stop within 2s"]
    node.advance(11)
    assert {step.partition(" ")[2] for step in node.runtime.history()} == {"main: ready"}
    assert [node.status(), node.status("done")] == before
    assert set(leftovers(node)) == set(kept)
    assert node.events("orphan")[-1] == "Killing: Stopping container orphan"


def test_a_new_kubelet_replaces_unstarted_unknown_and_vanished_containers(node):
    names = ["created", "unknown", "vanished"]
    node.create(pod(*map(container, names)))
    node.stop()
    created = node.runtime.latest("created")["status"]
    created.state = api_pb2.CONTAINER_CREATED
    node.runtime.latest("unknown")["status"].state = api_pb2.CONTAINER_UNKNOWN
    del node.runtime.containers[node.runtime.latest("vanished")["status"].id]
    node.runtime.failures["RemoveContainer"] = ("UNKNOWN", "still starting")
    node.launch()
    assert node.states()["created"] == "CreateContainerError: still starting"
    node.runtime.failures.clear()
    node.advance(10)
    assert node.runtime.running() == names
    assert created.id not in node.runtime.containers
    entries = node.status()["containerStatuses"]
    # Upstream counts both the unknown end and the next start.
    assert [one["restartCount"] for one in entries] == [1, 2, 1]
    assert [one["lastState"]["terminated"]["reason"] for one in entries[1:]] == ["ContainerStatusUnknown"] * 2


def test_a_status_is_written_again_after_a_failure_and_after_a_strangers_change(node):
    node.refused = ["pods/web/status"]
    node.create(pod())
    assert node.phases() == {"web": "Pending"}
    node.refused = []
    node.advance(12)
    assert node.phases() == {"web": "Running"}
    node.patch("Pod", "web/status", status={"reason": "Wrong"})
    node.advance(10)
    assert node.phases() == {"web": "Running"}


@pytest.mark.more
def test_a_pod_that_the_node_controller_has_marked_is_unready_until_the_next_period(node):
    node.create(pod())
    node.advance(62)
    node.patch("Pod", "web/status", status={"conditions": [{"type": "Ready", "status": "False"}]})
    node.advance(4)
    assert node.conditions()["Ready"].split()[0] == "False"
    node.advance(6)
    assert node.conditions()["Ready"].split()[0] == "True"


def test_a_readiness_gate_is_followed_both_ways(node):
    node.create(pod(readinessGates=[{"conditionType": "a.test/gate"}]))
    for status in ("True", "False"):
        node.patch("Pod", "web/status", status={"conditions": [{"type": "a.test/gate", "status": status}]})
        assert node.conditions()["Ready"].split()[0] == status


def test_a_static_pod_follows_its_file_and_keeps_a_mirror(node):
    manifest = node.directory / "manifests/web.json"

    def write(image):
        manifest.write_text(json.dumps(pod(container(image=image, args=STUBBORN), terminationGracePeriodSeconds=3)))
        node.advance(5)
        assert node.phases() == {"web-n1": "Running"}
        return node.get("Pod", "web-n1")

    first = write("app:1")["metadata"]
    assert first["ownerReferences"][0]["uid"] == node.get("Node", "n1")["metadata"]["uid"]
    assert node.ask(f"/run/default/web-n1/{first['uid']}/main?cmd=id", "POST") == (200, "out err")
    node.runtime.history()
    node.refused = ["POST /api/v1/namespaces/default/pods"]
    node.delete("web-n1")
    node.refused = []
    assert write("app:1")["metadata"]["uid"] != first["uid"]
    assert write("app:2")["spec"]["containers"][0]["image"] == "app:2"
    assert node.runtime.history() == ["0s main: stop within 3s", "3s main: start"]
    manifest.unlink()
    node.advance(1)
    write("app:2")
    assert node.runtime.history() == ["0s main: stop within 3s", "3s main: start"]
    manifest.unlink()
    node.advance(5)
    assert node.phases() == {}
    assert leftovers(node) == []


def write_static(node, name, *containers, labels=(), **spec):
    body = pod(*containers, **spec)
    body["metadata"] = {"name": name, "labels": dict(labels)}
    (node.directory / f"manifests/{name}.json").write_text(json.dumps(body))
    node.advance(2)


def asking(cpu):
    return container(resources={"requests": {"cpu": cpu}})


def test_a_static_pod_that_does_not_fit_is_rejected_and_gets_no_mirror(node):
    on_port = container(ports=[{"containerPort": 80, "hostPort": 8081}])
    write_static(node, "first", on_port)
    write_static(node, "second", on_port)
    write_static(node, "big", asking("9000"))
    write_static(node, "picky", asking("9000"), nodeSelector={"disk": "ssd"})
    write_static(node, "windows", os={"name": "windows"})
    write_static(node, "tuned", securityContext={"sysctls": [{"name": "kernel.msgmax", "value": "1"}]})
    assert node.phases() == {"first-n1": "Running"}
    for name, reason in {
        "second": "NodePorts",
        "big": "UnexpectedAdmissionError",
        "picky": "NodeAffinity",
        "windows": "PodOSNotSupported",
        "tuned": "SysctlForbidden",
    }.items():
        assert reason in str(node.warnings(f"{name}-n1"))
    write_static(node, "big", asking("1m"))
    assert node.phases() == {"first-n1": "Running", "big-n1": "Running"}


def test_a_restarted_kubelet_keeps_a_static_pod_only_while_the_node_has_its_label(node):
    node.patch("Node", "n1", metadata={"labels": {"disk": "ssd"}})
    write_static(node, "picky", nodeSelector={"disk": "ssd"})
    node.runtime.history()
    node.stop()
    node.start()
    node.advance(15)
    assert node.phases() == {"picky-n1": "Running"}
    assert node.runtime.history() == []
    node.patch("Node", "n1", metadata={"labels": {"disk": None}})
    node.stop()
    node.start()
    node.advance(15)
    assert node.status("picky-n1")["reason"] == "NodeAffinity"
    assert node.runtime.history() == ["0s main: stop within 2s"]


def test_kubeadms_pods_start_on_a_node_that_is_too_small_for_them(node):
    cpus = int(node.get("Node", "n1")["status"]["capacity"]["cpu"])
    node.stop()
    node.start(systemReserved={"cpu": f"{cpus * 1000 - 100}m"})
    write_static(node, "kube-apiserver", asking("250m"), labels={"tier": "control-plane"})
    write_static(node, "kube-scheduler", asking("4"), labels={"tier": "control-plane"})
    write_static(node, "own", asking("250m"))
    assert node.phases() == {"kube-apiserver-n1": "Running"}


@pytest.mark.usefixtures("release_1_37")
def test_a_deletion_waits_until_the_containers_have_started(node):
    body = pod(container(), container("next"))
    body["metadata"]["annotations"] = {"fake/start-takes": "2"}
    node.create(body)
    node.delete()
    node.advance(5)
    steps = ["0s main: start", "2s main: stop within 30s", "2s next: start", "2s next: stop within 30s"]
    assert sorted(node.runtime.history()) == steps
    assert node.phases() == {}


@pytest.mark.more
@pytest.mark.usefixtures("release_1_37")
def test_only_a_forced_deletion_interrupts_a_post_start_hook(node):
    node.create(pod(container(lifecycle={"postStart": {"sleep": {"seconds": 20}}})))
    node.delete()
    node.advance(5)
    assert node.runtime.running() == ["main"]
    node.delete(grace_s=0)
    assert node.runtime.running() == []


@pytest.mark.more
def test_a_pod_that_succeeded_unseen_fails_if_the_kubelet_returns_after_its_deadline(node):
    node.create(pod(restartPolicy="Never", activeDeadlineSeconds=5))
    node.stop()
    node.exit(0)
    node.advance(5)
    node.launch()
    assert (node.status()["phase"], node.phases()) == ("Failed", {"web": "DeadlineExceeded"})


@pytest.mark.more
def test_a_pod_that_someone_else_marks_as_failed_is_stopped_and_stays_failed(node):
    node.create(pod())
    node.patch("Pod", "web/status", status={"phase": "Failed"})
    node.advance(11)
    assert (node.phases(), node.runtime.running()) == ({"web": "Failed"}, [])
