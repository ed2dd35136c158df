"""The kubelet as a process between a real API server and a runtime of child processes; driven by the real kubectl and
curl-like requests.
"""

import http.server
import json
import os
import re
import signal
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import grpc
import pytest

from harness.kube_api import apiserver
from harness.nodes import fake_cri
from harness.processes import warm_programs
from harness.processes.eventually import eventually
from harness.processes.ports import free_port
from kubette.api import csi
from kubette.cri import api_pb2, services
from kubette.stdx import id_maps

KUBECTL = Path(sys.executable).with_name("kubectl")
pytestmark = [pytest.mark.slow, pytest.mark.needs("kubectl")]
TIMEOUT_S = 30.0
NODE_IP = "127.0.0.7"
PODS = "/api/v1/namespaces/default/pods"


class Node:
    """One kubelet, its runtime and its API server."""

    def __init__(self, directory: Path, server: apiserver.Server) -> None:
        self.directory, self.server = directory, server
        self.manifests = directory / "manifests"
        self.manifests.mkdir(parents=True)
        self.port, self.healthz, self.open_port = free_port(), free_port(), free_port()
        # A unix socket's path is short; pytest's directories are not.
        self.socket = f"/tmp/kubette-cri-{os.getpid()}-{self.port}.sock"
        config = {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "staticPodPath": str(self.manifests),
            "podLogsDir": str(directory / "log" / "pods"),
            "containerRuntimeEndpoint": f"unix://{self.socket}",
            "port": self.port,
            "healthzPort": self.healthz,
            "readOnlyPort": self.open_port,
            "clusterDNS": ["10.96.0.10"],
            "seccompDefault": True,
            "makeIPTablesUtilChains": False,  # This kubelet may share the network of the computer.
            "userNamespaces": {"idsPerPod": 131072},
        }
        (directory / "config.yaml").write_text(json.dumps(config))
        self.runtime = subprocess.Popen([sys.executable, fake_cri.__file__, self.socket])
        self.kubelet: warm_programs.AnyProcess | None = None

    def start(self, *flags: str, program: tuple[str, str] = ("-m", "kubette.kubelet")) -> None:
        eventually(lambda: os.path.exists(self.socket))
        argv = [
            f"--config={self.directory}/config.yaml",
            f"--kubeconfig={self.server.kubeconfig}",
            f"--root-dir={self.directory}/root",
        ]
        command = [sys.executable, *program, *argv, "--hostname-override=n1", f"--node-ip={NODE_IP}", "-v=3", *flags]
        self.kubelet = warm_programs.start(command, self.directory / "kubelet.log")

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        assert self.kubelet is not None
        self.kubelet.send_signal(how)
        self.kubelet.wait(TIMEOUT_S)

    def kubectl(self, *argv: str, stdin: str = "") -> str:
        command = [str(KUBECTL), f"--kubeconfig={self.server.kubeconfig}", *argv]
        done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=TIMEOUT_S)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def get(self, what: str, *argv: str) -> dict[str, Any]:
        found: dict[str, Any] = json.loads(self.kubectl("get", what, *argv, "-o", "json"))
        return found

    def create(self, *objects: dict[str, Any]) -> None:
        for one in objects:
            self.api("POST", f"/api/v1/namespaces/default/{one['kind'].lower()}s", one)

    def api(self, method: str, path: str, body: Any = None) -> dict[str, Any]:
        """A request to the API server, which costs far less than a kubectl. A patch is a strategic merge patch."""
        kind = "application/strategic-merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.server.token}", "Content-Type": kind}
        request = urllib.request.Request(
            self.server.url + path, json.dumps(body).encode() if body else None, headers, method=method
        )
        try:
            with urllib.request.urlopen(request, context=apiserver.unverified_tls(), timeout=10) as response:
                found: dict[str, Any] = json.load(response)
                return found
        except urllib.error.HTTPError as error:
            with error:
                raise AssertionError(error.read().decode()) from None

    def events(self, name: str, reason: str) -> list[str]:
        found = self.api(
            "GET", f"/api/v1/namespaces/default/events?fieldSelector=involvedObject.name={name},reason={reason}"
        )
        return [event["message"] for event in found["items"]]

    def delete(self, name: str, grace_s: int) -> None:
        self.api("DELETE", f"{PODS}/{name}?gracePeriodSeconds={grace_s}")

    def wait_gone(self, name: str) -> None:
        eventually(lambda: not self.api("GET", f"{PODS}?fieldSelector=metadata.name={name}")["items"])

    def cri(self, method: str, request: Any) -> Any:
        with grpc.insecure_channel(f"unix://{self.socket}") as channel:
            return getattr(services.Stub(channel, services.RUNTIME_SERVICE), method)(request, timeout=TIMEOUT_S)

    def in_runtime(self, entry: dict[str, Any]) -> api_pb2.ContainerStatus:
        """What the runtime knows of the container of a `containerStatuses` entry."""
        request = api_pb2.ContainerStatusRequest(container_id=entry["containerID"].removeprefix("containerd://"))
        status: api_pb2.ContainerStatus = self.cri("ContainerStatus", request).status
        return status

    def add_static(self, body: dict[str, Any]) -> Path:
        """Write the pod's manifest, and return its path."""
        spec = {
            name: value
            for name, value in body["spec"].items()
            if name not in ("nodeName", "automountServiceAccountToken")
        }
        manifest = self.manifests / f"{body['metadata']['name']}.yaml"
        manifest.write_text(json.dumps({**body, "spec": spec}))
        return manifest

    def own_status(self, name: str) -> dict[str, Any]:
        """A pod's status as the kubelet itself shows it."""
        pods = {one["metadata"]["name"]: one for one in json.loads(self.ask("/pods")[1])["items"]}
        status: dict[str, Any] = pods[name]["status"]
        return status

    def stop_sandbox(self, name: str) -> None:
        sandboxes = self.cri("ListPodSandbox", api_pb2.ListPodSandboxRequest()).items
        (ready,) = [one for one in sandboxes if one.metadata.name == name and one.state == api_pb2.SANDBOX_READY]
        self.cri("StopPodSandbox", api_pb2.StopPodSandboxRequest(pod_sandbox_id=ready.id))

    def ask(self, path: str, token: str | None = apiserver.TOKEN) -> tuple[int, str]:
        request = urllib.request.Request(
            f"https://127.0.0.1:{self.port}{path}", headers={"Authorization": f"Bearer {token}"} if token else {}
        )
        try:
            with urllib.request.urlopen(request, context=apiserver.unverified_tls(), timeout=10) as answer:
                return answer.status, answer.read().decode()
        except urllib.error.HTTPError as error:
            with error:
                return error.code, error.read().decode()


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    directory = tmp_path_factory.mktemp("kubelet")
    flags = ["--disable-admission-plugins=ServiceAccount"]
    with apiserver.running(directory / "api", flags, etcd_program=apiserver.OURS) as server:
        made = Node(directory, server)
        try:
            made.start()
            # The route controller's and the IPAM's place: the node's network becomes ready with its CIDR.
            eventually(lambda: made.kubectl("patch", "node", "n1", "-p", '{"spec":{"podCIDR":"10.244.1.0/24"}}'))
            eventually(lambda: condition(made.get("node", "n1"), "Ready")["status"] == "True")
            yield made
        finally:
            if made.kubelet is not None and made.kubelet.poll() is None:
                made.stop()
            made.runtime.terminate()
            made.runtime.wait(TIMEOUT_S)
            Path(made.socket).unlink(missing_ok=True)


