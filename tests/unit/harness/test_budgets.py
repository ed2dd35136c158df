"""The recorded costs of the tests stay within the budgets of scripts/test and CI. No test is timed here."""

import fnmatch
import re
from pathlib import Path

import pytest

from harness.session import areas, costs, main_jobs, rotation, sizes
from harness.session.costs import Span
from harness.session.rotation import Parts
from harness.session.sizes import Size

ROOT = Path(__file__).parents[3]
FILES = {path.relative_to(ROOT).as_posix() for path in ROOT.glob("tests/**/test_*.py")}
RECORDED = costs.load()


def files_of(size):
    return {sizes.file_of(batch) for batch in RECORDED[size]}


UNRECORDED = FILES - files_of(Size.SHORT) - files_of(Size.MORE)


def test_the_short_tests_fit_into_their_budget():
    guessed = [path for path in UNRECORDED if sizes.may_have_short_tests(path)]
    total_s = sum(RECORDED[Size.SHORT].values()) + len(guessed) * costs.UNRECORDED_S
    advice = "run scripts/test --record, and if need be mark a costly test `more` or take one out of sizes.LISTED"
    assert total_s <= costs.SHORT_S_MAX, advice


def is_main_job(batch):
    return sizes.file_of(batch) in main_jobs.FILES


def test_the_main_jobs_fit_into_their_budget():
    assert sum(cost_s for batch, cost_s in RECORDED[Size.MORE].items() if is_main_job(batch)) <= costs.MAIN_S_MAX


def test_every_file_in_the_directory_of_the_main_jobs_is_listed():
    assert {path for path in FILES if path.startswith("tests/e2e/main/")} <= set(main_jobs.FILES)


def test_every_other_batch_fits_into_a_part():
    others = {batch: cost_s for batch, cost_s in RECORDED[Size.MORE].items() if not is_main_job(batch)}
    too_costly = {batch: cost_s for batch, cost_s in others.items() if cost_s > costs.BATCH_S_MAX}
    assert too_costly == {}, "divide the file with the marker `batch`, or mark a test `long`"


def test_every_long_batch_fits_into_a_long_part():
    too_costly = {batch: cost_s for batch, cost_s in RECORDED[Size.LONG].items() if cost_s > costs.LONG_PART_S_MAX}
    assert too_costly == {}, "divide the file with the marker `batch`"


@pytest.mark.parametrize("alone", rotation.ALONE)
def test_a_batch_that_needs_an_idle_computer_has_a_long_part_to_itself(alone):
    parts = rotation.parts_of(RECORDED, Size.LONG)
    assert [batch for batch in RECORDED[Size.LONG] if parts.number_of(batch) == parts.number_of(alone)] == [alone]


def test_every_file_with_long_tests_has_their_recorded_cost():
    marker_or_fixture = re.compile(r"mark\.long\b|[( ]is_long[:,)]")
    with_long_tests = {path for path in FILES if marker_or_fixture.search((ROOT / path).read_text())}
    assert with_long_tests - files_of(Size.LONG) == set(), "run scripts/test --record --long with these files"


def test_every_file_with_processes_has_a_recorded_cost():
    unrecorded = {path for path in UNRECORDED if not path.startswith(sizes.IN_PROCESS)}
    unrecorded -= files_of(Size.LONG)  # A file may have only long tests.
    unrecorded |= {sizes.file_of(entry) for entry in sizes.LISTED} - files_of(Size.SHORT)
    assert unrecorded == set(), "run scripts/test --record with these files"


@pytest.mark.parametrize("entry", [*sizes.LISTED, *main_jobs.FILES])
def test_a_listed_test_exists(entry):
    path, _, name = entry.partition("::")
    assert path in FILES
    assert not name or f"def {name}(" in (ROOT / path).read_text()


def test_every_file_is_in_an_area():
    without = [path for path in sorted(FILES) if not any(areas.has(area, path) for area in areas.AREAS)]
    assert without == [], "move the file into an area's folder, or add it to tests/harness/session/areas.py"


def test_the_files_with_processes_are_in_the_folders_of_the_areas():
    folders = {"course", "main", *areas.AREAS}
    with_processes = [path for path in sorted(FILES) if not path.startswith(sizes.IN_PROCESS)]
    misplaced = [path for path in with_processes if path.split("/")[2] not in folders]
    assert misplaced == [], f"move the file into one of these folders: {', '.join(areas.AREAS)}"


@pytest.mark.parametrize("area", areas.AREAS)
def test_every_pattern_of_an_area_matches_a_file(area):
    assert [pattern for pattern in areas.patterns(area) if not fnmatch.filter(FILES, pattern)] == []


def test_the_costs_of_a_run_add_up_to_the_time_in_which_tests_ran():
    spans = [("a", Span(0, 4)), ("a", Span(4, 10)), ("b", Span(2, 6)), ("c", Span(20, 21)), ("c", Span(21, 21))]
    assert costs.shares(spans) == {"a": 8, "b": 2, "c": 1}


def test_the_parts_share_all_batches_and_keep_their_budget():
    batch_costs = {f"file{number % 40}::{number}": 1.0 + number for number in range(100)}
    parts = Parts(batch_costs, part_s_max=300)
    for number in range(1, parts.count + 1):
        assert 0 < sum(cost_s for batch, cost_s in batch_costs.items() if parts.number_of(batch) == number) <= 300
    for batch in (*batch_costs, "file3::unrecorded", "unrecorded"):
        assert 1 <= parts.number_of(batch) <= parts.count
        assert parts.number_of(batch) in parts.numbers_of_file(sizes.file_of(batch))
