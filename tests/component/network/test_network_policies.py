"""The kernel's packet filter does what the rules of NetworkPolicies say, for root and for an ordinary user, without any
program.
"""

import subprocess
import sys
from pathlib import Path

import pytest

SEEDS = range(12)


@pytest.mark.slow
@pytest.mark.needs("unshare")
@pytest.mark.parametrize(
    "who", [pytest.param((), marks=pytest.mark.root, id="root"), pytest.param(("--user", "--map-root-user"), id="user")]
)
def test_what_the_rules_allow_passes_and_nothing_else(who: tuple[str, ...]) -> None:
    command = ["unshare", *who, "--net", sys.executable, "-m", "harness.networks.packets", *map(str, SEEDS)]
    result = subprocess.run(command, capture_output=True, text=True, timeout=120, cwd=Path(__file__).parents[2])
    wrong = [line for line in result.stdout.splitlines() if not line.endswith("pass")]
    assert (wrong, result.stdout.count(" pass\n")) == ([], len(SEEDS)), result.stderr
