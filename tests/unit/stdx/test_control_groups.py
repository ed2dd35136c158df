"""Version 2 of cgroups, on files as the kernel's documentation shows them.

The host's own version is judged by tests/e2e/kubelet/test_limits.py.
"""

from pathlib import Path

import pytest

from kubette.stdx.control_groups import Limits, Tree, weight_of_shares


def tree(root: Path, controllers: str, files: dict[str, str]) -> Tree:
    for name in ("cgroup.controllers", "cgroup.subtree_control", "cgroup.procs"):
        (root / name).write_text(controllers)
    (root / "pod/one").mkdir(parents=True)
    for name, text in files.items():
        (root / "pod/one" / name).write_text(text)
    return Tree(root)


def test_controllers_are_handed_down_to_a_group_and_not_beyond(tmp_path: Path) -> None:
    groups = tree(tmp_path, "cpuset cpu memory", dict.fromkeys(("cpu.max", "memory.max"), ""))
    groups.make("/pod/one", Limits(cpu_quota_us=5000, tasks=7))
    assert groups.controllers == {"cpu", "memory"}
    assert (tmp_path / "pod/cgroup.subtree_control").read_text() == "+cpuset +cpu +memory"
    assert {path.name: path.read_text() for path in (tmp_path / "pod/one").iterdir()} == {
        "cpu.max": "5000 100000",
        "memory.max": "max",
    }
    assert groups.folders("../../elsewhere") == [tmp_path / "elsewhere"]


def test_counters_are_read(tmp_path: Path) -> None:
    files = {
        "cpu.stat": "usage_usec 9\nnr_periods 10\nnr_throttled 4\nthrottled_usec 250000\n",
        "memory.events": "max 3\noom 1\noom_kill 1\n",
        "io.stat": "8:0 rbytes=4096 wbytes=0 rios=1 wios=0 cost.vrate=100.00\n",
    }
    groups = tree(tmp_path, "cpu io memory", files)
    assert groups.throttling("pod/one") == (10, 4, 0.25)
    assert groups.disk_work("pod/one") == {"8:0": {"rbytes": 4096, "wbytes": 0, "rios": 1, "wios": 0}}
    assert [groups.has_killed_for_memory(name) for name in ("pod/one", "pod/gone")] == [True, False]


@pytest.mark.parametrize(("shares", "weight"), [(0, 0), (2, 1), (133, 21), (256, 35), (1024, 100), (262144, 10000)])
def test_shares_become_the_weight_that_runc_writes(shares: int, weight: int) -> None:
    assert weight_of_shares(shares) == weight
