"""NetworkPolicies compiled for a node: stories, and a naive reading of the API's definition beside it on random
clusters.
"""

import ipaddress
import random
from typing import Any

import pytest

from kubette.apimachinery.objects import Object
from kubette.apimachinery.selectors import from_label_selector
from kubette.kube_proxy import network_policy
from kubette.kube_proxy.network_policy import Allowances, Rules, compile_rules

NODE = "node01"


def pod(
    name: str,
    address: str,
    namespace: str = "default",
    node: str = NODE,
    ports: dict[str, int] | None = None,
    **labels: str,
) -> Object:
    named = [{"name": each, "containerPort": number} for each, number in (ports or {}).items()]
    return {
        "metadata": {"name": name, "namespace": namespace, "labels": labels},
        "spec": {"nodeName": node, "containers": [{"name": "c", "ports": named}]},
        "status": {"phase": "Running", "podIPs": [{"ip": address}] if address else []},
    }


def namespace(name: str, **labels: str) -> Object:
    return {"metadata": {"name": name, "labels": {"kubernetes.io/metadata.name": name, **labels}}}


def policy(namespace: str = "default", **spec: Any) -> Object:
    return {"metadata": {"name": "p", "namespace": namespace}, "spec": {"podSelector": {}, **spec}}


def passes(rules: Rules, source: str, destination: str, port: int, protocol: str = "TCP") -> bool:
    """How the packet filter reads the rules."""
    if source == destination:
        return True
    return _allowed(rules.egress.get(source), destination, port, protocol) and _allowed(
        rules.ingress.get(destination), source, port, protocol
    )


def _allowed(allowances: Allowances | None, peer: str, port: int, protocol: str) -> bool:
    number = int(ipaddress.ip_address(peer))
    return allowances is None or any(
        each.protocol in ("", protocol)
        and each.first_port <= port <= each.last_port
        and any(a <= number <= b for a, b in each.peers)
        for each in allowances
    )


NAMESPACES = [namespace("default"), namespace("prod", stage="prod")]
WEB, CLIENT, OTHER = "10.244.1.2", "10.244.2.3", "10.244.2.4"
PODS = [
    pod("web", WEB, ports={"http": 8080, "admin": 9090}, app="web"),
    pod("client", CLIENT, node="node02", role="client"),
    pod("other", OTHER, "prod", node="node02", role="client"),
]


def test_a_pod_that_no_policy_selects_is_free() -> None:
    rules = compile_rules(
        [policy(podSelector={"matchLabels": {"app": "db"}}, policyTypes=["Ingress", "Egress"])], PODS, NAMESPACES, NODE
    )
    assert rules == Rules()


def test_a_policy_without_rules_isolates_in_its_directions_only() -> None:
    rules = compile_rules([policy(policyTypes=["Ingress"])], PODS, NAMESPACES, NODE)
    assert not passes(rules, CLIENT, WEB, 80)
    assert passes(rules, WEB, CLIENT, 80)
    assert passes(rules, WEB, WEB, 80)  # to itself


def test_a_selector_of_pods_is_about_the_policy_s_own_namespace() -> None:
    who = {"podSelector": {"matchLabels": {"role": "client"}}}
    rules = compile_rules([policy(ingress=[{"from": [who]}])], PODS, NAMESPACES, NODE)
    assert passes(rules, CLIENT, WEB, 80)
    assert not passes(rules, OTHER, WEB, 80)
    both = {**who, "namespaceSelector": {"matchLabels": {"stage": "prod"}}}
    rules = compile_rules([policy(ingress=[{"from": [both]}])], PODS, NAMESPACES, NODE)
    assert not passes(rules, CLIENT, WEB, 80)
    assert passes(rules, OTHER, WEB, 80)


def test_ports_by_number_range_name_and_protocol() -> None:
    ports = [{"port": 80}, {"port": 7000, "endPort": 7002}, {"port": "admin"}, {"protocol": "UDP", "port": 53}]
    rules = compile_rules([policy(ingress=[{"ports": ports}])], PODS, NAMESPACES, NODE)
    assert [port for port in (80, 81, 6999, 7000, 7002, 7003, 8080, 9090) if passes(rules, CLIENT, WEB, port)] == [
        80,
        7000,
        7002,
        9090,
    ]
    assert passes(rules, CLIENT, WEB, 53, "UDP")
    assert not passes(rules, CLIENT, WEB, 53)


