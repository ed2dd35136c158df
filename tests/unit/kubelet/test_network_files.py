"""A pod's resolv.conf, hosts file and host name."""

import pytest

from kubette.kubelet.containers import network_files

from .builders import pod


def test_cluster_first_asks_the_cluster_dns_and_falls_back_with_a_warning() -> None:
    node = network_files.parse_resolv_conf("nameserver 1.1.1.1\nsearch home.example\noptions edns0\n")
    dns, warning = network_files.pod_dns(pod(), node, ("10.96.0.10",), "cluster.local")
    assert dns == network_files.Dns(
        ("10.96.0.10",),
        ("default.svc.cluster.local", "svc.cluster.local", "cluster.local", "home.example"),
        ("ndots:5",),
    )
    assert warning == ""
    dns, warning = network_files.pod_dns(pod(), node, (), "cluster.local")
    assert (dns.servers, "MissingClusterDNS" in warning or "Falling back" in warning) == (("1.1.1.1",), True)
    host, _ = network_files.pod_dns(pod(hostNetwork=True), node, ("10.96.0.10",), "cluster.local")
    assert host.servers == ("1.1.1.1",)


def test_dns_config_is_merged_over_the_policy() -> None:
    wanted = {"nameservers": ["9.9.9.9"], "searches": ["x.example"], "options": [{"name": "ndots", "value": "2"}]}
    dns, _ = network_files.pod_dns(pod(dnsPolicy="None", dnsConfig=wanted), network_files.Dns(), (), "cluster.local")
    assert dns == network_files.Dns(("9.9.9.9",), ("x.example",), ("ndots:2",))


def test_the_hosts_file_has_the_pods_name_and_its_aliases() -> None:
    a_pod = pod(hostAliases=[{"ip": "1.2.3.4", "hostnames": ["a", "b"]}], subdomain="sub")
    hostname, domain = network_files.hostname_and_domain(a_pod, "cluster.local")
    text = network_files.hosts_file(a_pod, ("10.244.1.2",), hostname, domain, "")
    assert text.startswith("# Kubernetes-managed hosts file.\n127.0.0.1\tlocalhost\n")
    assert "10.244.1.2\tweb.sub.default.svc.cluster.local\tweb\n" in text
    assert text.endswith("\n# Entries added by HostAliases.\n1.2.3.4\ta\tb\n")


def test_a_pod_may_call_itself_by_its_whole_name_if_the_kernel_takes_it() -> None:
    a_pod = pod(subdomain="sub", setHostnameAsFQDN=True)
    assert network_files.kernel_hostname(a_pod, "cluster.local") == "web.sub.default.svc.cluster.local"
    assert network_files.hostname_and_domain(a_pod, "cluster.local")[0] == "web"
    with pytest.raises(ValueError, match=r"is too long \(64 is the max, 70 characters requested\)"):
        network_files.kernel_hostname(pod(subdomain="s" * 40, setHostnameAsFQDN=True), "cluster.local")
