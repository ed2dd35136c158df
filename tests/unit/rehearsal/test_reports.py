"""What an input's shortcomings mean for each job, and how a report is shown."""

import json
import re
from dataclasses import replace
from html.parser import HTMLParser

import pytest

from harness.samples.originals import Original
from kubette.importer.reading.contents import KMS_KEY, Cause, EncryptionConfiguration, LeftOut
from kubette.importer.wholeness import Shortcoming
from kubette.rehearsal import as_page, as_text, report, shortcomings, wording
from kubette.rehearsal.findings import Finding, Severity
from kubette.rehearsal.report import Dip, Report, Wave

HOSTILE = "<script>\x1b[2J\n✗ forged"
JOBS = ("upgrade", "drain", "outage", "restore")


def finding(severity, subject="web"):
    return Finding(Severity(severity), "down", subject, "It is down.", "Add a replica.")


def severities(job, rule, subject="pods", found=(), contents=None):
    contents = contents or Original().survey().contents
    return [one.severity for one in shortcomings.combined(job, contents, [Shortcoming(rule, subject, "", "")], found)]


@pytest.mark.parametrize(
    ("rule", "subject", "expected"),
    [
        ("failed-backup", "nightly", "undecided undecided undecided fails"),
        ("no-budgets", "poddisruptionbudgets.policy", "- undecided - fails"),
        ("no-secrets", "secrets", "- note note fails"),
        ("invalid-object", "events", "- note note fails"),
        ("invalid-object", "pods", "- undecided undecided fails"),
        ("missing-resources", "configmaps", "- undecided undecided fails"),
        ("unserved", "caches.example.com", "- undecided undecided note"),
        ("missing-log", "state.db", "- undecided undecided undecided"),
        ("changed-meanwhile", "pods.json", "- note note fails"),
    ],
)
def test_a_shortcoming_counts_only_for_the_jobs_that_it_could_decide(rule: str, subject: str, expected: str) -> None:
    assert ["".join(severities(job, rule, subject)) or "-" for job in JOBS] == expected.split()


def test_a_failure_is_only_a_doubt_if_a_gap_in_the_input_may_have_caused_it() -> None:
    assert severities("drain", "missing-volumes", found=[finding("fails")]) == ["undecided", "undecided"]
    assert severities("drain", "missing-owners", found=[finding("fails")]) == ["undecided", "fails"]
    assert severities("outage", "no-budgets", found=[finding("fails")]) == ["fails"]


@pytest.mark.parametrize(
    ("keys", "key", "expected"),
    [
        ([], "the aescbc key key1", "undecided"),
        ([EncryptionConfiguration("keys.yaml", {})], "the aescbc key key1", "fails"),
        ([EncryptionConfiguration("keys.yaml", {})], f"{KMS_KEY} vault", "undecided"),
    ],
)
def test_only_a_wrong_key_proves_that_a_backup_does_not_decrypt(keys: list, key: str, expected: str) -> None:
    contents = Original().survey(left_out=[LeftOut(Cause.UNDECRYPTED, "secrets", "default/a", key)]).contents
    contents.encryption_configurations = keys
    assert severities("restore", "undecrypted", "secrets", contents=contents) == [expected]


@pytest.mark.parametrize(
    ("accepted", "headline"),
    [
        ("", "It would fail: 1 problem and 1 open question."),
        ("down:a", "It is undecided: 1 open question (1 accepted)."),
        ("down:a down:b", "It would work (2 accepted)."),
        ("down:typo down:b", "It would fail: 1 problem (1 accepted)."),
    ],
)
def test_the_worst_finding_that_is_not_accepted_is_the_verdict(accepted: str, headline: str) -> None:
    found = Report("It", [], [finding("note", "c"), finding("undecided", "b"), finding("fails", "a")])
    text = as_text.render(report.accepting(found, accepted.split()))
    assert text.splitlines()[0] == headline
    assert ("not-found:down:typo" in text) == ("typo" in accepted)


def hostile_report():
    wave = Wave(HOSTILE, [HOSTILE], False, 5, [Dip(HOSTILE, 2, 0, 1, HOSTILE)], held=[HOSTILE])
    said = Finding(Severity.FAILS, *[HOSTILE] * 5)
    return Report(HOSTILE, [HOSTILE], [said], [said], {HOSTILE: 2}, [wave], [HOSTILE], {"lost": [HOSTILE]})


def test_names_from_the_input_stay_text() -> None:
    text = as_text.render(hostile_report())
    assert "\x1b" not in text
    assert "\n✗ forged" not in text
    tags = []
    parser = HTMLParser()
    parser.handle_starttag = lambda tag, _: tags.append(tag)
    parser.feed(as_page.render(hostile_report()))
    assert "svg" in tags
    assert "script" not in tags


def test_a_report_survives_its_json() -> None:
    assert report.from_json(json.loads(json.dumps(report.to_json(hostile_report())))) == hostile_report()


