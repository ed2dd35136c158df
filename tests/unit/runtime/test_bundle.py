"""The real containerd's bundle gets the mounts of a catalogue image, and none that a foreign image names."""

import json

import pytest

from kubette.runtime.for_containerd import bundle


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
