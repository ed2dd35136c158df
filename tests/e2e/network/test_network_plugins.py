"""A default cluster gets a network that is built like Flannel's, and then one like Calico's. The tests are one story.

Both networks have a real VXLAN tunnel. The first attaches its pods with the reference plugins bridge and host-local.
"""

import json
from collections.abc import Iterator

import pytest

from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually

pytestmark = pytest.mark.needs("ip", "nsenter", "flock", "curl", "/usr/lib/cni/bridge")

NODES = ("controlplane", "node01")
# It routes an address from outside the node's range to a device whose name begins as Calico's do.
LIKE_CALICO = r"""#!/bin/sh
end=cali$(echo "$CNI_CONTAINERID" | cut -c1-8)
if [ "$CNI_COMMAND" = DEL ]; then ip link delete "$end"; exit 0; fi
exec 9>> /var/lib/addresses && flock 9 && echo >&9
address=PREFIX.$(($(wc -l < /var/lib/addresses) + 1))
ip link add "$end" type veth peer name eth0 mtu 1450 netns "$CNI_NETNS" && ip link set "$end" up
ip address add 169.254.1.1/32 dev "$end" && ip route add "$address" dev "$end"
nsenter --net="$CNI_NETNS" sh -c "ip link set eth0 up; ip address add $address peer 169.254.1.1 dev eth0"
nsenter --net="$CNI_NETNS" ip route add default via 169.254.1.1
echo "{\"cniVersion\": \"1.0.0\", \"ips\": [{\"address\": \"$address/32\"}]}"
"""


@pytest.fixture(scope="module")
def site(new_cluster) -> Iterator[Cluster]:
    cluster = new_cluster("plugins")
    cluster.up("--workers=1")
    cluster.kubectl.wait("create", "serviceaccount/default")
    cluster.kubectl("rollout", "status", "deployment/coredns", "-n", "kube-system")
    yield cluster
    cluster.remove()


def configure(site: Cluster, node: str, plugin: dict) -> None:
    network = {"cniVersion": "1.0.0", "name": "own", "plugins": [plugin]}
    path = f"/etc/cni/net.d/10-{plugin['type']}.conflist"
    site("ssh", node, "--", f"cat > {path}.new; mv {path}.new {path}", stdin=json.dumps(network))


def dig_tunnel(site: Cluster, *prefixes: str) -> None:
    """Connect the two nodes' /24 networks. Each end of the tunnel has the first address of its network."""
    addresses = site.kubectl.jsonpath("{.items[*].status.addresses[0].address}", "node", *NODES).split()
    for node, own, other, peer in zip(NODES, prefixes, prefixes[::-1], addresses[::-1], strict=True):
        steps = [
            f"ip link add tunnel up type vxlan id 1 dstport 8472 dev eth0 remote {peer}",
            f"ip address add {own}.0/32 dev tunnel",
            f"ip route add {other}.0/24 via {other}.0 dev tunnel onlink",
        ]
        site.typed(node, " && ".join(steps))


def remove_tunnel(site: Cluster) -> None:
    for node in NODES:
        site.typed(node, "ip link delete tunnel")


