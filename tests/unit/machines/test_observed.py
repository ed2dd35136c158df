"""What users change on the machines is seen, and a broken cluster is not taken for a changed one."""

import dataclasses
import json
import os

import pytest

from kubette.cluster import config, machine_config
from kubette.cluster.errors import ConfigError
from kubette.machines import addresses, layout, spec
from kubette.machines.disk.outside_view import Disk

MANIFESTS = "etc/kubernetes/manifests"
NODE_FILES = ("etc/kubernetes/kubelet.conf", "var/lib/kubelet/config.yaml", "etc/kubernetes/pki/ca.crt")


def write(cluster_dir, machine, path, text=""):
    file = cluster_dir.machine_root(machine) / path
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)


def remove(cluster_dir, machine, *paths):
    for path in paths:
        (cluster_dir.machine_root(machine) / path).unlink()


def static_pod(cluster_dir, machine, name, *flags, release="v1.35.2"):
    lines = [f"    - {word}\n" for word in (name, *flags)]
    text = f"spec:\n  containers:\n  - command:\n{''.join(lines)}    image: registry.k8s.io/{name}:{release}\n"
    write(cluster_dir, machine, f"{MANIFESTS}/{name}.yaml", text)


def control_plane(cluster_dir, machine, *flags, release="v1.35.2"):
    servers = "--etcd-servers=https://127.0.0.1:2379"
    static_pod(cluster_dir, machine, "kube-apiserver", servers, *flags, release=release)
    static_pod(cluster_dir, machine, "etcd")
    write(cluster_dir, machine, "etc/kubernetes/pki/apiserver.key")


@pytest.fixture
def cluster_dir(tmp_path):
    made = layout.Layout(tmp_path)
    planned = spec.plan("own", 2, 2, "v1.35.2")
    made.save(dataclasses.replace(planned, initialized=True, joined=tuple(m.name for m in planned.machines)))
    for machine in planned.machines:
        for path in NODE_FILES:
            write(made, machine.name, path)
    for machine in planned.control_planes:
        control_plane(made, machine.name)
    return made


def names(machines):
    return [machine.name for machine in machines]


def test_an_untouched_cluster_equals_its_record(cluster_dir):
    cluster = cluster_dir.load()
    assert cluster == cluster.as_recorded()
    assert names(cluster.etcd_members) == ["controlplane", "controlplane02"]


def test_the_release_is_that_of_the_newest_api_server(cluster_dir):
    control_plane(cluster_dir, "controlplane02", release="v1.36.1")
    assert cluster_dir.load().kubernetes_version == "v1.36.1"


@pytest.mark.parametrize("tag", ["v9.9.9", "latest", "v1.36.99999999999999"])
def test_an_image_that_cannot_run_is_no_release(cluster_dir, tag):
    control_plane(cluster_dir, "controlplane", release=tag)
    assert cluster_dir.load().kubernetes_version == "v1.35.2"


def test_an_upgraded_cluster_keeps_its_release_while_its_manifests_are_away(cluster_dir):
    write(cluster_dir, "controlplane", "var/lib/kubette/releases/kubelet", "v1.36.1\n")
    assert cluster_dir.load().kubernetes_version == "v1.35.2"
    remove(cluster_dir, "controlplane", f"{MANIFESTS}/kube-apiserver.yaml")
    assert cluster_dir.load().kubernetes_version == "v1.36.1"


@pytest.mark.parametrize("damage", [{"machineNetwork": "none"}, {"machineNetwork": 3}, {"serviceNetwork": None}])
def test_a_wrong_value_in_the_record_is_named_as_such(cluster_dir, damage):
    cluster_dir.cluster_file.write_text(json.dumps(json.loads(cluster_dir.cluster_file.read_text()) | damage))
    with pytest.raises(spec.SpecError, match=r"cluster\.json"):
        cluster_dir.load()


def test_saving_writes_nothing_that_was_found(cluster_dir):
    before = json.loads(cluster_dir.cluster_file.read_text())
    control_plane(cluster_dir, "node01", "--service-cluster-ip-range=10.200.0.0/16", release="v1.36.1")
    write(cluster_dir, "node02", "var/lib/kubette/addresses", "192.168.56.77\n")
    cluster_dir.save(cluster_dir.load())
    assert json.loads(cluster_dir.cluster_file.read_text()) == before


def test_roles_follow_the_files(cluster_dir):
    control_plane(cluster_dir, "node01")
    remove(cluster_dir, "controlplane", f"{MANIFESTS}/kube-apiserver.yaml", f"{MANIFESTS}/etcd.yaml")
    remove(cluster_dir, "controlplane", "etc/kubernetes/pki/apiserver.key")
    cluster = cluster_dir.load()
    assert names(cluster.servers) == names(cluster.etcd_members) == ["controlplane02", "node01"]
    assert names(cluster.workers) == ["controlplane", "node02"]


def test_a_control_plane_whose_manifests_are_moved_away_keeps_its_role_and_its_member(cluster_dir):
    write(cluster_dir, "controlplane", "var/lib/etcd/member/wal")
    remove(cluster_dir, "controlplane", f"{MANIFESTS}/kube-apiserver.yaml", f"{MANIFESTS}/etcd.yaml")
    cluster = cluster_dir.load()
    assert names(cluster.servers) == names(cluster.etcd_members) == ["controlplane", "controlplane02"]


