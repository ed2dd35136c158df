"""The scripts that start our programs."""

import subprocess
import sys
from pathlib import Path

import pytest

from kubette.component_base.installation import programs


@pytest.mark.parametrize("folder", ["bin", "a folder of 'mine'", "deep/" * 40 + "bin"])
def test_a_script_starts_its_program_wherever_python_is(tmp_path: Path, folder: str) -> None:
    place = tmp_path / folder
    place.mkdir(parents=True)
    python = place / "python"
    python.write_text(f'#!/bin/sh\nexec {sys.executable} "$@"\n')
    python.chmod(0o755)
    script = place / "etcdctl"
    script.write_text(programs.script(programs.PROGRAMS["etcdctl"], str(python)))
    script.chmod(0o755)
    done = subprocess.run([script, "version"], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.startswith("etcdctl version: ")


def test_a_script_is_told_from_others_of_its_name() -> None:
    etcd, kubelet = programs.PROGRAMS["etcd"], programs.PROGRAMS["kubelet"]
    assert programs.is_script_of(programs.script(etcd, "/usr/bin/python3").encode(), etcd)
    assert not programs.is_script_of(programs.script(etcd, "/usr/bin/python3").encode(), kubelet)
    assert not programs.is_script_of(b"\x7fELF", etcd)
