"""Copies of a member's files are backups, as the manuals of etcd and Kubernetes say. The real etcd opens them too."""

import shutil
from pathlib import Path

import pytest

from harness.etcd import etcd_processes as etcd
from harness.etcd.etcd_calls import Calls
from harness.etcd.etcd_processes import OURS, REAL, Member
from harness.processes.ports import free_ports
from kubette.etcd.storage import snapshot_files

pytestmark = pytest.mark.slow
DB = "member/snap/db"


async def put(member: Member, *keys: bytes) -> int:
    async with Calls(member.url) as calls:
        responses = [await calls.put(key, key * 1000) for key in keys]
    return responses[-1].header.revision


async def keys_of(kind: str, data: Path) -> list[bytes]:
    """Start a member on the directory, see that it takes a write, and return the keys that it had."""
    with etcd.serving(kind, data, free_ports(2)) as member:
        await put(member, b"~")
        async with Calls(member.url) as calls:
            return [pair.key for pair in (await calls.range(b"a", b"z")).kvs]


def restore(kind: str, file: Path, data: Path) -> Path:
    for words in (["status", str(file)], ["restore", str(file), "--skip-hash-check", f"--data-dir={data}"]):
        done = etcd.run(kind, ["snapshot", *words])
        assert done.code == 0, done.stderr
    return data


async def test_the_file_of_a_stopped_member_has_every_key(tmp_path: Path) -> None:
    for keys in ((b"a", b"b"), (b"c",)):
        with etcd.serving(OURS, tmp_path / "data", free_ports(2)) as member:
            await put(member, *keys)
    assert await keys_of(OURS, restore(OURS, tmp_path / "data" / DB, tmp_path / "new")) == [b"a", b"b", b"c"]


@pytest.mark.needs("etcd", "etcdctl")
async def test_the_file_of_a_killed_member_has_its_puts_deletions_and_compactions(tmp_path: Path) -> None:
    data = tmp_path / "data"
    with etcd.serving(OURS, data, free_ports(2)) as member:
        etcd.wait_committed(data, await put(member, b"a", b"b", b"c"))
        async with Calls(member.url) as calls:
            await calls.delete(b"a")
            await calls.compact(await put(member, b"d"))
            etcd.wait_committed(data, await put(member, b"e"))
            await calls.delete(b"b")
            etcd.wait_committed(data, await put(member, b"f"))
        member.kill()
    expected = [b"c", b"d", b"e", b"f"]
    for kind in (OURS, REAL):
        assert await keys_of(kind, restore(kind, data / DB, tmp_path / kind)) == expected
    for kind in (REAL, OURS):
        assert await keys_of(kind, data) == expected


async def test_a_slow_copy_has_the_state_at_which_it_began(tmp_path: Path) -> None:
    data = tmp_path / "data"
    with etcd.serving(OURS, data, free_ports(2)) as member:
        for key in (b"a", b"b"):
            revision = await put(member, key)
            etcd.wait_committed(data, revision)
        with (data / DB).open("rb", buffering=0) as file:
            beginning = file.read(8192)
            for key in (b"c", b"d"):
                etcd.wait_committed(data, await put(member, key))
            (tmp_path / "copy").write_bytes(beginning + file.read())
    assert snapshot_files.status(tmp_path / "copy").revision == revision


async def test_a_directory_whose_log_was_copied_before_its_database_takes_writes(tmp_path: Path) -> None:
    data = tmp_path / "data"
    with etcd.serving(OURS, data, free_ports(2)) as member:
        await put(member, b"a")
        shutil.copytree(data / "member/wal", tmp_path / "copy/member/wal")
        await put(member, *[b"b"] * 30)
    shutil.copytree(data / "member/snap", tmp_path / "copy/member/snap")
    for _ in range(2):
        assert await keys_of(OURS, tmp_path / "copy") == [b"a", b"b"]


async def test_a_member_does_not_write_over_a_backup_that_was_restored_in_its_place(tmp_path: Path) -> None:
    data = tmp_path / "data"
    with etcd.serving(OURS, data, free_ports(2)) as member:
        etcd.wait_committed(data, await put(member, b"a"))
        data.rename(tmp_path / "old")
        restore(OURS, tmp_path / "old" / DB, data)
        async with Calls(member.url) as calls:
            await calls.compact(await put(member, b"b"))
    assert await keys_of(OURS, data) == [b"a"]
    assert await keys_of(OURS, tmp_path / "old") == [b"a", b"b"]


async def test_frequent_restarts_do_not_put_off_the_snapshot(tmp_path: Path) -> None:
    for _ in range(2):
        with etcd.serving(OURS, tmp_path / "data", free_ports(2), "--snapshot-count=20") as member:
            await put(member, *[b"a"] * 12)
    assert list((tmp_path / "data/member/snap").glob("*.snap"))
