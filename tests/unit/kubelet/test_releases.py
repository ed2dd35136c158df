"""The release in which each part of a pod's and of a node's status appears."""

import dataclasses
import json

from kubette.kubelet.cri.runtime_state import Abilities
from kubette.kubelet.node import node_status
from kubette.kubelet.status import pod_status
from kubette.kubelet.status.container_statuses import Inputs

from .builders import NOTHING, container, pod, ran, runtime


def first_releases(status_in, texts):
    statuses = {minor: json.dumps(status_in((1, minor))) for minor in range(28, 38)}
    return {text: next((minor for minor in statuses if text in statuses[minor]), None) for text in texts}


def test_a_pods_status_grows_with_the_release():
    rules = [{"action": "RestartAllContainers", "exitCodes": {"operator": "In", "values": [1]}}]
    mounts = [{"name": "v", "mountPath": "/v"}]
    web = pod(container("web", volumeMounts=mounts, resources={"requests": {"cpu": "1"}}, restartPolicyRules=rules))
    running = runtime(dataclasses.replace(ran("web"), uid=1, gid=2, groups=(3,), stop_signal="SIGINT"))
    expected = {
        "hostIPs": 29,
        "PodReadyToStartContainers": 29,
        "volumeMounts": 31,
        '{"uid": 1, "gid": 2, "supplementalGroups": [3]}': 33,
        "allocatedResources": 33,
        "AllContainersRestarting": 36,
        "SIGINT": None,
    }

    def status_in(release, **gates):
        return pod_status.compute_status(web, running, Inputs(0, release, host_ips=("10.0.0.1",), **gates))

    assert first_releases(status_in, expected) == expected
    assert status_in((1, 37), shows_stop_signal=True)["containerStatuses"][0]["stopSignal"] == "SIGINT"


def test_a_pod_that_lost_its_sandbox_stays_initialized_in_newer_releases():
    web = pod(init=[container("init")]) | {"status": {"conditions": [{"type": "Initialized", "status": "True"}]}}
    expected = {'"Initialized", "status": "True"': 36, "PodSandboxNotReady": 37}
    assert (
        first_releases(lambda release: pod_status.compute_status(web, NOTHING, Inputs(0, release)), expected)
        == expected
    )


def test_a_nodes_status_grows_with_the_release():
    def status_in(release):
        machine = node_status.Machine(1, 1, 1, 1, "", "", "", "", "", "", swap_bytes=1)
        facts = node_status.Facts("n1", "n1", machine, release, "v1", abilities=Abilities((("", True, True),)))
        return node_status.compute_status(facts, {"conditions": [{"type": "Foreign"}]}, 0)

    expected = {"Foreign": 28, "runtimeHandlers": 31, "swap": 33, "supplementalGroups": 33, 'ProxyVersion": ""': 33}
    assert first_releases(status_in, expected) == expected
