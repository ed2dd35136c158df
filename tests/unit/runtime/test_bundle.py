"""The real containerd's bundle gets the mounts of a catalogue image, and none that a foreign image names."""

import io
import json
import tarfile

import pytest

from kubette.cri import services
from kubette.runtime.for_containerd import bundle, packing, parts
from kubette.runtime.image import image_catalogue


@pytest.mark.parametrize(
    ("mark", "is_read_only", "destinations", "read_only_paths"),
    [
        ("nginx", False, ["/usr", "/part", "/volume"], ["/proc/sys"]),
        ("nginx", True, ["/usr", "/part", "/volume"], ["/proc/sys", "/usr"]),
        ("../parts/nginx", True, ["/volume"], ["/proc/sys"]),
    ],
)
def test_known_parts_precede_the_volumes(tmp_path, monkeypatch, mark, is_read_only, destinations, read_only_paths):
    monkeypatch.setattr(bundle, "PARTS", f"{tmp_path}/parts")
    (tmp_path / "parts/nginx").mkdir(parents=True)
    (tmp_path / "parts/nginx/mounts.json").write_text('[{"destination": "/part"}]')
    (tmp_path / "rootfs").mkdir()
    (tmp_path / f"rootfs{bundle.MARK}").symlink_to(mark)
    config = {"mounts": [{"destination": "/volume"}], "linux": {"readonlyPaths": ["/proc/sys"]}}
    (tmp_path / "config.json").write_text(json.dumps(config | {"root": {"readonly": is_read_only}}))
    bundle.complete(str(tmp_path))
    config = json.loads((tmp_path / "config.json").read_text())
    assert [mount["destination"] for mount in config["mounts"]] == destinations
    assert config["linux"]["readonlyPaths"] == read_only_paths


def test_an_entry_is_divided_between_its_layer_and_parts_that_are_written_once(tmp_path, monkeypatch):
    monkeypatch.setattr(bundle, "PARTS", str(tmp_path))
    image = image_catalogue.Image(
        "a/b", files=(("/usr/page", "1"), ("/etc/own", "2")), programs=(("/app", "app:main"),)
    )
    (tmp_path / "a_b/usr/half-written").mkdir(parents=True)
    parts.write([image])
    assert [path.name for path in (tmp_path / "a_b/usr").iterdir()] == ["page"]
    assert (tmp_path / "runc").stat().st_mode == (tmp_path / "a_b/app").stat().st_mode == 0o100755
    mounts = json.loads((tmp_path / "a_b/mounts.json").read_text())
    assert (mounts[-1]["destination"], mounts[-1]["source"]) == ("/app", f"{tmp_path}/a_b/app")

    _, configuration, layer = packing.blobs(image, "1", parts.layer_files(image), "amd64")
    assert services.STAND_IN in json.loads(configuration)["config"]["Labels"]
    with tarfile.open(fileobj=io.BytesIO(layer)) as archive:
        members = {f"/{member.name}": (member.type, member.mode, member.linkname) for member in archive}
    assert not members.keys() & {"/app", "/usr/page"}
    assert [members[path] for path in ("/etc/passwd", "/tmp", bundle.MARK)] == [
        (tarfile.REGTYPE, 0o644, ""),
        (tarfile.DIRTYPE, 0o1777, ""),
        (tarfile.SYMTYPE, 0o755, "a_b"),
    ]


def test_a_layer_has_the_digest_that_earlier_releases_gave_it():
    files = {"/dir": {}, "/file": {"content": "text"}, "/link": {"link": "x" * 200}}
    _, _, layer = packing.blobs(image_catalogue.Image("a/b"), "1", files, "amd64")
    assert packing.digest(layer) == "sha256:de39654807332413e5f9ca325dbe24e382310ef9c377ca4b47af4cb7bb16085d"
