"""A start waits only for the leaders of components that elect one."""

from kubette.library import serving
from kubette.machines import layout, spec


def test_a_component_without_leader_election_is_not_waited_for(tmp_path):
    cluster_dir = layout.Layout(tmp_path)
    cluster_dir.save(spec.plan("one", 1, 0, "v1.36.1"))
    manifests = cluster_dir.machine_root("controlplane") / "etc/kubernetes/manifests"
    manifests.mkdir(parents=True)
    (manifests / "kube-scheduler.yaml").write_text("command: [kube-scheduler, --leader-elect=false]\n")
    assert serving.electing(cluster_dir) == ["kube-controller-manager"]
