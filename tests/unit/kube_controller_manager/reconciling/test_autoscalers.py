"""HorizontalPodAutoscalers, with canned responses of the three metrics APIs."""

import pytest

from harness.kube_api.control_plane_in_process import at, workload

METRIC = {"name": "load", "selector": {"matchLabels": {"q": "a"}}}
AVERAGE = {"type": "AverageValue", "averageValue": "1"}
TOTAL = {"type": "Value", "value": "1"}
SHARE = {"type": "Utilization", "averageUtilization": 100}
SERVICE = {"kind": "Service", "name": "web"}
TARGET = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}


def metric(kind, **source):
    return {"type": kind, kind[0].lower() + kind[1:]: source}


def autoscale(plane, *metrics, name="web", **fields):
    metrics = metrics or [metric("Resource", name="cpu", target=SHARE)]
    plane.create("hpa", name, spec={"scaleTargetRef": TARGET, "maxReplicas": 9, "metrics": metrics, **fields})


def load(plane, value, pods="ab"):
    containers = [{"name": "main", "usage": {"cpu": value}}]
    sample = {"timestamp": at(0), "window": "30s", "value": value, "containers": containers}
    items = [{"metadata": {"name": name}, "describedObject": {"name": name}, **sample} for name in pods]
    paths = [
        "v1beta1/pods?labelSelector=app",
        "v1beta2/pods/*/load?labelSelector=app",
        "v1beta2/services/web/load?metricLabelSelector=q",
        "v1beta1/load?labelSelector=q",
    ]
    plane.canned = {path: {"items": items} for path in paths}


def replicas(plane):
    return plane.get("deploy")["spec"]["replicas"]


@pytest.fixture(autouse=True)
def two_replicas(plane):
    plane.create("deploy", spec=workload(replicas=2))
    for name in "ab":
        plane.add_pod(name, cpu="1")
    plane.make_ready(startTime=at(-1000))
    plane.add_pod("unrelated", {"labels": {}})
    plane.start("horizontalpodautoscaling", "--horizontal-pod-autoscaler-downscale-stabilization=20s")


def test_each_kind_of_metric_scales_its_target_or_says_why_it_cannot(plane):
    selector = "&LabelSelector{MatchLabels:map[string]string{q: a,},MatchExpressions:[]LabelSelectorRequirement{},}"
    of_cpu = "unable to get metrics for resource cpu"
    average = {"averageValue": "1500m"}
    for kind, source, target, current, called, cause in [
        ("Resource", {"name": "cpu"}, AVERAGE, average, "cpu resource", f"failed to get cpu usage: {of_cpu}"),
        (
            "ContainerResource",
            {"name": "cpu", "container": "main"},
            SHARE,
            average | {"averageUtilization": 150},
            "cpu container resource utilization (percentage of request)",
            f"failed to get cpu utilization: {of_cpu}",
        ),
        ("Pods", {"metric": METRIC}, AVERAGE, average, "pods metric load", "unable to get metric load"),
        (
            "Object",
            {"metric": METRIC, "describedObject": SERVICE},
            TOTAL,
            {"value": "1500m"},
            "Service metric load",
            "unable to get metric load",
        ),
        (
            "External",
            {"metric": METRIC},
            AVERAGE,
            average,
            f"external metric load({selector})",
            f"unable to get external metric default/load/{selector}",
        ),
    ]:
        load(plane, "1", pods="")
        autoscale(plane, metric(kind, target=target, **source))
        first, second = plane.events()
        assert first.startswith(f"Warning FailedGet{kind}Metric: {cause}: no metrics returned from")
        assert second.startswith("Warning FailedComputeMetricsReplicas: invalid metrics (1 invalid out of 1)")
        assert plane.conditions("hpa") == {
            "AbleToScale": "True SucceededGetScale",
            "ScalingActive": f"False FailedGet{kind}Metric",
        }
        load(plane, "1500m")
        plane.change("hpa", maxReplicas=8)
        assert plane.events() == [f"SuccessfulRescale: New size: 3; reason: {called} above target"]
        assert plane.status("hpa")["currentMetrics"] == [metric(kind, current=current, **source)]
        assert plane.counts("hpa") == {"currentReplicas": 2, "desiredReplicas": 3}
        plane.delete("hpa")
        plane.change("deploy", replicas=2)


