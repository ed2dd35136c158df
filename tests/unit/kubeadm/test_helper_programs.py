"""How kubeadm runs `systemctl`."""

import asyncio
import sys
import threading
from collections.abc import Sequence
from pathlib import Path

import pytest

from kubette.component_base.installation import programs
from kubette.init.commands import systemctl
from kubette.kubeadm.host import helper_programs


@pytest.fixture
def program(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Our script, which cannot be executed because its interpreter is missing."""
    path = tmp_path / "systemctl"
    path.write_text(programs.script(programs.PROGRAMS["systemctl"], str(tmp_path / "python")))
    path.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    return path


async def test_our_systemctl_needs_no_new_interpreter(program: Path) -> None:
    assert await helper_programs.run("systemctl", "jump") == (1, "Unknown command verb jump.\n")


async def test_another_systemctl_is_executed(program: Path) -> None:
    program.write_text('#!/bin/sh\necho "$@" >&2\nexit 3\n')
    assert await helper_programs.run("systemctl", "stop", "kubelet") == (3, "stop kubelet\n")


async def test_a_call_that_hangs_can_be_given_up(program: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    released = threading.Event()

    def hang(_: Sequence[str]) -> int:
        return int(released.wait())

    monkeypatch.setattr(systemctl, "main", hang)
    output = sys.stdout
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(helper_programs.run("systemctl", "restart", "kubelet"), 0.01)
    released.set()
    assert sys.stdout is output
