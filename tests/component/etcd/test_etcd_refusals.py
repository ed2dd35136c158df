"""With which flags and data directories etcd does not start. Debian's etcd 3.4 must agree."""

import contextlib
import json
import shutil
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from harness.etcd import etcd_processes
from harness.etcd.etcd_processes import AS_34, OURS, REAL, Member
from harness.processes.eventually import eventually
from harness.session import isolation

pytestmark = pytest.mark.slow

KINDS = [OURS, pytest.param(REAL, marks=pytest.mark.needs("etcd"))]
PORTS = (2379, 2380)
OWN = "m0=http://127.0.0.1:2380"
BOTH_NAMES = "--corrupt-check-time=1h --experimental-corrupt-check-time=1h"
WRONG_FLAGS = {
    "--heartbeat-interval=0": "--heartbeat-interval must be >0",
    "--election-timeout=0": "--election-timeout must be >0",
    "--election-timeout=200": "should be at least as 5 times as --heartbeat-interval",
    "--election-timeout=60000": "is too long, and should be set less than 50000ms",
    "--auto-compaction-mode=daily": 'unknown auto-compaction-mode "daily"',
    "--listen-peer-urls=http://peer.test:2380": "expected IP in URL for binding",
    "--listen-client-urls=https://127.0.0.1:2379": "TLS key/cert (--cert-file, --key-file) must be provided",
    "--advertise-client-urls=http://:2379": 'must be "host:port" (unexpected empty host (http://:2379))',
    "--initial-advertise-peer-urls=http://:2380": 'must be "host:port" (unexpected empty host (http://:2380))',
    "--advertise-client-urls=http://127.0.0.1:2379,": "URL scheme must be http, https, unix, or unixs",
    "--initial-cluster=m0=http://localhost:2380": "but missing from --initial-advertise-peer-urls",
    "--name=other": 'couldn\'t find local name "other" in the initial cluster configuration',
    "--initial-cluster=m0=http://127.0.0.1:1": "but missing from --initial-advertise-peer-urls",
    f"--initial-cluster={OWN},m1=http://127.0.0.1:2380": "has duplicate url",
    f"--initial-cluster={OWN},m1=http://127.0.0.1:1 --initial-cluster-state=existing": "cannot fetch cluster info",
}


@pytest.fixture(autouse=True)
def own_network() -> Iterator[None]:
    with isolation.sealed():
        yield


def refusal(kind: str, directory: Path, flags: str = "", variables: dict[str, str] = AS_34) -> str:
    """Return the log of a start that fails."""
    member = Member(kind, directory, *PORTS, "--logger=zap", *flags.split(), variables=variables)
    try:
        assert member.wait_exit() != 0
    finally:
        member.stop()
    return member.log.replace('\\"', '"')


def run_as(release: str, directory: Path, *flags: str) -> None:
    """Run a member until its cluster works as that release."""

    def cluster_version() -> str:
        with urllib.request.urlopen(f"{member.url}/version", timeout=60) as answer:
            return str(json.load(answer)["etcdcluster"])

    member = Member(OURS, directory, *PORTS, *flags, variables={"KUBETTE_ETCD_VERSION": release})
    with contextlib.ExitStack() as stack:
        stack.callback(member.stop)
        member.wait_serving()
        eventually(lambda: cluster_version() == release)
        for key in "abcd":
            assert etcd_processes.run(OURS, [f"--endpoints={member.url}", "put", key, "1"]).code == 0


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("flags", WRONG_FLAGS)
def test_a_new_member_with_wrong_flags_does_not_start(kind: str, flags: str, tmp_path: Path) -> None:
    assert WRONG_FLAGS[flags] in refusal(kind, tmp_path / "data", flags)


def test_a_flag_under_both_names_stops_a_member_with_data_too(tmp_path: Path) -> None:
    """etcd 3.4 has no such flags, so this follows the source of 3.6."""
    run_as("3.6.0", tmp_path / "data")
    said = refusal(OURS, tmp_path / "data", BOTH_NAMES, {"KUBETTE_ETCD_VERSION": "3.6.0"})
    assert "cannot set --experimental-corrupt-check-time and --corrupt-check-time at the same time" in said


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("flag", ["--snapshot-count=1000", "--snapshot-count=2"])
def test_an_older_member_does_not_start_on_a_newer_clusters_data(kind: str, flag: str, tmp_path: Path) -> None:
    """The cluster's version is in the log at first, and later in a snapshot."""
    run_as("3.5.0", tmp_path / "data", flag)
    assert "invalid downgrade; server version is lower than determined cluster version" in refusal(
        kind, tmp_path / "data"
    )
    run_as("3.6.0", tmp_path / "data")


DAMAGE: dict[str, Callable[[Path], object]] = {
    "no database beside a snapshot": lambda member: (member / "snap/db").unlink(),
    "a database of junk": lambda member: (member / "snap/db").write_bytes(b"junk" * 10_000),
    "a log of junk": lambda member: next(member.glob("wal/*.wal")).write_bytes(b"junk" * 10_000),
    "a file for a directory": lambda member: (shutil.rmtree(member), member.touch()),
}


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("damage", DAMAGE)
def test_a_member_does_not_start_on_damaged_data(kind: str, damage: str, tmp_path: Path) -> None:
    run_as("3.4.0", tmp_path / "data", "--snapshot-count=2")
    DAMAGE[damage](tmp_path / "data/member")
    assert "Traceback" not in refusal(kind, tmp_path / "data")
