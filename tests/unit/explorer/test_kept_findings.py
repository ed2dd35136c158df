"""A finding keeps its number and its files from one call of the explorer to the next, until its trial passes."""

import json

import pytest

from kubette.cluster.errors import ClusterError
from kubette.explorer.decisions import trial
from kubette.explorer.decisions.reference import Difference
from kubette.explorer.decisions.results import AGAIN, FOUND, MISSED, PASSED, UNCONFIRMED, Report, Result
from kubette.explorer.running import output


def call(directory, verdicts, scenario="test", **mode):
    """Write the report of a call, in which the trial of each named program has got this verdict."""
    report = Report(scenario, str, planned=9, **mode)
    for name, verdict in verdicts.items():
        differences = [Difference(f"Secret {name}", "", "is missing")]
        tried = trial.parse(f"hide program/{name}")
        report.results.append(Result(tried, verdict, name, 1.0, differences, files={"log": name}))
    output.write(report, directory)
    return report


def kept(directory):
    """Return the log of each finding that has a bug report, by the finding's number."""
    logs = {}
    for path in directory.glob("finding-*.md"):
        name = (directory / "trial-logs" / path.stem / "log").read_text()
        assert f"Secret {name} is missing" in path.read_text()
        logs[int(path.stem.removeprefix("finding-"))] = name
    return logs


def contents(directory):
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


@pytest.fixture
def directory(tmp_path):
    call(tmp_path, {"a": FOUND, "x": MISSED, "b": FOUND})
    return tmp_path


@pytest.mark.parametrize("verdicts", [{}, {"a": MISSED, "b": UNCONFIRMED}, {"b": FOUND, "a": FOUND}])
def test_a_search_that_has_not_disproved_a_finding_keeps_it(directory, verdicts):
    assert "Finding 2" in call(directory, verdicts).text()
    assert kept(directory) == {1: "a", 2: "b"}


def test_a_finding_goes_when_its_trial_passes_and_its_number_is_not_used_again(directory):
    assert "Finding 2 is gone" in call(directory, {"b": PASSED}, is_replay=True).text()
    call(directory, {"c": FOUND})
    assert kept(directory) == {1: "a", 3: "c"}


def test_a_finding_stays_until_its_variants_have_passed_too(tmp_path):
    report = call(tmp_path, {"a": FOUND, "b": AGAIN})
    report.results[0].variants = report.results[1:]
    output.write(report, tmp_path)
    call(tmp_path, {"a": FOUND})  # This search has not reached the variant.
    text = call(tmp_path, {"a": PASSED}, is_replay=True).text()
    assert text.startswith("Finding 1 stays, because another of its trials has not passed: hide program/b")
    assert kept(tmp_path) == {1: "a"}
    assert "Finding 1 is gone" in call(tmp_path, {"a": PASSED, "b": PASSED}, is_replay=True).text()


def test_the_findings_of_a_release_without_variants_can_go(directory):
    index = json.loads((directory / "findings.json").read_text())
    for finding in index["findings"]:
        del finding["variants"]
    (directory / "findings.json").write_text(json.dumps(index))
    call(directory, {"b": PASSED}, is_replay=True)
    assert kept(directory) == {1: "a"}


def test_the_same_trial_of_another_scenario_settles_nothing(directory):
    call(directory, {"a": PASSED, "b": FOUND}, scenario="other")
    assert kept(directory) == {1: "a", 2: "b", 3: "b"}


def test_a_replay_changes_no_file_of_the_search(directory):
    (directory / "finding-2.md").write_text((directory / "finding-2.md").read_text() + "My own remark.")
    before = contents(directory)
    report = call(directory, {"b": FOUND}, is_replay=True)
    assert before.items() <= contents(directory).items()
    assert report.text().startswith("Finding 2:")
    assert output.places(report, directory)[0] == f"Report: {directory}/replay-report.html"


def test_a_resumed_search_fails_for_the_findings_that_it_has_not_reached(directory):
    assert call(directory, {"c": PASSED}, is_resumed=True).summary().startswith("2 findings")
    assert 'failures="2"' in (directory / "junit.xml").read_text()


def test_deleting_its_bug_report_drops_a_finding(directory):
    (directory / "finding-1.md").unlink()
    assert [each.number for each in call(directory, {}).kept()] == [2]


def test_the_findings_of_a_release_without_an_index_are_kept(directory):
    (directory / "findings.json").unlink()
    document = json.loads((directory / "report.json").read_text())
    for position, each in enumerate(document["trials"], 1):
        del each["finding"]
        (directory / each["logs"][0]).parent.rename(directory / f"trial-logs/trial-{position}")
        each["logs"] = [f"trial-logs/trial-{position}/log"]
    (directory / "report.json").write_text(json.dumps(document))
    call(directory, {"y": MISSED, "c": FOUND})
    assert kept(directory) == {1: "a", 2: "b", 3: "c"}


@pytest.mark.parametrize("rest", ["", "}", ', "findings": [{}], "last_number": 1}'])
def test_a_damaged_index_is_named_and_nothing_is_overwritten(directory, rest):
    (directory / "findings.json").write_text('{"tool": "kubette explore"' + rest)
    with pytest.raises(ClusterError, match=r"cannot read the earlier findings in .*findings\.json"):
        call(directory, {"c": FOUND})
    assert kept(directory) == {1: "a", 2: "b"}
