"""A cluster's address families and networks, from its settings to what is stored."""

import ipaddress

import pytest

from kubette import ClusterConfig, ConfigError
from kubette.cluster import config, kind_config
from kubette.machines import spec
from kubette.machines.disk import containerd_files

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
