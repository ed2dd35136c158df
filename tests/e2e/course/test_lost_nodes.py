"""Rows O02-O04 and C02-C04: a machine loses its power, and comes back soon or late."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from harness.clusters import control_plane
from harness.clusters.cluster import Cluster
from harness.clusters.lost_nodes import (
    MANAGER,
    TOLERATION_S,
    TOPOLOGY,
    UNREACHABLE,
    deployment,
    grace,
    no_execute,
    pods,
    seconds,
    template,
    timings,
    wait_unknown,
)
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl
from kubette.stdx.mappings import get_in


@contextmanager
def without_power(cluster: Cluster, *machines: str) -> Iterator[None]:
    for machine in machines:
        cluster("machine", "kill", machine)
    try:
        yield
    finally:
        for machine in machines:
            cluster("machine", "start", machine)
        ready = (
            "{range .items[*]}{.metadata.name}={.status.conditions[?(@.type=='Ready')].status} "
            "{.spec.taints[*].effect};{end}"
        )
        eventually(
            lambda: cluster.kubectl.jsonpath(ready, "nodes"),
            lambda seen: all(f"{machine}=True ;" in seen for machine in machines),
            90,
            "nodes that are Ready and without taints",
        )


def bare_pod(name: str, node: str, tolerated_s: int | None = None) -> dict[str, Any]:
    pod = template(name, tolerated_s)
    pod["metadata"]["name"] = name
    pod["spec"]["nodeSelector"] = {TOPOLOGY: node}
    return {"apiVersion": "v1", "kind": "Pod", **pod}


def ready_endpoints(kubectl: Kubectl, service: str) -> int:
    slices = kubectl.json("get", "endpointslices", "-l", f"kubernetes.io/service-name={service}")["items"]
    return sum(bool(get_in(e, "conditions", "ready")) for one in slices for e in one.get("endpoints") or [])


def restarts(pod: dict[str, Any]) -> int:
    return sum(int(s["restartCount"]) for s in pod["status"].get("containerStatuses") or [])


def test_o02_o03_o04_c02_c03_c04_a_node_is_lost_and_comes_back(
    style: str, cluster: Cluster, kubectl: Kubectl, is_long: bool
) -> None:
    """blue has a replica elsewhere, green is alone: what tolerates the loss for 300 s is there again as it was, what
    does not is gone or elsewhere.
    """
    is_by_flag = style == "systemd" and not is_long
    tolerated = None if is_long or is_by_flag else TOLERATION_S
    kubectl.apply(
        deployment("blue", 2, tolerated),
        bare_pod("green", "node01", tolerated),
        bare_pod("steady", "node01", 600 if is_by_flag else None),
    )
    kubectl("expose", "deployment", "blue", "--port=80")
    kubectl("expose", "pod", "green", "--port=80")
    kubectl("rollout", "status", "deployment/blue", "--timeout=60s")
    kubectl.wait("condition=Ready", "pod", "--all")
    eventually(
        lambda: (ready_endpoints(kubectl, "blue"), ready_endpoints(kubectl, "green")), lambda seen: seen == (2, 1)
    )
    before = pods(kubectl, "node01")
    assert len(before) == 3
    steady = next(pod for pod in before.values() if pod["metadata"]["name"] == "steady")
    silent = kubectl.json("get", "pod", "green" if is_by_flag else "steady")
    (default,) = (t for t in silent["spec"]["tolerations"] if t["key"] == UNREACHABLE)
    assert default["tolerationSeconds"] == 300
    with control_plane.edited(cluster, style, MANAGER, timings(style, is_long)):
        if is_long:
            with without_power(cluster, "node01"):
                time.sleep(120)  # the row's own two minutes
            eventually(
                lambda: {uid: restarts(pod) for uid, pod in pods(kubectl, "node01").items()},
                lambda seen: seen == dict.fromkeys(before, 1),
                60,
            )
            kubectl.wait("condition=Ready", "pod", "--all", timeout_s=60)
        with without_power(cluster, "node01"):
            last_sign = kubectl.jsonpath("{.spec.renewTime}", "lease", "node01", "-n", "kube-node-lease")
            wait_unknown(kubectl, "node01", is_long=is_long)
            # C02: NotReady by the grace period, with the words and the taints.
            node = kubectl.json("get", "node", "node01")
            ready = next(c for c in node["status"]["conditions"] if c["type"] == "Ready")
            assert (ready["reason"], ready["message"]) == ("NodeStatusUnknown", "Kubelet stopped posting node status.")
            silent_s = seconds(last_sign, ready["lastTransitionTime"])
            assert grace(is_long) - 1 <= silent_s <= (46 if is_long else 600), silent_s
            assert "NotReady" in next(
                line for line in kubectl("get", "nodes").splitlines() if line.startswith("node01 ")
            )
            effects = {"NoSchedule", "NoExecute"}
            eventually(
                lambda: {t["effect"] for t in kubectl.json("get", "node", "node01")["spec"].get("taints") or []},
                lambda seen: seen >= effects,
            )
            # O02: the service of blue goes on, that of green is gone.
            eventually(
                lambda: (ready_endpoints(kubectl, "blue"), ready_endpoints(kubectl, "green")),
                lambda seen: seen in ((1, 0), (2, 0)),
            )
            address = kubectl.jsonpath("{.spec.clusterIP}", "service", "blue")
            eventually(
                lambda: cluster.run("ssh", "node02", "--", "curl", "-s", "-m", "2", f"http://{address}").stdout,
                lambda page: "nginx" in page,
            )
            # C03, C04, O04: after what they tolerate, blue is made elsewhere, green only ends.
            eventually(lambda: ready_endpoints(kubectl, "blue"), lambda count: count == 2, 400 if is_long else 60)
            evicted = [p for p in pods(kubectl, "node01").values() if p["metadata"].get("deletionTimestamp")]
            names = {p["metadata"]["labels"]["app"] for p in evicted}
            assert names == ({"blue", "green", "steady"} if is_long else {"blue", "green"})
            tainted = no_execute(kubectl, "node01")
            # they ask for 30 s of grace, which nobody grants: the mark is that much later than the eviction
            for pod in evicted:
                asked = (
                    seconds(tainted, pod["metadata"]["deletionTimestamp"])
                    - pod["metadata"]["deletionGracePeriodSeconds"]
                )
                assert asked >= (300 if is_long else TOLERATION_S) - 1, pod["metadata"]
            if is_long:  # C03's 340 s, ten more or less, until there is another one
                made = max(
                    pod["metadata"]["creationTimestamp"]
                    for pod in pods(kubectl).values()
                    if pod["metadata"]["labels"]["app"] == "blue"
                )
                assert 330 <= seconds(last_sign, made) <= 350, seconds(last_sign, made)
            # Of the dead node's pods nobody says that they have ended: Terminating until its kubelet is back.
            shown = next(line for line in kubectl("get", "pods").splitlines() if line.startswith("green "))
            assert "Terminating" in shown
        gone = {p["metadata"]["uid"] for p in evicted}
        eventually(
            lambda: gone & pods(kubectl).keys(), lambda left: not left, 60, "evicted pods end when the kubelet is back"
        )
        now = pods(kubectl)
        assert {p["spec"]["nodeName"] for p in now.values() if p["metadata"]["labels"]["app"] == "blue"} == {"node02"}
        assert not [p for p in now.values() if p["metadata"]["labels"]["app"] == "green"]  # for ever
        if is_long:
            assert pods(kubectl, "node01") == {}  # the returned node is empty
        else:  # O03: within its five minutes a pod is the very same, once restarted
            eventually(
                lambda: {uid: restarts(pod) for uid, pod in pods(kubectl, "node01").items()},
                lambda seen: seen == {steady["metadata"]["uid"]: 1},
                60,
            )
            kubectl.wait("condition=Ready", "pod/steady")
