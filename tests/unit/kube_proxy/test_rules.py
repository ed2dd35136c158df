"""From Services and EndpointSlices to rules."""

from typing import Any

from kubette.kube_proxy import rules
from kubette.kube_proxy.change_tracker import service_ports


def service(name: str = "web", **spec: Any) -> dict[str, Any]:
    base = {"type": "ClusterIP", "clusterIP": "10.96.0.5", "ports": [{"name": "http", "port": 80, "protocol": "TCP"}]}
    return {"metadata": {"name": name, "namespace": "default"}, "spec": base | spec}


def endpoint_slice(*endpoints: dict[str, Any], service: str = "web") -> dict[str, Any]:
    labels = {"kubernetes.io/service-name": service}
    ports = [{"name": "http", "port": 8080, "protocol": "TCP"}]
    return {
        "metadata": {"name": "s", "namespace": "default", "labels": labels},
        "addressType": "IPv4",
        "ports": ports,
        "endpoints": list(endpoints),
    }


def endpoint(address: str, node: str = "n1", **conditions: bool) -> dict[str, Any]:
    return {"addresses": [address], "nodeName": node, "conditions": conditions}


def test_only_ready_endpoints_get_traffic_and_serving_ones_when_none_is_ready() -> None:
    ready = endpoint("10.244.1.2", ready=True)
    going = endpoint("10.244.1.3", ready=False, serving=True, terminating=True)
    dead = endpoint("10.244.1.4", ready=False, serving=False)
    (port,) = service_ports([service()], [endpoint_slice(ready, going, dead)], "n1")
    assert [e.address for e in port.endpoints] == ["10.244.1.2"]
    (port,) = service_ports([service()], [endpoint_slice(going, dead)], "n1")
    assert [e.address for e in port.endpoints] == ["10.244.1.3"]


def test_traffic_stays_near_if_every_endpoint_says_whom_it_is_for() -> None:
    def meant(address: str, **hints: str) -> dict[str, Any]:
        return endpoint(address) | {"hints": {name: [{"name": value}] for name, value in hints.items()}}

    def reached(here: tuple[str, str], *endpoints: dict[str, Any]) -> list[str]:
        (port,) = service_ports([service()], [endpoint_slice(*endpoints)], "n1", here)
        return [e.address[-1] for e in port.endpoints]

    one, two = meant("10.244.1.1", forNodes="n1", forZones="a"), meant("10.244.1.2", forNodes="n2", forZones="a")
    three = meant("10.244.1.3", forNodes="n3", forZones="b")
    assert reached(("n1", "a"), one, two, three) == ["1"]
    assert reached(("n4", "a"), one, two, three) == ["1", "2"]
    assert reached(("", "b"), one, two, three) == ["3"]
    assert reached(("n4", "c"), one, two, three) == ["1", "2", "3"]
    assert reached(("n1", "a"), one, two, endpoint("10.244.1.4")) == ["1", "2", "4"]


def test_an_ipv4_address_that_is_written_as_ipv6_goes_into_the_rules_of_ipv4() -> None:
    slices = [endpoint_slice(endpoint("::ffff:10.244.1.2"))]
    (port,) = service_ports([service(clusterIP="::ffff:10.96.0.5", externalIPs=["::ffff:c000:201"])], slices, "n1")
    text = rules.render([port], "10.244.0.0/16")
    assert "10.244.1.2:8080" in text
    assert "192.0.2.1" in text
    assert "ffff:" not in text


def test_headless_and_external_names_are_not_proxied() -> None:
    assert service_ports([service(clusterIP="None"), service(type="ExternalName")], [], "n1") == []


def test_traffic_is_spread_evenly_over_endpoint_chains() -> None:
    slices = [endpoint_slice(*(endpoint(f"10.244.1.{i}") for i in (2, 3, 4)))]
    (port,) = service_ports([service()], slices, "n1")
    text = rules.render([port], "10.244.0.0/16")
    chain = rules.service_chain(port)
    chances = [
        line.split("--probability ")[1].split()[0]
        for line in text.splitlines()
        if line.startswith(f"-A {chain} ") and "--probability" in line
    ]
    assert chances == ["0.3333333333", "0.5000000000"]
    assert (
        '-A KUBE-SERVICES -m comment --comment "default/web:http cluster IP" -m tcp -p tcp -d 10.96.0.5 '
        f"--dport 80 -j {chain}"
    ) in text
    assert text.count("-j DNAT --to-destination 10.244.1.") == 3
    assert "! -s 10.244.0.0/16 -j KUBE-MARK-MASQ" in text


def test_a_service_without_endpoints_is_refused_at_once() -> None:
    (port,) = service_ports(
        [service(type="NodePort", ports=[{"name": "http", "port": 80, "nodePort": 30080}])], [], "n1"
    )
    text = rules.render([port], "")
    assert '"default/web:http has no endpoints" -m tcp -p tcp -d 10.96.0.5 --dport 80 -j REJECT' in text
    assert "--dst-type LOCAL -m tcp -p tcp --dport 30080 -j REJECT" in text
    assert "KUBE-SVC-" not in text


