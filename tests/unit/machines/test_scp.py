"""`scp` on a machine: what its words mean, and what goes from one end to the other."""

import io
import os
from pathlib import Path

import pytest

from kubette.machines.commands import scp, ssh


def test_a_colon_names_a_host_unless_a_slash_stands_before_it() -> None:
    assert scp.place("ann@node01:/etc/hosts") == scp.Place("ann@node01", "/etc/hosts")
    assert scp.place("node01:") == scp.Place("node01", ".")
    assert scp.place("ann@[fd00:56::c]:/a:b") == scp.Place("ann@fd00:56::c", "/a:b")
    assert scp.place("scp://[fd00:56::c]:22/notes") == scp.Place("fd00:56::c", "notes")
    assert scp.place("./a:b") == scp.Place("", "./a:b")
    assert scp.place("scp://node01:22/notes") == scp.Place("node01", "notes")


def test_options_and_their_values_are_told_from_files() -> None:
    order = scp.parse(["-rp", "-o", "StrictHostKeyChecking=no", "-i/key", "-P", "22", "a", "b", "node01:/srv", "-q"])
    assert (order.letters, [source.path for source in order.sources], order.target) == (
        "rp",
        ["a", "b"],
        scp.Place("node01", "/srv"),
    )
    for words, said in (
        (["a"], "^$"),
        (["-Z", "a", "b"], "unknown option -- Z"),
        (["-l", "8", "a", "b"], "is not for the machines"),
    ):
        with pytest.raises(ssh.UsageError, match=said):
            scp.parse(words)


def sent(paths: list[Path], target: Path, recursive: bool = False, preserve: bool = False) -> tuple[int, int]:
    """The exit codes of both ends."""
    stream = io.BytesIO()
    gave = scp.give([str(path) for path in paths], recursive, stream)
    stream.seek(0)
    return gave, scp.take(str(target), len(paths) > 1, preserve, stream)


def test_a_file_goes_into_a_folder_or_takes_the_name_of_the_target(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    script = tmp_path / "script"
    script.write_text("echo\n")
    script.chmod(0o750)
    os.utime(script, (1, 1))
    (tmp_path / "into").mkdir()
    assert sent([script], tmp_path / "into") == (0, 0)
    assert sent([script], tmp_path / "copy", preserve=True) == (0, 0)
    assert (tmp_path / "into/script").read_text() == (tmp_path / "copy").read_text() == "echo\n"
    assert os.access(tmp_path / "into/script", os.X_OK)
    assert (tmp_path / "copy").stat().st_mtime == 1 != (tmp_path / "into/script").stat().st_mtime
    assert sent([script, script], tmp_path / "copy") == (0, 1)
    assert capfd.readouterr().err == f"scp: {tmp_path}/copy: Not a directory\n"


def test_a_folder_goes_with_what_is_in_it_and_links_as_what_they_lead_to(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    notes = tmp_path / "notes"
    (notes / "deep").mkdir(parents=True)
    (notes / "deep/one").write_text("1")
    (notes / "link").symlink_to("deep/one")
    assert sent([notes], tmp_path / "other", recursive=True) == (0, 0)
    assert sent([tmp_path / "other/."], notes, recursive=True) == (0, 0)
    assert sorted(str(path.relative_to(tmp_path / "other")) for path in (tmp_path / "other").rglob("*")) == [
        "deep",
        "deep/one",
        "link",
    ]
    assert (tmp_path / "other/link").read_text() == "1"
    assert not (tmp_path / "other/link").is_symlink()
    assert capfd.readouterr().err == ""
    assert sent([notes], tmp_path / "third") == (1, 0)
    assert sent([tmp_path / "missing"], tmp_path / "third") == (1, 0)
    assert (
        capfd.readouterr().err
        == f"scp: {notes}: not a regular file\nscp: {tmp_path}/missing: No such file or directory\n"
    )


def test_a_source_may_be_a_pattern(tmp_path: Path) -> None:
    for name in ("a.yaml", "b.yaml", "c.txt"):
        (tmp_path / name).touch()
    (tmp_path / "into").mkdir()
    assert sent([tmp_path / "*.yaml"], tmp_path / "into") == (0, 0)
    assert sorted(os.listdir(tmp_path / "into")) == ["a.yaml", "b.yaml"]