def test_a_named_port_of_an_egress_rule_is_the_destination_s() -> None:
    pods = [
        *PODS,
        pod("a", "10.244.3.1", node="n", ports={"http": 81}),
        pod("b", "10.244.3.2", node="n", ports={"http": 82}),
    ]
    rules = compile_rules(
        [policy(policyTypes=["Egress"], egress=[{"ports": [{"port": "http"}]}])], pods, NAMESPACES, NODE
    )
    assert passes(rules, WEB, "10.244.3.1", 81)
    assert passes(rules, WEB, "10.244.3.2", 82)
    assert not passes(rules, WEB, "10.244.3.1", 82)


@pytest.mark.parametrize("cidr", ["192.0.2.0/24", "::ffff:192.0.2.0/120"])
def test_a_block_of_addresses_has_exceptions(cidr: str) -> None:
    block = {"cidr": cidr, "except": ["192.0.2.128/25", "192.0.2.0/32"]}
    rules = compile_rules(
        [policy(policyTypes=["Egress"], egress=[{"to": [{"ipBlock": block}]}])], PODS, NAMESPACES, NODE
    )
    assert [last for last in (0, 1, 127, 128, 255) if passes(rules, WEB, f"192.0.2.{last}", 80)] == [1, 127]


def test_a_policy_that_cannot_be_read_is_not_in_the_way_of_others() -> None:
    broken = policy(ingress=[{"from": [{"ipBlock": {"cidr": "everywhere"}}]}])
    rules, unreadable = network_policy.compile_readable(
        [broken, policy(podSelector={"matchLabels": {"app": "web"}})], PODS, NAMESPACES, NODE
    )
    assert rules == Rules({WEB: ()})
    assert [(each, str(error)) for each, error in unreadable] == [(broken, "invalid CIDR address: everywhere")]


def test_pods_of_the_host_s_network_and_ended_ones_are_nobody() -> None:
    host, ended = pod("host", "192.168.56.11"), pod("ended", WEB)
    host["spec"]["hostNetwork"], ended["status"]["phase"] = True, "Succeeded"
    assert compile_rules([policy()], [host, ended], NAMESPACES, NODE) == Rules()


# -- the definition, word by word


class Definition:
    """May A talk to B on a port? Asked of the objects themselves, one question at a time."""

    def __init__(self, policies: list[Object], pods: list[Object], namespaces: list[Object]) -> None:
        self.policies, self.namespaces = policies, {n["metadata"]["name"]: n for n in namespaces}
        self.pods = {p["status"]["podIPs"][0]["ip"]: p for p in pods}

    def passes(self, source: str, destination: str, port: int, protocol: str) -> bool:
        if source == destination:
            return True
        arguments = (destination, port, protocol)
        return self._direction("Egress", source, destination, *arguments) and self._direction(
            "Ingress", destination, source, *arguments
        )

    def _direction(self, direction: str, subject: str, peer: str, destination: str, port: int, protocol: str) -> bool:
        own = self.pods.get(subject)
        if own is None:
            return True
        selecting = [
            p
            for p in self.policies
            if p["metadata"]["namespace"] == own["metadata"]["namespace"]
            and direction in p["spec"]["policyTypes"]
            and self._matches(p["spec"]["podSelector"], own)
        ]
        return not selecting or any(
            self._peer(rule.get("from" if direction == "Ingress" else "to"), peer, each["metadata"]["namespace"])
            and self._port(rule.get("ports"), destination, port, protocol)
            for each in selecting
            for rule in each["spec"].get(direction.lower(), [])
        )

    def _matches(self, selector: Object, obj: Object) -> bool:
        return from_label_selector(selector).matches(obj["metadata"]["labels"])

    def _peer(self, peers: list[Object] | None, address: str, namespace: str) -> bool:
        if not peers:
            return True
        for peer in peers:
            if "ipBlock" in peer:
                number = ipaddress.ip_address(address)
                excepted = any(number in ipaddress.ip_network(each) for each in peer["ipBlock"].get("except", []))
                if number in ipaddress.ip_network(peer["ipBlock"]["cidr"]) and not excepted:
                    return True
            elif address in self.pods:
                pod = self.pods[address]
                home = pod["metadata"]["namespace"]
                there = (
                    self._matches(peer["namespaceSelector"], self.namespaces[home])
                    if "namespaceSelector" in peer
                    else home == namespace
                )
                if there and self._matches(peer.get("podSelector", {}), pod):
                    return True
        return False

    def _port(self, ports: list[Object] | None, destination: str, port: int, protocol: str) -> bool:
        if not ports:
            return True
        for each in ports:
            if each.get("protocol", "TCP") != protocol:
                continue
            wanted = each.get("port")
            if isinstance(wanted, str):
                own = self.pods[destination]["spec"]["containers"][0]["ports"] if destination in self.pods else []
                if any(p["name"] == wanted and p["containerPort"] == port and protocol == "TCP" for p in own):
                    return True
            elif wanted is None or wanted <= port <= each.get("endPort", wanted):
                return True
        return False