def start(site: Cluster, name: str) -> list[str]:
    """Start the pods NAME-0 and NAME-1, one on each node, and return their addresses."""
    for number, node in enumerate(NODES):
        spec = {"nodeName": node, "terminationGracePeriodSeconds": 1, "containers": [{"name": "web", "image": "nginx"}]}
        metadata = {"name": f"{name}-{number}", "labels": {"app": name}}
        site.kubectl.apply({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    site.kubectl.wait("condition=Ready", f"pod/{name}-0", f"pod/{name}-1")
    return [address_of(site, f"{name}-{number}") for number in range(2)]


def address_of(site: Cluster, pod: str) -> str:
    return site.kubectl.jsonpath("{.status.podIP}", "pod", pod)


def reaches(site: Cluster, client: str, server: str) -> bool:
    return "nginx" in site.kubectl.exec(client, f"curl -sm2 {address_of(site, server)}; true")


def deny_ingress(site: Cluster, name: str) -> None:
    kind = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy"}
    site.kubectl.apply({**kind, "metadata": {"name": name}, "spec": {"podSelector": {}}})


def test_a_plugin_with_the_nodes_ranges_reuses_no_address_of_an_older_pod(site):
    old = start(site, "old")
    for number, node in enumerate(NODES):
        site.typed(node, "ln -s /usr/lib/cni/bridge /opt/cni/bin/flannel")
        ipam = {"type": "host-local", "subnet": f"10.244.{number}.0/24"}
        configure(site, node, {"type": "flannel", "isDefaultGateway": True, "mtu": 1450, "ipam": ipam})
    dig_tunnel(site, "10.244.0", "10.244.1")
    bridged = start(site, "bridged")
    of_dns = site.kubectl.jsonpath("{..podIP}", "pods", "-n", "kube-system", "-l", "k8s-app=kube-dns").split()
    assert not set(bridged) & {*old, *of_dns}
    eventually(lambda: reaches(site, "bridged-0", "old-1"))


def test_a_policy_holds_only_for_the_pods_of_the_built_in_network(site):
    deny_ingress(site, "under-flannel")
    eventually(lambda: not reaches(site, "old-0", "old-1"))
    is_ignored = reaches(site, "bridged-0", "bridged-1")
    site.kubectl("delete", "networkpolicy", "under-flannel")
    assert is_ignored
    eventually(lambda: reaches(site, "old-0", "old-1"))


def test_older_pods_do_not_hide_a_route_that_the_plugin_lacks(site):
    remove_tunnel(site)
    is_hidden = reaches(site, "bridged-0", "bridged-1")
    do_older_pods_work = reaches(site, "old-0", "old-1")
    dig_tunnel(site, "10.244.0", "10.244.1")
    assert not is_hidden
    assert do_older_pods_work
    eventually(lambda: reaches(site, "bridged-0", "bridged-1"))


def test_a_slow_link_between_machines_carries_the_large_packets_of_a_tunnel(site):
    site.kubectl.exec("bridged-1", "head -c 5000000 /dev/zero > /usr/share/nginx/html/large")
    site("chaos", "link", "controlplane", "/", "node01", "--delay=5ms")
    size = site.kubectl.exec("bridged-0", f"curl -sm30 {address_of(site, 'bridged-1')}/large | wc -c")
    site("chaos", "heal")
    assert int(size) == 5_000_000


def test_pods_with_a_plugins_own_addresses_reach_the_older_pods(site):
    remove_tunnel(site)
    site.kubectl("delete", "pods", "-l", "app=bridged")
    for number, node in enumerate(NODES):
        script = LIKE_CALICO.replace("PREFIX", f"10.244.10{number}")
        site("ssh", node, "--", "cat > /opt/cni/bin/calico; chmod +x /opt/cni/bin/calico", stdin=script)
        configure(site, node, {"type": "calico"})
    dig_tunnel(site, "10.244.100", "10.244.101")
    assert start(site, "routed") == ["10.244.100.2", "10.244.101.2"]
    eventually(lambda: reaches(site, "routed-0", "routed-1"))
    eventually(lambda: reaches(site, "routed-1", "old-0"))


def test_kube_proxy_leaves_the_policies_of_calicos_pods_to_calico(site):
    deny_ingress(site, "under-calico")
    eventually(lambda: not reaches(site, "old-0", "old-1"))
    is_left_alone = reaches(site, "routed-0", "routed-1")
    site.kubectl("delete", "networkpolicy", "under-calico")
    assert is_left_alone


@pytest.mark.parametrize("side", ["pod/routed-0", "controlplane", "gateway"])
def test_a_slow_link_reaches_a_pod_with_a_plugins_own_address(site, side):
    proof = site("chaos", "link", side, "/", "pod/routed-1", "--delay=50ms")
    site("chaos", "heal")
    assert proof.count("the median took") == 2


def test_after_a_restart_only_the_plugin_connects_the_nodes(site):
    before = address_of(site, "routed-1")
    site("down")
    site.up()
    dig_tunnel(site, "10.244.100", "10.244.101")
    eventually(lambda: address_of(site, "old-0").startswith("10.244.100."))
    address = eventually(lambda: address_of(site, "routed-1"), lambda now: now not in ("", before))
    eventually(lambda: reaches(site, "old-0", "routed-1"))
    remove_tunnel(site)
    eventually(lambda: not reaches(site, "old-0", "routed-1"))
    assert "nginx" in site("network", "run", "--", "curl", "-sm5", "--noproxy", "*", address)
