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
