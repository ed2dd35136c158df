"""The Kubernetes DNS specification, name by name, through real DNS messages."""

import re
from typing import Any

import dnslib
import pytest

from kubette.client import kubeconfig
from kubette.cluster_dns import configuration, corefile, corefile_tokens, forwarder
from kubette.cluster_dns.corefile_tokens import File
from kubette.cluster_dns.dispatcher import Dispatcher
from kubette.cluster_dns.query_metrics import QueryMetrics
from kubette.cluster_dns.zone import Zone
from kubette.component_base.monitoring.metrics import Registry

KUBERNETES = "kubernetes cluster.local in-addr.arpa ip6.arpa {\n pods insecure\n ttl 30\n}"
# What the servers outside respond, whatever they are asked.
OUTSIDE = {"192.0.2.53": "web.consul.local. 60 A 192.0.2.9", "192.0.2.54": "example.com. 60 A 192.0.2.7"}


@pytest.fixture(autouse=True)
def surroundings(monkeypatch: pytest.MonkeyPatch) -> None:
    async def exchange(wire: bytes, server: tuple[str, int]) -> bytes:
        reply = dnslib.DNSRecord.parse(wire).reply()
        reply.add_answer(*dnslib.RR.fromZone(OUTSIDE[server[0]]))
        return bytes(reply.pack())

    monkeypatch.setattr(forwarder, "_exchange", exchange)
    monkeypatch.setattr(kubeconfig, "load", lambda _: None)


def serve(text: str = f".:53 {{\n{KUBERNETES}\n}}") -> tuple[Dispatcher, Zone]:
    """Build the server that a Corefile describes, and put some Services into its zone."""
    made = configuration.build(corefile.parse_blocks(File("Corefile", text), {}), QueryMetrics(Registry()))
    (plugin,) = made.clusters
    plugin.synced.set()
    (resolver,) = made.dns.values()
    fill(plugin.zone)
    return resolver, plugin.zone


def fill(made: Zone) -> None:
    made.namespaces.add("default")

    def service(name: str, **spec: Any) -> None:
        made.set_service({"metadata": {"name": name, "namespace": "default"}, "spec": spec})

    ports = [{"name": "http", "port": 80, "protocol": "TCP"}]
    service("web", clusterIP="10.96.0.5", clusterIPs=["10.96.0.5"], ports=ports)
    service("db", clusterIP="None", clusterIPs=["None"], ports=ports)
    service("out", type="ExternalName", externalName="example.com")
    service("alias", type="ExternalName", externalName="Web.default.svc.cluster.local")
    service("twice", type="ExternalName", externalName="alias.default.svc.cluster.local")
    service("round", type="ExternalName", externalName="round.default.svc.cluster.local")
    labels = {"kubernetes.io/service-name": "db"}
    endpoints = [
        {"addresses": ["10.244.1.2"], "hostname": "db-0", "conditions": {"ready": True}},
        {"addresses": ["10.244.1.3"], "conditions": {"ready": True}},
        {"addresses": ["10.244.1.4"], "hostname": "db-2", "conditions": {"ready": False}},
    ]
    made.set_slice(
        {
            "metadata": {"name": "db-x", "namespace": "default", "labels": labels},
            "ports": [{"name": "http", "port": 8080}],
            "endpoints": endpoints,
        }
    )
    of_web = {"name": "web-x", "namespace": "default", "labels": {"kubernetes.io/service-name": "web"}}
    made.set_slice({"metadata": of_web, "endpoints": [{"addresses": ["10.244.2.2"]}]})
    made.own_addresses = ["10.244.2.2"]


async def ask(name: str, kind: str = "A") -> tuple[str, list[str]]:
    resolver, _ = serve()
    wire = await resolver.resolve(dnslib.DNSRecord.question(name, kind).pack(), tcp=False)
    assert wire is not None
    reply = dnslib.DNSRecord.parse(wire)
    return dnslib.RCODE.get(reply.header.rcode), sorted(str(r.rdata) for r in reply.rr)


