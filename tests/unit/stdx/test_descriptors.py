"""Descriptors of processes and of files in memory, with and without the help of `os`."""

import os
import select
import subprocess
from pathlib import Path

import pytest

from kubette.kernel import descriptors


@pytest.fixture(params=["new", "old"], autouse=True)
def python(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """A Python as Debian builds it, and one that was built for older systems."""
    if request.param == "old":
        for name in ("pidfd_open", "memfd_create", "MFD_CLOEXEC"):
            monkeypatch.delattr(os, name, raising=False)


def test_a_process_is_seen_to_end() -> None:
    with subprocess.Popen(["sleep", "1000"]) as process:
        descriptor = descriptors.pidfd_open(process.pid)
        assert select.select([descriptor], [], [], 0)[0] == []
        process.kill()
        assert select.select([descriptor], [], [], 60)[0] == [descriptor]
    os.close(descriptor)
    with pytest.raises(ProcessLookupError):
        descriptors.pidfd_open(process.pid)


def test_a_file_in_memory_has_a_path_and_is_not_inherited() -> None:
    descriptor = descriptors.memory_file("secret")
    os.write(descriptor, b"text")
    assert Path(f"/proc/self/fd/{descriptor}").read_text() == "text"
    assert not os.get_inheritable(descriptor)
    os.close(descriptor)
