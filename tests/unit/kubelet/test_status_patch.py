"""What the kubelet tells the API server of a pod's status."""

from kubette.kubelet.status import status_patch


def test_the_patch_holds_what_differs_and_nothing_else() -> None:
    shown = {
        "phase": "Pending",
        "podIPs": [{"ip": "1"}],
        "conditions": [{"type": "Ready", "status": "False", "lastProbeTime": None}],
        "message": "x",
    }
    known = {
        "phase": "Running",
        "podIPs": [{"ip": "2"}],
        "conditions": [{"type": "Ready", "status": "False"}, {"type": "Initialized", "status": "True"}],
    }
    known["conditions"].append({"type": "example.com/gate", "status": "True"})
    assert status_patch.status_patch(shown, known) == {
        "phase": "Running",
        "podIPs": [{"$patch": "replace"}, {"ip": "2"}],
        "conditions": [{"type": "Initialized", "status": "True"}],
        "message": None,
    }
    assert status_patch.status_patch(known, known) is None


def test_a_condition_that_became_true_loses_the_reason_why_it_was_not() -> None:
    shown = {"conditions": [{"type": "Ready", "status": "False", "reason": "ContainersNotReady", "message": "m"}]}
    patch = status_patch.status_patch(shown, {"conditions": [{"type": "Ready", "status": "True"}]})
    assert patch == {"conditions": [{"type": "Ready", "status": "True", "reason": None, "message": None}]}


def test_the_schedulers_verdict_on_a_resize_goes_when_the_shortage_ends_or_changes() -> None:
    pending = {"type": "PodResizePending", "status": "True", "reason": "Deferred", "message": "used: 3"}
    verdict = {"type": "SchedulerEvaluationCompleted", "status": "True", "reason": "DeferredPodResize"}
    shown = {"conditions": [pending, verdict]}
    assert status_patch.status_patch(shown, shown) is None
    for conditions in ([verdict], [pending | {"message": "used: 4"}, verdict]):
        patch = status_patch.status_patch(shown, {"conditions": conditions})
        assert {"$patch": "delete", "type": verdict["type"]} in patch["conditions"]
