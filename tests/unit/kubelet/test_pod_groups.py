"""The cgroups of pods, in a directory that looks like cgroup v2."""

from pathlib import Path

import pytest

from kubette.component_base.monitoring.metrics import Registry
from kubette.kubelet.containers.container_config import NodeFacts
from kubette.kubelet.containers.pod_groups import PodGroups
from kubette.kubelet.measures import Measures
from kubette.stdx.control_groups import Tree

# For each driver: a known pod, something that is no pod, and the orphans.
GROUPS = {
    "cgroupfs": ["kubepods/besteffort/podkept-1", "kubepods/other", "kubepods/podgone-1/container"],
    "systemd": [
        "kubepods.slice/kubepods-besteffort.slice/kubepods-besteffort-podkept_1.slice",
        "kubepods.slice/cri-1.scope",
        "kubepods.slice/kubepods-podgone_1.slice/container",
        "kubepods.slice/kubepods-besteffort.slice/kubepods-besteffort-podgone_2.slice",
    ],
}


@pytest.mark.parametrize("driver", GROUPS)
def test_only_the_cgroups_of_unknown_pods_are_removed(tmp_path: Path, driver: str) -> None:
    for name in ("cgroup.controllers", "cgroup.subtree_control", "cgroup.procs"):
        (tmp_path / name).write_text("cpu")
    for group in GROUPS[driver]:
        (tmp_path / group).mkdir(parents=True)
    groups = PodGroups(Tree(tmp_path), NodeFacts(cgroup_driver=driver), 0, Measures(Registry(), lambda: 0.0))
    groups.remove_orphans({"kept-1"})
    assert [group for group in GROUPS[driver] if (tmp_path / group).exists()] == GROUPS[driver][:2]
    assert not list(tmp_path.rglob("*gone*"))
