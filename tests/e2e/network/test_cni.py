"""A cluster without the built-in network, and a small CNI plugin that the test installs. The tests are one story."""

import json
from collections.abc import Iterator

import pytest

from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually
from kubette.runtime.network import pod_network

pytestmark = pytest.mark.needs("ip", "nsenter", "flock", "curl")

# It gives each pod a veth and the next address, and does what a pod's name asks for.
WIRE = r"""#!/bin/sh
echo "$CNI_COMMAND wire $CNI_ARGS $(cat)" >> /var/log/cni-calls
end=w$(echo "$CNI_CONTAINERID" | cut -c1-8)
if [ "$CNI_COMMAND" = DEL ]; then ip link delete "$end"; exit 0; fi
case $CNI_ARGS in
  *=refused\;*) echo '{"code": 11, "msg": "no address is left"}'; exit 1;;
  *=nonsense\;*) echo hello; exit 0;;
esac
exec 9>> /run/addresses && flock 9 && echo >&9
address=10.244.0.$(($(wc -l < /run/addresses) + 100))
ip link add "$end" type veth peer name "$CNI_IFNAME" netns "$CNI_NETNS" && ip link set "$end" up
ip address add 10.244.0.1/32 dev "$end" && ip route add "$address" dev "$end"
nsenter --net="$CNI_NETNS" sh -c "ip link set eth0 up; ip address add $address peer 10.244.0.1 dev eth0"
nsenter --net="$CNI_NETNS" ip route add default via 10.244.0.1
echo "{\"cniVersion\": \"1.0.0\", \"ips\": [{\"address\": \"$address/32\"}]}"
"""
# The second plugin of a chain passes the first one's result on.
NOTE = r"""#!/bin/sh
input=$(cat)
echo "$CNI_COMMAND note $CNI_ARGS $input" >> /var/log/cni-calls
echo "$input" | sed 's/.*"prevResult": //; s/, "runtimeConfig".*/}/; s/}$//'
"""
NETWORK = {
    "cniVersion": "1.0.0",
    "name": "own",
    "plugins": [{"type": "wire"}, {"type": "note", "capabilities": {"portMappings": True}}],
}
NODE = "controlplane"


@pytest.fixture(scope="module")
def bare(new_cluster) -> Iterator[Cluster]:
    cluster = new_cluster("cni", stays_healthy=True)
    cluster.up("--workers=0", "--disable-default-cni")
    yield cluster
    cluster.remove()


def write(cluster: Cluster, path: str, text: str) -> None:
    script = f"mkdir -p $(dirname {path}); cat > {path}.new; chmod +x {path}.new; mv {path}.new {path}"
    cluster("ssh", NODE, "--", script, stdin=text)


def start(cluster: Cluster, name: str, *ports: dict) -> None:
    container = {"name": "web", "image": "nginx", "ports": list(ports)}
    spec = {"nodeName": NODE, "terminationGracePeriodSeconds": 1, "containers": [container]}
    cluster.kubectl.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec})


def calls(cluster: Cluster, pod: str) -> list[tuple[str, str, dict]]:
    lines = [line.split(" ", 3) for line in cluster.on(NODE, "cat", "/var/log/cni-calls").splitlines()]
    return [(command, plugin, json.loads(given)) for command, plugin, args, given in lines if f"={pod};" in args]


def test_the_node_is_not_ready_until_a_plugin_is_installed(bare):
    assert "cni plugin not initialized" in bare.kubectl("describe", "node", NODE)
    eventually(lambda: bare.run("doctor").stdout, lambda said: "cni-broken" in said)
    write(bare, "/opt/cni/bin/wire", WIRE)
    write(bare, "/opt/cni/bin/note", NOTE)
    write(bare, "/etc/cni/net.d/20-own.conflist", json.dumps(NETWORK))
    bare.kubectl.wait("condition=Ready", f"node/{NODE}")
    bare.kubectl.wait("create", "serviceaccount/default")


def test_a_failing_plugin_is_named_and_affects_only_its_own_pod(bare):
    for name in ("refused", "nonsense"):
        start(bare, name)
    start(bare, "web", {"containerPort": 80, "hostPort": 8080})
    bare.kubectl.wait("condition=Ready", "pod/web")
    for message in ("no address is left", 'failed to unmarshal raw result: "hello\\n"'):
        event = f'plugin type="wire" failed (add): {message}'
        eventually(lambda: bare.kubectl("events"), lambda events, event=event: event in events)
    bare.kubectl("delete", "pod", "refused", "nonsense")


def test_the_chain_is_called_forwards_for_add_and_backwards_for_del(bare):
    address = bare.kubectl.jsonpath("{.status.podIP}", "pod", "web")
    eventually(lambda: bare.on(NODE, "curl", "-sm5", address), lambda page: "nginx" in page)
    # The pod is taken off the network that it was attached to, although the runtime and the configuration are new.
    bare.typed(NODE, "rm /etc/cni/net.d/20-own.conflist; systemctl restart containerd")
    bare.kubectl("delete", "pod", "web")
    made = calls(bare, "web")
    assert [call[:2] for call in made] == [("ADD", "wire"), ("ADD", "note"), ("DEL", "note"), ("DEL", "wire")]
    wire, note, _, deletion = (call[2] for call in made)
    assert wire == {"type": "wire", "name": "own", "cniVersion": "1.0.0"}
    mapping = {"hostPort": 8080, "containerPort": 80, "protocol": "tcp", "hostIP": ""}
    assert note["runtimeConfig"] == {"portMappings": [mapping]}
    assert note["prevResult"]["ips"] == deletion["prevResult"]["ips"] == [{"address": f"{address}/32"}]


@pytest.mark.logs("coredns .* failed its probe")  # Its pods stay on the former network.
def test_a_plugin_that_is_appended_to_the_built_in_network_is_called_after_it(bare):
    network = pod_network.conflist("10.244.0.0/24")
    network["plugins"].append({"type": "note"})
    write(bare, "/etc/cni/net.d/10-kubette.conflist", json.dumps(network))
    start(bare, "meshed")
    bare.kubectl.wait("condition=Ready", "pod/meshed")
    address = bare.kubectl.jsonpath("{.status.podIP}", "pod", "meshed")
    ((_, plugin, given),) = calls(bare, "meshed")
    assert (plugin, given["prevResult"]["ips"][0]["address"]) == ("note", f"{address}/32")
