"""Which pods a fault of the network means, and which packets it takes where."""

import socket

import pytest

from kubette.component_base.cli.flags import FlagError
from kubette.kernel import bpf
from kubette.tools.chaos import placement, pod_groups, request, sides, wire_filter
from kubette.tools.chaos.pod_groups import Snapshot

NODES = {
    "node01": placement.Node(sides.ranges(["192.168.56.12"]), sides.ranges(["10.244.1.0/24"])),
    "node02": placement.Node(sides.ranges(["192.168.56.13"]), sides.ranges(["10.244.2.0/24"])),
}


def pod(name, app, address="", node="node01", phase="Running"):
    status = {"phase": phase, "podIP": address, "podIPs": [{"ip": address}] if address else []}
    metadata = {"name": name, "namespace": "default", "labels": {"app": app}}
    return {"metadata": metadata, "spec": {"nodeName": node}, "status": status}


def addresses(word, *pods):
    choice = pod_groups.choose(pod_groups.parse(word, "default"), {})
    return placement.of_pods([choice], Snapshot(pods), NODES)


def has(ranges, address):
    return bool(sides.shared(ranges, sides.ranges([address])))


@pytest.mark.parametrize(
    ("line", "left", "right"),
    [
        ("partition cp1/cp2,cp3", ("cp1",), ("cp2", "cp3")),
        ("partition pod/db-0 / sts/db,svc/shop/web", ("pod/db-0",), ("sts/db", "svc/shop/web")),
        (
            "partition app.kubernetes.io/name=db,role!=primary / cp1",
            ("app.kubernetes.io/name=db,role!=primary",),
            ("cp1",),
        ),
        ("link tier in (a, b) --loss=5% -n shop", ("tier in (a, b)",), ()),
        ("dns deployment/web hang", ("deployment/web",), ()),
    ],
)
def test_a_side_is_machines_or_pods(line, left, right):
    asked = request.parse(line.split())
    assert (asked.machines, asked.peers) == (left, right)


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        ("partition pod/a,cp1 / cp2", "either machines or pods"),
        ("partition pod/a/b/c", "expected pod/NAME or pod/NAMESPACE/NAME"),
        ("partition pod/a pod/b", "SIDE"),
        ("partition app=db / app=web / cp1", "SIDE"),
        ("partition app==(db", "invalid pods"),
        ("partition cp1 -n shop", "--namespace has a meaning for pods"),
        ("dns cp1 fail", "dns PODS fail|hang"),
        ("dns app=db break", "dns PODS fail|hang"),
        ("kill app=a=b", "invalid pods"),
    ],
)
def test_a_wrong_side_is_refused_with_its_cause(line, cause):
    with pytest.raises(FlagError) as raised:
        request.parse(line.split())
    assert cause in str(raised.value)


def test_a_selector_has_the_addresses_of_its_living_pods():
    pods = [pod("a", "db", "10.244.1.2"), pod("b", "web", "10.244.1.3"), pod("c", "db", "10.244.1.4", phase="Failed")]
    assert addresses("app=db", *pods) == addresses("pod/a", *pods) == sides.ranges(["10.244.1.2"])
    assert addresses("pod/other/a", *pods) == ()


def test_a_starting_pod_has_every_address_of_its_machine_that_no_other_pod_has():
    found = addresses("app=db", pod("new", "db", phase="Pending"), pod("old", "web", "10.244.1.3"))
    assert [has(found, each) for each in ("10.244.1.9", "10.244.1.3", "10.244.2.9")] == [True, False, False]


@pytest.mark.parametrize("cluster_ip", ["10.96.0.5", "::ffff:10.96.0.5"])
def test_a_service_belongs_to_a_side_only_if_it_leads_nowhere_else(cluster_ip):
    def service(name, address, *endpoints):
        metadata = {"name": name, "namespace": "default", "labels": {"kubernetes.io/service-name": name}}
        return {"metadata": metadata, "spec": {"clusterIPs": [address]}, "endpoints": [{"addresses": endpoints}]}

    objects = [
        service("primary", cluster_ip, "10.244.1.2"),
        service("all", "10.96.0.7", "10.244.1.2", "10.244.2.2"),
        service("headless", "None", "10.244.1.2"),
    ]
    found = placement.with_services(sides.ranges(["10.244.1.2"]), Snapshot((), objects, objects))
    assert found == sides.ranges(["10.244.1.2", "10.96.0.5"])