def condition(obj: dict[str, Any], kind: str) -> dict[str, Any]:
    found: dict[str, Any] = next(c for c in obj["status"]["conditions"] if c["type"] == kind)
    return found


def pod(name: str, command: str, **spec: Any) -> dict[str, Any]:
    container = {
        "name": "main",
        "image": spec.pop("image", "busybox"),
        "command": ["sh", "-c", command],
        **spec.pop("container", {}),
    }
    # A daemon's default token is given by no controller here.
    metadata = {"name": name, "namespace": "default", "annotations": spec.pop("annotations", {})}
    base = {
        "nodeName": "n1",
        "automountServiceAccountToken": False,
        "terminationGracePeriodSeconds": 2,
        "containers": [container],
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {**base, **spec}}


def status_of(node: Node, name: str) -> dict[str, Any]:
    status: dict[str, Any] = node.api("GET", f"{PODS}/{name}")["status"]
    return status


def wait_condition(node: Node, name: str, kind: str, **expected: str) -> dict[str, Any]:
    """Wait until the pod has a condition of this type with these fields, and return the pod's status."""

    def look() -> dict[str, Any]:
        status = status_of(node, name)
        assert any(c["type"] == kind and c.items() >= expected.items() for c in status["conditions"]), status
        return status

    found: dict[str, Any] = eventually(look)
    return found


def wait_ready(node: Node, name: str) -> dict[str, Any]:
    return wait_condition(node, name, "Ready", status="True")


def wait_failed(node: Node, name: str) -> dict[str, Any]:
    eventually(lambda: status_of(node, name)["phase"] == "Failed")
    return status_of(node, name)


def shell(name: str, command: str, **fields: Any) -> dict[str, Any]:
    return {"name": name, "image": "busybox", "command": ["sh", "-c", command], **fields}


def test_the_node_registers_and_keeps_its_lease(node: Node) -> None:
    found = node.get("node", "n1")
    assert found["metadata"]["labels"]["kubernetes.io/hostname"] == "n1"
    assert condition(found, "Ready")["message"] == "kubelet is posting ready status"
    assert found["status"]["nodeInfo"]["containerRuntimeVersion"].startswith("containerd://")
    lease = eventually(lambda: node.get("lease", "n1", "-n", "kube-node-lease"))
    assert lease["spec"]["holderIdentity"] == "n1"
    # It goes with its node, also when there was no node yet when it was made (its cache is empty when the first lease
    # is).
    assert lease["metadata"]["ownerReferences"][0]["uid"] == node.get("node", "n1")["metadata"]["uid"]


