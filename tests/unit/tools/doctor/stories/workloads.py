"""Stories about Services, workloads and deletions."""

from kubette.tools.doctor.facts import (
    Need,
)
from unit.tools.doctor.breaks import (
    BACKED,
    STUCK_NAMESPACE,
    UNDECLARED,
    Break,
    being_deleted,
    both,
    deleted,
    listed,
    probed,
    quick_event,
    spec,
    status,
)
from unit.tools.doctor.healthy import obj, pod, waiting


def member_of_set(revision: str) -> Break:
    owner = obj("db", "default", spec={}, status={"updateRevision": "db-new"})
    member = waiting(pod("db-0", labels={"controller-revision-hash": revision}), "ContainerCreating")
    member["metadata"]["ownerReferences"] = [
        {"uid": owner["metadata"]["uid"], "controller": True, "kind": "StatefulSet"}
    ]
    return both(listed("statefulsets", owner), listed("pods", member))


def refused(resource: str, **counts: object) -> Break:
    owner = obj("a", "default", spec={}, status=counts)
    return both(listed(resource, owner), quick_event("FailedCreate", "failed quota: q: must specify cpu", owner))


def autoscaler(reason: str, message: str) -> Break:
    inactive = {"type": "ScalingActive", "status": "False", "reason": reason, "message": message}
    return listed("horizontalpodautoscalers", obj("web", "default", status={"conditions": [inactive]}))


def caveat() -> Break:
    event = obj("e", "shop", involvedObject={"kind": "Pod", "name": "a"}, reason="ImageNotPulled", message="Text.")
    event["metadata"]["labels"] = {"kubette.dev/caveat": "true"}
    return listed("events", event)


def budget(name: str) -> Break:
    counts = {"expectedPods": 2, "currentHealthy": 1, "desiredHealthy": 1}
    return listed("poddisruptionbudgets", obj(name, "default", spec={"minAvailable": 1, "selector": {}}, status=counts))


HARMLESS = [
    budget("a"),
    member_of_set("db-new"),
    refused("statefulsets", replicas=1),
    refused("jobs", conditions=[{"type": "Complete", "status": "True"}]),
    autoscaler("ScalingDisabled", ""),
]
STORIES: list[tuple[str, Break, str]] = [
    ("pods-refused", refused("jobs"), "job/a"),
    ("pods-refused", refused("statefulsets"), "must specify cpu"),
    ("pods-refused", refused("daemonsets", desiredNumberScheduled=2), "daemonset/a"),
    ("autoscaler-failing", autoscaler("FailedGetResourceMetric", "missing request for cpu"), "missing request for cpu"),
    ("caveat", caveat(), "ImageNotPulled: Text."),
    ("budgets-overlap", both(budget("a"), budget("b")), "poddisruptionbudget/a, b"),
    ("budget-blocks-drain", both(budget("a"), spec("nodes", "node01", unschedulable=True)), "web-1 stays on its"),
    ("service-address-pending", spec("services", "web", type="LoadBalancer", loadBalancerClass="a"), "Class a"),
    ("service-limited", both(listed("endpointslices"), spec("services", "web", selector=None)), "no selector"),
    ("service-limited", both(BACKED, spec("services", "web", internalTrafficPolicy="Local")), "so it works only on"),
    ("service-selects-nothing", spec("services", "web", selector={"app": "web", "a": "b"}), "none has a=b"),
    ("pod-outdated", member_of_set("db-old"), "statefulset/db waits"),
    ("namespace-stuck", STUCK_NAMESPACE, "widgets.example.com/first -n old (example.com/hold)"),
    ("object-stuck", being_deleted("secrets", "kept", "team"), "kubectl describe secrets/kept -n team"),
    ("service-selects-nothing", spec("services", "web", selector={"app": "wbe"}), 'did you mean "app=web"?'),
    (
        "service-target-port-wrong",
        both(
            UNDECLARED, probed(Need.POD_PORT, "port 80 of service/web", "refused; the pod listens only on 0.0.0.0:80")
        ),
        "only on 0.0.0.0:80",
    ),
    (
        "service-target-port-wrong",
        spec("services", "web", ports=[{"port": 80, "targetPort": "htp"}]),
        'did you mean "http"?',
    ),
    (
        "pods-refused",
        listed(
            "replicasets",
            obj(
                "r",
                "default",
                spec={"replicas": 2},
                status={
                    "conditions": [
                        {
                            "type": "ReplicaFailure",
                            "status": "True",
                            "reason": "FailedCreate",
                            "message": "exceeded quota: q",
                        }
                    ]
                },
            ),
        ),
        "exceeded quota: q",
    ),
    (
        "rollout-stuck",
        status(
            "deployments",
            "coredns",
            conditions=[
                {"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded", "message": "timed out"}
            ],
        ),
        "kubectl describe deployment/coredns",
    ),
    (
        "namespace-stuck",
        listed(
            "namespaces",
            deleted(
                obj(
                    "old",
                    status={
                        "phase": "Terminating",
                        "conditions": [{"type": "NamespaceFinalizersRemaining", "status": "True", "message": "x in 1"}],
                    },
                ),
                90,
            ),
        ),
        "x in 1",
    ),
    (
        "budget-blocks-drain",
        listed(
            "poddisruptionbudgets",
            obj(
                "web",
                "default",
                spec={"minAvailable": 2},
                status={"expectedPods": 2, "currentHealthy": 2, "desiredHealthy": 2},
            ),
        ),
        "minAvailable 2 of 2 pods",
    ),
]
