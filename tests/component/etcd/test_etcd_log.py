"""What a member writes of its own life: the lines that operators and their tools look for are the real one's."""

import json
import re
import signal
from pathlib import Path

import pytest

from harness.etcd import etcd_processes as etcd
from harness.etcd.etcd_processes import OURS, REAL
from harness.processes.eventually import eventually
from harness.processes.ports import free_ports

LINES = (
    "starting an etcd server",
    "starting local member",
    "restarting local member",
    "serving peer traffic",
    "published local member to cluster through raft",
    "set initial cluster version",
    "serving client traffic insecurely; this is strongly discouraged!",
    "closing etcd server",
    "closed etcd server",
)
SINCE_3_5 = {"traffic"}


READS = (
    ("a", "--prefix", "--limit=5", "--keys-only"),
    ("a", "--rev=99"),
    ("", "--from-key", "--order=descend", "--sort-by=value", "--consistency=s"),
)


@pytest.mark.needs("etcd", "etcdctl")
def test_a_read_that_takes_too_long_is_told_of_as_by_the_real_one(tmp_path: Path) -> None:
    told = {}
    for kind in (OURS, REAL):
        more = ["--experimental-warning-apply-duration=1ns", *(["--logger=zap"] if kind == REAL else [])]
        with etcd.serving(kind, tmp_path / kind, free_ports(2), *more) as member:
            for words in (("put", "a\"'b", "x"), *(("get", *read) for read in READS)):
                # The real one lets clients in before it has a leader: that takes longer than etcdctl's two seconds on a
                # busy machine.
                etcd.run(REAL, ["--endpoints", member.url, "--dial-timeout=30s", "--command-timeout=30s", *words])
        lines = [json.loads(line) for line in member.log.splitlines() if '"read-only range ' in line]
        told[kind] = [
            (line["msg"], line["expected-duration"], line["request"], line["response"].partition(" size:")[0])
            for line in lines
        ]
    assert told[OURS] == told[REAL]
    assert len(told[OURS]) >= len(READS)


@pytest.mark.needs("etcd")
def test_starting_and_ending_are_told_in_the_real_ones_words(tmp_path: Path) -> None:
    ports = free_ports(2)
    fields: dict[str, dict[str, set[str]]] = {OURS: {}, REAL: {}}
    for kind, found in fields.items():
        for turn in (1, 2):  # both in one log
            with etcd.serving(kind, tmp_path / kind, ports, *(["--logger=zap"] if kind == REAL else [])) as member:
                eventually(lambda: member.log.count("serving client traffic"), lambda count, turn=turn: count == turn)
                eventually(lambda: member.log, lambda text: "set initial cluster version" in text)
        assert member.wait_exit() == -signal.SIGTERM
        assert re.search(r'"cluster-version":"3\.\d"[,}]', member.log)
        for line in (json.loads(line) for line in member.log.splitlines() if line.startswith("{")):
            found.setdefault(line["msg"], set()).update(line.keys() - SINCE_3_5)
        assert any(message.endswith("became leader at term 2") for message in found)
    for message in LINES:
        assert fields[OURS][message] <= fields[REAL][message], message


OF_A_LOST_QUORUM = {
    "lost TCP streaming connection with remote peer",
    "peer became inactive (message send to peer failed)",
    "prober detected unhealthy status",
    "timed out waiting for read index response (local node might have slow network)",
}


def _warnings(member: etcd.Member) -> dict[str, dict[str, str]]:
    lines = [json.loads(line) for line in member.log.splitlines() if line.startswith('{"level":"warn"')]
    return {line["msg"]: line for line in lines}


@pytest.mark.parametrize("kind", [OURS, pytest.param(REAL, marks=pytest.mark.needs("etcd"))])
def test_a_member_warns_of_a_peer_that_it_cannot_reach(kind: str, tmp_path: Path) -> None:
    ports = free_ports(4)
    flags = (f"--initial-cluster=m0=http://127.0.0.1:{ports[1]},m1=http://127.0.0.1:{ports[3]}", "--logger=zap")
    other = etcd.Member(kind, tmp_path / "m1", ports[2], ports[3], *flags, name="m1")
    try:
        with etcd.serving(kind, tmp_path / "m0", ports, *flags) as member:
            other.kill()
            etcd.run(OURS, ["--endpoints", member.url, "--command-timeout=9s", "get", "key"])
            found = eventually(lambda: _warnings(member), lambda found: found.keys() >= OF_A_LOST_QUORUM)
    finally:
        other.stop()
    cause = found["prober detected unhealthy status"]["error"]
    assert cause == f"dial tcp 127.0.0.1:{ports[3]}: connect: connection refused"
