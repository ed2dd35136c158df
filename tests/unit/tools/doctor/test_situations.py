"""The doctor keeps "could not look" apart from "nothing is there", and uses what is on record."""

import json
import time
from dataclasses import replace
from pathlib import Path

import pytest

from kubette.machines import layout
from kubette.tools.doctor import changes, conditions, errors, examination, finding, logs, reading, report
from kubette.tools.doctor.errors import Line
from kubette.tools.doctor.facts import Container, Facts, Machine, Need, Outcome, Probe
from kubette.tools.doctor.probes import writes

from . import healthy
from .breaks import BUSY, KUBELET_CONF, STAND_IN, Break, both, flag, listed, on, probed, unit, without_api
from .healthy import NOW, obj, stamp

REFUSED = 'Get "https://127.0.0.1:6443/api": dial tcp 127.0.0.1:6443: connect: connection refused'
OVERLOADED = "Too many requests, please try again later."
PARTITION = "kubette chaos partition node01"
CUT_OFF = both(*(probed(need, "x", "i/o timeout", "node01") for need in (Need.CLIENT, Need.LOGS)))
UNPULLED = listed("pods", healthy.waiting(healthy.pod("typo"), "ErrImagePull", "not found"))


def examine(*breaks: Break, **changes: object) -> list[finding.Finding]:
    return finding.examine(replace(both(*breaks)(healthy.facts()), **changes), conditions.TABLE)


def fault_ids(*breaks: Break, **changes: object) -> list[str]:
    return [each.id for each in finding.faults(examine(*breaks, **changes))]


def unlisted(resource: str) -> Break:
    def broken(facts: Facts) -> Facts:
        return replace(facts, objects={name: items for name, items in facts.objects.items() if name != resource})

    return both(broken, probed(Need.LIST, resource, "a new error"))


@pytest.mark.parametrize("resource", healthy.objects())
def test_a_list_that_has_failed_is_not_taken_for_an_empty_one(resource: str) -> None:
    assert fault_ids(unlisted(resource)) == ["list-failed"]


def test_containers_that_were_not_listed_are_not_taken_for_stopped_ones() -> None:
    files = {**healthy.control_plane().files, "/var/lib/kubelet/config.yaml": healthy.File("clusterDNS: [10.96.0.10]")}
    assert fault_ids(on(0, files=files, containers=())) == ["static-pod-path-wrong"]
    (note,) = examine(on(0, files=files, containers=(), knows_containers=False))
    assert note.what.startswith("the containers of controlplane")


@pytest.mark.parametrize(("recorded", "present"), [({changes.API: {}}, {}), ({}, {changes.API: {}})])
def test_objects_that_were_not_read_are_not_said_to_be_unchanged(tmp_path: Path, recorded: dict, present: dict) -> None:
    (tmp_path / "last-healthy.json").write_text(json.dumps([[time.time(), recorded]]))
    observed = examination._with_changes(report.Observed(), layout.Layout(tmp_path), Facts(NOW), present)
    said = report.text("a", examine(without_api), 1, observed)
    assert "\nThe doctor could not compare the API's objects. Nothing else" in said


def test_the_status_of_a_pod_on_a_silent_node_is_not_judged() -> None:
    silent = obj("node01", spec={"podCIDR": "a"}, status={"conditions": [{"type": "Ready", "status": "Unknown"}]})
    assert fault_ids(UNPULLED) == ["pod-image-not-found"]
    assert fault_ids(UNPULLED, listed("nodes", healthy.node("controlplane"), silent, keep=False)) == ["node-not-ready"]


def test_a_line_is_recent_only_in_the_last_half_minute() -> None:
    lines = [time.strftime("E%m%d %H:%M:%S", time.gmtime(NOW + offset_s)) for offset_s in (-5, 7195, -900, -3600)]
    assert reading.recent(Facts(NOW, utc_offset_s=7200), lines) == lines[:2]


