"""The real systemd's opinion of the unit files in `systemd/`.

Of those on the machines of a cluster: tests/e2e/course/test_units.py.
"""

from pathlib import Path

import pytest

from harness.processes import systemd

UNITS = Path(__file__).parents[3] / "systemd"


@pytest.fixture
def root(tmp_path: Path) -> Path:
    return systemd.make_root(tmp_path)


@pytest.mark.needs("systemd-analyze")
@pytest.mark.parametrize(("folder", "count"), [("", 9), ("hard-way", 7), ("external-etcd", 1)])
def test_systemd_accepts_every_unit(root: Path, folder: str, count: int) -> None:
    units = [*(UNITS / folder).glob("*.service"), *([UNITS / "containerd.service"] if folder == "hard-way" else [])]
    units += (UNITS / folder).glob("*.socket")
    assert len(units) == count
    assert systemd.verify(root, systemd.install(root, sorted(units))) == ""


@pytest.mark.needs("systemd-analyze")
def test_the_judge_would_object(root: Path, tmp_path: Path) -> None:
    (tmp_path / "bad.service").write_text("[Service]\nExecStart=/usr/bin/nothing-of-the-kind\nRestratSec=5\n")
    said = systemd.verify(root, systemd.install(root, [tmp_path / "bad.service"]))
    assert "nothing-of-the-kind is not executable" in said
    assert "Unknown key 'RestratSec'" in said
