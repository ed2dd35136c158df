"""An archive becomes the tree that it describes, and never anything outside of it."""

import gzip
import os
import stat
import subprocess
import tarfile
from pathlib import Path

import pytest
import zstandard

from harness.images.oci_images import MTIME, Entry, digest, directory, entry, file, hardlink, layer, symlink
from kubette.oci import index, layers, manifests, store, streams, unpack
from kubette.oci.errors import ImageError
from kubette.runtime.launch import image_tree

pytestmark = pytest.mark.root  # files get their owners


def unpacked(folder: Path, archive: bytes, bytes_max: int = 1 << 30) -> Path:
    unpack.unpack(streams.uncompressed(iter([archive])), str(folder / "fs"), bytes_max)
    return folder / "fs"


def stored(folder: Path, *archives: bytes, claimed: bytes | None = None) -> list[Path]:
    kept = store.Store(folder)
    configuration = manifests.Configuration(
        "id", [digest(claimed or one) for one in archives], [], [], [], [], "", "", ""
    )
    with kept.adding():
        image = kept.unpack(
            configuration,
            [store.Source(manifests.Blob("", len(one)), lambda _, one=one: iter([one])) for one in archives],
        )
    return [index.layer_path(folder, name) for name in image.layers]


@pytest.mark.needs("tar")
@pytest.mark.parametrize(
    "flags", ["--format=gnu", *(f"--format=pax --sparse-version={version}" for version in ("0.0", "0.1", "1.0"))]
)
def test_gnu_tar_finds_no_difference_and_holes_take_no_room(tmp_path: Path, flags: str) -> None:
    make = f"""mkdir -p in/{"d" * 200}; cd in; echo long >{"n" * 200}; ln n* hard; ln -s /{"t" * 200} soft; mkfifo \
pipe; touch "$(printf '\\377')"
        for at in 1 2 3 4 5 6; do echo $at | dd of=holes bs=1M seek=$at status=none; done; truncate -s 9M holes
        chown 3000000:42 hard; chmod 6755 hard; chmod 500 d*; touch -d @{MTIME} -h *; tar --sparse {flags} \
-cf ../a.tar *"""
    subprocess.run(["sh", "-ec", make], cwd=tmp_path, check=True)
    root = unpacked(tmp_path, (tmp_path / "a.tar").read_bytes(), bytes_max=1 << 20)
    compared = subprocess.run(["tar", "--compare", "-f", "../a.tar"], cwd=root, capture_output=True, check=False)
    assert (compared.returncode, compared.stdout) == (0, b"")
    assert (root / "holes").stat().st_blocks * 512 < 1 << 20


def test_the_copy_of_an_images_volume_keeps_its_holes(tmp_path: Path) -> None:
    (tmp_path / "root/data").mkdir(parents=True)
    original = tmp_path / "root/data/holes"
    with original.open("wb") as sparse:
        for at in (1 << 20, 3 << 20):
            os.pwrite(sparse.fileno(), b"data", at)
        sparse.truncate(5 << 20)
    image_tree.volumes(["/data"], str(tmp_path), str(tmp_path / "root"))
    copy = tmp_path / "volumes/0/holes"
    assert copy.read_bytes() == original.read_bytes()
    assert copy.stat().st_blocks * 512 < 1 << 20


@pytest.mark.parametrize("compress", [bytes, gzip.compress, zstandard.compress])
def test_an_archive_may_come_in_several_frames_and_end_without_padding(tmp_path: Path, compress) -> None:
    archive = layer(file("a", "first"), file("b", "second")).rstrip(b"\0")
    assert (unpacked(tmp_path, compress(archive[:700]) + compress(archive[700:])) / "b").read_text() == "second"


def test_attributes_are_kept_except_those_that_steer_an_overlay(tmp_path: Path) -> None:
    attributes = {"user.any": b"\xff\0\n", "user.overlay.redirect": b"/x", "trusted.overlay.metacopy": b""}
    made = unpacked(tmp_path, layer(file("a", attributes=attributes))) / "a"
    assert {name: os.getxattr(made, name) for name in os.listxattr(made) if name in attributes} == {
        "user.any": b"\xff\0\n"
    }


