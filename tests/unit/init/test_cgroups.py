"""A unit's cgroup and limits, on a tree of plain files."""

from kubette.init.execution import cgroup
from kubette.init.unit_files.resource_settings import SETTINGS, Amount
from kubette.stdx import control_groups


def test_limits_reach_running_processes_and_are_lifted_again(tmp_path):
    own = tmp_path / "cpu/web.service"
    own.mkdir(parents=True)
    (tmp_path / "cpu/cgroup.procs").touch()
    quota = own / "cpu.cfs_quota_us"
    quota.touch()
    limiter = cgroup.Limiter(control_groups.Tree(tmp_path))
    assert limiter.apply("web.service", {}, list) == limiter.procs_files == []

    complaints = limiter.apply("web.service", {"CPUQuota": Amount(percent=20), "TasksMax": Amount(5)}, lambda: [7])
    assert complaints == ["TasksMax= has no effect on this machine, which has no pids controller."]
    assert (quota.read_text(), (own / "cgroup.procs").read_text()) == ("20000", "7")
    limiter.apply("web.service", {}, list)
    assert quota.read_text() == "-1"

    for file in own.iterdir():
        file.unlink()
    limiter.release()
    assert not own.exists()


def test_a_group_includes_its_descendants_and_goes_once_it_is_empty(tmp_path):
    group = cgroup.Group(tmp_path / "system.slice/web.service")
    assert [group.create(), group.create()] == [True, True]
    procs = group.path / "inner/cgroup.procs"
    procs.parent.mkdir()
    procs.write_text("7\n8\n")
    group.remove()
    assert group.pids() == [7, 8]
    assert not cgroup.Group(procs).create()
    procs.unlink()
    group.remove()
    assert not group.path.exists()
    assert cgroup.find_root(str(tmp_path)) is None


def test_the_ends_of_each_range_are_valid():
    assert [SETTINGS["CPUWeight"].parse(text).number for text in ("idle", "10000")] == [1, 10000]
    assert [SETTINGS["MemoryMax"].parse(text).of(50) for text in ("100%", "1.5K", "infinity")] == [50, 1536, 0]
