"""A cluster's address families and networks, from its settings to what is stored."""

import dataclasses
import ipaddress

import pytest

from kubette import ClusterConfig, ClusterError, ConfigError
from kubette.cluster import config, kind_config, lifecycle
from kubette.cluster.provision import kubeadm_config
from kubette.machines import spec
from kubette.machines.disk import containerd_files, etc_files
from kubette.machines.gateway import host_bindings, node_ports
from kubette.machines.host import host_network
from kubette.oci import credentials, hosts, reference

MIRROR = '[plugins."io.containerd.grpc.v1.cri".registry.mirrors."docker.io"]\nendpoint = ["http://near:5000"]'


@pytest.mark.parametrize(
    ("settings", "addresses"),
    [
        ({}, ["192.168.56.11"]),
        ({"ip_family": "ipv6"}, ["fd00:56::b"]),
        ({"ip_family": "dual", "pod_network": "192.168.0.0/16"}, ["172.29.56.11", "fd00:56::b"]),
        ({"ip_family": "dual", "service_network": "fd01::/112,10.96.0.0/16"}, ["fd00:56::b", "192.168.56.11"]),
        ({"ip_family": "dual", "machine_network": "10.7.0.0/16"}, ["10.7.0.11", "fd00:56::b"]),
    ],
)
def test_a_node_has_its_addresses_also_when_the_cluster_starts_again_with_the_same_settings(settings, addresses):
    stored = spec.from_json(config.plan(ClusterConfig(**settings)).to_json())
    for changes in ({}, settings, config.stored_settings(stored)):
        cluster = config.changed(stored, changes)
        assert cluster.node_addresses(cluster.machines[0]) == addresses


def test_a_new_cluster_avoids_the_hosts_own_network_and_keeps_its_choice():
    cluster = config.plan(ClusterConfig(), [ipaddress.ip_network("192.168.56.0/24")])
    assert config.changed(cluster, {}).endpoint == "192.168.60.11:6443"
    with pytest.raises(ConfigError, match=r"exists with --machine-network=192\.168\.60"):
        config.changed(cluster, {"machine_network": "192.168.56.0/24"})


@pytest.mark.parametrize(
    ("settings", "cause"),
    [
        ({"pod_network": "fd00::/56"}, "is IPv6, but the cluster's IP family is ipv4"),
        ({"ip_family": "ipv6", "pod_network": "fd00::/64"}, "each node takes a /64"),
        ({"ip_family": "dual", "pod_network": "10.1.0.0/16,10.2.0.0/16"}, "at most one network of each"),
        ({"machine_network": "10.244.0.0/24"}, "overlaps the machines' network"),
        ({"machine_network": "10.7.0.0/28", "workers": 4}, "has no address for node04"),
    ],
)
def test_networks_that_cannot_work_are_refused(settings, cause):
    with pytest.raises(ConfigError, match=cause):
        ClusterConfig(**settings)


def test_a_mirror_in_a_kind_configuration_reaches_both_runtimes():
    cluster = config.plan(ClusterConfig.from_dict(kind_config.settings({"containerdConfigPatches": [MIRROR]}, "one")))
    embedded, _ = containerd_files.embedded_files(cluster)["etc/containerd/config.toml"]
    assert "endpoint = ['http://near:5000']" in embedded
    hosts, _ = containerd_files.files(cluster, "overlayfs")["etc/containerd/certs.d/docker.io/hosts.toml"]
    assert hosts.index("/own") < hosts.index("near:5000") < hosts.index("registry-1.docker.io")


def test_a_kind_configuration_can_leave_kube_proxy_out_and_enable_cdi():
    patch = '[plugins."io.containerd.grpc.v1.cri"]\nenable_cdi = true'
    document = {"containerdConfigPatches": [patch], "networking": {"kubeProxyMode": "none"}}
    cluster = config.plan(ClusterConfig.from_dict(kind_config.settings(document, "one")))
    assert kubeadm_config.configuration(cluster, "", "")[0]["skipPhases"] == ["addon/kube-proxy"]
    assert "enable_cdi = true" in containerd_files.embedded_files(cluster)["etc/containerd/config.toml"][0]


def test_a_kernel_without_ipv6_is_named_as_the_cause(monkeypatch, tmp_path):
    monkeypatch.setattr(host_network, "_IPV6_SETTINGS", tmp_path / "missing")
    with pytest.raises(ClusterError, match="kernel has IPv6 turned off"):
        lifecycle.check_host(config.plan(ClusterConfig(ip_family="dual")))


def test_only_a_machine_that_the_user_sets_up_has_its_addresses_in_the_kubelets_defaults():
    cluster = config.plan(ClusterConfig(ip_family="dual"))
    assert "etc/default/kubelet" not in etc_files.files(cluster.machines[0], cluster, "")
    files = etc_files.files(cluster.machines[0], dataclasses.replace(cluster, by_hand=True), "")
    assert "--node-ip=192.168.56.11,fd00:56::b" in files["etc/default/kubelet"][0]


def test_both_pod_ranges_are_routed_to_a_node_that_reports_one_address():
    cluster = config.plan(ClusterConfig(ip_family="dual"))
    routes = {"10.244.1.0/24": "192.168.56.12", "fd00:10:244:1::/64": "fd00:56::c"}
    status = {"addresses": [{"type": "InternalIP", "address": "192.168.56.12"}]}
    assert (
        node_ports.wanted_routes([{"spec": {"podCIDRs": list(routes)}, "status": status}], cluster.machines) == routes
    )


@pytest.mark.parametrize(("mapped", "addresses"), [("[::]", {"::"}), ("0.0.0.0", {"0.0.0.0", "::1"})])
def test_a_port_on_every_address_replaces_only_the_node_port_of_its_family(mapped, addresses):
    cluster = config.plan(ClusterConfig(ports=[f"{mapped}:30080:30080"]))
    node_port = {host_bindings.Binding("::1", 30080, "TCP"): host_bindings.Destination(host_bindings.NODE_PORT, 30080)}
    assert {binding.address for binding in host_bindings.with_configured(cluster, node_port)} == addresses


def test_a_registry_may_be_named_by_an_ipv6_address():
    repository = reference.parse("[::1]:5000/app:1").repository
    assert hosts.default("[::1]:5000").plain_too
    assert not hosts.default("[fd00::1]:5000").plain_too
    assert credentials.covers("https://[::1]:5000", repository)
    assert not credentials.covers("[::2]:5000", repository)