@pytest.mark.parametrize(
    ("archive", "why"),
    [
        (layer(file("a/../../outside")), "is outside of the root"),
        (layer(hardlink("a", "../outside")), "is outside of the root"),
        (layer(symlink("up", ".."), hardlink("a", "up/outside")), "is not in its layer"),
        (layer(file(".wh...")), "invalid whiteout name"),
        (layer(symlink("loop", "loop"), file("loop/a")), "too many levels of symbolic links"),
        (layer(file("d/" * 300 + "a")), "directories deep"),
        (layer(file("a" * (2 << 20))), "header field too long"),
        (layer(entry("a", b"V")), "unhandled tar header type 86"),
        (layer(file("a", bytes(2000)))[:1000], "unexpected EOF"),
        (layer(file("a"))[:512] + b"damaged" * 100, "invalid tar header"),
        (b"<html>", "invalid tar header"),
        (gzip.compress(layer(file("a")))[:-9], "gzip: "),
        (zstandard.compress(b"")[:4] + b"\xff" * 99, "zstd "),
        (gzip.compress(layer(file("a", bytes(200_000)))), "unpacks to more than 100000 bytes"),
        (gzip.compress(bytes(200_000)), "unpacks to more than 100000 bytes"),
        (layer(*(file(str(number)) for number in range(30))), "unpacks to more than 100000 bytes"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_what_is_refused_is_refused_with_its_reason(tmp_path: Path, archive: bytes, why: str) -> None:
    (tmp_path / "outside").write_text("mine")
    with pytest.raises(ImageError, match=why):
        unpacked(tmp_path, archive, 100_000)
    assert ((tmp_path / "outside").read_text(), (tmp_path / "outside").stat().st_nlink) == ("mine", 1)


@pytest.mark.parametrize(
    "entries",
    [
        [symlink("link", "../outside"), file("link/a", "theirs")],
        [symlink("link", "../outside/a"), file("link", "theirs")],
        [symlink("link", "../outside/a"), hardlink("b", "link")],
        [symlink("link", "../outside"), directory("link", 0o777)],
        [
            directory("link", 0o777),
            file("link/.wh.b"),
            file("link/.wh..wh..opq"),
            symlink("link", "../outside"),
            file("link/a", "theirs"),
        ],
    ],
)
def test_links_are_followed_inside_the_tree(tmp_path: Path, entries: list[Entry]) -> None:
    outside = tmp_path / "outside"
    outside.mkdir(0o700)
    (outside / "a").write_text("mine")
    unpacked(tmp_path, layer(*entries))
    assert [(one.name, one.read_text(), one.stat().st_nlink) for one in outside.iterdir()] == [("a", "mine", 1)]
    assert stat.S_IMODE(outside.stat().st_mode) == 0o700


def test_device_nodes_are_skipped_with_a_word(tmp_path: Path) -> None:
    (made,) = stored(tmp_path, layer(entry("null", tarfile.CHRTYPE, devmajor=1, devminor=3)))
    assert (list((made / "fs").iterdir()), layers.describe(str(made)).notes) == (
        [],
        ["device nodes were skipped (/null)"],
    )


def test_a_layer_cannot_take_the_name_of_another(tmp_path: Path) -> None:
    with pytest.raises(ImageError, match="unexpected commit digest"):
        stored(tmp_path, layer(file("a", "other")), claimed=layer(file("a", "known")))
    assert list(tmp_path.rglob("a")) == []


def test_a_layer_that_a_power_cut_may_have_hurt_is_made_anew(tmp_path: Path) -> None:
    archive = layer(file("a", "whole"))
    (made,) = stored(tmp_path, archive)
    (made / "fs/a").write_text("")
    (made / index.UNSYNCED).write_text("an earlier boot")
    store.Store(tmp_path).sync()
    assert not index.is_whole(made)
    stored(tmp_path, archive)
    assert (made / "fs/a").read_text() == "whole"


@pytest.mark.parametrize(
    ("above", "seen"),
    [
        (file("etc/other"), "low"),
        (file("etc/passwd", "high"), "high"),
        (symlink("etc/passwd", "/../store/passwd"), "linked"),
        (symlink("etc", "store"), "linked"),
        *((file(name), "") for name in ("etc/.wh.passwd", ".wh.etc", "etc/.wh..wh..opq", ".wh..wh..opq", "etc")),
        (entry("etc/passwd", tarfile.FIFOTYPE), ""),
    ],
)
def test_a_file_is_read_through_the_layers_above_it(tmp_path: Path, above: Entry, seen: str) -> None:
    made = stored(tmp_path, layer(file("etc/passwd", "low"), file("store/passwd", "linked")), layer(above))
    assert layers.Stack([str(one) for one in made]).text("/etc/passwd") == seen


def test_the_limit_of_headers_holds_for_each_entry_and_not_for_the_layer(tmp_path: Path) -> None:
    archive = layer(file("big", bytes(unpack.HEADER_BYTES_MAX + 1)), file("a" * 200, "after"))
    assert (unpacked(tmp_path, archive) / ("a" * 200)).read_text() == "after"
