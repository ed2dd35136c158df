"""What an input's shortcomings mean for each job, and how a report is shown."""

import json
from html.parser import HTMLParser

import pytest

from harness.samples.originals import Original
from kubette.importer.reading.contents import KMS_KEY, Cause, EncryptionConfiguration, LeftOut
from kubette.importer.wholeness import Shortcoming
from kubette.rehearsal import as_page, as_text, report, shortcomings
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