class Dice:
    """Small random clusters, in which much meets."""

    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        self.namespaces = [namespace(name, stage=self.rng.choice("xy")) for name in ("a", "b", "c")]
        self.pods = [
            pod(
                f"p{n}",
                f"10.244.{n % 2 + 1}.{n + 2}",
                self.rng.choice("abc"),
                f"node0{n % 2 + 1}",
                {"http": self.rng.choice((80, 81)), "more": 82},
                app=self.rng.choice("xyz"),
            )
            for n in range(8)
        ]
        self.policies = [self._policy() for _ in range(self.rng.randint(1, 5))]
        self.outside = ["10.244.9.9", "192.0.2.1", "192.0.2.200"]

    def _selector(self, key: str, values: str) -> Object:
        value = self.rng.choice(values)
        return self.rng.choice(
            [
                {},
                {"matchLabels": {key: value}},
                {"matchExpressions": [{"key": key, "operator": "NotIn", "values": [value]}]},
            ]
        )

    def _some(self, make: Any) -> list[Object]:
        return [make() for _ in range(self.rng.randint(0, 2))]

    def _peer(self) -> Object:
        if self.rng.random() < 0.3:
            return {
                "ipBlock": self.rng.choice(
                    [{"cidr": "10.244.0.0/16", "except": ["10.244.1.0/29", "10.244.2.8/29"]}, {"cidr": "192.0.2.0/25"}]
                )
            }
        peer = {"podSelector": self._selector("app", "xyz"), "namespaceSelector": self._selector("stage", "xy")}
        for gone in self.rng.choice([[], ["podSelector"], ["namespaceSelector"]]):
            del peer[gone]
        return peer

    def _port(self) -> Object:
        return self.rng.choice(
            [
                {},
                {"port": 80},
                {"port": 80, "endPort": 81},
                {"port": "http"},
                {"port": 80, "protocol": "UDP"},
                {"protocol": "UDP"},
            ]
        )

    def _policy(self) -> Object:
        return policy(
            self.rng.choice("abc"),
            podSelector=self._selector("app", "xyz"),
            policyTypes=self.rng.choice([["Ingress"], ["Egress"], ["Ingress", "Egress"]]),
            ingress=self._some(lambda: {"from": self._some(self._peer), "ports": self._some(self._port)}),
            egress=self._some(lambda: {"to": self._some(self._peer), "ports": self._some(self._port)}),
        )


@pytest.mark.parametrize("seed", range(40))
def test_the_rules_of_all_nodes_are_the_definition(seed: int) -> None:
    dice = Dice(seed)
    definition = Definition(dice.policies, dice.pods, dice.namespaces)
    per_node = [compile_rules(dice.policies, dice.pods, dice.namespaces, node) for node in ("node01", "node02")]
    everybody = [*definition.pods, *dice.outside]
    for source in everybody:
        for destination in everybody:
            for port, protocol in ((80, "TCP"), (81, "TCP"), (82, "TCP"), (80, "UDP")):
                found = all(passes(rules, source, destination, port, protocol) for rules in per_node)
                assert found == definition.passes(source, destination, port, protocol), (
                    source,
                    destination,
                    port,
                    protocol,
                )


def test_ranges_are_merged_and_subtracted() -> None:
    assert network_policy.merge([(5, 6), (1, 2), (3, 3), (6, 9)]) == ((1, 3), (5, 9))
    assert network_policy.subtract(((0, 9), (20, 29)), ((0, 1), (4, 5), (9, 22))) == ((2, 3), (6, 8), (23, 29))
