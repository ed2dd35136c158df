"""The options of the Corefile's plugins, and the flags, TTLs and EDNS of responses.

The expected values are CoreDNS's.
"""

import socket
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import dnslib
import pytest

from kubette.client import kubeconfig
from kubette.cluster_dns import configuration, corefile, corefile_tokens
from kubette.cluster_dns.corefile_tokens import File
from kubette.cluster_dns.forwarder import Forwarder
from kubette.cluster_dns.query_metrics import QueryMetrics
from kubette.component_base.monitoring.metrics import Registry

WEB = "web.default.svc.cluster.local"


class Server:
    """The resolver that a Corefile describes, with a few objects. A server outside answers with its own address."""

    def __init__(self, kubernetes: str = "", more: str = "") -> None:
        text = (
            f".:53 {{\nkubernetes cluster.local in-addr.arpa ip6.arpa {{\n{kubernetes}\n}}\n{more}\n"
            "forward . 192.0.2.7\n}"
        )
        made = configuration.build(corefile.parse_blocks(File("Corefile", text), {}), QueryMetrics(Registry()))
        (self.plugin,) = made.clusters
        self.plugin.synced.set()
        self.zone = self.plugin.zone
        (self._resolver,) = made.dns.values()
        self.zone.namespaces.add("default")
        self.zone.directory.set_pod(
            {"metadata": {"name": "db-x", "namespace": "default"}, "status": {"podIP": "10.244.1.2"}}
        )
        self.add_service("web", "10.96.0.5")
        self.add_service("db", "None")
        self.add_slice("db-1", "10.244.1.2")

    def add_service(self, name: str, address: str) -> None:
        self.zone.set_service({"metadata": {"name": name, "namespace": "default"}, "spec": {"clusterIPs": [address]}})

    def add_slice(self, name: str, *addresses: str, service: str = "db") -> None:
        metadata = {"name": name, "namespace": "default", "labels": {"kubernetes.io/service-name": service}}
        endpoints = [{"addresses": [address], "targetRef": {"name": "db-x"}} for address in addresses]
        self.zone.set_slice({"metadata": metadata, "endpoints": endpoints, "ports": [{"name": "pg", "port": 5432}]})

    async def send(self, query: dnslib.DNSRecord) -> dnslib.DNSRecord:
        wire = await self._resolver.resolve(query.pack(), tcp=False, client="10.244.1.2:4000")
        assert wire is not None
        return dnslib.DNSRecord.parse(wire)

    async def ask(self, name: str, kind: str = "A") -> str:
        """The records as `TTL DATA`, or the code of a response that has none."""
        reply = await self.send(dnslib.DNSRecord.question(name, kind))
        records = sorted(f"{record.ttl} {record.rdata}" for record in reply.rr)
        return ", ".join(records) or str(dnslib.RCODE[reply.header.rcode])


@pytest.fixture(autouse=True)
def outside(monkeypatch: pytest.MonkeyPatch) -> None:
    async def ask(self: Forwarder, query: dnslib.DNSRecord, wire: bytes, tcp: bool = False) -> bytes:
        reply = query.reply(aa=0)
        host, _ = self._servers[0]
        reply.add_answer(dnslib.RR(query.q.qname, ttl=600, rdata=dnslib.A(host)))
        return bytes(reply.pack())

    monkeypatch.setattr(Forwarder, "ask", ask)
    monkeypatch.setattr(kubeconfig, "load", lambda path: None)


