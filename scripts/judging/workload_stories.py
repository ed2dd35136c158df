"""Pure: random stories about Deployments, StatefulSets, DaemonSets, Jobs, CronJobs and autoscalers."""

from typing import Any

from judging.played_kubelets import BROKEN_IMAGE
from judging.story import POD_METRICS, Create, Delete, Patch, Step, Story, named
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.client.resources import Resource

SELECTOR = {"matchLabels": {"app": "main"}}


def _change(resource: Resource, **spec: Any) -> Patch:
    return Patch(resource, "main", {"spec": spec})


def _new_image(story: Story, resource: Resource) -> Patch:
    return _change(resource, template=story.template(story.dice.choice(["v1", "v2", "v3", BROKEN_IMAGE])))


def _begin(story: Story, resource: Resource, **spec: Any) -> Create:
    spec |= {"selector": SELECTOR, "template": story.template(), "revisionHistoryLimit": story.dice.choice([0, 1, 10])}
    creation = Create(resource, named("main", spec=spec))
    story.steps.append(creation)
    return creation


def _add_one_of(story: Story, creation: Create, choices: list[Step]) -> None:
    """Add one of the steps. Now and then, orphan the workload's objects and create it again instead."""
    if story.dice.random() < 0.08:
        story.steps += [Delete(creation.resource, "main", "Orphan"), creation]
    else:
        story.steps.append(story.dice.choice(choices))


def deployment(story: Story, length: int) -> None:
    dice = story.dice
    story.add_node("a")
    surge, unavailable = dice.choice([(1, 0), (0, 1), ("25%", "25%"), ("50%", 2)])
    rolling = {"rollingUpdate": {"maxSurge": surge, "maxUnavailable": unavailable}}
    creation = _begin(
        story,
        resources.DEPLOYMENTS,
        replicas=dice.randint(1, 4),
        strategy=dice.choice([rolling, rolling, {"type": "Recreate"}]),
    )
    for _ in range(length):
        update = _new_image(story, resources.DEPLOYMENTS)
        scale = _change(resources.DEPLOYMENTS, replicas=dice.randint(0, 5))
        pause = _change(resources.DEPLOYMENTS, paused=dice.random() < 0.5)
        _add_one_of(
            story, creation, [update, update, scale, pause, story.hit_pod("delete", "unready", "ready", "fail")]
        )


def statefulset(story: Story, length: int) -> None:
    dice = story.dice
    story.add_node("a")
    creation = _begin(
        story,
        resources.STATEFULSETS,
        replicas=dice.randint(1, 3),
        podManagementPolicy=dice.choice(["OrderedReady", "Parallel"]),
    )
    for _ in range(length):
        update = _new_image(story, resources.STATEFULSETS)
        scale = _change(resources.STATEFULSETS, replicas=dice.randint(0, 4))
        partitioned = {"type": "RollingUpdate", "rollingUpdate": {"partition": dice.randint(0, 2)}}
        strategy = _change(
            resources.STATEFULSETS,
            updateStrategy=dice.choice([partitioned, {"type": "OnDelete", "rollingUpdate": None}]),
        )
        _add_one_of(
            story, creation, [update, update, scale, strategy, story.hit_pod("delete", "unready", "ready", "fail")]
        )


def daemonset(story: Story, length: int) -> None:
    dice = story.dice
    nodes = [story.add_node(name) for name in "abc"]
    # Upstream walks the nodes in random order, so a rollout that stalls halfway would differ by chance. These take all
    # nodes at once.
    surging = {"rollingUpdate": {"maxSurge": "100%", "maxUnavailable": 0}}
    replacing = {"rollingUpdate": {"maxUnavailable": "100%"}}
    creation = _begin(
        story, resources.DAEMONSETS, updateStrategy=dice.choice([surging, replacing, {"type": "OnDelete"}])
    )
    for _ in range(length):
        update = _new_image(story, resources.DAEMONSETS)
        # There is no NoSchedule taint, because upstream counts a misscheduled pod only when something else makes it
        # sync the set.
        taints = dice.choice([None, [{"key": "repair", "effect": "NoExecute"}]])
        taint = Patch(resources.NODES, dice.choice(nodes), {"spec": {"taints": taints}})
        _add_one_of(story, creation, [update, update, taint, story.hit_pod("delete", "unready", "ready")])


def job(story: Story, length: int) -> None:
    dice = story.dice
    story.add_node("a")
    spec = {"completions": dice.randint(2, 6), "parallelism": dice.randint(1, 3), "backoffLimit": dice.randint(1, 4)}
    if dice.random() < 0.5:
        spec |= {"completionMode": "Indexed"}
        spec |= story.maybe(0.3, backoffLimitPerIndex=1, successPolicy={"rules": [{"succeededCount": 2}]})
    if dice.random() < 0.3:
        rule = {"action": dice.choice(["Ignore", "Count", "FailJob"]), "onExitCodes": {"operator": "In", "values": [1]}}
        spec |= {"podFailurePolicy": {"rules": [rule]}}
    # Otherwise a deleted pod counts as failed at the time of its deletion, and a real back-off of ten seconds and more
    # begins.
    spec |= {"podReplacementPolicy": "Failed", "template": story.template(restartPolicy="Never")}
    story.steps.append(Create(resources.JOBS, named("main", spec=spec)))
    for _ in range(length):
        suspend = _change(resources.JOBS, suspend=dice.random() < 0.4)
        widen = _change(resources.JOBS, parallelism=dice.randint(1, 4))
        story.steps.append(
            dice.choice(
                [
                    suspend,
                    widen,
                    story.hit_pod("succeed"),
                    story.hit_pod("succeed", "fail"),
                    story.hit_pod("fail", "delete"),
                ]
            )
        )


