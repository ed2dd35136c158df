"""`check perf` and `check datascale` to their end: with a load that takes a second, and (--long) with their own beside
the real ones.
"""

import re
import subprocess
import sys
from collections.abc import Iterator

import pytest

from harness.etcd import etcd_processes as etcd
from harness.etcd.etcd_processes import OURS, REAL, Done, Member
from harness.processes.ports import free_ports

pytestmark = pytest.mark.slow
# The same program with a smaller smallest load.
SMALL = """
import sys
from kubette.etcdctl import __main__, checks
checks._PERF["s"] = checks._DATASCALE["s"] = (40, 4)
checks._PERF_S = 1
sys.exit(__main__.main(sys.argv[1:]))
"""
JUDGED = ["Throughput", "Slowest request", "Stddev", "PASS"]
COUNTED = "Start data scale check for work load [N key-value pairs, N bytes per key-value, N concurrent clients]."
CLEANED = [
    "Compacting with revision N",
    "Compacted with revision N",
    'Defragmenting "http://N.N:N"',
    'Defragmented "http://N.N:N"',
]


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Member]:
    with etcd.serving(OURS, tmp_path_factory.mktemp("etcd") / "data", free_ports(2)) as member:
        yield member


def _lines(text: str) -> list[str]:
    """Without numbers, and without the verdict: whether a machine that is busy passes is not for a test to say."""
    text = re.sub(r"\d+(\.\d+)?", "N", text)
    text = re.sub(r"(?m)^( N / N .*)?\n", "", text)  # Only the real etcdctl has a progress bar.
    return (
        re.sub(r"(?m)^(?:(?:PASS|FAIL): )?(Throughput|Slowest request|Stddev).*$", r"\1", text)
        .replace("\nFAIL\n", "\nPASS\n")
        .splitlines()
    )


@pytest.mark.parametrize(
    ("kind", "told"),
    [("perf", [*CLEANED, *JUDGED]), ("datascale", [COUNTED, *CLEANED, "PASS: Approximate system memory used : N MB."])],
)
def test_a_check_cleans_up_behind_itself(server: Member, kind: str, told: list[str]) -> None:
    prefix = f"/own-{kind}/"

    def ctl(*words: str) -> Done:
        return etcd.run(OURS, ["--endpoints", server.url, *words])

    def check() -> subprocess.CompletedProcess[str]:
        words = ["--endpoints", server.url, "check", kind, "--prefix", prefix, "--auto-compact", "--auto-defrag"]
        return subprocess.run(
            [sys.executable, "-c", SMALL, *words], capture_output=True, text=True, env=etcd.environment(), timeout=60
        )

    ctl("put", prefix, "in the way")
    refused = check()
    assert (refused.returncode, f'prefix "{prefix}" has keys' in refused.stderr) == (3, True)
    old = re.search(r'"revision":(\d+)', ctl("del", prefix, "-w", "json").stdout)
    assert old is not None
    assert _lines(check().stdout) == told
    assert ctl("get", prefix, "--prefix").stdout == ""
    assert "required revision has been compacted" in ctl("get", prefix, f"--rev={old[1]}").stderr


@pytest.mark.long
@pytest.mark.needs("etcdctl")
@pytest.mark.parametrize("kind", ["perf", "datascale"])
def test_the_whole_check_says_what_the_real_one_says(server: Member, kind: str) -> None:
    said = []
    for program in (REAL, OURS):
        command = [
            *etcd.program(program, "etcdctl"),
            "--endpoints",
            server.url,
            "check",
            kind,
            "--auto-compact",
            "--auto-defrag",
        ]
        said.append(
            _lines(subprocess.run(command, capture_output=True, text=True, env=etcd.environment(), timeout=300).stdout)
        )
    assert said[1] == said[0]
