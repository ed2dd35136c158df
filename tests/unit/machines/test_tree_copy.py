"""A copy of a disk is that disk, also when it was drafted while the disk was written."""

import mmap
import os
import random
import shutil
import socket
import stat
from pathlib import Path
from typing import Any

import pytest

from kubette.machines.host import packed_tree, tree_copy
from kubette.machines.host.tree_copy import TreeCopy
from kubette.stdx import unix_sockets


def described(root: Path) -> dict[str, Any]:
    found, names = {}, {}
    for path in sorted(root.rglob("*")):
        info = path.lstat()
        content = os.readlink(path) if path.is_symlink() else path.read_bytes() if stat.S_ISREG(info.st_mode) else None
        name = str(path.relative_to(root))
        found[name] = (
            info.st_mode,
            info.st_uid,
            info.st_gid,
            info.st_mtime_ns,
            content,
            names.setdefault(info.st_ino, name),
        )
    return found


@pytest.fixture
def source(tmp_path: Path) -> Path:
    (tmp_path / "source").mkdir()
    return tmp_path / "source"


def test_modes_links_and_pipes_are_kept_and_no_link_is_followed(source: Path, tmp_path: Path) -> None:
    (source / "folder").mkdir(mode=0o710)
    (source / "folder/program").write_text("text")
    (source / "folder/program").chmod(0o4750)
    (source / "twin").hardlink_to(source / "folder/program")
    (source / "outside").symlink_to(tmp_path)
    os.mkfifo(source / "pipe")
    expected = described(source)
    with socket.socket(socket.AF_UNIX) as listener, unix_sockets.in_directory_of(source / "socket") as name:
        listener.bind(name)
    TreeCopy(source, tmp_path / "copy").finish()
    assert described(tmp_path / "copy") == expected


@pytest.mark.root
def test_owners_attributes_and_whiteouts_are_kept(source: Path, tmp_path: Path) -> None:
    (source / "file").touch()
    os.chown(source / "file", 1000, 2000)
    os.setxattr(source / "file", "trusted.overlay.opaque", b"y")
    os.mknod(source / "whiteout", stat.S_IFCHR, 0)
    TreeCopy(source, tmp_path / "copy").finish()
    assert described(tmp_path / "copy") == described(source)
    assert os.getxattr(tmp_path / "copy/file", "trusted.overlay.opaque") == b"y"


def test_zeros_take_no_room(source: Path, tmp_path: Path) -> None:
    (source / "wal").write_bytes(b"head" + bytes(4 << 20) + b"middle" + bytes(1 << 20))
    TreeCopy(source, tmp_path / "copy").finish()
    assert (tmp_path / "copy/wal").read_bytes() == (source / "wal").read_bytes()
    assert (tmp_path / "copy/wal").stat().st_blocks * 512 < 1 << 20


def test_only_what_changed_or_is_mapped_is_copied_again(
    source: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tree_copy, "TIME_GRAIN_NS", -(10**12))  # as if the files were old
    for name in ("same", "grown", "mapped"):
        (source / name).write_bytes(b"old")
    with open(source / "mapped", "r+b") as file, mmap.mmap(file.fileno(), 0) as memory:
        memory[:] = b"one"
        copy = TreeCopy(source, tmp_path / "copy")
        copy.draft()
        memory[:] = b"two"
    (tmp_path / "copy/same").write_bytes(b"the draft's")
    (source / "new").write_bytes(b"newer")
    (source / "new").rename(source / "grown")
    copy.finish({(source / "mapped").stat().st_ino})
    assert [(tmp_path / "copy" / name).read_bytes() for name in ("same", "grown", "mapped")] == [
        b"the draft's",
        b"newer",
        b"two",
    ]


def change(root: Path, rng: random.Random) -> None:
    folder = rng.choice([root, *(path for path in sorted(root.rglob("*")) if path.is_dir() and not path.is_symlink())])
    path, kind = folder / rng.choice("abc"), rng.choice(["file", "folder", "link", "twin", "nothing", "append"])
    regular = [
        one
        for one in sorted(root.rglob("*"))
        if one.is_file() and not one.is_symlink() and not one.is_relative_to(path)
    ]
    shutil.rmtree(path) if path.is_dir() and not path.is_symlink() else path.unlink(missing_ok=True)
    if kind == "file":
        path.write_bytes(rng.randbytes(3))
    elif kind == "folder":
        path.mkdir()
    elif kind == "link":
        path.symlink_to("nowhere")
    elif kind == "twin" and regular:
        path.hardlink_to(rng.choice(regular))
    elif kind == "append" and regular:
        rng.choice(regular).write_bytes(rng.randbytes(3))


