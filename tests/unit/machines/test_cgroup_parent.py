"""Where a cluster's cgroup is made, in the tree that systemd gives to a desktop's user, and without systemd."""

from kubette.machines.isolation import cgroups


def cgroup(path, has, hands_down):
    path.mkdir()
    (path / "cgroup.controllers").write_text(has)
    (path / "cgroup.subtree_control").write_text(hands_down)
    (path / "cgroup.procs").touch()
    return path


def test_the_cpu_controller_is_turned_on_in_the_nearest_cgroup_that_has_it(tmp_path):
    service = cgroup(tmp_path / "user@1000.service", "cpu memory pids", "memory pids")
    apps = cgroup(service / "app.slice", "memory pids", "memory pids")
    assert cgroups.choose_parent([apps, service]) == service
    assert (service / "cgroup.subtree_control").read_text() == "+cpu"
    assert (apps / "cgroup.subtree_control").read_text() == "memory pids"


def test_without_the_cpu_controller_the_nearest_cgroup_still_gives_memory_limits(tmp_path):
    service = cgroup(tmp_path / "user@1000.service", "memory pids", "memory pids")
    apps = cgroup(service / "app.slice", "memory pids", "memory pids")
    assert cgroups.choose_parent([apps, service]) == apps


def test_without_systemd_the_controllers_are_turned_on_in_the_root_cgroup(tmp_path):
    root = cgroup(tmp_path / "root", "cpu io memory pids", "")
    assert cgroups.can_give_memory(root)
    assert cgroups.choose_parent([root]) == root
    assert (root / "cgroup.subtree_control").read_text() == "+cpu +memory +pids"


def test_the_top_cgroup_of_a_container_gives_nothing_while_it_has_processes(tmp_path):
    top = cgroup(tmp_path / "container", "cpu memory pids", "")
    (top / "cgroup.type").write_text("domain")
    assert not cgroups.can_give_memory(top)
