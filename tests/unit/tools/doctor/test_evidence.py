"""The parts of the report that need no rule: errors that repeat, exits, and changed files."""

import datetime
import json
import time
from dataclasses import replace
from pathlib import Path

import pytest

from kubette.machines import layout
from kubette.tools.doctor import changes, errors, examination, logs, report
from kubette.tools.doctor.errors import Line
from kubette.tools.doctor.facts import Container, Facts, Machine, Need, Outcome, Probe
from kubette.tools.doctor.finding import ERROR, Finding

KLOG = 'E0103 12:41:25.037671     111 sync.py] "Sync failed" err="pod web-{0}: no space left" try={0}'
FORMATS = (
    KLOG,
    '{{"level":"warn","ts":"2027-01-03T12:41:25Z","msg":"slow fdatasync","took":"4.{0}s"}}',
    'time="2027-01-03T12:41:25Z" level=error msg="failed to run sandbox" error="no address for {0}"',
    "[ERROR] plugin/errors: 2 a.example. A: read udp 10.244.0.2:{0}: i/o timeout",
    "[WARNING] ({0}) : Server api/one is DOWN",
)
SYMPTOM = Finding(
    "leader-lost", ERROR, "kube-scheduler", "no leader", "none is active", "look at its log", is_symptom=True
)
CAUSE = replace(SYMPTOM, id="manifest-missing", is_symptom=False)


def logged(form: str, *ages_s: int, machine: str = "node01") -> list[Line]:
    return [Line("kubelet", machine, age_s, form.format(age_s)) for age_s in ages_s]


@pytest.mark.parametrize("form", FORMATS)
def test_one_text_from_several_machines_is_one_entry(form: str) -> None:
    (entry,) = errors.repeating([*logged(form, 30, 20, 10), *logged(form, 25, 5, machine="node02")])
    assert (entry.count, entry.machines, entry.first_age_s) == (5, ("node01", "node02"), 30)


def test_an_error_is_over_when_its_next_line_is_overdue() -> None:
    assert errors.repeating(logged(KLOG, 33, 32, 31, 30)) == []
    assert errors.repeating(logged(KLOG, 1, 1, 1)) == []
    assert errors.repeating(logged(KLOG, 150, 90, 30))


def test_a_working_cluster_shows_no_error_from_before_its_last_start() -> None:
    (entry,) = errors.repeating(logged(KLOG, 60, 45, 15))
    assert not errors.persists(entry, started_age_s=20, probed_age_s=2)
    assert errors.persists(entry, started_age_s=100, probed_age_s=2)


def write_log(path: Path, lines: list[str]) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("".join(f"{line}\n" for line in lines))


