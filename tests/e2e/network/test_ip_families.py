"""IPv6 and dual-stack clusters: every way to reach a pod, in each family and each mode of kube-proxy."""

import json
import shlex
import socket
import subprocess

import pytest

from harness.processes.eventually import eventually
from kubette.cluster import status
from kubette.machines import layout
from kubette.stdx import ip_family
from kubette.tools.check import holdings
from kubette.tools.checkpoints import survey

AGNHOST = "registry.k8s.io/e2e-test-images/agnhost:2.53"
CURL = ("curl", "-gsS", "--noproxy", "*", "--max-time", "3")
CALICOS = "192.168.0.0/16"
LONG = pytest.mark.long
SHAPES = [
    pytest.param({"ipFamily": "ipv6"}, id="ipv6"),
    pytest.param({"ipFamily": "dual", "proxyMode": "nftables", "style": "systemd", "podNetwork": CALICOS}, id="dual"),
    pytest.param({"ipFamily": "dual", "proxyMode": "userspace"}, id="userspace", marks=LONG),
    pytest.param({"ipFamily": "ipv6", "etcd": "external"}, id="external-etcd", marks=LONG),
    pytest.param({"ipFamily": "dual", "runtime": "containerd"}, id="containerd", marks=[LONG, pytest.mark.root]),
    pytest.param({"ipFamily": "dual", "serviceNetwork": "fd01::/112,10.96.0.0/16"}, id="ipv6-first", marks=LONG),
]


def pod(name, node, **container):
    container = {"name": name, "image": AGNHOST, "args": ["netexec"], **container}
    spec = {"nodeName": node, "containers": [container], "terminationGracePeriodSeconds": 0}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": name}}, "spec": spec}


@pytest.fixture(scope="module", params=SHAPES)
def mine(request, new_cluster):
    cluster = new_cluster(f"families{request.param_index}")
    document = {"apiVersion": "kubette.io/v1alpha1", "kind": "Cluster", "workers": 1, **request.param}
    config = cluster.home.parent / f"{cluster.name}.yaml"
    config.write_text(json.dumps(document))
    cluster.up(f"--config={config}")
    probe = {"httpGet": {"port": 8080}, "periodSeconds": 1}
    web = pod("web", "node01", ports=[{"containerPort": 8080, "hostPort": 8123}], readinessProbe=probe)
    cluster.kubectl.apply(web, pod("near", "node01"), pod("far", "controlplane"))
    policy = '--overrides={"spec":{"ipFamilyPolicy":"PreferDualStack"}}'
    cluster.kubectl("expose", "pod", "web", "--type=LoadBalancer", "--port=8080", policy)
    cluster.kubectl("wait", "--for=condition=Ready", "pods", "--all", "--timeout=180s")
    yield cluster
    cluster.stop()


def url(host, port=8080, path="hostname"):
    return f"http://{ip_family.host_port(host, port)}/{path}"


def fetch(cluster, client, *urls):
    return cluster.kubectl.run("exec", client, "--", *CURL, "--write-out", " ", *urls).stdout.split()


def reaches(cluster, client, urls):
    eventually(lambda: fetch(cluster, client, *urls) == ["web"] * len(urls))


def pod_ips(cluster, name):
    return cluster.kubectl.jsonpath("{.status.podIPs[*].ip}", "pod", name).split()


def node_ips(cluster, name):
    return cluster.kubectl.jsonpath('{.status.addresses[?(@.type=="InternalIP")].address}', "node", name).split()


def test_pods_reach_a_pod_by_every_address_of_each_family(mine):
    service = mine.kubectl.json("get", "service", "web")["spec"]
    nodes = node_ips(mine, "node01")
    pods = pod_ips(mine, "web")
    for addresses in (nodes, pods, service["clusterIPs"]):
        assert [ip_family.of(address).name for address in addresses] == service["ipFamilies"]
    assert "IPv6" in service["ipFamilies"]
    urls = [url(host) for host in (*pods, *service["clusterIPs"], "web")]
    urls += [url(node, 8123) for node in nodes]
    urls += [url(node, service["ports"][0]["nodePort"]) for node in node_ips(mine, "controlplane")]
    balancers = mine.kubectl.jsonpath("{.status.loadBalancer.ingress[*].ip}", "service", "web").split()
    urls.append(url(ip_family.IPV6.first(balancers)))
    for client in ("near", "far", "web"):
        reaches(mine, client, urls)
    seen = fetch(mine, "far", *(url(address, path="clientip") for address in service["clusterIPs"]))
    assert [ip_family.split_port(client)[0] for client in seen] == pod_ips(mine, "far")


def test_the_host_reaches_a_node_port_on_its_loopback_and_at_the_node(mine):
    port = mine.kubectl.jsonpath("{.spec.ports[0].nodePort}", "service", "web")
    assert subprocess.check_output([*CURL, url("127.0.0.1", port)], text=True) == "web"
    urls = [url(node, port) for node in node_ips(mine, "node01")]
    assert mine("network", "run", "--", *CURL, *urls) == "web" * len(urls)
    assert "node01" in mine("network", "run", "--", *mine.kubectl.command("get", "nodes"))
    assert mine.kubectl("get", "--raw=/api/v1/namespaces/default/services/web:8080/proxy/hostname") == "web"