@pytest.mark.parametrize(
    ("name", "kind", "code", "answers"),
    [
        ("web.default.svc.cluster.local", "A", "NOERROR", ["10.96.0.5"]),
        ("WEB.Default.svc.cluster.local", "A", "NOERROR", ["10.96.0.5"]),
        ("web.default.svc.cluster.local", "AAAA", "NOERROR", []),
        ("_http._tcp.web.default.svc.cluster.local", "SRV", "NOERROR", ["0 100 80 web.default.svc.cluster.local."]),
        ("db.default.svc.cluster.local", "A", "NOERROR", ["10.244.1.2", "10.244.1.3"]),
        ("db-0.db.default.svc.cluster.local", "A", "NOERROR", ["10.244.1.2"]),
        ("db-2.db.default.svc.cluster.local", "A", "NXDOMAIN", []),
        ("10-244-1-3.db.default.svc.cluster.local", "A", "NOERROR", ["10.244.1.3"]),
        ("out.default.svc.cluster.local", "A", "NOERROR", ["example.com."]),
        ("alias.default.svc.cluster.local", "A", "NOERROR", ["10.96.0.5", "Web.default.svc.cluster.local."]),
        ("alias.default.svc.cluster.local", "CNAME", "NOERROR", ["Web.default.svc.cluster.local."]),
        (
            "twice.default.svc.cluster.local",
            "A",
            "NOERROR",
            ["10.96.0.5", "Web.default.svc.cluster.local.", "alias.default.svc.cluster.local."],
        ),
        ("web.default.svc.cluster.local", "SRV", "NOERROR", ["0 100 80 web.default.svc.cluster.local."]),
        ("db-0.db.default.svc.cluster.local", "SRV", "NOERROR", ["0 100 8080 db-0.db.default.svc.cluster.local."]),
        ("ghost.default.svc.cluster.local", "A", "NXDOMAIN", []),
        ("default.svc.cluster.local", "A", "NOERROR", []),
        ("10-244-1-2.default.pod.cluster.local", "A", "NOERROR", ["10.244.1.2"]),
        ("5.0.96.10.in-addr.arpa", "PTR", "NOERROR", ["web.default.svc.cluster.local."]),
        ("2.1.244.10.in-addr.arpa", "PTR", "NOERROR", ["db-0.db.default.svc.cluster.local."]),
        ("dns-version.cluster.local", "TXT", "NOERROR", ['"1.1.0"']),
        ("example.org", "A", "SERVFAIL", []),
        ("10-244-2-2.web.default.svc.cluster.local", "A", "NOERROR", ["10.244.2.2"]),
        ("2.2.244.10.in-addr.arpa", "PTR", "NOERROR", ["10-244-2-2.web.default.svc.cluster.local."]),
        ("_http._tcp.web.default.svc.cluster.local", "A", "NOERROR", ["10.96.0.5"]),
        ("out.default.svc.cluster.local", "SRV", "NOERROR", []),
        ("out.default.svc.cluster.local", "MX", "NOERROR", []),
        ("x.out.default.svc.cluster.local", "A", "NXDOMAIN", []),
        ("alias.default.svc.cluster.local", "AAAA", "NOERROR", []),
        ("pod.cluster.local", "A", "NOERROR", []),
        ("dns-version.cluster.local", "A", "NXDOMAIN", []),
        ("cluster.local", "SOA", "NOERROR", ["ns.dns.cluster.local. hostmaster.cluster.local. 1 7200 1800 86400 30"]),
        ("ghost.cluster.local", "SOA", "NOERROR", []),
        ("cluster.local", "NS", "NOERROR", ["web.default.svc.cluster.local."]),
        ("ns.dns.cluster.local", "A", "NOERROR", ["10.96.0.5"]),
        ("cluster.local", "AXFR", "REFUSED", []),
    ],
)
async def test_names_of_the_specification(name: str, kind: str, code: str, answers: list[str]) -> None:
    assert await ask(name, kind) == (code, answers)


async def test_an_alias_out_of_the_cluster_is_followed_there() -> None:
    resolver, _ = serve(f".:53 {{\n{KUBERNETES}\nforward . 192.0.2.54\n}}")
    wire = await resolver.resolve(dnslib.DNSRecord.question("Out.default.svc.cluster.local").pack(), tcp=False)
    assert wire is not None
    records = [(str(r.rname), str(r.rdata)) for r in dnslib.DNSRecord.parse(wire).rr]
    assert records == [("Out.default.svc.cluster.local.", "example.com."), ("example.com.", "192.0.2.7")]


async def test_a_circle_of_aliases_ends() -> None:
    code, answers = await ask("round.default.svc.cluster.local")
    assert (code, answers) == ("NOERROR", [])


async def test_an_answer_is_as_long_as_the_client_takes() -> None:
    resolver, made = serve()
    endpoints = [{"addresses": [f"10.244.3.{n}"]} for n in range(40)]
    made.set_slice(
        {
            "metadata": {"name": "db-y", "namespace": "default", "labels": {"kubernetes.io/service-name": "db"}},
            "endpoints": endpoints,
        }
    )
    plain, roomy = (dnslib.DNSRecord.question("db.default.svc.cluster.local") for _ in range(2))
    roomy.add_ar(dnslib.EDNS0(udp_len=1232))
    for query, tcp, is_cut, count in ((plain, False, 1, 29), (plain, True, 0, 42), (roomy, False, 0, 42)):
        wire = await resolver.resolve(query.pack(), tcp=tcp)
        assert wire is not None
        reply = dnslib.DNSRecord.parse(wire)
        assert (reply.header.tc, len(reply.rr)) == (is_cut, count)


@pytest.mark.parametrize("noise", [b"", b"x", b"\x00" * 12, b"\xff" * 40])
async def test_noise_is_not_answered(noise: bytes) -> None:
    resolver, _ = serve()
    assert await resolver.resolve(noise, tcp=False) is None


def test_an_unknown_directive_is_refused() -> None:
    with pytest.raises(corefile_tokens.CorefileError, match="Unknown directive 'autopaht'"):
        serve(".:53 {\n autopaht @kubernetes\n}\n")


async def test_stub_domains_hosts_and_the_log_of_a_customized_corefile(capsys: pytest.CaptureFixture[str]) -> None:
    resolver, _ = serve(""".:53 {
      log
      hosts {
        192.0.2.1 db.example.org
        fallthrough
      }
      kubernetes cluster.local
      forward . 192.0.2.54
    }
    consul.local:53 {
      errors
      forward . 192.0.2.53
    }
    """)
    for name, address in (
        ("web.consul.local", "192.0.2.9"),
        ("db.example.org", "192.0.2.1"),
        ("web.default.svc.cluster.local", "10.96.0.5"),
    ):
        wire = await resolver.resolve(dnslib.DNSRecord.question(name).pack(), tcp=False, client="10.244.1.2:4000")
        assert wire is not None
        assert [str(r.rdata) for r in dnslib.DNSRecord.parse(wire).rr] == [address]
    last = capsys.readouterr().out.splitlines()[-1]
    assert re.fullmatch(
        (
            r'\[INFO\] 10.244.1.2:4000 - \d+ "A IN web.default.svc.cluster.local. udp 47 false 512" NOERROR '
            r"qr,aa,rd 92 0\.\d+s"
        ),
        last,
    )