def test_exits_of_this_boot_have_their_last_words(tmp_path: Path) -> None:
    now = time.time()
    exited = "Main process exited, code=exited, status=1/FAILURE"
    records = [
        ("earlier", "haproxy", f"haproxy.service: {exited}"),
        ("this", "kubelet", f"kubelet.service: {exited}"),
        ("this", "kubelet", "Stopped kubelet.service - kubelet."),
        ("this", "containerd", "containerd: invalid plugin config"),
        ("this", "containerd", f"containerd.service: {exited}"),
    ]
    rows = [json.dumps([now * 1e6, boot, "a", f"{unit}.service", unit, 1, 6, text]) for boot, unit, text in records]
    write_log(tmp_path / "machines/a/var/log/journal/system.jsonl", ["[torn", *rows])
    stamp = datetime.datetime.now(datetime.UTC).isoformat()
    runs = tmp_path / "machines/a/var/log/pods/kube-system_cni-x_1/agent"
    write_log(runs / "0.log", [f"{stamp} stderr F {text}" for text in ("panic: no route", "shutting down")])
    write_log(runs / "1.log", [])
    agent = Container("agent", "cni-x", "kube-system", "CONTAINER_RUNNING", 1, created=now)

    def texts(uptime_s: float) -> set[str]:
        facts = Facts(now, machines=(Machine("a", containers=(agent,), uptime_s=uptime_s),))
        return {entry.text for entry in logs.read(layout.Layout(tmp_path), facts, False, 0)}

    assert texts(uptime_s=100) == {
        "exited (code=exited, status=1/FAILURE), with the last words: containerd: invalid plugin config",
        "exited, with the last words: panic: no route",
    }
    assert texts(uptime_s=0) == set()


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("/etc/kubernetes/pki/tokens.csv", "hunter2,admin,1"),
        ("/etc/kubernetes/enc.yaml", "kind: EncryptionConfiguration\nx: hunter2"),
        ("/etc/kubernetes/manifests/a.json", '{"kind": "Secret",\n"data": {"x": "hunter2"}}'),
        ("/etc/kubernetes/admin.conf", "user:\n  token: hunter2\n  client-key-data: hunter2"),
        ("/etc/kubernetes/admin.conf", "user:\n  token: |\n    a\n    hunter2"),
        ("/etc/kubernetes/manifests/a.yaml", "env:\n- name: DB_PASSWORD\n  value: hunter2"),
        ("/etc/kubernetes/manifests/a.yaml", "args:\n- --password\n- hunter2\n- --token=hunter2"),
        ("/etc/systemd/system/a.service", 'Environment="HTTP_PROXY=http://me:hunter2@proxy" "A=b"'),
        ("/etc/default/backup", "AWS_SECRET_ACCESS_KEY=hunter2\nOTHER=hunter2AbCdEfGhIjKlMnOpQrStUv"),
        ("/etc/containerd/config.toml", 'password = "hunter2"\nauth = "hunter2"'),
        ("/etc/keepalived/keepalived.conf", "auth_pass hunter2"),
    ],
)
def test_a_credential_is_not_recorded_but_its_change_is_seen(path: str, text: str) -> None:
    old = {"a": {path: changes.recorded(path, text, "")}}
    new = {"a": {path: changes.recorded(path, text.replace("hunter2", "hunter3"), "")}}
    assert "hunter" not in str(old)
    assert changes.between(old, new) == [changes.Change(("a",), path, "changed")]


def test_an_edit_on_several_machines_is_one_change() -> None:
    def files(*flags: str) -> changes.Files:
        return {name: {"/a.yaml": changes.recorded("/a.yaml", "\n".join(flags), "")} for name in "ab"}

    (change,) = changes.between(files("--v=1", "--tls-key=/etc/a"), files("--v=1", "--tls-key=/etc/b"))
    assert (change.machines, change.lines) == (("a", "b"), ("- --tls-key=/etc/a", "+ --tls-key=/etc/b"))


def test_the_first_screen_has_the_cause_however_much_evidence_there_is() -> None:
    entries = [errors.Entry((f"unit{age}",), ("a",), "failed", 2, age, 0) for age in range(40, 0, -1)]
    changed = [changes.Change(("a",), f"/{number}", "changed", ("+ x",) * 50) for number in range(9)]
    probes = [Probe(need, "x", Outcome.FAILED, "refused") for need in Need]
    observed = report.Observed(entries, probes, "", 60, changed)
    proved = report.text("k", [CAUSE], 1, observed).splitlines()
    assert proved.index("    do:   look at its log") < 23  # The lines `on:` and `note:` may follow.
    assert "The cause is unknown" not in "".join(proved)
    assert "The cause is unknown" in "".join(report.text("k", [SYMPTOM], 1, observed).splitlines()[:25])
    assert len(report.document("k", [CAUSE], 1, observed)["errors"]) == 40


def test_a_quotation_can_neither_control_the_terminal_nor_begin_a_line() -> None:
    evil = "a\x1b]52;c;x\x07\n    do:   rm"
    observed = report.Observed(
        [], [Probe(Need.WRITE, evil, Outcome.FAILED, evil)], "", 60, [changes.Change(("a",), evil, "new")]
    )
    said = report.text("k", [CAUSE], 1, observed)
    assert all(line.isprintable() and not line.startswith("    do:   rm") for line in said.split("\n"))
    assert "\\u001b" not in json.dumps(report.document("k", [CAUSE], 1, observed))


