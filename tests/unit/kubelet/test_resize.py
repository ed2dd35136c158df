"""A pod that is resized in place gets what the node can give, and its status says what it has."""

from typing import Any

import pytest

from kubette.kubelet.decisions import resize
from kubette.kubelet.decisions.pod_actions import PodActions
from kubette.kubelet.node.allocations import Allocations
from kubette.kubelet.pods.recorder import EventRecorder
from kubette.kubelet.status.container_statuses import Inputs
from kubette.kubelet.status.pod_status import compute_status
from kubette.kubelet.status.status_patch import status_patch

from .builders import container, pod, ran, runtime

ALLOCATABLE = {"cpu": "2", "memory": "1Gi", "pods": "9"}


def asks(cpu: str, memory: str = "64Mi", **fields: Any) -> dict[str, Any]:
    return container(
        "web", resources={"requests": {"cpu": cpu, "memory": memory}, "limits": {"memory": memory}}, **fields
    )


def running(before: dict[str, Any], after: dict[str, Any]) -> dict[str, Any]:
    """A pod that runs with the resources of `before` and whose spec says `after` now."""
    status = compute_status(pod(before), runtime(ran("web")), Inputs(now=0, release=(1, 37)))
    return {**pod(after), "status": status}


def test_a_pod_that_is_not_resized_stays_as_it_is() -> None:
    a_pod = running(asks("500m"), asks("0.5"))
    assert resize.plan(a_pod, list, ALLOCATABLE) == resize.Resize(a_pod)
    new = pod(asks("1"))
    assert resize.plan(new, list, ALLOCATABLE).pod is new


def test_what_fits_is_given_at_once() -> None:
    a_pod = running(asks("500m"), asks("1"))
    assert resize.allocated(a_pod)["spec"]["containers"][0]["resources"]["requests"]["cpu"] == "500m"
    found = resize.plan(a_pod, list, ALLOCATABLE)
    assert (found.pod, found.changes, found.pending) == (a_pod, [resize.Change("web", restarts=False)], None)


def test_a_policy_may_want_a_new_beginning() -> None:
    policy = [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]
    cheap = resize.plan(running(asks("500m"), asks("1", resizePolicy=policy)), list, ALLOCATABLE)
    dear = resize.plan(running(asks("500m"), asks("500m", "128Mi", resizePolicy=policy)), list, ALLOCATABLE)
    assert (cheap.changes[0].restarts, dear.changes[0].restarts) == (False, True)
    actions = PodActions()
    actions.resize(runtime(ran("web")), dear.changes)
    assert (actions.start, actions.kill[0].message) == (["web"], "Container web resize requires restart")


@pytest.mark.parametrize(
    ("cpu", "minor", "pending"),
    [
        ("3", 36, ("Deferred", "Node didn't have enough resource: cpu, requested: 3000, used: 1000, capacity: 2000")),
        ("3", 35, ("Infeasible", "Node didn't have enough capacity: cpu, requested: 3000, capacity: 2000")),
        (
            "1500m",
            35,
            ("Deferred", "Node didn't have enough resource: cpu, requested: 1500, used: 1000, capacity: 2000"),
        ),
    ],
)
def test_what_does_not_fit_waits_with_the_reason(cpu: str, minor: int, pending: tuple[str, str]) -> None:
    neighbour = pod(asks("1"))
    neighbour["metadata"]["uid"] = "other"
    a_pod = running(asks("500m"), asks(cpu))
    found = resize.plan(a_pod, lambda: [a_pod, neighbour], ALLOCATABLE, minor=minor)
    assert (found.pending, found.changes) == (pending, [])
    shown = compute_status(
        found.pod, runtime(ran("web")), Inputs(now=0, release=(1, 37), resize=("PodResizePending", *pending))
    )
    assert shown["containerStatuses"][0]["allocatedResources"]["cpu"] == "500m"
    condition = next(c for c in shown["conditions"] if c["type"] == "PodResizePending")
    assert (condition["reason"], condition["message"]) == pending
    # When it fits, the condition goes: a merge alone would keep it.
    done = compute_status({**a_pod, "status": shown}, runtime(ran("web")), Inputs(now=0, release=(1, 37)))
    patch = status_patch(shown, done)
    assert patch is not None
    assert {"$patch": "delete", "type": "PodResizePending"} in patch["conditions"]
    assert patch["containerStatuses"][0]["resources"]["requests"]["cpu"] == cpu


def test_the_class_of_service_that_the_server_shows_is_left_alone() -> None:
    assert status_patch({"qosClass": "Burstable"}, {"qosClass": "BestEffort", "phase": "Running"}) == {
        "phase": "Running"
    }


def test_a_deferred_resize_of_higher_priority_gets_the_room_first() -> None:
    def named(uid: str, cpu: str, priority: int = 0) -> dict[str, Any]:
        made = pod(asks(cpu), priority=priority)
        made["metadata"]["uid"] = uid
        return made

    allocations = Allocations(EventRecorder(None, "node"), (1, 36))
    pods = [named("low", "100m"), named("high", "100m", 5), named("big", "1700m")]
    for one in pods:
        allocations.admit(one)

    def retry() -> list[str]:
        allocations.retry(lambda: map(allocations.applied, pods), lambda: ALLOCATABLE)
        return [allocations.applied(one)["spec"]["containers"][0]["resources"]["requests"]["cpu"] for one in pods[:2]]

    allocations.desire(named("low", "1500m"))
    allocations.desire(named("high", "1500m", 5))
    assert retry() == ["100m", "100m"]
    pods.pop()
    assert retry() == ["100m", "1500m"]


def test_new_limits_of_the_pod_reach_the_containers_that_have_none() -> None:
    def limited(memory: str) -> dict[str, Any]:
        return pod(
            asks("1"), container("free"), resources={"limits": {"memory": memory}, "requests": {"memory": memory}}
        )

    status = compute_status(
        limited("128Mi"), runtime(ran("web"), ran("free")), Inputs(now=0, release=(1, 36), shows_pod_resources=True)
    )
    found = resize.plan({**limited("256Mi"), "status": status}, list, ALLOCATABLE)
    assert found.changes == [resize.Change("free", restarts=False)]