def test_a_pod_runs_with_its_configuration_and_its_log_is_read(node: Node) -> None:
    node.create(
        {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": "cm", "namespace": "default"},
            "data": {"key": "value"},
        },
        pod(
            "configured",
            "echo $KEY at $IP; exec sleep 1000",
            container={
                "env": [
                    {"name": "KEY", "valueFrom": {"configMapKeyRef": {"name": "cm", "key": "key"}}},
                    {"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
                ]
            },
        ),
    )
    status = eventually(
        lambda: status_of(node, "configured") if status_of(node, "configured")["phase"] == "Running" else None
    )
    eventually(lambda: node.ask("/containerLogs/default/configured/main") == (200, f"value at {status['podIP']}\n"))

    def reasons() -> set[str]:
        return {e["reason"] for e in node.get("events", "--field-selector=involvedObject.name=configured")["items"]}

    eventually(lambda: {"Pulling", "Pulled", "Created", "Started"} <= reasons())


def test_strangers_are_turned_away(node: Node) -> None:
    assert node.ask("/pods", token=None) == (401, "Unauthorized")
    code, text = node.ask("/pods", token="usertoken")
    assert code == 403
    assert text.startswith("Forbidden (user=user, verb=get, resource=nodes, subresource(s)=[")


def test_the_read_only_port_shows_pods_to_everybody_and_nothing_else(node: Node) -> None:
    with urllib.request.urlopen(f"http://127.0.0.1:{node.open_port}/pods", timeout=TIMEOUT_S) as answer:
        assert json.load(answer)["kind"] == "PodList"
    with pytest.raises(urllib.error.HTTPError, match="404"):
        urllib.request.urlopen(f"http://127.0.0.1:{node.open_port}/configz", timeout=TIMEOUT_S)


def test_init_containers_come_first_and_a_job_completes(node: Node) -> None:
    init = [{"name": "init", "image": "busybox", "command": ["sh", "-c", "echo first"]}]
    node.create(pod("once", "echo second", initContainers=init, restartPolicy="Never"))
    status = eventually(lambda: found if (found := status_of(node, "once"))["phase"] == "Succeeded" else None)
    assert condition({"status": status}, "Ready")["reason"] == "PodCompleted"
    assert status["containerStatuses"][0]["state"]["terminated"]["reason"] == "Completed"
    assert node.ask("/containerLogs/default/once/init")[1] == "first\n"


def test_a_crashing_container_backs_off_and_a_missing_image_says_so(node: Node) -> None:
    node.create(pod("crash", "exit 3"), pod("missing", "true", image="missing"))

    def looping() -> bool:
        entry = status_of(node, "crash")["containerStatuses"][0]
        return (
            entry["state"]["waiting"]["reason"] == "CrashLoopBackOff"
            and entry["lastState"]["terminated"]["exitCode"] == 3
        )

    eventually(looping)
    waiting = eventually(lambda: status_of(node, "missing")["containerStatuses"][0]["state"]["waiting"])
    assert eventually(
        lambda: (
            status_of(node, "missing")["containerStatuses"][0]["state"]["waiting"]["reason"]
            in ("ErrImagePull", "ImagePullBackOff")
        )
    )
    assert "message" in waiting or waiting["reason"] == "ContainerCreating"


def test_a_pod_that_does_not_fit_is_rejected(node: Node) -> None:
    node.create(pod("big", "true", container={"resources": {"requests": {"cpu": "1000"}}}))
    status = eventually(lambda: found if (found := status_of(node, "big")).get("reason") else None)
    assert (status["phase"], status["reason"]) == ("Failed", "OutOfcpu")
    assert status["message"].startswith(
        "Pod was rejected: Node didn't have enough resource: cpu, requested: 1000000, used: "
    )
    assert status["observedGeneration"] == 1
    node.kubectl("delete", "pod", "big", "--timeout=20s")


def test_containers_survive_the_kubelet_unless_their_pod_is_deleted_by_force(node: Node) -> None:
    for name in ("forced", "forced-unseen"):
        node.create(pod(name, "trap '' TERM; exec sleep 1000", terminationGracePeriodSeconds=600))
    port = {"ports": [{"containerPort": 80, "hostPort": 8080}]}
    node.create(pod("survivor", "exec sleep 1001", container=port))
    before = eventually(lambda: found if (found := status_of(node, "survivor"))["phase"] == "Running" else None)
    eventually(lambda: status_of(node, "forced")["phase"] == status_of(node, "forced-unseen")["phase"] == "Running")
    node.stop(signal.SIGKILL)
    node.delete("forced-unseen", 0)
    node.create(pod("a-rival", "true", container=port))
    node.start()
    assert wait_failed(node, "a-rival")["reason"] == "NodePorts"
    eventually(lambda: node.ask("/pods")[0] == 200 and "survivor" in node.ask("/pods")[1])
    node.delete("forced", 0)
    every = api_pb2.ListPodSandboxRequest()
    eventually(lambda: not any("forced" in one.metadata.name for one in node.cri("ListPodSandbox", every).items))
    after = status_of(node, "survivor")
    assert after["containerStatuses"] == before["containerStatuses"]


def test_a_deleted_pod_leaves_nothing_behind(node: Node) -> None:
    node.create(pod("gone", "trap '' TERM; while :; do sleep 0.1; done"))
    eventually(lambda: status_of(node, "gone")["phase"] == "Running")
    uid = node.get("pod", "gone")["metadata"]["uid"]
    logs = node.directory / "log"
    (link,) = eventually(lambda: list(logs.glob("containers/gone_default_main-*.log")))
    assert link.readlink() == logs / f"pods/default_gone_{uid}/main/0.log"
    # The runtime knows nothing of a pod whose sandbox failed, or whose removal was cut short.
    (logs / "pods/default_gone_an-earlier-uid/main").mkdir(parents=True)
    (logs / "containers/gone_default_main-0.log").symlink_to(logs / "pods/default_gone_an-earlier-uid/main/0.log")
    node.kubectl("delete", "pod", "gone", "--timeout=20s")
    eventually(lambda: not (node.directory / "root" / "pods" / uid).exists())
    eventually(lambda: not list(logs.glob("pods/*_gone_*")))
    assert not [name for name in os.listdir(logs / "containers") if name.startswith("gone_")]


def test_a_container_that_was_created_but_never_started_is_replaced(node: Node) -> None:
    node.create(pod("unstarted", "exec sleep 1000"))
    (entry,) = wait_ready(node, "unstarted")["containerStatuses"]
    first = node.in_runtime(entry)
    selected = api_pb2.ListContainersRequest(filter=api_pb2.ContainerFilter(label_selector=first.labels))
    (listed,) = node.cri("ListContainers", selected).containers
    # This is what a kubelet leaves that is killed between the two calls.
    node.stop(signal.SIGKILL)
    node.cri("RemoveContainer", api_pb2.RemoveContainerRequest(container_id=first.id))
    config = api_pb2.ContainerConfig(metadata=first.metadata, labels=first.labels, annotations=first.annotations)
    node.cri("CreateContainer", api_pb2.CreateContainerRequest(pod_sandbox_id=listed.pod_sandbox_id, config=config))
    node.start()
    eventually(
        lambda: [one.state for one in node.cri("ListContainers", selected).containers] == [api_pb2.CONTAINER_RUNNING]
    )
    eventually(lambda: "unstarted" in node.ask("/pods")[1])
    node.delete("unstarted", 0)


def test_a_container_that_runs_after_its_pod_was_killed_is_stopped_again(node: Node) -> None:
    """A start that a killed runtime has begun may finish after both the container and the sandbox were stopped."""
    node.create(pod("late", "exec sleep 1000", annotations={"fake/missed-stops": "2"}))
    wait_ready(node, "late")
    node.delete("late", 30)
    log = node.directory / "kubelet.log"
    lines = eventually(lambda: [line for line in log.read_text().splitlines() if "CRI violation" in line])
    assert "CRI violation: [main]" in lines[0]
    assert "RuntimeError" not in lines[0]  # `kubette doctor` would take that for a bug of ours.
    # A shorter grace period ends the back-off. The pod may be gone already, which is no error for a collection.
    node.api("DELETE", f"{PODS}?fieldSelector=metadata.name=late&gracePeriodSeconds=1")
    node.wait_gone("late")


def test_a_static_pod_has_a_mirror_that_comes_back_and_goes_with_its_file(node: Node) -> None:
    manifest = node.manifests / "static.yaml"
    body = pod("static", "exec sleep 1002", hostNetwork=True)
    del body["spec"]["nodeName"], body["spec"]["automountServiceAccountToken"]
    manifest.write_text(json.dumps(body))
    eventually(lambda: status_of(node, "static-n1")["phase"] == "Running")
    mirror = node.get("pod", "static-n1")
    assert mirror["metadata"]["annotations"]["kubernetes.io/config.source"] == "file"
    assert mirror["metadata"]["ownerReferences"][0]["kind"] == "Node"
    node.kubectl("delete", "pod", "static-n1", "--wait=false")
    again = eventually(
        lambda: (
            found if (found := node.get("pod", "static-n1"))["metadata"]["uid"] != mirror["metadata"]["uid"] else None
        )
    )
    eventually(lambda: status_of(node, "static-n1")["containerStatuses"] == mirror["status"]["containerStatuses"])
    assert (
        again["metadata"]["annotations"]["kubernetes.io/config.hash"]
        == mirror["metadata"]["annotations"]["kubernetes.io/config.hash"]
    )
    manifest.unlink()
    eventually(lambda: "static-n1" not in node.kubectl("get", "pods", "-o", "name"))


def test_a_static_pod_begins_anew_when_its_file_is_put_back_before_it_has_ended(node: Node, tmp_path: Path) -> None:
    manifest, away = node.manifests / "moved.yaml", tmp_path / "moved.yaml"
    command = f"cd {tmp_path}; trap 'touch ending; sleep 1; exit 0' TERM; echo >>begun; while :; do sleep 0.1; done"
    body = pod("moved", command, hostNetwork=True)
    del body["spec"]["nodeName"], body["spec"]["automountServiceAccountToken"]
    manifest.write_text(json.dumps(body))
    eventually((tmp_path / "begun").exists)
    manifest.rename(away)
    eventually((tmp_path / "ending").exists)
    away.rename(manifest)
    eventually(lambda: (tmp_path / "begun").read_text() == "\n\n")
    manifest.unlink()
    eventually(lambda: "moved-n1" not in node.kubectl("get", "pods", "-o", "name"))


# Termination

WAIT = "while :; do sleep 0.1; done"


def test_readiness_goes_on_during_termination_and_a_forced_delete_shortens_it(node: Node, tmp_path: Path) -> None:
    probe = {"exec": {"command": ["test", "-e", "$(DIR)/ready"]}, "periodSeconds": 1, "failureThreshold": 1}
    container = {"readinessProbe": probe, "env": [{"name": "DIR", "value": str(tmp_path)}]}
    node.create(pod("slow", f"cd $DIR; trap 'rm ready' TERM; touch ready; {WAIT}", container=container))
    wait_ready(node, "slow")
    node.delete("slow", 600)
    status = wait_condition(node, "slow", "Ready", status="False")
    assert "running" in status["containerStatuses"][0]["state"]
    node.delete("slow", 0)
    eventually(lambda: "slow" not in node.ask("/runningpods/")[1])


def test_all_hooks_begin_at_once_and_sidecars_get_their_signal_last_in_reverse_order(
    node: Node, tmp_path: Path
) -> None:
    story = tmp_path / "story"

    def told(name: str, hook: str, **fields: Any) -> dict[str, Any]:
        lifecycle = {"preStop": {"exec": {"command": ["sh", "-c", hook]}}}
        return shell(
            name,
            f"trap 'echo {name} >>{story}; exit' TERM; touch {tmp_path}/{name}; {WAIT}",
            lifecycle=lifecycle,
            **fields,
        )

    sidecars = [
        told("first", f"touch {tmp_path}/hooked", restartPolicy="Always"),
        told("second", "echo secret; exit 1", restartPolicy="Always"),
    ]
    main = told("main", f"until test -e {tmp_path}/hooked; do sleep 0.1; done")
    node.create(pod("ordered", "", containers=[main], initContainers=sidecars))
    eventually(lambda: all((tmp_path / name).exists() for name in ("first", "second", "main")))
    wait_ready(node, "ordered")
    node.delete("ordered", 600)
    node.wait_gone("ordered")
    assert story.read_text().split() == ["main", "second", "first"]
    assert eventually(lambda: node.events("ordered", "FailedPreStopHook")) == ["PreStopHook failed"]


def test_a_deletion_does_not_interrupt_the_start_of_a_container(node: Node) -> None:
    starting = pod("starting", "exec sleep 1000", annotations={"fake/start-takes": "1"})
    starting["metadata"]["finalizers"] = ["example.com/keep"]
    node.create(starting)
    eventually(lambda: node.events("starting", "Created"))
    node.delete("starting", 30)
    assert wait_failed(node, "starting")["containerStatuses"][0]["state"]["terminated"]["exitCode"] == 143


def test_a_pod_whose_sandbox_stopped_runs_again_although_the_clock_was_set_back(node: Node) -> None:
    probe = {"exec": {"command": ["true"]}, "initialDelaySeconds": 1, "periodSeconds": 1}
    node.create(
        pod("early", "exec sleep 1000", annotations={"fake/clock-ahead": "7200"}, container={"readinessProbe": probe})
    )
    wait_ready(node, "early")
    node.stop_sandbox("early")
    eventually(lambda: status_of(node, "early")["containerStatuses"][0]["restartCount"] == 1)
    wait_ready(node, "early")
    assert eventually(lambda: node.events("early", "SandboxChanged"))


# Readiness and probes


def test_a_readiness_gate_is_followed_both_ways(node: Node) -> None:
    node.create(pod("gated", "exec sleep 1000", readinessGates=[{"conditionType": "example.com/in-pool"}]))
    wait_condition(node, "gated", "Ready", reason="ReadinessGatesNotReady")
    for value in ("True", "False", "True"):
        node.api(
            "PATCH",
            f"{PODS}/gated/status",
            {"status": {"conditions": [{"type": "example.com/in-pool", "status": value}]}},
        )
        wait_condition(node, "gated", "Ready", status=value)


def test_seccomp_default_applies_and_a_limit_that_is_not_enforced_is_told(node: Node) -> None:
    node.create(pod("limited", "sleep 1000", container={"resources": {"limits": {"cpu": "10m", "memory": "64Mi"}}}))
    (entry,) = wait_ready(node, "limited")["containerStatuses"]
    assert node.in_runtime(entry).annotations["fake/seccomp"] == str(api_pb2.SecurityProfile.RuntimeDefault)
    (warning,) = eventually(lambda: node.events("limited", "LimitNotEnforced"))
    assert warning.startswith("Limits for memory are not enforced")
    node.delete("limited", 0)


@pytest.mark.skipif(not id_maps.is_whole(), reason="this user namespace has too few IDs for pods")
def test_a_pod_keeps_its_range_of_ids_in_a_new_sandbox(node: Node) -> None:
    def mappings() -> list[api_pb2.IDMapping]:
        sandboxes = node.cri("ListPodSandbox", api_pb2.ListPodSandboxRequest()).items
        newest = max((one for one in sandboxes if one.metadata.name == "users"), key=lambda one: one.metadata.attempt)
        status = node.cri("PodSandboxStatus", api_pb2.PodSandboxStatusRequest(pod_sandbox_id=newest.id)).status
        return list(status.linux.namespaces.options.userns_options.uids)

    node.create(pod("users", "exec sleep 1000", hostUsers=False))
    (entry,) = wait_ready(node, "users")["containerStatuses"]
    (mapping,) = mappings()
    assert mapping.length == 131072
    assert {mount.gidMappings[0].host_id for mount in node.in_runtime(entry).mounts} == {mapping.host_id}
    uid = node.api("GET", f"{PODS}/users")["metadata"]["uid"]
    record = node.directory / "root/pods" / uid / "userns"
    stored = [{"hostId": mapping.host_id, "containerId": 0, "length": 131072}]
    assert json.loads(record.read_text()) == {"uidMappings": stored, "gidMappings": stored}

    node.stop_sandbox("users")
    eventually(lambda: status_of(node, "users")["containerStatuses"][0]["restartCount"] > 0)
    assert mappings() == [mapping]
    assert "kubelet_started_user_namespaced_pods_total 2" in node.ask("/metrics")[1]
    node.delete("users", 0)
    eventually(lambda: not record.exists())


class Redirecting(http.server.BaseHTTPRequestHandler):
    """`/local` leads to `/away` on the same host, which leads to another host. All other paths fail."""

    def do_GET(self) -> None:
        location = {"/local": f"http://{self.headers['Host']}/away", "/away": "http://127.0.0.8/"}.get(self.path)
        self.send_response(302 if location else 500)
        self.send_header("Location", location or "")
        self.end_headers()
        self.wfile.write(self.path.encode())

    def log_message(self, *_: Any) -> None:
        pass


def test_probes_and_hooks_of_a_host_network_pod_ask_the_nodes_address(node: Node) -> None:
    with http.server.HTTPServer((NODE_IP, 0), Redirecting) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        port = server.server_address[1]
        # The status of a hook's response does not matter.
        container = {
            "readinessProbe": {"httpGet": {"path": "/local", "port": port}},
            "lifecycle": {"postStart": {"httpGet": {"port": port}}},
        }
        try:
            node.create(pod("hosted", "exec sleep 1000", hostNetwork=True, container=container))
            assert wait_ready(node, "hosted")["containerStatuses"][0]["restartCount"] == 0
        finally:
            server.shutdown()
    warnings = eventually(lambda: node.events("hosted", "ProbeWarning"))
    assert warnings == ["Readiness probe warning: Probe terminated redirects, Response body: /away"]
    assert (
        'prober_probe_duration_seconds_count{container="main",namespace="default",pod="hosted"'
        in node.ask("/metrics/probes")[1]
    )
    node.delete("hosted", 1)
    node.wait_gone("hosted")
    assert "hosted" not in node.ask("/metrics/probes")[1]


def test_a_startup_probe_that_is_refused_counts_only_after_the_first_second(node: Node) -> None:
    probe = {"tcpSocket": {"port": free_port()}, "periodSeconds": 1, "failureThreshold": 600}
    created_at = time.monotonic()
    node.create(pod("deaf", "exec sleep 1000", hostNetwork=True, container={"startupProbe": probe}))
    [failure] = eventually(lambda: node.events("deaf", "Unhealthy"))
    assert time.monotonic() - created_at >= 1
    assert failure.endswith("connect: connection refused")
    node.delete("deaf", 0)


def test_a_sidecar_in_back_off_does_not_keep_the_others_from_starting(node: Node, tmp_path: Path) -> None:
    sidecar = shell("sidecar", f"until test -e {tmp_path}/crash; do sleep 0.1; done; exit 1", restartPolicy="Always")
    init = shell("init", f"touch {tmp_path}/crash; until test -e {tmp_path}/go; do sleep 0.1; done")
    node.create(pod("beside", "exec sleep 1000", initContainers=[sidecar, init]))
    eventually(lambda: node.events("beside", "BackOff"))
    (tmp_path / "go").touch()
    eventually(lambda: status_of(node, "beside")["containerStatuses"][0]["started"], timeout_s=8)
    node.delete("beside", 1)


# Volumes


def test_volumes_reach_the_runtime_and_outlive_their_config_map(node: Node) -> None:
    node.create(
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "files"}, "data": {"key": "value"}},
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "reader"}},
    )
    volumes = [
        {"name": "files", "configMap": {"name": "files"}},
        {"name": "model", "image": {"reference": "model:1"}},
        {"name": "token", "projected": {"sources": [{"serviceAccountToken": {"path": "token"}}]}},
        {"name": "unused", "secret": {"secretName": "missing"}},
    ]
    mounts = [
        {"name": "files", "mountPath": "/files"},
        {"name": "model", "mountPath": "/files/inner/model"},
        {"name": "token", "mountPath": "/token"},
    ]
    user = os.geteuid() or 1000
    spec = {"volumes": volumes, "serviceAccountName": "reader", "securityContext": {"runAsUser": user}}
    node.create(pod("mounting", "exec sleep 1000", container={"volumeMounts": mounts}, **spec))
    files, model, token, *_ = node.in_runtime(wait_ready(node, "mounting")["containerStatuses"][0]).mounts
    assert (model.image.image, model.host_path, model.readonly) == ("sha256:model:1", "", True)
    assert Path(files.host_path, "inner/model").is_dir()
    assert Path(files.host_path).stat().st_mode & 0o7777 == 0o777
    found = Path(token.host_path, "token").stat()
    assert (found.st_mode & 0o777, found.st_uid) == (0o600, user)
    node.api("DELETE", "/api/v1/namespaces/default/configmaps/files")
    eventually(lambda: node.events("mounting", "FailedMount"))
    node.stop_sandbox("mounting")
    eventually(lambda: status_of(node, "mounting")["containerStatuses"][0]["restartCount"] == 1)
    node.delete("mounting", 1)
    node.wait_gone("mounting")


