"""The images of the documentation's task pages have stand-ins that do what the pages rely on."""

import os
import signal
import socket
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from kubette.oci import reference
from kubette.runtime.image import image_catalogue, image_commands
from kubette.runtime.launch import launch_spec

CATALOGUE = image_catalogue.entries(image_commands.Host())
pytestmark = pytest.mark.slow


@contextmanager
def running(tmp_path: Path, name: str, *arguments: str) -> Iterator[subprocess.Popen[str]]:
    """The image's program, started from the script that a container gets."""
    named = reference.parse(name)
    image = image_catalogue.find(CATALOGUE, named)
    assert image is not None
    files, _ = launch_spec.program_files(image, sys.executable, {})
    script = tmp_path / "program"
    script.write_text(files[image.programs[0][0]]["content"])
    with subprocess.Popen(
        [sys.executable, str(script), *image.entrypoint[1:], *arguments],
        env={**image.environment(named.tag or "latest"), "PORT": "0"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        start_new_session=True,
    ) as process:
        try:
            yield process
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)


@pytest.mark.parametrize("name", ["registry.k8s.io/serve_hostname", "gcr.io/google-containers/busybox", "fedora"])
def test_other_names_on_the_pages_are_known(name: str) -> None:
    assert image_catalogue.find(CATALOGUE, reference.parse(name)) is not None


def test_hello_app_responds_with_the_version_of_its_tag(tmp_path: Path) -> None:
    with running(tmp_path, "gcr.io/google-samples/hello-app:2.0") as process:
        assert process.stdout is not None
        port = process.stdout.readline().split()[-1]
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://127.0.0.1:{port}/", timeout=60) as response:
            assert response.read().decode() == f"Hello, world!\nVersion: 2.0.0\nHostname: {socket.gethostname()}\n"


def test_the_stress_of_vish_holds_its_memory(tmp_path: Path) -> None:
    with running(tmp_path, "vish/stress", "-mem-total", "80Mi", "-mem-alloc-size", "40Mi") as process:
        assert process.stdout is not None
        process.stdout.readline()
        assert process.stdout.readline() == 'Allocated "80Mi" memory\n'
        resident_pages = int(Path(f"/proc/{process.pid}/statm").read_text().split()[1])
        assert resident_pages * os.sysconf("SC_PAGESIZE") > 80 << 20


@pytest.mark.parametrize(
    ("arguments", "code", "message"),
    [
        ("--vm 1 --vm-bytes 1M --vm-hang 0 --timeout 1s", 0, "successful run completed"),
        ("--vm 1 --vm-bytes 99999999999G", 1, "returned error 1"),
        ("--hdd 1", 2, "unrecognized arguments: --hdd"),
    ],
)
def test_stress_reports_how_its_workers_ended(tmp_path: Path, arguments: str, code: int, message: str) -> None:
    with running(tmp_path, "polinux/stress", *arguments.split()) as process:
        output, _ = process.communicate(timeout=60)
    assert process.returncode == code
    assert message in output