def test_a_target_shrinks_after_the_window(plane):
    load(plane, "100m")
    autoscale(plane)
    plane.advance(29)
    assert plane.conditions("hpa") == {
        "AbleToScale": "True ScaleDownStabilized",
        "ScalingActive": "True ValidMetricFound",
        "ScalingLimited": "False DesiredWithinRange",
    }
    assert "lastScaleTime" not in plane.status("hpa")
    plane.advance(2)
    assert plane.events() == ["SuccessfulRescale: New size: 1; reason: All metrics below target"]
    assert plane.conditions("hpa")["AbleToScale"] == "True SucceededRescale"
    plane.advance(15)
    assert plane.conditions("hpa")["AbleToScale"] == "True ReadyForNewScale"
    assert plane.status("hpa")["lastScaleTime"] == at(30)


def test_a_target_grows_as_its_window_and_its_policy_allow(plane):
    load(plane, "4")
    policy = {"type": "Pods", "value": 1, "periodSeconds": 20}
    autoscale(plane, maxReplicas=4, behavior={"scaleUp": {"stabilizationWindowSeconds": 10, "policies": [policy]}})
    for expected in [
        (2, "False DesiredWithinRange"),
        (3, "True ScaleUpLimit"),
        (3, "True ScaleUpLimit"),
        (4, "True TooManyReplicas"),
    ]:
        assert (replicas(plane), plane.conditions("hpa")["ScalingLimited"]) == expected
        plane.advance(15.1)


def test_missing_values_count_against_a_change_and_a_failed_metric_forbids_shrinking(plane):
    metrics = [metric("Pods", metric=one, target=AVERAGE) for one in (METRIC, {"name": "absent"})]
    autoscale(plane, *metrics, behavior={"scaleDown": {"stabilizationWindowSeconds": 0}})
    for value, pods, expected in [
        ("100m", "ab", (2, "False FailedGetPodsMetric")),
        ("1100m", "ab", (2, "True ValidMetricFound")),
        ("1500m", "a", (2, "True ValidMetricFound")),
        ("3", "a", (3, "True ValidMetricFound")),
    ]:
        load(plane, value, pods)
        plane.advance(15.1)
        assert (replicas(plane), plane.conditions("hpa")["ScalingActive"]) == expected
        assert [one["type"] for one in plane.status("hpa")["currentMetrics"]] == ["Pods", ""]


def test_the_bounds_hold_without_metrics_and_a_refused_scale_is_reported(plane):
    autoscale(plane, minReplicas=3)
    assert plane.events() == [
        "SuccessfulRescale: New size: 3; reason: Current number of replicas below Spec.MinReplicas"
    ]
    for most, code, attempts in [(1, 409, 5), (2, 403, 1)]:
        plane.writes.clear()
        plane.refused["PUT /apis/apps"] = code
        plane.change("hpa", minReplicas=1, maxReplicas=most)
        assert plane.writes.count("PUT /apis/apps/v1/deployments/web/scale") == attempts
        assert plane.reasons() == ["Warning FailedRescale"]
        assert plane.conditions("hpa")["AbleToScale"] == "False FailedUpdateScale"
    plane.recover(15)
    assert replicas(plane) == 2


def test_an_autoscaler_needs_a_target_with_pods_of_its_own(plane):
    load(plane, "1")
    autoscale(plane, name="rival")
    autoscale(plane)
    assert plane.conditions("hpa")["ScalingActive"] == "False AmbiguousSelector"
    assert plane.reasons() == ["Warning AmbiguousSelector", "Warning FailedComputeMetricsReplicas"]
    plane.delete("hpa", "rival")
    plane.advance(15)
    assert plane.events() == []
    for most, selector, reason in [(5, "", "SelectorRequired"), (6, "a in", "InvalidSelector")]:
        plane.canned["/scale"] = {"spec": {"replicas": 2}, "status": {"selector": selector}}
        plane.change("hpa", maxReplicas=most)
        assert plane.conditions("hpa")["ScalingActive"] == "False InvalidSelector"
        assert plane.reasons()[0] == f"Warning {reason}"
    plane.change("hpa", scaleTargetRef={"kind": "Absent"})
    assert plane.reasons() == ["Warning FailedGetScale"]
    assert plane.conditions("hpa")["AbleToScale"] == "False FailedGetScale"
