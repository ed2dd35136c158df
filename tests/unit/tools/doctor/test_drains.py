"""When a drain hangs, the doctor names the budget, the held pod, and the pod that is not ready."""

from typing import Any

import pytest

from kubette.tools.doctor import conditions, finding

from . import healthy
from .breaks import Break, both, deleted, listed, quick_event, spec
from .healthy import obj, pod, waiting

LABELS = {"app": "shop"}
OWNER = {"kind": "ReplicaSet", "name": "shop-1", "uid": "uid-default-shop-1", "controller": True}
NO_ROOM = "0/2 nodes are available: 2 Insufficient cpu. preemption: 0/2 nodes are available."


def member(name: str, node_name: str = "controlplane", age_s: float = 60, **status: Any) -> dict[str, Any]:
    made = pod(name, node_name=node_name, age_s=age_s, labels=LABELS)
    made["metadata"]["ownerReferences"] = [OWNER]
    made["status"] |= status
    return made


def unready(reason: str, message: str) -> dict[str, Any]:
    return member("new", conditions=[{"type": "Ready", "status": "False", "reason": reason, "message": message}])


def during_drain(change: Break, held: dict[str, Any] | None = None) -> list[finding.Finding]:
    wanted = {"minAvailable": 1, "selector": {"matchLabels": LABELS}}
    counts = {"expectedPods": 2, "currentHealthy": 1, "desiredHealthy": 1}
    drain = both(
        listed("poddisruptionbudgets", obj("shop", "default", spec=wanted, status=counts)),
        listed("pods", held or member("held", "node01", age_s=3600)),
        spec("nodes", "node01", unschedulable=True),
    )
    return finding.examine(change(drain(healthy.facts())), conditions.TABLE)


UNSCHEDULABLE = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": NO_ROOM}
STARTING = waiting(member("new"), "ContainerCreating")
PROBED = unready("ContainersNotReady", "containers with unready status: [main]")
REFUSED = {"replicas": 0, "conditions": [{"type": "ReplicaFailure", "status": "True", "message": "exceeded quota"}]}


@pytest.mark.parametrize(
    ("change", "cause"),
    [
        (
            listed("pods", member("new", "", phase="Pending", conditions=[UNSCHEDULABLE], containerStatuses=[])),
            "the replacement new is not ready: 0/2 nodes are available: 2 Insufficient cpu",
        ),
        (listed("pods", waiting(member("new"), "ErrImagePull", "not found")), "ErrImagePull: not found"),
        (listed("pods", STARTING), "the replacement new is not ready"),
        (
            both(listed("pods", STARTING), quick_event("FailedAttachVolume", "Multi-Attach error", STARTING)),
            "FailedAttachVolume: Multi-Attach error",
        ),
        (
            both(listed("pods", PROBED), quick_event("Unhealthy", "Readiness probe failed: 503", PROBED)),
            "Readiness probe failed: 503",
        ),
        (listed("pods", unready("ReadinessGatesNotReady", 'gate "lb" is closed')), 'gate "lb" is closed'),
        (
            listed("replicasets", obj("shop-1", "default", spec={"replicas": 2}, status=REFUSED)),
            "FailedCreate: exceeded quota",
        ),
        (listed("pods", deleted(member("old"), 1)), "old is still Terminating, and has no replacement"),
        (both(), "no replacement has been created"),
    ],
)
def test_the_budget_is_named_with_the_held_pod_and_the_cause(change: Break, cause: str) -> None:
    findings = during_drain(change)
    (found,) = (each for each in findings if each.id == "budget-blocks-drain")
    assert (found.severity, found.where) == (finding.WARNING, "poddisruptionbudget/shop")
    assert "held stays on its cordoned node node01" in found.why
    assert any(each.why.endswith(cause) or each.what.endswith(cause) for each in findings)


def test_a_pod_that_no_drain_evicts_is_not_held() -> None:
    daemon = member("daemon", "node01")
    daemon["metadata"]["ownerReferences"] = [OWNER | {"kind": "DaemonSet"}]
    assert [each.id for each in during_drain(both(), daemon)] == ["node-cordoned"]
