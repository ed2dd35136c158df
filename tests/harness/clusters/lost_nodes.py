"""Nodes whose machine has no power: the timings by which that is noticed, and what is seen of it.

Shortened: a node is given up after GRACE_S, and pods say themselves how long they tolerate that. With --long:
upstream's 5 s, 40 s and 300 s.
"""

from datetime import datetime
from typing import Any

from harness.processes.kubectl import Kubectl

MANAGER = "kube-controller-manager"
GRACE_S = 16  # more than a kubelet's 10 s between two signs of life, and a busy machine's
TOLERATION_S = 3
UNREACHABLE = "node.kubernetes.io/unreachable"
TOPOLOGY = "kubernetes.io/hostname"
QUICK_CONFIG = f"""
apiVersion: kubette.io/v1alpha1
kind: Cluster
extraArgs:
  kube-controller-manager: {{node-monitor-period: 1s, node-monitor-grace-period: {GRACE_S}s}}
"""


def grace(is_long: bool) -> int:
    return 40 if is_long else GRACE_S


def timings(style: str, is_long: bool) -> str:
    """The `sed` script that gives the controller manager flags with real minutes, or shortened ones."""
    flags = {"--node-monitor-period": 5 if is_long else 1, "--node-monitor-grace-period": grace(is_long)}
    if style == "kubeadm":
        lines = "".join(f"\\n    - {flag}={value}s" for flag, value in flags.items())
        return f"s/- --leader-elect=true/- --leader-elect=false{lines}/"
    # Courses still set the time for all pods without a toleration of their own in this way.
    eviction = f"--pod-eviction-timeout={300 if is_long else TOLERATION_S}s"
    return "; ".join(
        [
            f"s/--leader-elect=true/--leader-elect=false {eviction}/",
            *(f"s/{flag}=[0-9a-z]*/{flag}={value}s/" for flag, value in flags.items()),
        ]
    )


def template(name: str, tolerated_s: int | None) -> dict[str, Any]:
    spec: dict[str, Any] = {"containers": [{"name": "nginx", "image": "nginx"}]}
    if tolerated_s is not None:
        spec["tolerations"] = [
            {"key": UNREACHABLE, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": tolerated_s}
        ]
    return {"metadata": {"labels": {"app": name}}, "spec": spec}


def deployment(name: str, replicas: int, tolerated_s: int | None = None) -> dict[str, Any]:
    """Its pods are spread evenly over the workers."""
    labels = {"matchLabels": {"app": name}}
    pod = template(name, tolerated_s)
    spread = {"maxSkew": 1, "topologyKey": TOPOLOGY, "whenUnsatisfiable": "ScheduleAnyway", "labelSelector": labels}
    pod["spec"]["topologySpreadConstraints"] = [spread]
    spec = {"replicas": replicas, "selector": labels, "template": pod}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}


def pods(kubectl: Kubectl, node: str = "") -> dict[str, dict[str, Any]]:
    """By uid."""
    only = (f"--field-selector=spec.nodeName={node}",) if node else ()
    return {p["metadata"]["uid"]: p for p in kubectl.json("get", "pods", *only)["items"]}


def seconds(earlier: str, later: str) -> float:
    return (datetime.fromisoformat(later) - datetime.fromisoformat(earlier)).total_seconds()


def wait_unknown(kubectl: Kubectl, *nodes: str, is_long: bool) -> None:
    kubectl.wait("condition=Ready=Unknown", *(f"node/{node}" for node in nodes), timeout_s=grace(is_long) + 60)


def no_execute(kubectl: Kubectl, node: str) -> str:
    """When the node got the taint that evicts; empty while it has none."""
    taints = kubectl.json("get", "node", node)["spec"].get("taints") or []
    return next((str(t["timeAdded"]) for t in taints if t["key"] == UNREACHABLE and t["effect"] == "NoExecute"), "")
