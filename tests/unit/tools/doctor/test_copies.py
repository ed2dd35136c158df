"""On a copy, the doctor judges the objects and the control plane apart, and its advice reaches only the copy."""

import re
from dataclasses import replace

import pytest

from kubette.tools.doctor import copies, finding
from kubette.tools.doctor.facts import HOLLOW_NODES, Copy, Facts
from kubette.tools.doctor.probes import targets

from . import healthy
from .breaks import both, image_tag, listed, on, spec, status, webhook
from .healthy import obj, pod
from .test_conditions import STORIES

KUBECTL = "kubectl --context kubette-copy-prod"


def as_copy(facts: Facts, *lacks: str) -> Facts:
    return replace(facts, style="systemd", machines=facts.machines[:1], copy=Copy(KUBECTL, lacks))


def fault_ids(facts: Facts) -> list[str]:
    return [each.id for each in finding.faults(copies.examine(facts))]


def test_the_originals_leases_and_addons_are_no_faults() -> None:
    original = both(listed("leases", keep=False), listed("daemonsets", keep=False))
    (note,) = copies.examine(as_copy(original(healthy.facts())))
    assert (note.id, note.severity) == ("probe-untried", finding.NOTE)
    assert "do not apply" in note.what


def test_only_the_machines_own_kubeconfigs_are_tried() -> None:
    facts = healthy.facts()
    machine = facts.machines[0]  # The original has a node of this name.
    assert not all(isinstance(each, targets.Request) for each in targets.plan(facts, machine))
    plan = targets.plan(as_copy(facts), machine)
    assert plan
    assert all(isinstance(each, targets.Request) and each.kubeconfig for each in plan)


def test_stopped_hollow_nodes_are_a_fault() -> None:
    stopped = healthy.running(HOLLOW_NODES) | {"ActiveState": "inactive", "SubState": "dead"}
    assert fault_ids(as_copy(on(0, units={HOLLOW_NODES: stopped})(healthy.facts()))) == ["unit-not-running"]


def test_an_unready_pod_is_found_without_its_events() -> None:
    unready = pod("slow")
    unready["status"]["conditions"] = [{"type": "Ready", "status": "False", "message": "unready status: [main]"}]
    assert fault_ids(as_copy(listed("pods", unready)(healthy.facts()))) == ["pod-not-ready"]


def test_what_the_input_lacks_is_not_missing() -> None:
    facts = listed("validatingwebhookconfigurations", webhook("absent"))(healthy.facts())
    assert fault_ids(as_copy(facts)) == ["webhook-unavailable"]
    assert fault_ids(as_copy(facts, "services")) == []


@pytest.mark.parametrize(
    ("release", "conditions"),
    [
        ("v1.40.0", set()),
        ("v1.41.0", {"kubelet-version-skew", "kube-proxy-version-skew"}),
        ("v1.36.0", {"kubelet-version-skew", "kube-proxy-version-skew"}),
    ],
)
def test_the_nodes_must_fit_the_release_that_the_copy_was_given(release: str, conditions: set[str]) -> None:
    assert set(fault_ids(as_copy(replace(healthy.facts(), version=release)))) == conditions


def test_the_skew_within_the_originals_control_plane_is_found() -> None:
    assert fault_ids(as_copy(image_tag("kube-scheduler", "v1.35.0")(healthy.facts()))) == ["component-version-skew"]


def test_hundreds_of_caveats_of_one_reason_make_one_note() -> None:
    events = []
    for number in range(300):
        about = {"kind": "ReplicaSet", "namespace": "shop", "name": f"web-{number}"}
        told = {"involvedObject": about, "reason": "StopGuessed", "message": f"It may need {number} s."}
        events.append(obj(f"e{number}", "shop", labels={"kubette.dev/caveat": "true"}, **told))
    found = copies.examine(as_copy(listed("events", *events)(healthy.facts())))
    (note,) = [each for each in found if each.id == "caveat"]
    assert note.what == "StopGuessed: 300 caveats"
    assert note.where.endswith("and 297 more")


def test_a_remedy_that_changes_an_object_names_the_copy() -> None:
    first = copies.examine(as_copy(spec("nodes", "node01", unschedulable=True)(healthy.facts())))[0]
    assert first.cure is not None
    assert (first.cure.machine, first.cure.lines) == (finding.COMPUTER, (f"{KUBECTL} uncordon node01",))


def test_a_lost_node_is_not_taken_for_the_machine_of_its_name() -> None:
    lost = status("nodes", "controlplane", conditions=[{"type": "Ready", "status": "Unknown"}])
    first = copies.examine(as_copy(lost(healthy.facts())))[0]
    assert first.remedy == f"{KUBECTL} describe node/controlplane"


def test_no_advice_about_an_object_needs_a_node_or_uses_the_current_context() -> None:
    remedies = set()
    for _, change, _ in STORIES:
        broken = replace(change(healthy.facts()), machines=(), probes=())
        remedies.update(each.remedy for each in copies.examine(as_copy(broken)))
    assert any(f"{KUBECTL} describe pod/" in remedy for remedy in remedies)
    unfit = re.compile(r"kubectl (?!--context kubette-copy-prod )|prod logs |-u kubelet|crictl|kubette load|report it")
    assert [remedy for remedy in remedies if unfit.search(remedy)] == []
