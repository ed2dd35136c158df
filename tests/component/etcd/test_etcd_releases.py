"""From one release of etcd to another: `etcdctl downgrade`,
and the data directory of a newer real etcd than Debian's.
"""

import contextlib
import json
import subprocess
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

import pytest

from harness.etcd import etcd_processes
from harness.etcd.etcd_processes import OURS, Member
from harness.processes.eventually import eventually
from harness.processes.ports import free_port
from kubette.etcd.storage import bbolt, snapshot_files
from kubette.etcd.storage.wal import Wal
from kubette.etcd_api.raft_internal_pb2 import InternalRaftRequest
from kubette.raft.messages import Entry

pytestmark = pytest.mark.slow

AS_35, AS_36, AS_37 = ({"KUBETTE_ETCD_VERSION": release} for release in ("3.5.21", "3.6.5", "3.7.0"))


def ctl(member: Member, *words: str) -> str:
    done = etcd_processes.run(OURS, [f"--endpoints={member.url}", "--command-timeout=60s", *words], more=AS_36)
    return done.stdout + done.stderr


def versions(member: Member) -> tuple[str, str]:
    """Of the cluster, and of the member's files."""
    with urllib.request.urlopen(f"{member.url}/version", timeout=60) as answer:
        said = json.load(answer)
    return said["etcdcluster"], said.get("storage", "")


def v2_status(member: Member, key: str, form: bytes | None = None) -> int:
    """Write a v2 key, or read it if there is no form."""
    request = urllib.request.Request(f"{member.url}/v2/keys/{key}", form, method="PUT" if form else "GET")
    try:
        with urllib.request.urlopen(request, timeout=60) as answer:
            return int(answer.status)
    except urllib.error.HTTPError as error:
        with error:
            return error.code


def downgrade_of(member: Member) -> Any:
    return json.loads(ctl(member, "endpoint", "status", "--write-out=json"))[0]["Status"].get("downgradeInfo")


def test_a_cluster_is_downgraded_member_by_member(tmp_path: Path) -> None:
    ports = {name: (free_port(), free_port()) for name in ("a", "b")}
    initial = ",".join(f"{name}=http://127.0.0.1:{peer}" for name, (_, peer) in ports.items())
    members: dict[str, Member] = {}

    def start(release: dict[str, str], *names: str) -> None:
        for name in names:
            if name in members:
                members[name].stop()
            members[name] = Member(
                OURS, tmp_path / name, *ports[name], f"--initial-cluster={initial}", name=name, variables=release
            )
            stack.callback(members[name].stop)
        for name in names:
            members[name].wait_serving()

    def all_are_at(version: str) -> None:
        eventually(lambda: {versions(one) for one in members.values()}, lambda seen: seen == {(version, version)})

    with contextlib.ExitStack() as stack:
        start(AS_36, "a", "b")
        all_are_at("3.6.0")
        assert ctl(members["a"], "put", "key", "value") == "OK\n"
        assert ctl(members["a"], "downgrade", "enable", "3.5") == "Downgrade enable success, cluster version 3.6\n"
        all_are_at("3.5.0")
        assert "has a downgrade job in progress" in ctl(members["b"], "downgrade", "validate", "3.4")
        assert ctl(members["b"], "downgrade", "cancel") == "Downgrade cancel success, cluster version 3.5\n"
        all_are_at("3.6.0")

        assert "success" in ctl(members["b"], "downgrade", "enable", "3.5")
        all_are_at("3.5.0")
        # 3.5 has no mark
        assert [snapshot_files.status(tmp_path / name / "member/snap/db").version for name in ports] == ["", ""]
        start(AS_35, "a")
        assert downgrade_of(members["a"]) == {"enabled": True, "targetVersion": "3.5.0"}
        start(AS_35, "b")
        eventually(lambda: not downgrade_of(members["b"]), what="the downgrade has ended by itself")
        assert ctl(members["b"], "get", "key") == "key\nvalue\n"
        assert "downgrade is not supported" in ctl(members["b"], "downgrade", "enable", "3.4")


def as_written_by_36(directory: Path) -> None:
    """What etcd 3.6 writes and 3.5 does not, by its source: a mark in the database, and a member's name and the version
    as requests of their own.
    """
    path = directory / "member/snap/db"
    database = bbolt.Database(path.read_bytes())
    buckets = {name: dict(database.items(name)) for name in database.buckets()}
    buckets[b"meta"][b"storageVersion"] = buckets[b"cluster"][b"clusterVersion"] = b"3.6.0"
    buckets[b"cluster"][b"downgrade"] = b'{"target-version":"","enabled":false}'
    snapshot_files.write_database(path, {name: sorted(items.items()) for name, items in buckets.items()})
    (member,) = buckets[b"members"]
    named = InternalRaftRequest(
        cluster_member_attr_set={"member_ID": int(member, 16), "member_attributes": {"name": "m0"}}
    )
    requests = (
        named,
        InternalRaftRequest(cluster_version_set={"ver": "3.6.0"}),
        InternalRaftRequest(downgrade_info_set={}),
    )
    with contextlib.closing(Wal.lock(directory / "member/wal")) as log:
        found = log.recover(0)
        last = found.entries[-1]
        entries = [
            Entry(last.term, index, one.SerializeToString()) for index, one in enumerate(requests, last.index + 1)
        ]
        log.save(found.hard_state._replace(commit=entries[-1].index), entries)
        log.sync()