def test_a_wave_shows_every_cause_and_only_the_deepest_of_the_other_dips() -> None:
    dips = [Dip(f"app-{ready}", 20, ready, 20, "") for ready in range(19, 0, -1)]
    wave = Wave("a", ["a"], True, 60, [*dips, Dip("large", 20, 19, 20, "no room")])
    lines = as_text.render(Report("It", [], [], waves=[wave, wave])).splitlines()
    assert lines[2:5] == ["a: ends within 60s", "  large    19 of 20 ready (no room)", "  app-1    1 of 20 ready"]
    assert lines[-2].startswith("  and 7 more")
    assert lines[-1] == "All waves may take 2m, besides the work on the nodes."


def test_a_gap_in_the_input_excuses_only_the_failures_of_a_night() -> None:
    assert severities("restore", "no-pods", found=[finding("fails")]) == ["fails", "fails"]
    assert severities("outage", "no-pods", found=[finding("note")]) == ["undecided", "note"]


def test_only_a_drain_assumes_that_there_are_no_other_budgets() -> None:
    lacking = [Shortcoming(rule, "", "As it was.", "") for rule in ("no-budgets", "no-pods")]
    contents = Original().survey().contents
    for job, expected in (("drain", [False, True]), ("restore", [True, True])):
        assert [one.cause == "As it was." for one in shortcomings.combined(job, contents, lacking, [])] == expected


def test_an_invalid_object_does_not_make_a_key_wrong() -> None:
    unread = [LeftOut(Cause.UNDECRYPTED, "secrets", "a", f"{KMS_KEY} vault"), LeftOut(Cause.INVALID, "pods", "b", "")]
    contents = Original().survey(left_out=unread).contents
    contents.encryption_configurations = [EncryptionConfiguration("keys.yaml", {})]
    assert severities("restore", "undecrypted", "secrets", contents=contents) == ["undecided"]


DRAINED = Wave("a", ["a"], True, 60, [])
HELD = Wave("a", ["a"], False, 60, [], held=["web"])
LOST = Wave("a", ["a"], True, 60, [], etcd="not seen")


@pytest.mark.parametrize(
    ("wave", "result"),
    [
        (HELD, "hangs on web"),
        (replace(DRAINED, seconds=0), "ends at once"),
        (LOST, "no workload loses a pod; etcd not seen"),
        (replace(LOST, dips=[Dip("web", 2, 1, 2, "")]), "recovers within 60s; etcd not seen"),
        (replace(LOST, ends=False), "does not recover fully; etcd not seen"),
    ],
)
def test_a_wave_says_whether_it_ends(wave: Wave, result: str) -> None:
    assert wording.result(wave) == result


@pytest.mark.parametrize("waves", [[DRAINED], [DRAINED, HELD], [LOST, LOST]])
def test_only_several_drains_that_end_have_a_total(waves: list[Wave]) -> None:
    assert wording.total(Report("It", [], [], waves=waves)) == ""


def test_the_text_and_the_page_have_each_part_of_a_report() -> None:
    findings = [finding("fails"), replace(finding("fails", "db"), stage="1.35")]
    changes = {"lost": ["pods a"], "returned": []}
    whole = Report("It", [], findings, [finding("note", "old")], waves=[DRAINED], steps=["Save it."], changes=changes)
    assert [line for line in as_text.render(whole).splitlines() if line] == [
        "It would fail: 2 problems (1 accepted).",
        *("✗ down:web", "  It is down.", "  → Add a replica."),
        *("✗ down:db  [1.35]", "  It is down.", "  → Add a replica."),
        *("Accepted:", "  down:old", "a: ends within 60s", "Steps:", "  1. Save it."),
        *("Newer than the backup, and lost (1):", "  pods a", "Deleted since, and brought back (0)."),
    ]
    page = as_page.render(whole)
    assert re.findall(r"<h2>(\w+)", page) == ["Findings", "Accepted", "Ready", "Waves", "Steps", "Newer", "Deleted"]
    assert re.findall(r'<span class="dim">(.*?)<', page) == ["1.35"]
    assert "<h2>" not in as_page.render(Report("It", [], []))


@pytest.mark.parametrize(("wave", "between"), [(HELD, "short"), (LOST, "ready")])
def test_the_page_colours_a_workload_by_its_ready_pods(wave: Wave, between: str) -> None:
    """What a drain leaves short stays so, but each outage begins with the whole cluster."""
    waves = [replace(wave, dips=[Dip("web", 2, 0, 1, "no room")])]
    page = as_page.render(Report("It", [], [], ready={"web": 2, "calm": 1}, waves=waves))
    assert re.findall(r'<rect class="(\w+)"', page) == ["ready", "zero", "short", between, "ready"]
    assert re.findall(r'<tr class="fails"><th>(\w+)', page) == ["web"]
    assert re.findall(r'<td class="(\w+)"', page) == ["works" if wave.ends else "fails"]
