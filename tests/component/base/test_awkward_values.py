"""No flag, argument, field or variable of any program ends in a traceback.

`--long` starts each program with every awkward value of each of them. Otherwise `KUBETTE_TEST_SEED` chooses a sample.
"""

import random
import subprocess
from collections.abc import Sequence
from pathlib import Path

import pytest

from harness.awkward import cases, commands, sandbox
from harness.session import rotation

pytestmark = pytest.mark.needs("unshare")

_SAMPLE = 10


@pytest.fixture(scope="module", autouse=True)
def _namespaces() -> None:
    if subprocess.run([*sandbox.UNSHARE, "--mount-proc", "true"], capture_output=True, check=False).returncode:
        pytest.skip("needs the right to make a user namespace")


def crashes(program: str, tried: Sequence[cases.Case], directory: Path) -> list[str]:
    found = []
    for case, outcome in sandbox.outcomes(program, tried, directory):
        if outcome.has_crashed:
            found.append(f"{program} {case.group} {case.label}\n{outcome.output[-1500:]}")
        elif case.is_control and program in commands.SERVERS:
            # If the right words failed, every case would end at the same error.
            assert outcome.code is None, f"{program} {case.group} does not start: {outcome.output}"
    return found


def test_a_crash_is_noticed(tmp_path: Path) -> None:
    no_text = cases.Case("", "planted", [1])  # type: ignore[list-item]
    (found,) = crashes("etcdutl", [cases.Case("", "right", ["version"]), no_text], tmp_path)
    assert "planted" in found


@pytest.mark.parametrize("program", commands.PROGRAMS)
def test_no_value_of_a_sample_ends_in_a_traceback(program: str, tmp_path: Path) -> None:
    every = cases.of(program)
    sample = random.Random(rotation.seed()).sample(every, _SAMPLE)
    assert crashes(program, [every[0], *sample], tmp_path) == []


@pytest.mark.long
@pytest.mark.batch
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("program", commands.PROGRAMS)
def test_no_value_ends_in_a_traceback(program: str, tmp_path: Path) -> None:
    found = crashes(program, cases.of(program), tmp_path)
    assert not found, "\n\n".join(found)