def test_a_sub_path_of_an_image_volume_is_left_to_the_runtime(node: Node) -> None:
    mount = {"name": "model", "mountPath": "/model", "subPathExpr": "$(PART)/weights"}
    container = {"volumeMounts": [mount], "env": [{"name": "PART", "value": "small"}]}
    manifest = node.add_static(
        pod(
            "part",
            "exec sleep 1000",
            container=container,
            volumes=[{"name": "model", "image": {"reference": "model:1"}}],
        )
    )
    started = eventually(lambda: node.in_runtime(node.own_status("part-n1")["containerStatuses"][0]))
    manifest.unlink()
    assert started.mounts[0].image_sub_path == "small/weights"


# Resources


def test_extended_resources_are_counted_and_a_critical_pod_preempts_for_them(node: Node) -> None:
    def allocatable() -> Any:
        return node.api("GET", "/api/v1/nodes/n1")["status"]["allocatable"].get("example.com/dongle")

    node.api("PATCH", "/api/v1/nodes/n1/status", {"status": {"capacity": {"example.com/dongle": "1"}}})
    assert eventually(allocatable) == "1"
    wants = {"resources": {"limits": {"example.com/dongle": "1"}}}
    node.create(pod("holder", "exec sleep 1000", container=wants))
    wait_ready(node, "holder")
    node.create(pod("late", "exec sleep 1000", container=wants))
    assert wait_failed(node, "late")["reason"] == "OutOfexample.com/dongle"
    node.create(pod("critical", "exec sleep 1000", container=wants, priorityClassName="system-node-critical"))
    wait_ready(node, "critical")
    assert wait_condition(node, "holder", "DisruptionTarget", reason="TerminationByKubelet")["reason"] == "Preempting"
    node.api("PATCH", "/api/v1/nodes/n1/status", {"status": {"capacity": {"example.com/dongle": None}}})
    eventually(lambda: allocatable() is None)