@pytest.mark.root
def test_root_can_give_the_host_a_route_and_take_it_back(mine):
    urls = [url(node, 8123) for node in node_ips(mine, "node01")]
    mine("network", "connect")
    try:
        links = socket.if_nameindex()
        mine("network", "connect")
        assert socket.if_nameindex() == links
        assert subprocess.check_output([*CURL, *urls], text=True) == "web" * len(urls)
    finally:
        mine("network", "disconnect")
    assert "kubette" not in subprocess.check_output(["cat", "/proc/net/dev"], text=True)


def test_a_policy_and_a_partition_stop_every_family(mine):
    urls = [url(address) for address in pod_ips(mine, "web")]
    rules = {
        "podSelector": {"matchLabels": {"app": "web"}},
        "ingress": [{"from": [{"podSelector": {"matchLabels": {"app": "far"}}}]}],
    }
    metadata = {"name": "far"}
    mine.kubectl.apply(
        {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata, "spec": rules}
    )
    eventually(lambda: fetch(mine, "near", *urls) == [])
    reaches(mine, "far", urls)
    mine.kubectl("delete", "networkpolicy", "far")
    mine("chaos", "partition", "node01", "/", "controlplane")
    assert fetch(mine, "far", *urls) == []
    mine("chaos", "heal")
    mine("chaos", "partition", "app=far", "/", "service/web")
    assert fetch(mine, "far", *urls) == []
    mine("chaos", "heal")
    assert "SERVFAIL" in mine("chaos", "dns", "app=far", "fail")
    mine("chaos", "heal")
    for left, right in (("node01", "controlplane"), ("app=far", "app=web")):
        mine("chaos", "link", left, "/", right, "--delay=100ms")
        for each in urls:
            timed = mine.kubectl("exec", "far", "--", *CURL, "--write-out", " %{time_connect}", each)
            assert float(timed.split()[1]) >= 0.2
        mine("chaos", "heal")


def test_a_service_gives_up_its_second_family_and_gets_it_back(mine):
    before = mine.kubectl.json("get", "service", "web")["spec"]
    for policy, families in (("SingleStack", before["ipFamilies"][:1]), ("PreferDualStack", before["ipFamilies"])):
        mine.kubectl("patch", "service", "web", "--patch", json.dumps({"spec": {"ipFamilyPolicy": policy}}))
        addresses = mine.kubectl.json("get", "service", "web")["spec"]["clusterIPs"]
        assert [ip_family.of(address).name for address in addresses] == families
        assert addresses[0] == before["clusterIP"]
    reaches(mine, "far", [url(address) for address in addresses])


def test_a_fault_reaches_the_requests_of_a_pod(mine):
    mine("chaos", "fail", "pod/far", "429", "--verb=list")
    token = "$(cat /var/run/secrets/kubernetes.io/serviceaccount/token)"
    line = f'{shlex.join(CURL)} -ki -H "Authorization: Bearer {token}" https://kubernetes/api/v1/pods'
    try:
        assert mine.kubectl("exec", "far", "--", "sh", "-c", line).split()[1] == "429"
    finally:
        mine("chaos", "heal")


def test_an_address_is_allocated_once_however_it_is_written(mine):
    taken = ip_family.IPV6.first(mine.kubectl.jsonpath("{.spec.clusterIPs[*]}", "service", "web").split())
    done = mine.kubectl.run("create", "service", "clusterip", "twin", "--tcp=80", f"--clusterip={taken.upper()}")
    assert "provided IP is already allocated" in done.stderr


def test_ssh_finds_a_machine_by_each_address(mine):
    for address in node_ips(mine, "node01"):
        assert mine.typed("controlplane", f"ssh {address.upper()} hostname").strip() == "node01"


@pytest.mark.root
def test_a_check_and_a_rollback_see_what_a_machine_holds_for_ipv6(mine):
    cluster_dir = layout.Layout(mine.home / mine.name)
    disk = cluster_dir.machine_root("node01")
    (pid,) = (each["pid"] for each in status.read(cluster_dir)["machines"] if each["name"] == "node01")
    cluster = cluster_dir.load()
    if cluster.families == [ip_family.IPV6]:
        held = holdings.of_machine(disk, pid)
        assert "default/web" in held.services
        assert f"/{pod_ips(mine, 'web')[0]} of sandbox" in str(held.things)
    if mine.run("ssh", "node01", "--", "ip6tables-legacy -A INPUT -s fd99::9 -j DROP").returncode:
        pytest.skip("this host has no legacy ip6tables")
    assert "firewall rule -A INPUT -s fd99::9/128 -j DROP of table filter for IPv6" in survey.take(disk, pid, ())


@pytest.mark.long
@pytest.mark.parametrize("name", ["etcd-keys", "service-port"])
def test_an_exercise_that_uses_addresses_can_be_solved(mine, name):
    if layout.Layout(mine.home / mine.name).load().external_etcd:
        pytest.skip("etcd is not on the control plane")
    for verb in ("start", "solve", "reset"):
        mine("lab", verb, name, timeout_s=300)


@pytest.mark.long
def test_the_addresses_last_through_a_restart_and_a_new_control_plane(mine):
    before = node_ips(mine, "node01")
    mine.stop()
    mine.up("--control-planes=2")
    assert node_ips(mine, "node01") == before
    assert len(node_ips(mine, "controlplane02")) == len(before)
    reaches(mine, "far", [url("web")])
