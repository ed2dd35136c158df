"""Stories about pods."""

from kubette.tools.doctor.facts import Container
from unit.tools.doctor.breaks import (
    WEB,
    Break,
    both,
    changed,
    deleted,
    listed,
    on,
    pending,
    quick_event,
    spec,
)
from unit.tools.doctor.healthy import obj, pod, waiting


def creating(**container: object) -> Break:
    main = {"name": "main", **container}
    return both(listed("pods", waiting(WEB, "ContainerCreating")), spec("pods", "broken", containers=[main]))


STORIES: list[tuple[str, Break, str]] = [
    (
        "pod-volume-missing",
        both(creating(), quick_event("FailedMount", "no space", WEB)),
        "FailedMount: no space",
    ),
    (
        "pod-hook-waiting",
        both(
            creating(lifecycle={"postStart": {"exec": {}}}),
            on(1, containers=(Container("main", "broken", "default", "CONTAINER_RUNNING", 0),)),
        ),
        "postStart hook",
    ),
    (
        "pod-unschedulable",
        listed("pods", pending("0/2 nodes are available: 2 Insufficient cpu.")),
        "2 Insufficient cpu",
    ),
    (
        "pod-unschedulable",
        listed("pods", pending("0/2 nodes are available: 2 node(s) had untolerated taint {team: blue}.")),
        "taint {team: blue}",
    ),
    (
        "pod-unschedulable",
        lambda facts: listed("pods", pending("0/2 nodes are available: 2 node(s) had untolerated taint(s)."))(
            changed(
                "nodes", "node01", lambda node: {**node, "spec": {"taints": [{"key": "team", "effect": "NoSchedule"}]}}
            )(facts)
        ),
        "does not tolerate these taints: team",
    ),
    (
        "pod-unschedulable",
        listed("pods", pending("0/2 nodes are available: 1 node(s) were unschedulable, 1 is new. preemption: none.")),
        "the scheduler says: 1 node(s) were unschedulable, 1 is new\n",
    ),
    (
        "pod-image-not-found",
        both(
            listed("pods", waiting(WEB, "ImagePullBackOff", 'Back-off pulling image "nginx"')),
            quick_event("Failed", 'Failed to pull image "nginx": dial tcp: connection refused', WEB),
        ),
        "cannot be pulled: dial tcp: connection refused\ncheck the image",
    ),
    ("pod-not-noticed", listed("pods", pending()), "no scheduler has tried"),
    ("pod-not-noticed", listed("pods", pending(schedulerName="mine")), '"mine"'),
    (
        "pod-image-not-found",
        listed("pods", waiting(pod("x", image="ngnix"), "ImagePullBackOff", "not found")),
        '"ngnix" cannot be pulled: not found',
    ),
    (
        "pod-crash-loop",
        listed(
            "pods",
            waiting(
                WEB, "CrashLoopBackOff", lastState={"terminated": {"exitCode": 127, "reason": "Error"}}, restartCount=4
            ),
        ),
        "it was started 5 times\nits program has failed",
    ),
    (
        "pod-crash-loop",
        listed(
            "pods", waiting(WEB, "CrashLoopBackOff", lastState={"terminated": {"exitCode": 137, "reason": "OOMKilled"}})
        ),
        "lack of memory; its limit is not set",
    ),
    (
        "pod-config-missing",
        both(
            listed("configmaps", obj("settings", "default")),
            listed("pods", waiting(WEB, "CreateContainerConfigError", 'configmap "setings" not found')),
        ),
        'did you mean "settings"?',
    ),
    (
        "pod-volume-missing",
        both(
            listed("pods", waiting(WEB, "ContainerCreating")), quick_event("FailedMount", 'secret "tls" not found', WEB)
        ),
        'FailedMount: secret "tls" not found',
    ),
    (
        "pod-not-ready",
        both(
            listed("pods", {**WEB, "status": {**WEB["status"], "conditions": [{"type": "Ready", "status": "False"}]}}),
            quick_event("Unhealthy", "Readiness probe failed: HTTP probe failed with statuscode: 404", WEB),
        ),
        "statuscode: 404",
    ),
    (
        "pod-unschedulable",
        listed("pods", pending("Too many pods", nodeSelector={"a": "b"})),
        "no node has the label a=b",
    ),
    (
        "pod-unschedulable",
        listed("pods", pending("Insufficient cpu", containers=[{"resources": {"requests": {"cpu": "500"}}}])),
        "requests 500 of cpu",
    ),
    (
        "pod-config-missing",
        both(
            listed("secrets", obj("db", "default", data={"password": ""})),
            listed(
                "pods", waiting(WEB, "CreateContainerConfigError", "couldn't find key pasword in Secret default/db")
            ),
        ),
        'did you mean "password"?',
    ),
    (
        "pod-stuck-terminating",
        listed("pods", deleted(pod("x"), 100, finalizers=["example.com/hold"])),
        "example.com/hold",
    ),
    (
        "claim-pending",
        listed("persistentvolumeclaims", obj("data", "default", spec={}, status={"phase": "Pending"})),
        "no storage class",
    ),
]
