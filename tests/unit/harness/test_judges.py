"""A test that compares kubette with a real program must never get kubette's own program instead."""

import shutil
import sys
from pathlib import Path

from harness.session import judges


def test_another_installation_of_kubette_on_the_path_is_not_a_judge(tmp_path, monkeypatch):
    other, real = tmp_path / "other", tmp_path / "real"
    other.mkdir()
    real.mkdir()
    shutil.copy(Path(sys.executable).with_name("etcdctl"), other)
    (real / "etcdctl").touch(0o755)
    (other / "go").touch(0o755)
    monkeypatch.setenv("PATH", f"{other}:{real}")
    monkeypatch.setattr(judges, "UPSTREAM", tmp_path / "missing")

    assert judges.find("etcdctl") == str(real / "etcdctl")
    assert judges.find("go") == str(other / "go")
