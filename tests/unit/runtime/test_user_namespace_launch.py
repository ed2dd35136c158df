"""The launcher starts a sandbox and a container, both in a user namespace and outside one."""

import json
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from kubette.cri import api_pb2
from kubette.runtime.image import image_catalogue
from kubette.runtime.launch import launch_spec
from kubette.runtime.pods import sandboxes
from kubette.runtime.user_namespaces.membership import UserNamespace

pytestmark = [pytest.mark.root, pytest.mark.slow]

FIRST_ID = 3 * 65536


@pytest.fixture
def place() -> Iterator[Path]:
    """A directory that the pod's root may enter, which pytest's own are not."""
    with tempfile.TemporaryDirectory() as name:
        os.chmod(name, 0o711)
        yield Path(name)


@pytest.fixture
def users() -> Iterator[UserNamespace]:
    command = [sys.executable, "-m", "kubette.runtime.user_namespaces.holder"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout is not None
        assert holder.stdout.readline() == b"\n"
        for name in ("uid_map", "gid_map"):
            Path(f"/proc/{holder.pid}/{name}").write_text(f"0 {FIRST_ID} 65536")
        yield UserNamespace(f"/proc/{holder.pid}/ns/user", FIRST_ID, FIRST_ID, 65536)


def launch(place: Path, spec: dict[str, Any], users: UserNamespace | None) -> str:
    """Return what the first process has written when it closes its output."""
    spec.update(pid_file=str(place / "pid"), error_file=str(place / "error"))
    spec["process"]["user_namespace"] = users._asdict() if users else None
    (place / "spec").write_text(json.dumps(spec))
    command = [sys.executable, "-m", "kubette.runtime.launcher", "create", str(place / "spec")]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    assert not (place / "error").exists(), (place / "error").read_text()
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.parametrize("has_own_users", [True, False])
def test_a_container_is_the_first_process_and_owns_its_root(
    place: Path, users: UserNamespace, has_own_users: bool
) -> None:
    config = api_pb2.ContainerConfig(command=["sh", "-c", "echo $$; touch /made; stat -c %u /made"])
    image = image_catalogue.Image("busybox")
    places = {name: str(place / name) for name in ("layer", "fallback_layer", "rootfs", "pid_file", "error_file")}
    namespaces: dict[str, str | None] = {"net": "new", "ipc": "new", "uts": None, "pid": "new"}
    content = launch_spec.catalogue_content(image, sys.executable, [], {}, None)
    spec = launch_spec.container(config, image, "", "a", namespaces, {**places, "shm": "", "etc": {}}, content)
    assert launch(place, spec, users if has_own_users else None).split() == ["1", "0"]
    assert (place / "layer/root/made").stat().st_uid == (FIRST_ID if has_own_users else 0)


@pytest.mark.parametrize("has_own_users", [True, False])
def test_the_pause_process_runs_as_a_user_of_the_pod(place: Path, users: UserNamespace, has_own_users: bool) -> None:
    files = {"pause": sandboxes.pause_program(place)}
    spec = launch_spec.sandbox(api_pb2.PodSandboxConfig(), "new", "a", files)
    launch(place, spec, users if has_own_users else None)
    pid = int((place / "pid").read_text())
    try:
        assert os.stat(f"/proc/{pid}").st_uid == 65535 + (FIRST_ID if has_own_users else 0)
    finally:
        os.kill(pid, signal.SIGKILL)


def test_the_holder_of_a_namespace_ends_quietly_if_the_runtime_was_killed():
    reading, writing = os.pipe()
    os.close(reading)
    with open(writing, "wb") as nobody:
        command = [sys.executable, "-m", "kubette.runtime.user_namespaces.holder"]
        done = subprocess.run(command, input=b"", stdout=nobody, stderr=subprocess.PIPE, timeout=60, check=False)
    assert (done.returncode, done.stderr) == (0, b"")