def test_a_resize_reaches_the_runtime_unless_it_would_kill_the_container(node: Node) -> None:
    def memory(amount: str) -> dict[str, Any]:
        return {"requests": {"memory": amount}, "limits": {"memory": amount}}

    def resize(group: str, name: str, amount: str) -> None:
        node.api("PATCH", f"{PODS}/resized/resize", {"spec": {group: [{"name": name, "resources": memory(amount)}]}})

    policy = [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]
    sidecar = shell("sidecar", "exec sleep 1000", restartPolicy="Always", resources=memory("20Mi"), resizePolicy=policy)
    node.create(pod("resized", "exec sleep 1000", container={"resources": memory("20Mi")}, initContainers=[sidecar]))
    wait_ready(node, "resized")
    resize("containers", "main", "5Mi")
    status = wait_condition(node, "resized", "PodResizeInProgress", reason="Error")
    assert (
        "memory limit (5242880) below current usage (10485760)"
        in condition({"status": status}, "PodResizeInProgress")["message"]
    )
    (main,) = status["containerStatuses"]
    assert (main["allocatedResources"], main["resources"]) == ({"memory": "5Mi"}, memory("20Mi"))
    resize("containers", "main", "30Mi")
    resize("initContainers", "sidecar", "40Mi")
    eventually(lambda: status_of(node, "resized")["initContainerStatuses"][0]["resources"] == memory("40Mi"))
    status = wait_ready(node, "resized")
    assert not [c for c in status["conditions"] if c["type"].startswith("PodResize")]
    entries = [*status["containerStatuses"], *status["initContainerStatuses"]]
    assert [entry["restartCount"] for entry in entries] == [0, 1]
    assert [node.in_runtime(entry).resources.linux.memory_limit_in_bytes for entry in entries] == [30 << 20, 40 << 20]