def cronjob(story: Story, length: int) -> None:
    """The schedule is yearly.

    Each move to a later day of January makes one run overdue, so no story waits for the clock.
    """
    dice = story.dice
    story.add_node("a")
    spec = {
        "schedule": "0 0 1 1 *",
        "timeZone": dice.choice(["UTC", "Asia/Tokyo"]),
        "concurrencyPolicy": dice.choice(["Allow", "Forbid", "Replace"]),
        "successfulJobsHistoryLimit": dice.randint(0, 2),
        "failedJobsHistoryLimit": dice.randint(0, 1),
        "jobTemplate": {"spec": {"backoffLimit": 0, "template": story.template(restartPolicy="Never")}},
    }
    story.steps.append(
        Create(resources.CRONJOBS, named("main", spec=spec | story.maybe(0.15, startingDeadlineSeconds=60)))
    )
    story.steps.append(
        Patch(resources.CRONJOBS, "main", {"status": {"lastScheduleTime": "2020-06-01T00:00:00Z"}}, "status")
    )
    for day in range(length):
        if dice.random() < 0.45:
            # A new schedule alone starts nothing. The next change of any kind does.
            story.steps.append(_change(resources.CRONJOBS, schedule=f"0 0 {2 + day % 28} 1 *"))
            story.steps.append(Patch(resources.CRONJOBS, "main", {"metadata": {"labels": {"day": str(day)}}}))
        else:
            suspend = _change(resources.CRONJOBS, suspend=dice.random() < 0.4)
            story.steps.append(dice.choice([suspend, story.hit_pod("succeed"), story.hit_pod("succeed", "fail")]))


def autoscaler(story: Story, length: int) -> None:
    """The target is a paused Deployment that selects a fixed set of pods.

    So only the story changes the metrics, and no feedback does.
    """
    dice = story.dice
    node = story.add_node("a")
    pods = [f"pod-{number}" for number in range(dice.randint(1, 4))]
    pod_level = story.maybe(0.25, resources={"requests": {"cpu": "400m", "memory": "200Mi"}})
    for name in pods:
        metadata = {"name": name, "labels": {"app": "main"}}
        spec = story.pod_spec(requests={"cpu": "200m", "memory": "100Mi"}, nodeName=node, **pod_level)
        story.setting.append(Create(resources.PODS, {"metadata": metadata, "spec": spec}))
        if dice.random() < 0.85:
            story.setting.append(Create(POD_METRICS, {"metadata": metadata, **_usage(story)}))
    target = {"replicas": dice.randint(1, 6), "paused": True, "selector": SELECTOR, "template": story.template()}
    story.setting.append(Create(resources.DEPLOYMENTS, named("main", spec=target)))
    spec = {
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "main"},
        "maxReplicas": dice.choice([4, 12, 40]),
        "metrics": [_metric(story) for _ in range(dice.randint(1, 2))],
        **story.maybe(0.6, behavior={"scaleUp": _scaling_rules(story), "scaleDown": _scaling_rules(story)}),
    }
    story.steps.append(Create(resources.HORIZONTALPODAUTOSCALERS, named("main", spec=spec)))
    for _ in range(length):
        load = Patch(POD_METRICS, dice.choice(pods), _usage(story))
        bounds = _change(resources.HORIZONTALPODAUTOSCALERS, minReplicas=dice.randint(1, 4))
        scale = _change(resources.DEPLOYMENTS, replicas=dice.choice([0, 1, 3, 50]))
        story.steps.append(dice.choice([load, load, load, bounds, scale, story.hit_pod("unready", "ready", "fail")]))
    story.steps.append(Delete(resources.HORIZONTALPODAUTOSCALERS, "main"))


def _usage(story: Story) -> Object:
    usage = {"cpu": f"{story.dice.choice([10, 95, 105, 220, 900])}m", "memory": f"{story.dice.choice([20, 50, 300])}Mi"}
    return {"timestamp": "2024-01-01T00:00:00Z", "window": "30s", "containers": [{"name": "main", "usage": usage}]}


def _metric(story: Story) -> Object:
    resource, amount = story.dice.choice([("cpu", "100m"), ("memory", "50Mi")])
    target = story.dice.choice(
        [{"type": "Utilization", "averageUtilization": 50}, {"type": "AverageValue", "averageValue": amount}]
    )
    source = {"name": resource, "target": target}
    if story.dice.random() < 0.7:
        return {"type": "Resource", "resource": source}
    return {
        "type": "ContainerResource",
        "containerResource": {**source, "container": story.dice.choice(["main", "main", "absent"])},
    }


def _scaling_rules(story: Story) -> Object:
    """Windows and periods are either zero or longer than a story, so that no result depends on timing."""
    dice = story.dice
    policies = [
        {"type": "Pods", "value": dice.randint(1, 5), "periodSeconds": 1800},
        {"type": "Percent", "value": dice.choice([30, 100]), "periodSeconds": 1800},
    ]
    return {
        "stabilizationWindowSeconds": dice.choice([0, 0, 1800]),
        "selectPolicy": dice.choice(["Max", "Max", "Min", "Disabled"]),
        "policies": policies,
    }
