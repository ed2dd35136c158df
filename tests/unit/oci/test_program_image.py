"""Images of static programs. tests/e2e/library/test_go_projects.py runs one in a pod."""

import io
import json
import os
import sys
import tarfile
from pathlib import Path

import pytest

from kubette.oci import program_image
from kubette.oci.errors import ImageError
from kubette.runtime.pods import pause_executable

STATIC = pause_executable.for_processor(os.uname().machine)


def packed(directory, content, name="manager"):
    path = directory / name
    path.write_bytes(content)
    assert program_image.is_program(path)
    return program_image.packed(path)


def test_the_image_has_what_the_scaffolds_deployment_wants(tmp_path):
    image = packed(tmp_path, STATIC)
    assert (image.configuration.entrypoint, image.configuration.user) == (["/manager"], "65532:65532")
    assert not image.foreign_platform
    with tarfile.open(fileobj=io.BytesIO(b"".join(image.sources[0].open(tmp_path)))) as layer:
        assert layer.extractfile("manager").read() == STATIC
        assert (layer.getmember("manager").mode, layer.getmember("tmp").mode) == (0o755, 0o1777)


def test_only_an_edit_changes_the_image(tmp_path):
    first = packed(tmp_path, STATIC).configuration.id
    assert packed(tmp_path, STATIC).configuration.id == first
    assert packed(tmp_path, STATIC + b"edited").configuration.id != first


@pytest.mark.parametrize(("processor", "architecture"), [("x86_64", "amd64"), ("aarch64", "arm64")])
def test_the_image_has_the_programs_architecture(tmp_path, processor, architecture):
    image = packed(tmp_path, pause_executable.for_processor(processor))
    assert json.loads(image.document)["architecture"] == architecture


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (lambda: Path(sys.executable).read_bytes(), "linked dynamically.*CGO_ENABLED=0"),
        (lambda: b"\xcf\xfa\xed\xfe" + bytes(100), "for macOS.*GOOS=linux"),
        (lambda: STATIC[:30], "damaged"),
        (lambda: STATIC[:-1], "its end is missing"),
    ],
)
def test_a_program_that_could_not_run_is_refused(tmp_path, content, message):
    with pytest.raises(ImageError, match=message):
        packed(tmp_path, content())