def test_all_containers_restart_by_a_rule_and_show_why(node: Node, tmp_path: Path) -> None:
    rules = [{"action": "RestartAllContainers", "exitCodes": {"operator": "In", "values": [42]}}]
    command = f"test -e {tmp_path}/once && exec sleep 1000; touch {tmp_path}/once; exit 42"
    containers = [
        shell("source", command, restartPolicy="Never", restartPolicyRules=rules),
        shell("other", "exec sleep 1000"),
    ]
    manifest = node.add_static(
        pod("anew", "", containers=containers, initContainers=[shell("init", "true")], restartPolicy="Never")
    )
    eventually(
        lambda: all(
            entry["ready"] and entry["restartCount"] for entry in node.own_status("anew-n1")["containerStatuses"]
        )
    )
    status = node.own_status("anew-n1")
    manifest.unlink()
    entries = [*status["initContainerStatuses"], *status["containerStatuses"]]
    assert [(entry["name"], entry["restartCount"]) for entry in entries] == [("init", 1), ("other", 1), ("source", 1)]
    assert {entry["lastState"]["terminated"]["reason"] for entry in entries} == {"RestartingAllContainers"}


def test_what_the_node_cannot_give_a_pod_is_said(node: Node) -> None:
    node.create(
        pod(
            "resolvers",
            "true",
            dnsConfig={"nameservers": ["127.0.0.2", "127.0.0.3", "127.0.0.4"]},
            restartPolicy="Never",
        ),
        pod("strict", "true", securityContext={"supplementalGroupsPolicy": "Strict"}),
    )
    (text,) = eventually(lambda: node.events("resolvers", "DNSConfigForming"))
    assert text.endswith("the applied nameserver line is: 10.96.0.10 127.0.0.2 127.0.0.3")
    assert wait_failed(node, "strict")["reason"] == "SupplementalGroupsPolicyNotSupported"
    node.api("PATCH", "/api/v1/nodes/n1", {"spec": {"unschedulable": True}})
    eventually(lambda: node.events("n1", "NodeNotSchedulable"))


