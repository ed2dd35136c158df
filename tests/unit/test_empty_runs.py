"""A script that has checked nothing does not pass."""

import runpy
from pathlib import Path

import pytest

from judging import e2e_results

SCRIPTS = Path(__file__).parents[2] / "scripts"


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("hosts podman docker --user root", "docker has no checks for --user root"),
        ("simulate 1 0", "must be at least 1"),
        ("judge-api --changes 0", "must be at least 1"),
        ("judge-controllers --stories 0", "must be at least 1"),
        ("judge-breakages nothing-*", "no breakage matches"),
        ("judge-copies replay /nonexistent", "has no recorded trial"),
        ("judge-upgrades /nonexistent", "needs directories of consecutive releases"),
    ],
)
def test_an_empty_selection_is_refused(line: str, message: str, capsys: pytest.CaptureFixture[str]) -> None:
    script, *words = line.split()
    with pytest.raises(SystemExit, match="2"):
        runpy.run_path(str(SCRIPTS / script))["main"](words)
    assert message in capsys.readouterr().err


@pytest.mark.parametrize(
    ("lines", "passes"),
    [
        (["ok root: a check", "finished"], True),
        (["booted Linux", "finished"], False),
        (["ok root: a check"], False),
        (["ok root: a check", "FAILED root: another", "finished"], False),
    ],
)
def test_a_host_passes_only_with_a_check_and_no_failure(lines: list[str], passes: bool, tmp_path: Path) -> None:
    has_passed = runpy.run_path(str(SCRIPTS / "hosts"))["has_passed"]
    assert has_passed(["printf", r"smoke: %s\n", *lines], tmp_path / "log") is passes


def test_a_suite_whose_tests_all_skip_themselves_fails() -> None:
    skipped = e2e_results.Result("one", "skipped")
    assert not e2e_results.is_as_expected([skipped], {})
    assert "nothing was checked" in e2e_results.summary([skipped], {})
    assert e2e_results.is_as_expected([skipped, e2e_results.Result("other", "passed")], {})