@pytest.mark.parametrize("release", ["3.5", "3.6"])
def test_the_directory_of_a_newer_etcd_opens(release: str, tmp_path: Path) -> None:
    """The archive is what the real etcd 3.5.30 left after a few writes, a compaction and a snapshot; the hash is the
    one that it told.
    """
    directory = tmp_path / "data"
    directory.mkdir(0o700)
    subprocess.run(["tar", "-xf", Path(__file__).with_name("etcd-3.5.30.tar.xz"), "-C", directory], check=True)
    if release == "3.6":
        as_written_by_36(directory)
    with etcd_processes.serving(OURS, directory, (free_port(), free_port()), variables=AS_36) as member:
        assert ctl(member, "get", "", "--prefix").split() == ["kept", "2", "leased", "1"]
        assert "1542815446" in ctl(member, "endpoint", "hashkv")
        assert "found 1 leases" in ctl(member, "lease", "list")
        assert ctl(member, "put", "new", "1") == "OK\n"
        eventually(lambda: versions(member) == ("3.6.0", "3.6.0"))


@pytest.mark.flag("v2-deprecation")
@pytest.mark.parametrize(
    ("snapshot_count", "words"), [(1, "detected disallowed custom content"), (1000, "detected disallowed v2 WAL")]
)
def test_v2_keys_stop_the_upgrade_to_3_6(tmp_path: Path, snapshot_count: int, words: str) -> None:
    ports = (free_port(), free_port())
    flags = ("--enable-v2", f"--snapshot-count={snapshot_count}")
    with etcd_processes.serving(OURS, tmp_path / "data", ports, *flags, variables=AS_35) as member:
        eventually(lambda: versions(member)[0] == "3.5.0")
        for key in "abc":
            assert v2_status(member, key, b"value=1") == 201
        if snapshot_count == 1:
            eventually(lambda: any(b"/1/a" in path.read_bytes() for path in tmp_path.glob("data/member/snap/*.snap")))
    upgraded = Member(OURS, tmp_path / "data", *ports, variables=AS_36)
    try:
        assert upgraded.wait_exit() != 0
    finally:
        upgraded.stop()
    assert words in upgraded.log


def test_a_current_etcd_serves_the_v2_api_only_for_the_keys_that_it_has(tmp_path: Path) -> None:
    ports = (free_port(), free_port())
    with etcd_processes.serving(OURS, tmp_path / "data", ports, variables=AS_36) as member:
        assert v2_status(member, "a", b"value=1") == 404
    with etcd_processes.serving(OURS, tmp_path / "data", ports, variables={"KUBETTE_ETCD_VERSION": ""}) as member:
        eventually(lambda: versions(member)[0] == "3.6.0")
        assert v2_status(member, "a", b"value=1") == 201
    with etcd_processes.serving(OURS, tmp_path / "data", ports, variables=AS_37) as member:
        assert v2_status(member, "a") == 200


def test_etcdctl_does_and_teaches_what_that_of_its_release_does(tmp_path: Path) -> None:
    def typed(release: dict[str, str], *words: str) -> etcd_processes.Done:
        return etcd_processes.run(OURS, [f"--endpoints={member.url}", *words], more=release, cwd=tmp_path)

    with etcd_processes.serving(OURS, tmp_path / "data", (free_port(), free_port()), variables=AS_37) as member:
        for key in "abc":
            etcd_processes.run(OURS, [f"--endpoints={member.url}", "put", key], stdin=key.encode() * 600_000)
        whole = typed(AS_37, "get", "--prefix", "", "-w", "json").stdout
        assert typed(AS_37, "get", "--prefix", "", "-w", "json", "--stream").stdout == whole
        assert json.loads(whole)["count"] == 3
        assert "unknown flag: --stream" in typed(AS_36, "get", "a", "--stream").stderr
        assert typed(AS_37, "snapshot", "save", "saved").code == 0
    old = typed(AS_35, "snapshot", "status", "saved")
    assert (old.code, old.stderr) == (0, "Deprecated: Use `etcdutl snapshot status` instead.\n\n")
    assert "unknown flag: --data-dir" in typed(AS_37, "snapshot", "restore", "saved", "--data-dir=restored").stderr
    new = typed({"KUBETTE_ETCD_VERSION": ""}, "snapshot", "restore", "saved", "--data-dir=restored")
    assert "the real etcdctl 3.6 has no command `snapshot restore`. On a real server, use `etcdutl" in new.stderr
    assert (tmp_path / "restored/member/snap/db").exists()