@pytest.mark.parametrize(("namespace", "count"), [("metallb-system", 1), ("shop", 0)])
def test_errors_of_an_addon_are_shown_although_nothing_fails(tmp_path: Path, namespace: str, count: int) -> None:
    lines = [f"2027-01-03T12:00:{second}Z stderr F {KLOG.format(second)}" for second in (10, 20, 30)]
    write_log(tmp_path / f"machines/a/var/log/pods/{namespace}_x_1/agent/0.log", lines)
    machine = Machine("a", containers=(Container("agent", "x", namespace, "CONTAINER_RUNNING", 0),))
    facts = Facts(0, machines=(machine,), objects={"pods": [{"metadata": {"name": "x", "namespace": namespace}}]})
    assert len(logs.read(layout.Layout(tmp_path), facts, False, 0)) == count


def test_an_edit_of_an_object_shows_its_lines_without_credentials() -> None:
    def objects(word: str) -> changes.Files:
        head = {"metadata": {"name": "a"}}
        container = {"image": word, "env": [{"name": "DB_PASSWORD", "value": "hunter2\nhunter2"}]}
        container["args"] = ["--password", "hunter2", "--token=hunter2"]
        records = dict(changes.of_object("configmap", head | {"data": {"Corefile": word, "other": "hunter2"}}))
        records.update(changes.of_object("daemonset", head | {"spec": {"containers": [container]}}))
        records.update(changes.of_object("role", head | {"rules": [{"verbs": [word]}]}))
        return {changes.API: records}

    assert "hunter" not in str(objects("x"))
    assert {change.path: change.lines[-1] for change in changes.between(objects("x"), objects("y"))} == {
        "Corefile in configmap/a": "+ y",
        "daemonset/a": '+ containers.image: "y"',
        "role/a": '+ {"verbs": ["y"]}',
    }


def test_the_last_words_are_the_error_and_not_a_warning_of_the_shutdown() -> None:
    run = [*logged(KLOG, 1), *logged("W0103 12:41:25.1 1 reflector.go:3] the watch ended with an error", 1)]
    assert "no space left" in logs._ending("", run)


def test_a_back_off_is_not_shown_beside_its_exit() -> None:
    assert errors.repeating(logged(f"{KLOG} with CrashLoopBackOff", 20, 10, 1)) == []


def test_a_slow_examination_does_not_take_the_first_boot_for_a_reboot(tmp_path: Path) -> None:
    recorded = time.time() - 100
    (tmp_path / "last-healthy.json").write_text(json.dumps([[recorded, {}]]))
    # The uptimes were read 20 seconds ago.
    machines = (
        Machine("first", uptime_s=85, started_at=recorded - 5),
        Machine("second", uptime_s=75, started_at=recorded + 5),
    )
    facts = Facts(time.time(), machines=machines)
    observed = examination._with_changes(report.Observed(), layout.Layout(tmp_path), facts, {})
    assert observed.changes == [changes.Change(("second",), "", "rebooted")]


def test_programs_that_fail_for_different_reasons_get_an_entry_each() -> None:
    causes = ("leaderelection lost", "open /etc/a.json: no such file", "open /etc/b.json: no such file")
    lines = [Line("any", "node01", 1, f'exited{errors.LAST_WORDS}"command failed" err="{cause}"') for cause in causes]
    assert [entry.count for entry in errors.exits([*lines, lines[0]])] == [2, 1, 1]


def test_findings_that_differ_only_in_their_symptom_share_a_paragraph() -> None:
    text = report.text("a", [SYMPTOM, replace(SYMPTOM, what="no lease"), CAUSE], 1, report.Observed())
    assert "    seen: no leader\n    seen: no lease\n    why:" in text
    assert text.count("✗") == 2