def test_node_ports_with_local_policy_use_the_endpoints_of_this_node() -> None:
    spec = {
        "type": "NodePort",
        "externalTrafficPolicy": "Local",
        "ports": [{"name": "http", "port": 80, "nodePort": 30080}],
    }
    slices = [endpoint_slice(endpoint("10.244.1.2", "n1"), endpoint("10.244.2.2", "n2"))]
    (port,) = service_ports([service(**spec)], slices, "n1")
    text = rules.render([port], "10.244.0.0/16")
    local = [line for line in text.splitlines() if line.startswith(f"-A {rules.local_chain(port)} ")]
    assert len(local) == 1
    assert "10.244.1.2" in local[0]


def test_chains_that_are_gone_are_deleted_and_every_used_chain_is_declared() -> None:
    slices = [endpoint_slice(endpoint("10.244.1.2"))]
    ports = service_ports([service(sessionAffinity="ClientIP")], slices, "n1")
    text = rules.render(ports, "10.244.0.0/16", ["KUBE-SVC-OLD", rules.service_chain(ports[0])])
    assert "-X KUBE-SVC-OLD" in text
    assert f"-X {rules.service_chain(ports[0])}" not in text
    declared = {line[1:].split()[0] for line in text.splitlines() if line.startswith(":")}
    used = {line.split()[1] for line in text.splitlines() if line.startswith("-A ")}
    assert used <= declared


def test_without_an_endpoint_of_its_own_a_node_is_silent_for_what_others_would_answer() -> None:
    elsewhere = [endpoint_slice(endpoint("10.244.2.2", "n2"))]
    spec = {
        "type": "NodePort",
        "externalTrafficPolicy": "Local",
        "internalTrafficPolicy": "Local",
        "healthCheckNodePort": 30001,
    }
    (port,) = service_ports([service(**spec, ports=[{"name": "http", "port": 80, "nodePort": 30080}])], elsewhere, "n1")
    text = rules.render([port], "")
    assert '"default/web:http has no local endpoints" -m tcp -p tcp -d 10.96.0.5 --dport 80 -j DROP' in text
    assert "--dst-type LOCAL -m tcp -p tcp --dport 30080 -j DROP" in text
    assert port.health_port == 30001


def test_a_load_balancer_s_address_is_for_its_source_ranges() -> None:
    balancer = service(
        type="LoadBalancer",
        loadBalancerSourceRanges=[" 192.0.2.0/24", "2001:db8::/32", "192.0.2.0/77"],
        externalIPs=["198.51.100.1"],
    )
    balancer["status"] = {"loadBalancer": {"ingress": [{"ip": "203.0.113.5"}]}}
    (port,) = service_ports([balancer], [endpoint_slice(endpoint("10.244.1.2"))], "n1")
    text, firewall = rules.render([port], ""), rules.firewall_chain(port)
    assert f"-d 203.0.113.5 --dport 80 -j {firewall}" in text
    assert [
        line.split("-s ")[1] for line in text.splitlines() if line.startswith(f"-A {firewall} ") and "-s " in line
    ] == [f"192.0.2.0/24 -j {rules.external_chain(port)}"]
    assert "-d 203.0.113.5 --dport 80 -j DROP" in text
    assert f"-d 198.51.100.1 --dport 80 -j {rules.external_chain(port)}" in text


def test_the_load_balancers_firewall_comes_before_the_rule_that_accepts() -> None:
    inserted = [line.split()[-1] for line in rules.missing_jumps("").splitlines() if line.startswith("-I FORWARD")]
    assert inserted[::-1] == ["KUBE-PROXY-FIREWALL", "KUBE-FORWARD", "KUBE-SERVICES", "KUBE-EXTERNAL-SERVICES"]


def test_jumps_are_made_once_and_taken_away_except_the_kubelets_two() -> None:
    def saved(text: str) -> str:
        """What iptables-save would print afterwards."""
        return text.replace("-I ", "-A ")

    first = rules.missing_jumps("")
    assert first.count("\n-I ") == len(rules.JUMPS)
    assert "\n-I " not in rules.missing_jumps(saved(first))
    assert "\n:" not in rules.missing_jumps(saved(first))
    other = "-A INPUT -j DOCKER"
    gone = rules.without_jumps(saved(first).replace("*filter", f"*filter\n{other}"))
    assert (gone.count("\n-D "), "DOCKER" in gone) == (len(rules.JUMPS) - 2, False)
    assert "KUBE-FIREWALL" not in gone


def test_an_ipv6_address_of_a_load_balancer_is_left_out() -> None:
    """The kernel would refuse its rule, and with it the rules of all other Services."""
    balanced = {
        "metadata": {"name": "web", "namespace": "default"},
        "spec": {"type": "LoadBalancer", "clusterIP": "10.96.0.5", "ports": [{"port": 80}]},
        "status": {"loadBalancer": {"ingress": [{"ip": "2001:db8::1"}, {"ip": "192.0.2.1"}, {"hostname": "a.test"}]}},
    }
    (port,) = service_ports([balanced], [], "n1")
    assert port.load_balancer_ips == ("192.0.2.1",)
