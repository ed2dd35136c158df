"""Each condition named in a cluster that is broken so, and none in one that is whole."""

import functools
import importlib
import json
import pkgutil
import re
import subprocess
from collections.abc import Callable, Iterator
from dataclasses import fields, is_dataclass, replace
from typing import Any

import pytest

from kubette.tools.doctor import conditions, finding, machine_report, parts, report
from kubette.tools.doctor.facts import (
    Etcd,
    Facts,
    File,
    Need,
    Outcome,
    Probe,
)

from . import healthy, stories
from .advice import changing_commands, commands
from .breaks import (
    ADMIN_CONF,
    BAD_WEBHOOK,
    BUSY,
    KUBELET_CONF,
    NO_SPACE,
    RESTORED,
    STAND_IN,
    STUCK_NAMESPACE,
    SUSPICIONS,
    UNDECLARED,
    WEB,
    Break,
    answering,
    both,
    certified,
    container,
    emptied,
    etcd,
    file,
    flag,
    kubelet_config,
    listed,
    manifest,
    member,
    on,
    probed,
    spec,
    unit,
    unjoined,
    webhook,
    without_api,
)
from .healthy import NOW, PKI, obj, stamp
from .stories import foreign_data

TOPICS = [importlib.import_module(f"{stories.__name__}.{each.name}") for each in pkgutil.iter_modules(stories.__path__)]
STORIES = [story for topic in TOPICS for story in topic.STORIES]
HARMLESS = [change for topic in TOPICS for change in getattr(topic, "HARMLESS", ())]


def found(facts: Facts) -> list[finding.Finding]:
    findings = finding.examine(facts, conditions.TABLE)
    assert [one.what for one in findings if one.where == "kubette doctor"] == []
    return findings


def test_a_rule_with_a_bug_is_reported_beside_the_findings_of_the_others() -> None:
    buggy = parts.FILES.note("buggy", "")(lambda facts: facts.objects["none"])
    own, other = finding.examine(without_api(healthy.facts()), (buggy, *conditions.TABLE))
    assert (own.id, other.id) == ("kubette-fault", "apiserver-unreachable")
    assert "the rule buggy has failed" in own.what


def test_a_healthy_cluster_yields_nothing() -> None:
    assert found(healthy.facts()) == []
    assert (
        report.text("kubette", [], len(conditions.TABLE), report.Observed())
        == f'Cluster "kubette": no failure found ({len(conditions.TABLE)} conditions looked for).'
    )


@pytest.mark.parametrize(
    ("condition", "broken", "words"), STORIES, ids=[f"{index}-{story[0]}" for index, story in enumerate(STORIES)]
)
def test_what_is_broken_is_named(condition: str, broken: Break, words: str) -> None:
    findings = [one for one in found(broken(healthy.facts())) if one.id == condition]
    assert findings
    assert {one.severity for one in findings} == {each.severity for each in conditions.TABLE if each.id == condition}
    assert any(words in f"{one.what}\n{one.why}\n{one.remedy}\n{one.where}" for one in findings), findings
    assert all(one.where and one.what and (one.why or one.severity == finding.NOTE) for one in findings)
    assert [one.remedy for one in findings if not one.cure and changing_commands(one.remedy)] == []


