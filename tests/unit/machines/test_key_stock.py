"""The keys that one cluster leaves for the next."""

import errno
import fcntl
import os
import shutil
import stat
from pathlib import Path

import pytest

from kubette.cluster.provision import spare_keys
from kubette.kubeadm.certificates import pki
from kubette.machines.host import ownership
from kubette.machines.supervision import key_stock
from kubette.stdx import boot_id

REAL_KEY = key_stock._new_key


@pytest.fixture
def stock(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The place of a stock of three keys, which are only random bytes."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(key_stock, "SIZE", 3)
    monkeypatch.setattr(key_stock, "_new_key", lambda: os.urandom(64))
    return tmp_path / "cache/kubette/spare-keys"


def keys_in(directory: Path) -> list[Path]:
    return sorted(directory.glob("*.key"))


def test_keys_are_private_and_each_is_handed_out_once(stock: Path) -> None:
    assert key_stock.take(stock, 1) == []
    key_stock.refill(stock)
    assert ownership.is_ours(stock)
    assert stat.S_IMODE(stock.stat().st_mode) == 0o700
    assert [stat.S_IMODE(path.stat().st_mode) for path in keys_in(stock)] == [0o600] * 3
    first = key_stock.take(stock, 2)
    second = key_stock.take(stock, 2)
    assert (len(first), len(second), len({*first, *second})) == (2, 1, 3)
    assert keys_in(stock) == []


def test_a_start_that_loses_the_race_for_a_key_does_not_use_it(stock: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    key_stock.refill(stock)
    unlink = os.unlink
    of_rival: list[bytes] = []

    def after_the_rival(name: str, dir_fd: int) -> None:
        monkeypatch.setattr(os, "unlink", unlink)
        of_rival.extend(key_stock.take(stock, 1))
        unlink(name, dir_fd=dir_fd)

    monkeypatch.setattr(os, "unlink", after_the_rival)
    ours = key_stock.take(stock, 3)
    assert (len(ours), len({*ours, *of_rival})) == (2, 3)


def test_a_key_that_is_unfinished_or_that_others_could_read_is_thrown_away(stock: Path) -> None:
    key_stock.refill(stock)
    unfinished, exposed, sound = keys_in(stock)
    os.truncate(unfinished, 10)
    exposed.chmod(0o644)
    expected = sound.read_bytes()
    assert key_stock.take(stock, 3) == [expected]
    assert keys_in(stock) == []


def test_keys_from_a_backup_are_replaced_and_never_used(stock: Path, tmp_path: Path) -> None:
    key_stock.refill(stock)
    shutil.copytree(stock, tmp_path / "backup")
    used = key_stock.take(stock, 3)
    shutil.rmtree(stock)
    (tmp_path / "backup").rename(stock)
    assert key_stock.take(stock, 3) == []
    key_stock.refill(stock)
    assert len(keys_in(stock)) == 3
    assert not set(key_stock.take(stock, 3)) & set(used)


def test_keys_of_an_earlier_boot_are_never_used(stock: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    key_stock.refill(stock)
    monkeypatch.setattr(boot_id, "read", lambda: "another boot")
    assert key_stock.take(stock, 3) == []


def test_a_directory_that_others_can_enter_is_not_used(stock: Path) -> None:
    key_stock.refill(stock)
    stock.chmod(0o777)
    assert key_stock.take(stock, 3) == []


@pytest.mark.parametrize("is_link", [False, True])
def test_a_directory_or_link_of_the_user_is_left_alone(stock: Path, tmp_path: Path, is_link: bool) -> None:
    stock.parent.mkdir(parents=True)
    theirs = tmp_path / "theirs" if is_link else stock
    theirs.mkdir(mode=0o700)
    if is_link:
        stock.symlink_to(theirs)
    else:
        (theirs / f"{'0' * 32}-{'0' * 32}.key").write_text("mine")
    before = list(theirs.iterdir())
    key_stock.refill(stock)
    assert key_stock.take(stock, 3) == []
    assert list(theirs.iterdir()) == before


def test_a_file_of_the_user_among_the_keys_stays(stock: Path) -> None:
    key_stock.refill(stock)
    (stock / "mine.key").write_text("mine")
    key_stock.refill(stock)
    assert len(key_stock.take(stock, 9)) == 3
    assert keys_in(stock) == [stock / "mine.key"]


def test_a_read_only_disk_gives_no_key(stock: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_: object, **__: object) -> None:
        raise OSError(errno.EROFS, "read-only")

    key_stock.refill(stock)
    monkeypatch.setattr(os, "unlink", refuse)
    assert key_stock.take(stock, 3) == []


def test_a_full_disk_ends_the_refill_and_leaves_no_file(stock: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def on_full_disk(fd: int, mode: str) -> object:
        os.close(fd)
        return open("/dev/full", mode)

    monkeypatch.setattr(key_stock, "open", on_full_disk, raising=False)
    key_stock.refill(stock)
    assert keys_in(stock) == []


def test_only_one_process_refills(stock: Path) -> None:
    ownership.claim(stock)
    other = os.open(stock, os.O_RDONLY)
    fcntl.flock(other, fcntl.LOCK_EX)
    key_stock.refill(stock)
    os.close(other)
    assert keys_in(stock) == []


def test_there_is_no_stock_in_a_missing_home_or_in_another_users(stock: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert key_stock.of_user() == stock
    with monkeypatch.context() as patch:
        patch.setattr(os, "geteuid", lambda: 4711)
        assert key_stock.of_user() is None
    monkeypatch.delenv("XDG_CACHE_HOME")
    monkeypatch.setenv("HOME", str(stock / "missing"))
    assert key_stock.of_user() is None


def test_a_boot_with_a_full_stock_generates_nothing(stock: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(key_stock, "SIZE", 1)
    monkeypatch.setattr(key_stock, "_new_key", REAL_KEY)
    key_stock.refill(stock)
    stored = keys_in(stock)[0].read_bytes()
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: {0, 1})
    monkeypatch.delattr(os, "fork")
    spare = spare_keys.SpareKeys(1)
    with pki.spare_keys(spare.take(1)):
        [key] = pki.new_keys(1)
    spare.close()
    assert pki.key_pem(key) == stored
    assert f"RSA-{key.key_size}" == pki.DEFAULT_ALGORITHM
