"""Which images of an archive are taken when their platforms differ from this computer's."""

import json
from pathlib import Path

import pytest

from harness.images.oci_images import Layout
from kubette.oci import archive, manifests
from kubette.oci.errors import NotFound


def test_a_foreign_image_is_taken_unless_a_native_one_has_its_name(tmp_path: Path) -> None:
    images = Layout(tmp_path / "images")
    images.add("both:1", [])
    images.add("twin:1", [], "s390x")
    images.add("alone:1", [], "s390x")
    index = images.path / "index.json"
    index.write_text(index.read_text().replace("twin:1", "both:1"))
    with archive.opened(images.path, tmp_path) as packed:
        found = [(str(image.names[0]), image.foreign_platform) for image in packed]
    assert found == [("docker.io/library/both:1", ""), ("docker.io/library/alone:1", "linux/s390x")]


def test_an_image_for_another_system_is_refused() -> None:
    content = json.dumps({"os": "windows", "architecture": "amd64"}).encode()
    with pytest.raises(NotFound, match="the image is for windows/amd64"):
        manifests.configuration(content, "linux/amd64", 0)