def test_a_sync_probes_an_unready_container_at_once_and_its_end_is_counted(node: Node, tmp_path: Path) -> None:
    probe = {"exec": {"command": ["test", "-e", f"{tmp_path}/ready"]}, "periodSeconds": 3600}
    script = f"until test -e {tmp_path}/end; do sleep 0.05; done; exit 39"
    node.create(pod("triggered", script, restartPolicy="Never", container={"readinessProbe": probe}))
    eventually(lambda: node.events("triggered", "Unhealthy"))
    (tmp_path / "ready").touch()
    node.api("PATCH", f"{PODS}/triggered", {"metadata": {"labels": {"changed": "yes"}}})
    wait_ready(node, "triggered")
    (tmp_path / "end").touch()
    wait_failed(node, "triggered")
    assert (
        'kubelet_terminated_containers_total{container_type="container",exit_code="39",reason="Error"} 1\n'
        in node.ask("/metrics")[1]
    )


def test_another_boot_id_is_told_as_a_reboot(node: Node) -> None:
    boot_id = node.api("GET", "/api/v1/nodes/n1")["status"]["nodeInfo"]["bootID"]
    assert node.events("n1", "Rebooted") == []
    node.api("PATCH", "/api/v1/nodes/n1/status", {"status": {"nodeInfo": {"bootID": "earlier"}}})
    assert eventually(lambda: node.events("n1", "Rebooted")) == [f"Node n1 has been rebooted, boot id: {boot_id}"]


def test_metrics_have_upstreams_names_and_labels(node: Node) -> None:
    node.create(
        pod(
            "measured",
            "exec sleep 1000",
            container={"resources": {"limits": {"memory": "64Mi"}}},
            annotations={"fake/disk-bytes": "5000"},
        )
    )
    wait_ready(node, "measured")
    for path in ("/runningpods", "/runningpods/", "/pods/"):
        assert "measured" in [one["metadata"]["name"] for one in json.loads(node.ask(path)[1])["items"]]
    where = 'namespace="default",pod="measured"}'
    assert node.ask("/healthz?verbose")[1] == "[+]ping ok\n[+]log ok\n[+]syncloop ok\nhealthz check passed\n"
    expected = {
        "/metrics/slis": [r'kubernetes_healthcheck{name="syncloop",type="healthz"} 1'],
        "/metrics": [
            r'kubelet_running_containers{container_state="running"} [1-9]',
            r'kubelet_started_containers_total{container_type="container"} ',
        ],
        "/metrics/resource": [rf'container_memory_working_set_bytes{{container="main",{where} 10485760 \d{{13}}$'],
        "/metrics/cadvisor": [
            rf'container_spec_memory_limit_bytes{{container="main",.*{where} 67108864$',
            rf'container_cpu_usage_seconds_total{{container="",cpu="total",.*{where} ',
            r'container_memory_working_set_bytes{container="",id="/",',
        ],
    }
    for path, patterns in expected.items():
        text = node.ask(path)[1]
        assert [pattern for pattern in patterns if not re.search(f"^{pattern}", text, re.MULTILINE)] == []
    (entry,) = [one for one in json.loads(node.ask("/stats/summary")[1])["pods"] if one["podRef"]["name"] == "measured"]
    assert entry["ephemeral-storage"]["usedBytes"] == 5000 + entry["containers"][0]["logs"]["usedBytes"]
    assert json.loads(node.ask("/configz")[1])["kubeletconfig"]["syncFrequency"] == "1m0s"


def test_disk_pressure_evicts_the_biggest_writer_first_and_keeps_new_pods_out(node: Node) -> None:
    """This is the last test that uses the node: the threshold stays met, so every pod goes in the end."""
    node.create(
        pod("writer", "exec sleep 1000", annotations={"fake/disk-bytes": str(5 << 30)}), pod("quiet", "exec sleep 1000")
    )
    wait_ready(node, "writer")
    wait_ready(node, "quiet")
    node.stop()
    node.start("--eviction-hard=nodefs.available<1Ei")
    status = wait_failed(node, "writer")
    assert status["reason"] == "Evicted"
    assert status["message"].startswith(
        "The node was low on resource: ephemeral-storage. Threshold quantity: 1Ei, available: "
    )
    assert "Container main was using " in status["message"]
    wait_failed(node, "quiet")
    versions = [int(node.api("GET", f"{PODS}/{name}")["metadata"]["resourceVersion"]) for name in ("writer", "quiet")]
    assert versions == sorted(versions)
    node.create(pod("newcomer", "exec sleep 1000"))
    assert wait_failed(node, "newcomer")["message"] == "Pod was rejected: The node had condition: [DiskPressure]. "


def test_an_unknown_flag_and_a_broken_file_end_the_start(tmp_path: Path) -> None:
    broken = tmp_path / "config.yaml"
    broken.write_text("apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nmaxPods: many\n")
    for argv, message in (
        (["--no-such-flag"], "unknown flag: --no-such-flag"),
        ([f"--config={broken}"], "cannot unmarshal string into Go struct field KubeletConfiguration.maxPods"),
    ):
        done = subprocess.run(
            [sys.executable, "-m", "kubette.kubelet", *argv], capture_output=True, text=True, timeout=TIMEOUT_S
        )
        assert done.returncode == 1
        assert message in done.stderr


