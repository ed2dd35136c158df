"""A program with a wrong flag or file ends as upstream's does. --long --rewrite records upstream's outcomes."""

import shutil
import tempfile
from collections.abc import Iterable, Iterator
from pathlib import Path

import pytest

from harness.processes import wrong_starts
from harness.session import isolation, judges

RECORDED = wrong_starts.recorded()


def outcomes(command: list[str], program: str, cases: Iterable[str], directory: Path) -> dict[str, str]:
    wrong_starts.write_files(directory)
    found = {}
    with isolation.sealed():
        for flags in cases:
            shutil.rmtree(directory / "root", ignore_errors=True)
            found[flags] = wrong_starts.outcome(command, program, flags, directory)
    return found


@pytest.fixture
def directory() -> Iterator[Path]:
    """pytest's directories are too long for the path of a socket."""
    with tempfile.TemporaryDirectory(dir="/tmp") as name:
        yield Path(name)


@pytest.mark.parametrize(
    "program", [name if name == "kubelet" else pytest.param(name, marks=pytest.mark.long) for name in RECORDED]
)
def test_ours_ends_as_recorded(program: str, directory: Path) -> None:
    assert outcomes(wrong_starts.ours(program), program, RECORDED[program], directory) == RECORDED[program]


@pytest.mark.long
@pytest.mark.needs("kube-apiserver")
@pytest.mark.parametrize("program", RECORDED)
def test_upstreams_ends_as_recorded(program: str, directory: Path, request: pytest.FixtureRequest) -> None:
    found = outcomes([str(judges.UPSTREAM / program)], program, RECORDED[program], directory)
    if request.config.getoption("--rewrite"):
        wrong_starts.record(wrong_starts.recorded() | {program: found})
    else:
        assert found == RECORDED[program]