@pytest.mark.parametrize(
    ("kubernetes", "more", "name", "expected"),
    [
        ("", "", WEB, "5 10.96.0.5"),
        ("ttl 60", "cache 30", WEB, "30 10.96.0.5"),
        ("", "cache 30", "example.com", "30 192.0.2.7"),
        ("", "cache", "example.com", "600 192.0.2.7"),
        ("", "cache {\nsuccess 100 3600 900\n}", "example.com", "900 192.0.2.7"),
        ("", "", "10-244-1-9.default.pod.cluster.local", "NXDOMAIN"),
        ("pods insecure", "", "10-244-1-9.default.pod.cluster.local", "5 10.244.1.9"),
        ("pods verified", "", "10-244-1-9.default.pod.cluster.local", "NXDOMAIN"),
        ("pods verified", "", "10-244-1-2.default.pod.cluster.local", "5 10.244.1.2"),
        ("endpoint_pod_names", "", "db-x.db.default.svc.cluster.local", "5 10.244.1.2"),
        ("ignore empty_service", "", WEB, "NXDOMAIN"),
        ("namespaces other", "", WEB, "NXDOMAIN"),
        ("", "", "9.9.9.10.in-addr.arpa", "NXDOMAIN"),
        ("fallthrough 10.0.0.0/7", "", "9.9.9.11.in-addr.arpa", "600 192.0.2.7"),
        ("fallthrough", "", "ghost.cluster.local", "600 192.0.2.7"),
        ("", "forward corp.test 192.0.2.8", "a.corp.test", "600 192.0.2.8"),
        ("", "forward corp.test 192.0.2.8", "example.com", "600 192.0.2.7"),
        ("", "forward corp.test 192.0.2.8 {\nexcept www.corp.test\n}", "www.corp.test", "600 192.0.2.7"),
        ("", "hosts /dev/null {\n192.0.2.1 a.test\n}", "a.test", "3600 192.0.2.1"),
        ("", "hosts /dev/null {\n192.0.2.1 a.test\n}", WEB, "SERVFAIL"),
        ("", "hosts /dev/null test {\n192.0.2.1 a.test\n}", WEB, "5 10.96.0.5"),
        ("", f"rewrite name api.shop.test {WEB}", "api.shop.test", "5 10.96.0.5"),
        ("pods verified", "autopath @kubernetes", "web.default.default.svc.cluster.local", f"5 10.96.0.5, 5 {WEB}."),
        ("pods verified", "autopath @kubernetes", "web.default.other.svc.cluster.local", "NXDOMAIN"),
        ("pods insecure", "autopath @kubernetes", "web.default.default.svc.cluster.local", "NXDOMAIN"),
    ],
)
async def test_an_option_changes_the_answer(kubernetes: str, more: str, name: str, expected: str) -> None:
    assert await Server(kubernetes, more).ask(name) == expected


@pytest.mark.parametrize("option", ["pods some", "ttl 4000", "ttl soon", "ignore all", "fallthough"])
def test_a_wrong_option_is_refused(option: str) -> None:
    with pytest.raises(corefile_tokens.CorefileError, match="plugin/kubernetes: "):
        Server(option)


@pytest.mark.parametrize(("options", "later"), [("", "NXDOMAIN"), ("disable denial cluster.local", "5 10.96.0.6")])
async def test_a_denial_is_cached_unless_that_is_disabled(options: str, later: str) -> None:
    server = Server(more=f"cache 30 {{\n{options}\n}}")
    assert await server.ask("late.default.svc.cluster.local") == "NXDOMAIN"
    server.add_service("late", "10.96.0.6")
    assert await server.ask("late.default.svc.cluster.local") == later


def test_an_option_that_is_not_applied_is_named_with_its_place(capsys) -> None:
    Server("labels a=b")
    assert "[WARNING] plugin/kubernetes: Corefile:2: the option labels has no effect" in capsys.readouterr().out


async def test_no_name_is_denied_before_the_lists_have_come() -> None:
    server = Server(more="cache 30")
    server.plugin.synced.clear()
    assert await server.ask("late.default.svc.cluster.local") == "SERVFAIL"
    server.add_service("late", "10.96.0.6")
    assert await server.ask("late.default.svc.cluster.local") == "5 10.96.0.6"


async def test_endpoints_count_once_and_follow_their_slice() -> None:
    server = Server()
    server.add_slice("db-2", "10.244.1.2")
    server.add_slice("db-3", "fd00::5")
    assert await server.ask("db.default.svc.cluster.local") == "5 10.244.1.2"
    pointer = "5." + "0." * 29 + "d.f.ip6.arpa"
    assert await server.ask(pointer, "PTR") == "5 fd00--5.db.default.svc.cluster.local."
    server.add_slice("db-3", "fd00::5", service="other")
    assert await server.ask("db.default.svc.cluster.local", "AAAA") == "NOERROR"


async def test_an_ipv4_mapped_address_gets_an_a_record() -> None:
    server = Server()
    server.add_service("web", "::ffff:10.96.0.6")
    server.add_slice("db-1", "::ffff:10.244.1.3")
    assert await server.ask(WEB) == "5 10.96.0.6"
    assert await server.ask("db.default.svc.cluster.local") == "5 10.244.1.3"