CREDENTIAL_PLUGIN = """#!/bin/sh
cat >> "$1"
[ -n "$PASSWORD" ] || { echo no password >&2; exit 3; }
echo '{"kind": "CredentialProviderResponse", "apiVersion": "credentialprovider.kubelet.k8s.io/v1",
       "cacheKeyType": "Registry", "auth": {"*.example": {"username": "u", "password": "'$PASSWORD'"}}}'
"""


def test_credential_providers_open_a_private_registry(node: Node) -> None:
    def provider(name: str, password: str, **more: Any) -> dict[str, Any]:
        (node.directory / name).write_text(CREDENTIAL_PLUGIN)
        (node.directory / name).chmod(0o755)
        return {
            "name": name,
            "apiVersion": "credentialprovider.kubelet.k8s.io/v1",
            "matchImages": [f"{name}.example"],
            "defaultCacheDuration": "1h",
            "args": [str(node.directory / f"{name}.requests")],
            "env": [{"name": "PASSWORD", "value": password}],
            **more,
        }

    def requests(name: str) -> list[dict[str, Any]]:
        return [json.loads(line) for line in (node.directory / f"{name}.requests").read_text().splitlines()]

    token = {
        "serviceAccountTokenAudience": "registry",
        "cacheType": "ServiceAccount",
        "requireServiceAccount": True,
        "requiredServiceAccountAnnotationKeys": ["example.com/role"],
    }
    providers = [
        provider("broken", "", matchImages=["*.example"]),
        provider("plain", "open-sesame"),
        provider("personal", "open-sesame", tokenAttributes=token),
    ]
    config = node.directory / "providers.json"
    head = {"apiVersion": "kubelet.config.k8s.io/v1", "kind": "CredentialProviderConfig"}
    config.write_text(json.dumps(head | {"providers": providers}))
    node.stop()
    node.start(f"--image-credential-provider-config={config}", f"--image-credential-provider-bin-dir={node.directory}")
    account = {"name": "puller", "annotations": {"example.com/role": "reader", "other": "x"}}
    node.create(
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": account},
        pod("pull-a", "true", image="plain.example/private/a:1", restartPolicy="Never"),
        pod("pull-b", "true", image="plain.example/private/b:1", restartPolicy="Never"),
        pod("pull-c", "true", image="personal.example/private/c:1", restartPolicy="Never", serviceAccountName="puller"),
        pod("pull-d", "true", image="personal.example/private/d:1", restartPolicy="Never"),
    )
    eventually(lambda: all(node.events(name, "Pulled") for name in ("pull-a", "pull-b", "pull-c")))
    assert "401 Unauthorized" in eventually(lambda: node.events("pull-d", "Failed"))[0]
    [plain] = requests("plain")
    assert plain["image"] in ("plain.example/private/a", "plain.example/private/b")
    [personal] = requests("personal")
    assert personal["serviceAccountAnnotations"] == {"example.com/role": "reader"}
    review = {"spec": {"token": personal["serviceAccountToken"], "audiences": ["registry"]}}
    assert node.api("POST", "/apis/authentication.k8s.io/v1/tokenreviews", review)["status"]["authenticated"]
    assert "exit status 3: no password" in (node.directory / "kubelet.log").read_text()
    for name in "abcd":
        node.delete(f"pull-{name}", 0)


IMPATIENT_KUBELET = """
from kubette.kubelet import __main__
from kubette.kubelet.csi import attachments
attachments.ATTACH_TIMEOUT_S = 0.1
__main__.main()
"""


def test_a_pod_fails_when_its_node_cannot_attach_another_volume(node: Node) -> None:
    node.stop()
    node.start(program=("-c", IMPATIENT_KUBELET))
    storage = "/apis/storage.k8s.io/v1"
    # Only a driver that can correct its volume limit lets the pod fail. The pod of the other one keeps waiting.
    for name, spec in (("correcting", {"nodeAllocatableUpdatePeriodSeconds": 10}), ("fixed", {})):
        node.api("POST", f"{storage}/csidrivers", {"metadata": {"name": name}, "spec": spec})
        create_bound_csi_claim(node, name)
        attachment = csi.attachment_name(name, name, "n1")
        spec = {"attacher": name, "nodeName": "n1", "source": {"persistentVolumeName": name}}
        node.api("POST", f"{storage}/volumeattachments", {"metadata": {"name": attachment}, "spec": spec})
        status = {"attachError": {"message": "no free slot", "errorCode": 8}}
        node.api("PATCH", f"{storage}/volumeattachments/{attachment}/status", {"status": status})
        mounts = {"volumeMounts": [{"name": "v", "mountPath": "/v"}]}
        volumes = [{"name": "v", "persistentVolumeClaim": {"claimName": name}}]
        node.create(pod(name, "true", container=mounts, volumes=volumes))

    eventually(lambda: status_of(node, "correcting")["phase"] == "Failed")
    status = status_of(node, "correcting")
    assert status["reason"] == "VolumeAttachmentLimitExceeded"
    assert status["message"].startswith("Pod was rejected: Node has reached its volume attachment limit")
    assert status["message"].endswith("no free slot (CSI driver correcting)")
    assert "CSI driver fixed to attach" in eventually(lambda: node.events("fixed", "FailedMount"))[0]
    assert status_of(node, "fixed")["phase"] == "Pending"
    for name in ("correcting", "fixed"):
        node.delete(name, 0)


def create_bound_csi_claim(node: Node, name: str) -> None:
    """The claim, its volume, the volume's handle and its driver all have this name."""
    size = {"storage": "1Gi"}
    modes = {"accessModes": ["ReadWriteOnce"]}
    claims = "/api/v1/namespaces/default/persistentvolumeclaims"
    spec = {**modes, "resources": {"requests": size}, "volumeName": name}
    claim = node.api("POST", claims, {"metadata": {"name": name}, "spec": spec})
    node.api("PATCH", f"{claims}/{name}/status", {"status": {"phase": "Bound", "capacity": size}})
    reference = {"name": name, "namespace": "default", "uid": claim["metadata"]["uid"]}
    spec = {**modes, "capacity": size, "claimRef": reference, "csi": {"driver": name, "volumeHandle": name}}
    node.api("POST", "/api/v1/persistentvolumes", {"metadata": {"name": name}, "spec": spec})