def test_an_overloaded_server_is_named_wherever_it_refuses() -> None:
    assert writes.judge(None, 429, OVERLOADED) is Outcome.FAILED
    at_once = examine(without_api, probed(Need.CLIENT, "a", "", "node01"), api_error=OVERLOADED)
    for (found,) in (at_once, examine(probed(Need.WRITE, "a", OVERLOADED), CUT_OFF)):
        assert "overloaded" in found.why
        assert not found.is_symptom


def test_a_server_that_restarts_during_the_probes_is_one_finding() -> None:
    of_machines = both(*(probed(need, KUBELET_CONF, REFUSED, "node01") for need in (Need.CLIENT, Need.SERVICE)))
    of_host = both(probed(Need.LIST, "a", REFUSED), probed(Need.WRITE, "b", 'Post "https://a": EOF'))
    assert fault_ids(of_host, of_machines) == ["apiserver-unreachable"]
    assert fault_ids(of_machines, restarted_servers=("controlplane",)) == ["apiserver-unreachable"]
    assert fault_ids(restarted_servers=("controlplane",)) == []


def test_a_busy_computer_does_not_excuse_a_silent_server() -> None:
    assert fault_ids(BUSY, without_api, api_error="context deadline exceeded") == ["apiserver-unreachable"]


def test_the_url_of_a_missing_etcd_is_not_called_wrong() -> None:
    of_peer = on(1, commands={"etcd": ("etcd", "--listen-client-urls=https://0.0.0.0:2379")})
    without_etcd = on(0, commands=lambda m: {name: words for name, words in m.commands.items() if name != "etcd"})
    assert fault_ids(of_peer, without_etcd) == []
    assert fault_ids(of_peer, flag("kube-apiserver", "etcd-servers", "https://127.0.0.1:1")) != []


def test_an_injected_fault_comes_first_and_is_the_only_advice_for_what_it_breaks() -> None:
    in_force = {"injected_faults": {PARTITION: "node01 is cut off"}}
    fault, *effects, unrelated = examine(BUSY, CUT_OFF, UNPULLED, **in_force)
    assert (fault.id, fault.severity, fault.remedy) == ("fault-injected", finding.ERROR, "kubette chaos heal")
    assert [each.remedy.startswith("deal with the injected fault") for each in effects] == [True, True]
    assert unrelated.remedy.startswith("check the image")
    assert "cause is unknown" not in report.text("a", [fault, *effects], 1, report.Observed())
    assert fault_ids(UNPULLED, **in_force) == ["pod-image-not-found"]


def test_a_fault_that_has_not_hit_explains_nothing() -> None:
    assert fault_ids(CUT_OFF, injected_faults={PARTITION: ""}) == ["client-refused", "logs-unavailable"]


def test_a_fault_that_has_just_ended_explains_symptoms_but_no_stopped_unit() -> None:
    assert fault_ids(CUT_OFF, ended_faults=(PARTITION,))[0] == "fault-injected"
    stopped = unit(1, "kubelet", ActiveState="inactive", SubState="dead")
    assert fault_ids(stopped, ended_faults=(PARTITION,)) == ["kubelet-not-running"]


def event(pod: str, reason: str, age_s: float = 5) -> dict[str, object]:
    about = {"kind": "Pod", "name": pod, "namespace": "default"}
    return obj(f"{pod}.{reason}", "default", involvedObject=about, reason=reason, message="x", eventTime=stamp(age_s))


def test_the_events_of_a_failing_pods_predecessors_are_shown() -> None:
    replacement = healthy.waiting(healthy.pod("shop-c"), "ErrImagePull")
    replacement["metadata"]["generateName"] = "shop-"
    shown = [event("shop-a", "Preempted"), event("shop-b", "Preempted")]
    others = [event("shop-c", "Scheduled"), event("shop-a", "Evicted", age_s=3000), event("web-1", "Preempted")]
    facts = both(listed("pods", replacement), listed("events", *shown, *others))(healthy.facts())
    (entry,) = errors.of_events(facts, finding.examine(facts, conditions.TABLE))
    assert (entry.sources, entry.text) == (("pod/shop-a", "pod/shop-b"), "Preempted: x")