async def test_no_srv_record_has_a_weight_of_zero() -> None:
    server = Server()
    server.add_slice("db-2", *(f"10.244.2.{number}" for number in range(120)))
    reply = await server.send(dnslib.DNSRecord.question("db.default.svc.cluster.local", "SRV"))
    assert reply.header.tc
    assert {record.rdata.weight for record in reply.rr} == {1}


async def test_edns_is_echoed_and_sets_the_size_of_the_response() -> None:
    server = Server()
    server.add_slice("db-2", *(f"10.244.2.{number}" for number in range(120)))
    query = dnslib.DNSRecord.question("db.default.svc.cluster.local")
    cookie = dnslib.EDNSOption(10, b"12345678")
    query.add_ar(dnslib.EDNS0(udp_len=4096, flags="do", opts=[cookie, dnslib.EDNSOption(65001, b"x")]))
    reply = await server.send(query)
    assert (reply.header.tc, len(reply.rr)) == (0, 121)
    (option,) = reply.ar
    assert (option.edns_len, option.edns_do, option.rdata) == (4096, 1, [cookie])


@pytest.mark.parametrize(
    ("spoil", "rcode"),
    [
        (lambda query: query.add_ar(dnslib.EDNS0(version=1)), 16),
        (lambda query: query.add_question(query.q), dnslib.RCODE.FORMERR),
        (lambda query: query.header.set_opcode(dnslib.OPCODE.UPDATE), dnslib.RCODE.NOTIMP),
    ],
)
async def test_a_query_that_cannot_be_served_gets_its_error(spoil: Callable[[Any], None], rcode: int) -> None:
    query = dnslib.DNSRecord.question(WEB)
    spoil(query)
    reply = await Server().send(query)
    upper_bits = sum(option.edns_rcode << 4 for option in reply.ar)
    assert upper_bits | reply.header.rcode == rcode


async def test_the_clusters_names_are_authoritative_and_offer_no_recursion() -> None:
    query = dnslib.DNSRecord.question(WEB)
    query.header.ad = 1
    header = (await Server().send(query)).header
    assert (header.aa, header.ra, header.ad) == (1, 0, 0)


async def test_an_address_points_to_the_service_that_has_it_now() -> None:
    server = Server()
    server.add_service("heir", "10.96.0.5")
    server.add_service("web", "10.96.0.6")
    assert await server.ask("5.0.96.10.in-addr.arpa", "PTR") == "5 heir.default.svc.cluster.local."
    server.zone.remove_service({"metadata": {"name": "web", "namespace": "default"}})
    assert await server.ask("6.0.96.10.in-addr.arpa", "PTR") == "NXDOMAIN"
    assert await server.ask(WEB) == "NXDOMAIN"


async def test_a_pod_that_is_being_deleted_loses_its_name_and_others_keep_theirs() -> None:
    server = Server("pods verified")
    pod = {"metadata": {"name": "other", "namespace": "default"}, "status": {"podIP": "10.244.1.3"}}
    server.zone.directory.set_pod(pod)
    pod["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    server.zone.directory.set_pod(pod)
    assert await server.ask("10-244-1-3.default.pod.cluster.local") == "NXDOMAIN"
    assert await server.ask("10-244-1-2.default.pod.cluster.local") == "5 10.244.1.2"


async def test_a_namespace_has_a_name_for_as_long_as_it_exists() -> None:
    server = Server()
    server.zone.set_namespace({"metadata": {"name": "shop"}})
    assert await server.ask("shop.svc.cluster.local") == "NOERROR"
    server.zone.remove_namespace({"metadata": {"name": "shop"}})
    assert await server.ask("shop.svc.cluster.local") == "NXDOMAIN"


async def test_the_name_server_has_the_address_at_which_pods_reach_it(monkeypatch: pytest.MonkeyPatch) -> None:
    families = {"127.0.0.1": socket.AF_INET, "10.244.0.2": socket.AF_INET, "fe80::1": socket.AF_INET6}
    addresses = [SimpleNamespace(address=address, family=family) for address, family in families.items()]
    monkeypatch.setattr("psutil.net_if_addrs", lambda: {"eth0": addresses})
    assert await Server().ask("ns.dns.cluster.local") == "5 10.244.0.2"


async def test_the_clusters_zone_is_not_transferred() -> None:
    assert await Server().ask("cluster.local", "AXFR") == "REFUSED"