def test_a_node_is_reset_only_when_all_its_files_are_gone(cluster_dir):
    remove(cluster_dir, "node01", *NODE_FILES)
    remove(cluster_dir, "node02", NODE_FILES[0])
    assert [machine.found.is_reset for machine in cluster_dir.load().workers] == [True, False]


def test_a_practice_etcd_is_no_member_but_one_that_has_joined_is(cluster_dir):
    unit = "etc/systemd/system/etcd.service"
    write(cluster_dir, "node01", unit, "ExecStart=/usr/bin/etcd --initial-cluster a=http://192.168.56.13:2380")
    write(cluster_dir, "node02", unit, "ExecStart=/usr/bin/etcd --initial-cluster a=https://192.168.56.11:2380")
    assert names(cluster_dir.load().etcd_members) == ["controlplane", "controlplane02", "node02"]


def test_a_node_is_named_by_its_flag_or_its_host_name(cluster_dir):
    write(cluster_dir, "node01", "etc/hostname", "Mars\r\n")
    write(cluster_dir, "node02", "etc/hostname", "venus\n")
    write(cluster_dir, "node02", "etc/default/kubelet", 'KUBELET_EXTRA_ARGS="--hostname-override=node03"\n')
    cluster = cluster_dir.load()
    assert [machine.node_name for machine in cluster.workers] == ["mars", "node03"]
    (added,) = machine_config.placed([machine_config.MachineConfig()], cluster.machines)
    assert added.name == "node04"


def test_a_kubelet_cannot_claim_the_node_of_another_machine(cluster_dir):
    write(cluster_dir, "node01", "etc/hostname", "node02\n")
    assert [machine.node_name for machine in cluster_dir.load().workers] == ["node01", "node02"]


@pytest.mark.parametrize(("value", "port"), [("8443", 8443), ("0", 6443), ("70000", 6443), ("many", 6443)])
def test_the_api_port_is_the_flags_if_that_is_a_port(cluster_dir, value, port):
    control_plane(cluster_dir, "controlplane", f"--secure-port={value}")
    assert cluster_dir.load().control_planes[0].api_endpoint == f"192.168.56.11:{port}"


@pytest.mark.parametrize(
    ("value", "network"),
    [("10.200.0.0/16", "10.200.0.0/16"), ("192.168.0.0/16", "10.96.0.0/12"), ("fd00::/112", "10.96.0.0/12")],
)
def test_a_network_counts_only_if_the_switch_can_serve_it(cluster_dir, value, network):
    control_plane(cluster_dir, "controlplane", f"--service-cluster-ip-range={value}")
    assert cluster_dir.load().service_network == network


def test_a_pipe_or_a_loop_of_links_in_place_of_a_manifest_does_no_harm(cluster_dir):
    for machine, make in (("controlplane", os.mkfifo), ("controlplane02", lambda path: path.symlink_to(path.name))):
        remove(cluster_dir, machine, f"{MANIFESTS}/kube-apiserver.yaml")
        make(cluster_dir.machine_root(machine) / MANIFESTS / "kube-apiserver.yaml")
    assert names(cluster_dir.load().servers) == ["controlplane", "controlplane02"]


def test_a_broken_manifest_changes_nothing(cluster_dir):
    control_plane(cluster_dir, "controlplane", "--secure-port=8443", "[oh: no", release="v1.36.1")
    cluster = cluster_dir.load()
    assert (cluster.kubernetes_version, cluster.first_server.found.api_port) == ("v1.36.1", 8443)


@pytest.mark.parametrize(
    ("hosts", "address"),
    [
        ("192.168.56.15 node01", "192.168.56.15"),
        ("192.168.56.150 node01", "192.168.56.13"),
        ("# 192.168.56.15 node01", "192.168.56.13"),
    ],
)
def test_a_boot_keeps_a_new_address_only_if_the_machine_names_it(cluster_dir, hosts, address):
    write(cluster_dir, "node01", "var/lib/kubette/addresses", "192.168.56.15\n")
    write(cluster_dir, "node01", "etc/hosts", hosts)
    cluster = cluster_dir.load()
    (added,) = machine_config.placed([machine_config.MachineConfig()], cluster.machines)
    assert added.address == "192.168.56.16"
    disk = Disk(cluster_dir.machine_root("node01"))
    assert addresses.settle_for_boot(disk, cluster.machine("node01"), cluster.networks) == (address,)
    assert cluster_dir.load().machine("node01").address == address


def test_up_accepts_the_present_and_the_first_settings_and_no_others(cluster_dir):
    control_plane(cluster_dir, "node01", release="v1.36.1")
    cluster = cluster_dir.load()
    present = {"kubernetes_version": "1.36", "control_planes": 3, "workers": 1}
    first = {"kubernetes_version": "1.35", "control_planes": 2, "workers": 2}
    for settings in (present, first):
        assert config.changed(cluster, settings) == cluster.as_recorded()
        assert not config.missing_machines(cluster, settings)
    assert not config.outdated(cluster, present)
    assert "keeps --kubernetes-version=v1.36.1 instead of v1.35" in config.outdated(cluster, first)[0]
    with pytest.raises(ConfigError, match=r"exists with --kubernetes-version=v1\.36\.1, not v1\.34"):
        config.changed(cluster, {"kubernetes_version": "1.34"})