def with_texts(value: Any, change: Callable[[str], str]) -> Any:
    """Return a copy of the facts in which each text is changed, except for the machine of a probe."""
    if type(value) is str:
        return change(value)
    if isinstance(value, dict):
        return {with_texts(key, change): with_texts(item, change) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return type(value)(with_texts(item, change) for item in value)
    if is_dataclass(value):
        names = [each.name for each in fields(value) if each.name != "machine"]
        return replace(value, **{name: with_texts(getattr(value, name), change) for name in names})
    return value


# No program is found, and the restricted shell writes no file. ssh hands its words to another shell.
HARMLESS_SHELL = """
PATH=/nonexistent
set -r
command_not_found_handle() { :; }
ssh() { shift; eval "$*"; }
ran() { echo "$line" >&2; }
while read -r line; do eval "$line" </dev/null; done
"""
HOSTILE = ";ran;';ran;'\nran\x1b[2K\r\u202e"
NAMES = {
    "objects": r"(?<![\w-])(default|web|web-1|broken|shop|data|policy|jane|team|old|db|read|main|[aqrx])(?![\w-])",
    "nodes and files": r"\b(node01|a\.crt|apiserver\.crt|ca\.key|yaml\.bak|etcd-new)\b",
}


@pytest.mark.more
@pytest.mark.parametrize("kind", NAMES)
def test_the_names_in_every_story_stay_text(kind: str) -> None:
    rename = functools.cache(lambda text: re.sub(NAMES[kind], lambda name: name[0] + HOSTILE, text))
    lines = set()
    for _, broken, _ in STORIES:
        facts = both(broken, probed(Need.CLIENT, ADMIN_CONF, "", "controlplane"))(healthy.facts())
        hostile = with_texts(facts, rename)
        # A machine's own name is checked when the machine is made, but its Node may have any name.
        machines = zip(hostile.machines, facts.machines, strict=True)
        own_names = tuple(replace(new, name=old.name, node=new.node_name) for new, old in machines)
        for one in found(replace(hostile, machines=own_names)):
            assert f"{one.where}{one.what}{one.why}{one.remedy}".isprintable()
            lines.update(one.cure.lines if one.cure else commands(one.remedy))
    assert sum(";ran;" in line for line in lines) > 3
    script = "\n".join(lines) + "\n"
    done = subprocess.run(["bash", "-c", HARMLESS_SHELL], input=script, capture_output=True, text=True, check=False)
    assert lines & set(done.stderr.splitlines()) == set()


def reworded(condition: finding.Condition) -> finding.Condition:
    def find(facts: Facts) -> Iterator[finding.Seen]:
        for seen in condition.find(facts):
            yield replace(seen, what=seen.what.encode().hex(), why=seen.why.encode().hex())

    return replace(condition, find=find)


@pytest.mark.more
def test_rewording_the_messages_changes_no_diagnosis() -> None:
    table = list(map(reworded, conditions.TABLE))
    # Failed probes give each story something to hide.
    failed = [probed(need, KUBELET_CONF, "i/o timeout", "node01") for need in (Need.CLIENT, Need.LOGS, Need.LOOKUP)]
    for condition, broken, _ in STORIES:
        facts = both(broken, *failed)(healthy.facts())
        diagnosis = [(one.id, one.severity, one.where) for one in found(facts)]
        assert [(one.id, one.severity, one.where) for one in finding.examine(facts, table)] == diagnosis, condition


def test_every_condition_has_a_story_and_a_name_of_its_own() -> None:
    known = [condition.id for condition in conditions.TABLE]
    assert len(known) == len(set(known))
    assert {story[0] for story in STORIES} == set(known)


@pytest.mark.parametrize("harmless", HARMLESS)
def test_what_is_over_or_meant_so_is_no_fault(harmless: Break) -> None:
    assert found(harmless(healthy.facts())) == []


def test_a_stand_in_is_a_note_and_no_fault() -> None:
    findings = found(STAND_IN(healthy.facts()))
    verdict, note, _ = report.text("kubette", findings, 1, report.Observed()).splitlines()
    assert "no failure found" in verdict
    assert note.startswith("note: pod default/web: container nginx runs a stand-in")
    assert report.document("kubette", findings, 1, report.Observed())["healthy"]


def test_a_cause_takes_the_place_of_its_symptom_and_errors_stand_before_warnings() -> None:
    broken = both(
        unit(1, "kubelet", UnitFileState="disabled"),
        without_api,
        flag("kube-apiserver", "etcd-servers", "https://127.0.0.1:2389"),
    )
    assert [one.id for one in found(broken(healthy.facts()))] == [
        "apiserver-etcd-endpoint-wrong",
        "unit-disabled",
    ]


def test_a_claim_that_nobody_uses_waits_without_fault() -> None:
    claim = obj("data", "default", spec={"storageClassName": "standard"}, status={"phase": "Pending"})
    unused = listed("persistentvolumeclaims", claim)
    assert found(unused(healthy.facts())) == []
    user = {
        **WEB,
        "spec": {**WEB["spec"], "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]},
    }
    assert [one.id for one in found(both(unused, listed("pods", user))(healthy.facts()))] == ["claim-pending"]


def test_what_an_emptied_etcd_has_lost_is_not_named_piece_by_piece() -> None:
    assert [one.id for one in found(emptied(healthy.facts()))] == ["etcd-emptied"]


def test_no_repair_is_advised_that_would_start_the_pods_of_another_cluster() -> None:
    assert "node-missing" in fault_ids(foreign_data.OTHER_NODES)
    facts = both(foreign_data.BY_HAND, probed(Need.WRITE, "webhook mesh", BAD_WEBHOOK))(healthy.facts())
    findings = found(facts)
    assert [one.id for one in findings] == ["etcd-foreign-data"]
    assert report.text("kubette", findings, 1, report.Observed(probes=facts.probes)).splitlines()[1:3] == [
        "",
        "✗ etcd  [etcd-foreign-data]",
    ]


def test_without_an_api_server_nothing_is_said_about_objects() -> None:
    assert {one.id for one in found(without_api(healthy.facts()))} == {"apiserver-unreachable"}


def test_a_proxy_that_was_left_out_on_purpose_is_not_missing() -> None:
    facts = listed("daemonsets", keep=False)(healthy.facts())
    assert found(replace(facts, wants_proxy=False)) == []


def fault_ids(broken: Break) -> list[str]:
    return [one.id for one in finding.faults(found(broken(healthy.facts())))]


@pytest.mark.parametrize("files", [row[1] for row in SUSPICIONS], ids=[row[0] for row in SUSPICIONS])
def test_files_alone_are_no_reason_to_overwrite_or_delete(files: Break) -> None:
    for one in found(files(healthy.facts())):
        assert one.severity == finding.NOTE
        assert one.cure is None
        assert "restore" not in one.remedy


def changed_facts(**changes: Any) -> Break:
    return lambda facts: replace(facts, **changes)


def renamed(facts: Facts) -> Facts:
    nodes = listed("nodes", healthy.node("controlplane"), healthy.node("blue"), keep=False)
    return both(on(1, node="blue"), nodes, spec("pods", "kube-proxy-node01", nodeName="blue"))(facts)


MAINTENANCE: dict[str, Break] = {
    "a virtual IP": both(
        file(1, KUBELET_CONF, healthy.KUBECONFIG.replace("192.168.56.11:6443", "api.example.com:443")),
        probed(Need.CLIENT, KUBELET_CONF, "", "node01"),
    ),
    "another port": both(
        on(0, api_port=7443),
        file(0, ADMIN_CONF, healthy.KUBECONFIG.replace("192.168.56.11:6443", "127.0.0.1:7443")),
        file(1, "/etc/kubernetes/a.conf"),
    ),
    "members that respond only on their own machines": answering(member(1), member(2), member(3)),
    "a data directory below its volume": flag("etcd", "data-dir", "/var/lib/etcd/restored/"),
    "a standalone kubelet": both(
        on(1, commands={"kubelet": ("kubelet", "--config=/k.yaml")}, files={"/k.yaml": File("address: 127.0.0.1")}),
        listed("nodes", healthy.node("controlplane"), keep=False),
    ),
    "an ExternalName Service": spec("services", "web", type="ExternalName", selector={"app": "none"}),
    "a port that the pod does not declare": both(UNDECLARED, probed(Need.SERVICE, "port 80 of service/web")),
    "a network plugin with its own addresses": spec("nodes", "node01", podCIDR=""),
    "a package's unit beside the static pod": unit(0, "etcd", ActiveState="inactive", SubState="dead"),
    "static pods in another directory": both(
        kubelet_config("{staticPodPath: /srv/pods, clusterDNS: [10.96.0.10]}"), on(0, manifests=())
    ),
    "etcd behind a name": both(flag("kube-apiserver", "etcd-servers", "https://etcd:2379"), probed(Need.WRITE, "a")),
    "a scheduler without an election": both(
        on(0, commands=lambda m: {**m.commands, "kube-scheduler": ("kube-scheduler", f"--config={PKI}/s.yaml")}),
        file(0, f"{PKI}/s.yaml", "leaderElection: {leaderElect: false}"),
        spec("leases", "kube-scheduler", renewTime=stamp(9000)),
    ),
    "a busy computer": BUSY,
    "a renamed node": renamed,
    "a bundle of CAs": both(
        certified(f"{PKI}/ca.crt", key="new", members=(healthy.certificate("", "", "key of ca"),)),
        certified(f"{PKI}/apiserver.crt", signer_key="key of ca"),
        certified(f"{ADMIN_CONF} (client certificate)", signer_key="new"),
    ),
    "two service account keys": both(
        file(0, f"{PKI}/old.pub"),
        on(0, keys=lambda m: {**m.keys, f"{PKI}/old.pub": ("old",)}),
        on(
            0,
            commands=lambda m: {
                **m.commands,
                "kube-apiserver": (*m.commands["kube-apiserver"], f"--service-account-key-file={PKI}/old.pub"),
            },
        ),
    ),
    "an expired backup": certified(f"{PKI}/apiserver.crt.old", not_after=NOW - 5),
    "an etcd member on a worker": both(
        on(1, commands={"etcd": ("etcd", "--listen-client-urls=https://0.0.0.0:2379")}),
        flag("kube-apiserver", "etcd-servers", "https://127.0.0.1:2379,https://192.168.56.12:2379"),
    ),
    "the user's own DNS": both(
        listed("deployments", keep=False),
        file(1, "/var/lib/kubelet/config.yaml", "clusterDNS: [169.254.20.10]"),
        probed(Need.LOOKUP, "kubernetes", "", "node01"),
    ),
    "the user's own proxy": both(
        listed("daemonsets", keep=False),
        unit(1, "kube-proxy"),
        probed(Need.SERVICE, "service/kubernetes", "", "node01"),
    ),
    "a lease from before a jump of the clock": both(
        spec("leases", "kube-scheduler", renewTime=stamp(9000)), probed(Need.CONTROLLERS, "kube-scheduler")
    ),
}


@pytest.mark.parametrize("name", MAINTENANCE)
def test_correct_maintenance_yields_nothing(name: str) -> None:
    assert found(MAINTENANCE[name](healthy.facts())) == []


def test_a_machine_that_was_reset_and_deleted_is_only_a_note() -> None:
    gone = both(unjoined(1), on(1, is_reset=True), listed("nodes", healthy.node("controlplane"), keep=False))
    assert [(one.id, one.severity) for one in found(gone(healthy.facts()))] == [("node-not-joined", finding.NOTE)]


def test_a_full_disk_is_the_only_finding() -> None:
    consequences = both(NO_SPACE, without_api, on(0, etcd=Etcd(error="x")), manifest("kube-scheduler", error="empty"))
    assert fault_ids(consequences) == ["machine-disk-full"]
    assert fault_ids(both(consequences, changed_facts(disk_fault="/x: full"))) == ["host-disk-unwritable"]


def test_a_failed_probe_that_a_rule_explains_is_not_reported_again() -> None:
    failed = both(
        probed(Need.LOGS, "node/node01", "connection refused", "node01"),
        probed(Need.LOOKUP, "kubernetes", "i/o timeout", "controlplane"),
        probed(Need.WRITE, "webhook policy.example.com", BAD_WEBHOOK),
    )
    causes = both(
        unit(1, "kubelet", ActiveState="inactive", SubState="dead"),
        listed("validatingwebhookconfigurations", webhook("absent")),
        spec("deployments", "coredns", replicas=0),
    )
    assert fault_ids(both(failed, causes)) == ["kubelet-not-running", "webhook-unavailable", "dns-down"]
    assert fault_ids(STUCK_NAMESPACE) == ["namespace-stuck"]


def test_a_fault_on_another_machine_does_not_hide_a_failed_probe() -> None:
    stopped = unit(1, "kubelet", ActiveState="inactive", SubState="dead")
    assert "logs-unavailable" in fault_ids(both(stopped, probed(Need.LOGS, "node/controlplane", "x", "controlplane")))


def test_a_webhook_that_refuses_leases_is_named_in_place_of_the_leader() -> None:
    refused = container("kube-scheduler", "CONTAINER_RUNNING", 1, BAD_WEBHOOK.replace('"', '\\"'))
    dead = listed("validatingwebhookconfigurations", webhook("absent"))
    assert fault_ids(both(dead, refused, spec("leases", "kube-scheduler", renewTime=stamp(90)))) == [
        "webhook-unavailable"
    ]


def test_only_what_has_worked_is_said_to_work() -> None:
    probes = (Probe(Need.WRITE, "a", Outcome.WORKED), Probe(Need.LOOKUP, "b", Outcome.UNTRIED, "DNS is starting"))
    _, worked, note = report.text(
        "a", found(replace(healthy.facts(), probes=probes)), 1, report.Observed(probes=probes)
    ).splitlines()
    assert worked == "These were tried and work: dry runs of writes."
    assert note.startswith("note: not tried: name lookups (b), because DNS is starting")


def test_a_missing_volume_is_named_in_place_of_another_restore() -> None:
    slip = both(emptied, RESTORED, flag("etcd", "data-dir", "/var/lib/etcd-new"))
    assert fault_ids(slip) == ["etcd-data-dir-not-mounted"]


def test_members_that_are_silent_although_etcd_reads_are_no_fault() -> None:
    notes = found(etcd(3, 1)(healthy.facts()))
    assert [(one.severity, "could not tell" in one.what) for one in notes] == [(finding.NOTE, True)] * 2


def test_on_a_busy_computer_a_timeout_is_no_fault_but_a_refusal_is() -> None:
    late = both(etcd(3, 2), probed(Need.LOOKUP, "kubernetes", "i/o timeout", "node01"))
    assert fault_ids(late) == ["etcd-member-unreachable", "lookup-failed"]
    assert (
        "could not tell"
        in report.text("a", found(both(BUSY, late)(healthy.facts())), 1, report.Observed()).splitlines()[0]
    )
    refused = etcd(3, 2, unreached={"https://m2:2379": "connection refused"})
    assert fault_ids(both(BUSY, late, refused)) == ["etcd-member-unreachable"]


def test_each_note_has_its_own_remedy_below_it() -> None:
    notes = [finding.Finding(name, finding.NOTE, "here", "seen", "why", f"mend {name}") for name in ("a", "b")]
    assert [line.split()[-1] for line in report.text("c", notes, 1, report.Observed()).splitlines()[1:]] == [
        "[a]",
        "a",
        "[b]",
        "b",
    ]


def test_the_service_of_dns_may_have_another_name() -> None:
    def renamed(facts):
        service = next(each for each in facts.listed("services") if each["metadata"]["name"] == "kube-dns")
        service["metadata"] |= {"name": "coredns", "labels": {"k8s-app": "kube-dns"}}
        return facts

    assert fault_ids(renamed) == []


def test_a_stopped_gateway_explains_a_silent_api_server() -> None:
    stalled = changed_facts(stopped={"the gateway": 7}, silent={"the gateway": "no accept"})
    assert fault_ids(both(without_api, stalled)) == ["process-stopped"]


def test_only_the_newest_container_of_a_pod_counts() -> None:
    labels = {f"io.kubernetes.pod.{key}": "a" for key in ("namespace", "name", "uid")}
    listing = [
        {"labels": labels, "metadata": {"name": "etcd", "attempt": attempt}, "state": state, "createdAt": attempt}
        for attempt, state in enumerate(("CONTAINER_EXITED", "CONTAINER_RUNNING"))
    ]
    (newest,) = machine_report._containers({"containers": [json.dumps({"containers": listing})]})
    assert (newest.attempt, newest.state) == (1, "CONTAINER_RUNNING")


def test_a_foreign_pod_network_that_works_yields_nothing() -> None:
    facts = both(
        flag("kube-controller-manager", "allocate-node-cidrs", "true"),
        spec("nodes", "node01", podCIDR=None),
        spec("pods", "web-1", hostNetwork=True, dnsPolicy="ClusterFirst", serviceAccountName="speaker"),
        probed(Need.POD_TRAFFIC, "service/kubernetes", "", "node01"),
    )(healthy.facts())
    assert found(facts) == []


def advice_on(condition: str, broken: Break) -> str:
    return next(one.remedy for one in found(broken(healthy.facts())) if one.id == condition)


def test_advice_names_the_kubelets_flag_where_that_overrides_its_file() -> None:
    command = ("kubelet", "--config=/var/lib/kubelet/config.yaml", "--cluster-dns=10.12.0.10")
    overridden = on(1, commands={"kubelet": command})
    assert "correct the flag --cluster-dns" in advice_on("kubelet-cluster-dns-wrong", overridden)


def test_no_new_cluster_is_advised_while_the_silent_members_run() -> None:
    members = tuple({"ID": n, "name": f"cp{n}", "clientURLs": [f"https://cp{n}:2379"]} for n in range(1, 4))
    silent = Etcd(error="x509: certificate is valid for another address")
    broken = answering(replace(member(3, leader=0), members=members), silent, silent)
    assert advice_on("etcd-unavailable", broken).startswith("etcd runs on cp1, cp2, so look in its log")


def test_no_join_is_advised_while_the_api_is_down() -> None:
    assert fault_ids(both(unjoined(1), without_api)) == ["apiserver-unreachable"]


def test_the_corefile_is_not_blamed_for_a_file_that_coredns_lacks() -> None:
    told = "plugin/kubernetes: /etc/coredns/Corefile:7 - Error during parsing: open /var/run/token: no such file"
    broken = container("coredns", "CONTAINER_EXITED", 2, told)
    assert "corefile-invalid" not in [one.id for one in found(broken(healthy.facts()))]


def test_a_refused_flag_is_named_while_the_next_attempt_is_being_created() -> None:
    restarting = container("kube-scheduler", "CONTAINER_CREATED", 2, "Error: unknown flag: --leader-elct")
    broken = both(flag("kube-scheduler", "leader-elct", "true"), restarting)
    assert "kube-scheduler.yaml" in advice_on("component-flag-invalid", broken)
