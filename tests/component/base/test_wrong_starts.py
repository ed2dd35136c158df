"""A program with a wrong flag or file ends as upstream's does. --long --rewrite records upstream's outcomes."""

import shutil
import tempfile
from collections.abc import Iterable, Iterator
from pathlib import Path

import pytest

from harness.processes import wrong_starts
from harness.session import isolation, judges

RECORDED = wrong_starts.recorded()


def outcomes(command: list[str], section: str, cases: Iterable[str], directory: Path) -> dict[str, str]:
    wrong_starts.write_files(directory)
    found = {}
    with isolation.sealed():
        for flags in cases:
            shutil.rmtree(directory / "root", ignore_errors=True)
            found[flags] = wrong_starts.outcome(command, section, flags, directory)
    return found


@pytest.fixture
def directory() -> Iterator[Path]:
    """pytest's directories are too long for the path of a socket."""
    with tempfile.TemporaryDirectory(dir="/tmp") as name:
        yield Path(name)


@pytest.mark.parametrize(
    "section", [name if name == "kubelet" else pytest.param(name, marks=pytest.mark.long) for name in RECORDED]
)
def test_ours_ends_as_recorded(section: str, directory: Path) -> None:
    program, _ = wrong_starts.program_and_release(section)
    assert outcomes(wrong_starts.ours(program), section, RECORDED[section], directory) == RECORDED[section]


@pytest.mark.long
@pytest.mark.needs("kube-apiserver")
@pytest.mark.parametrize("section", RECORDED)
def test_upstreams_ends_as_recorded(section: str, directory: Path, request: pytest.FixtureRequest) -> None:
    program, release = wrong_starts.program_and_release(section)
    if release != judges.upstream_release():
        pytest.skip(f"needs KUBETTE_TEST_UPSTREAM with {release}")
    found = outcomes([str(judges.UPSTREAM / program)], section, RECORDED[section], directory)
    if request.config.getoption("--rewrite"):
        wrong_starts.record(wrong_starts.recorded() | {section: found})
    else:
        assert found == RECORDED[section]