def test_the_cause_is_called_unknown_only_if_no_finding_names_one() -> None:
    crashed = report.Observed([errors.Entry(("ledger",), ("node01",), "exited", 1, 5, 5, is_exit=True)])
    assert "The cause is unknown" in report.text("a", examine(CUT_OFF), 1, report.Observed())
    assert "cause is unknown" not in report.text("a", examine(CUT_OFF, UNPULLED), 1, report.Observed())
    assert "cause is unknown" not in report.text("a", [], 1, crashed)


def test_replicas_share_a_paragraph_and_stand_ins_a_line() -> None:
    pods = [healthy.waiting(healthy.pod(name), "CreateContainerError", "no") for name in ("a-1", "a-2", "b-1")]
    said = report.text("a", examine(listed("pods", *pods), STAND_IN), 1, report.Observed())
    assert [line for line in said.splitlines() if line.startswith(("✗", "note"))] == [
        "✗ pod/a-1, pod/a-2  [pod-config-missing]",
        "✗ pod/b-1  [pod-config-missing]",
        "note: -o json lists the stand-ins and caveats of pod default/web",
    ]


def test_the_document_has_each_sentence_of_the_text_uncut() -> None:
    probes = [Probe(need, "x", Outcome.FAILED, "refused") for need in Need]
    findings = examine(CUT_OFF)
    document = report.document("a", findings, 1, report.Observed(probes=probes))
    assert document["verdict"] == report.text("a", findings, 1, report.Observed(probes=probes)).splitlines()[0]
    assert [(each["id"], len(each["lines"])) for each in document["sections"]] == [
        ("fails", len(Need)),
        ("changes", 0),
        ("cause", 0),
    ]
    assert document["findings"][1]["title"] == "logs cannot be read from a node"


def logged(text: str, *ages_s: int) -> list[Line]:
    return [Line("etcd", "a", age_s, text) for age_s in ages_s]


def test_two_incidents_are_no_rhythm() -> None:
    assert errors.repeating(logged("error: no", 77, 76, 75, 45)) == []
    assert errors.repeating(logged("error: no", 76, 74, 70, 62, 46, 14))


def test_a_slow_request_of_etcd_is_an_error_only_if_it_has_failed() -> None:
    slow = '{"level":"warn","msg":"apply request took too long","took":"1s"'
    assert errors.repeating(logged(slow + "}", 3, 2, 1)) == []
    assert errors.repeating(logged(slow + ',"error":"context canceled"}', 3, 2, 1))


@pytest.mark.parametrize(("code", "running_s", "count"), [(0, 1, 0), (143, 1, 0), (1, 1, 1), (1, 300, 0)])
def test_only_a_recent_crash_is_shown_among_the_restarts(tmp_path: Path, code: int, running_s: int, count: int) -> None:
    runs = tmp_path / "machines/a/var/log/pods/kube-system_x_1/agent"
    runs.mkdir(parents=True)
    for attempt in (0, 1):
        (runs / f"{attempt}.log").write_text(f"{stamp(0)} stderr F hello\n")
    now = time.time()
    # The run's end lies in the future, so that it fits the log however long this test takes.
    ended = {"terminated": {"exitCode": code, "finishedAt": stamp(NOW - now - 3600)}}
    pod = obj("x", "kube-system", status={"containerStatuses": [{"name": "agent", "lastState": ended}]})
    agent = Container("agent", "x", "kube-system", "CONTAINER_RUNNING", 1, created=now - running_s)
    facts = Facts(now, machines=(Machine("a", containers=(agent,)),), objects={"pods": [pod]})
    assert len(logs.read(layout.Layout(tmp_path), facts, False, 0)) == count
