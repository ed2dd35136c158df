"""The jobs that need no simulation: what a restore would change, and the release that an upgrade goes to."""

from pathlib import Path

import pytest

from harness.samples import cluster_files as files
from harness.samples import nights
from harness.samples.originals import DAY_S, TAKEN_AT, Original, ago
from kubette.importer.reading.errors import InputError
from kubette.rehearsal import jobs
from kubette.rehearsal.report import Report


def rehearse(backup: Path, *over: Path, job: str = "restore", to: str = "") -> Report:
    return jobs.run({"job": job, "inputs": [str(backup)], "over": list(map(str, over)), "to": to}, lambda _: None)


def rules(report: Report) -> list[str]:
    return [one.rule for one in report.findings]


@pytest.fixture
def original() -> Original:
    return nights.cluster("a")


def test_only_what_differs_is_listed(original, tmp_path) -> None:
    for name in ("changed", "deleted", "same", "managed", "unreadable"):
        original.add("v1", "Secret", name, data={"key": "b2xk"})
    original.cache_definition()
    converted = original.cache("converted")
    edited = original.cache("edited")
    backup = nights.dumped(original, tmp_path / "backup")
    original.named("Secret", "changed")["data"]["key"] = "bmV3"
    original.named("Secret", "deleted")["metadata"]["name"] = "created"
    original.named("Secret", "managed")["metadata"]["managedFields"] = [{"manager": "kubectl"}]
    original.named("Secret", "unreadable")["data"] = 5
    for cache in (converted, edited):
        cache.update(apiVersion="example.com/v1", spec={"size": 3})
    edited["metadata"]["generation"] = 2
    report = rehearse(backup, nights.dumped(original, tmp_path / "today"))
    assert report.changes == {
        "lost": ["secrets default/created"],
        "reverted": ["caches.example.com default/edited", "secrets default/changed"],
        "returned": ["secrets default/deleted"],
    }
    assert rules(report) == ["no-volumes", "no-checksum", "over-invalid-object"]


def test_a_backup_of_another_cluster_fails_and_a_newer_one_is_noted(original, tmp_path) -> None:
    backup = nights.dumped(original, tmp_path / "backup")

    def mismatches() -> list[tuple[str, str]]:
        findings = rehearse(backup, nights.dumped(original, tmp_path / "today")).findings
        return [(one.rule, one.severity) for one in findings if one.rule in ("newer-backup", "other-cluster")]

    original.named("Namespace", "default")["metadata"]["uid"] = "recreated"
    for condition in original.named("Node", "a")["status"]["conditions"]:
        condition["lastHeartbeatTime"] = ago(DAY_S)
    assert mismatches() == [("newer-backup", "note")]
    original.named("Namespace", "kube-system")["metadata"]["uid"] = "another"
    assert mismatches() == [("other-cluster", "fails")]
    original.drop("Namespace", "Node")  # Now nothing tells the cluster or the time.
    assert mismatches() == []


def test_a_backup_has_no_volumes_and_only_a_snapshot_has_a_checksum(original, tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(jobs.SYSTEM_CLOCK, "host_wall", lambda: TAKEN_AT + 3 * DAY_S)
    original.volume("data", "a")
    report = rehearse(nights.dumped(original, tmp_path / "dump"))
    assert (report.subject, report.changes) == ("A restore from this backup, which is 3d old,", {})
    assert report.findings[0].cause.endswith("so a restore does not bring back default/data.")
    (tmp_path / "snapshot").write_bytes(files.snapshot([("/registry/minions/n", files.node("n"))]))
    report = rehearse(tmp_path / "snapshot")
    assert report.subject == "A restore from this backup"
    assert [one.cause for one in report.findings] == ["What is on volumes is not in this backup."]
    (tmp_path / "manifest").write_text("apiVersion: v1\nkind: Node\nmetadata: {name: a}\n")
    assert rules(rehearse(tmp_path / "manifest")) == ["no-volumes", "no-checksum"]


def test_an_unreadable_input_is_a_verdict_only_about_a_restore(tmp_path) -> None:
    (tmp_path / "empty").touch()
    report = rehearse(tmp_path / "empty")
    assert (report.verdict, rules(report)) == ("fails", ["unreadable"])
    with pytest.raises(InputError, match="it is empty"):
        rehearse(tmp_path / "empty", job="upgrade")


def test_an_upgrade_goes_to_the_next_release_unless_told_otherwise(original, tmp_path) -> None:
    dump = nights.dumped(original, tmp_path / "dump")
    assert rehearse(dump, job="upgrade").subject.startswith("The upgrade from v1.34.2 to v1.35.")
    assert rehearse(dump, job="upgrade", to="v1.34.5").subject == "The upgrade from v1.34.2 to v1.34.5"
    original.drop("Node")
    with pytest.raises(InputError, match="do not show the cluster's release"):
        rehearse(nights.dumped(original, dump), job="upgrade")