CLIENT = "10.244.1.2"
SERVER = "10.244.2.2"
GATEWAY = "192.168.56.1"
THREE_NODES = NODES | {"node03": placement.Node(sides.ranges(["192.168.56.14"]), sides.ranges(["10.244.3.0/24"]))}
NO_NAT = {placement.Nat.ANY}
DNAT = NO_NAT | {placement.Nat.DESTINATION}
BOTH = DNAT | {placement.Nat.SOURCE}
# For each way to the server: the machines on it, with the client and the server that each sees, and its NAT.
PATHS = {
    "address": [("node01", CLIENT, SERVER, NO_NAT), ("node02", CLIENT, SERVER, NO_NAT)],
    "service": [("node01", CLIENT, SERVER, DNAT), ("node02", CLIENT, SERVER, NO_NAT)],
    "own node port": [("node01", CLIENT, SERVER, BOTH), ("node02", "192.168.56.12", SERVER, NO_NAT)],
    "server's node port": [("node01", CLIENT, "192.168.56.13", NO_NAT), ("node02", CLIENT, SERVER, BOTH)],
    "third node port": [
        ("node01", CLIENT, "192.168.56.14", NO_NAT),
        ("node03", CLIENT, SERVER, BOTH),
        ("node02", "192.168.56.14", SERVER, NO_NAT),
    ],
}


def times_taken(left, right, hops, is_reply, one_way=False):
    directions = sides.directions(sides.ranges(left), sides.ranges(right) or sides.EVERYWHERE, one_way)
    all_pods = sides.union(*(node.pods for node in THREE_NODES.values()))
    count = 0
    for machine, client, server, nat in hops:
        for rule in placement.leaving(directions, THREE_NODES[machine], all_pods):
            if (
                rule.is_reply == is_reply
                and has(rule.clients, client)
                and has(rule.servers, server)
                and rule.nat in nat
            ):
                count += not rule.is_spared
                break
    return count


@pytest.mark.parametrize("path", PATHS)
@pytest.mark.parametrize("is_reply", [False, True])
def test_a_pods_link_takes_each_packet_once_on_every_path(path, is_reply):
    for left, right in (([CLIENT], [SERVER]), ([SERVER], [CLIENT]), ([CLIENT], []), ([SERVER], [])):
        assert times_taken(left, right, PATHS[path], is_reply) == 1, (left, right)
    assert times_taken([CLIENT], [SERVER], PATHS[path], is_reply, one_way=True) == (not is_reply)
    assert times_taken([CLIENT], ["10.244.2.3"], PATHS[path], is_reply) == 0
    assert times_taken(["10.244.1.3"], [SERVER], PATHS[path], is_reply) == 0


def test_a_link_with_the_gateway_holds_behind_a_load_balancer():
    hops = [("node03", GATEWAY, SERVER, BOTH), ("node02", "192.168.56.14", SERVER, NO_NAT)]
    assert [times_taken([GATEWAY], [SERVER], hops, is_reply) for is_reply in (False, True)] == [1, 1]


def test_the_families_stay_apart_in_all_addresses():
    assert sides.union(sides.EVERYWHERE, sides.ranges(["10.0.0.1"])) == sides.EVERYWHERE


@pytest.mark.parametrize(
    ("network", "inside", "outside"),
    [
        ("10.244.1.0/24", ["10.244.1.0", "10.244.1.255"], ["10.244.0.255", "10.244.2.0"]),
        (
            "fd00:0:1::/63",
            ["fd00:0:1::", "fd00:0:1:1:ffff:ffff:ffff:ffff"],
            ["fd00:0:0:ffff::9", "fd00:0:1:2::", "fe00::"],
        ),
    ],
)
def test_the_kernel_takes_the_frames_from_a_range_and_no_others(network, inside, outside):
    direction = sides.Direction(sides.ranges([network, "10.0.0.1", "fc00::1"]), sides.EVERYWHERE)
    sender, receiver = socket.socketpair(type=socket.SOCK_DGRAM)
    with sender, receiver:
        bpf.filter_packets(receiver, wire_filter.program([direction], b"\2\3\4"))
        for address in [*outside, *inside]:
            if ":" in address:
                packet = b"\x86\xdd" + bytes(8) + socket.inet_pton(socket.AF_INET6, address) + b"\xfd" * 32
            else:
                packet = b"\x08\x00" + bytes(12) + socket.inet_aton(address) + bytes(32)
            sender.send(bytes(12) + packet + b"|" + address.encode())
        assert [receiver.recv(999).rpartition(b"|")[2].decode() for _ in inside] == inside