@pytest.mark.parametrize("seed", range(12))
def test_whatever_changes_after_the_draft_the_copy_ends_equal(source: Path, tmp_path: Path, seed: int) -> None:
    rng = random.Random(seed)
    for _ in range(25):
        change(source, rng)
    copy = TreeCopy(source, tmp_path / "copy")
    copy.draft()
    for _ in range(8):
        change(source, rng)
    copy.finish()
    assert described(tmp_path / "copy") == described(source)


def packed(source: Path, directory: Path, *others: Path) -> tuple[packed_tree.Listing, packed_tree.Pieces]:
    directory.mkdir()
    pieces = packed_tree.Pieces(directory, others)
    return packed_tree.Scan({}, lambda _: True, pieces).run(source), pieces


def test_a_packed_tree_shares_what_is_equal_and_outlasts_the_other_copy(source: Path, tmp_path: Path) -> None:
    (source / "folder").mkdir(mode=0o710)
    log = source / "folder" / os.fsdecode(b"log\xff")
    log.write_bytes(bytes(300_000) + random.randbytes(300_000))
    log.chmod(0o4750)
    (source / "twin").hardlink_to(log)
    (source / "outside").symlink_to(tmp_path)
    os.mkfifo(source / "pipe")
    packed(source, tmp_path / "first")
    log.write_bytes(log.read_bytes() + b"more" + bytes(600_000))
    listing, pieces = packed(source, tmp_path / "second", tmp_path / "first")
    assert sorted(piece.stat().st_nlink for piece in (tmp_path / "second").iterdir()) == [1, 2]

    shutil.rmtree(tmp_path / "first")
    (tmp_path / "copy").mkdir()
    packed_tree.unpack(listing, pieces, tmp_path / "copy")
    assert described(tmp_path / "copy") == described(source)

    next((tmp_path / "second").iterdir()).write_text("garbage")
    with pytest.raises(ValueError, match="is damaged"):
        packed_tree.unpack(listing, pieces, tmp_path / "copy", path="/twin")


def test_a_new_copy_does_not_share_a_damaged_piece(source: Path, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(tree_copy, "TIME_GRAIN_NS", -(10**10))  # The files count as settled, so they need not be read.
    for name in ("garbled", "cut", "swapped", "sound"):
        (source / name).write_text(name * 100)
    old, _ = packed(source, tmp_path / "old")
    piece = {name: tmp_path / "old" / entry.content.partition(":")[2] for name, entry in old.items()}
    piece["/garbled"].write_text("garbage")
    os.truncate(piece["/cut"], 0)
    piece["/swapped"].write_bytes(piece["/sound"].read_bytes())

    (tmp_path / "new").mkdir()
    pieces = packed_tree.Pieces(tmp_path / "new", [tmp_path / "old"])
    listing = packed_tree.Scan(old, lambda _: True, pieces).run(source)
    (tmp_path / "copy").mkdir()
    packed_tree.unpack(listing, pieces, tmp_path / "copy")
    assert described(tmp_path / "copy") == described(source)
    assert piece["/sound"].stat().st_nlink == 2


def test_a_single_path_is_unpacked_or_removed_without_following_a_link(source: Path, tmp_path: Path) -> None:
    (source / "folder").mkdir()
    (source / "folder/old").write_text("saved")
    listing, pieces = packed(source, tmp_path / "pieces")
    outside = (source / "folder").rename(tmp_path / "outside")
    (source / "folder").symlink_to(outside)
    for path in (outside / "old", outside / "new", source / "new"):
        path.write_text("later")
    for path in ("/folder/new", "/folder/old", "/new"):
        packed_tree.unpack(listing, pieces, source, path=path)
    assert list(described(source)) == ["folder", "folder/old"]
    assert (source / "folder/old").read_text() == "saved"
    assert [path.read_text() for path in outside.iterdir()] == ["later", "later"]
