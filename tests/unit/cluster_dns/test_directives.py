"""What the directives of a Corefile do to responses, to the log and to the metrics, and which of them are refused."""

import asyncio
import re
from types import SimpleNamespace

import dnslib
import pytest

from kubette.cluster_dns import blocks, cache, configuration, corefile
from kubette.cluster_dns.corefile_tokens import CorefileError, File
from kubette.cluster_dns.forwarder import Forwarder
from kubette.cluster_dns.query_metrics import QueryMetrics
from kubette.component_base.monitoring.metrics import Registry

ZONE = """$TTL 60
@ SOA ns admin 1 1 1 1 60
web A 192.0.2.1
db A 192.0.2.2
www CNAME web
old CNAME www
out CNAME host.b.
lost CNAME none
"""
WEB = "web.a. 60 192.0.2.1"
HOST = "host.b. 3600 192.0.2.9"


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "zone").write_text(ZONE)
    (tmp_path / "hosts").write_text("# a comment\n\nnonsense here\n192.0.2.9 host.b # other.b\n")
    (tmp_path / "resolv.conf").write_text("search ignored\nsearch x.a y.a a\nsearch\n")


def parse(text):
    """Parse a Corefile in which semicolons stand for the ends of lines."""
    return corefile.parse_blocks(File("Corefile", text.replace(";", "\n")), {})


class Server:
    """A server with these directives, and with the zone `a` from a file."""

    def __init__(self, directives, key="."):
        self.registry = Registry()
        self.built = configuration.build(parse(f"{key} {{;file zone a;{directives};}}"), QueryMetrics(self.registry))

    async def send(self, question, tcp=False, client="192.0.2.7:4000"):
        (resolver,) = self.built.dns.values()
        wire = dnslib.DNSRecord.question(*question.split()).pack()
        return dnslib.DNSRecord.parse(await resolver.resolve(wire, tcp=tcp, client=client))

    async def ask(self, question, **how):
        """Return the code unless it is NOERROR, the answers, and the additional records."""
        reply = await self.send(question, **how)
        code = [dnslib.RCODE[reply.header.rcode]] if reply.header.rcode else []
        return ", ".join(code + [f"{each.rname} {each.ttl} {each.rdata}" for each in reply.rr + reply.ar])

    def samples(self, name):
        return [float(value) for value in re.findall(rf"(?m)^coredns_{name}.* (\S+)$", self.registry.render())]


RESPONSES = {
    "": {
        "www.a CNAME": "www.a. 60 web.a.",
        "lost.a": "NXDOMAIN, lost.a. 60 none.a.",
        "a AXFR": "REFUSED",
        "web.a A CH": "REFUSED",
    },
    "file missing b": {"host.b": "SERVFAIL", "out.a": "SERVFAIL, out.a. 60 host.b."},
    "root elsewhere": {"web.a": "SERVFAIL"},
    "file zone c { upstream;fallthrough };whoami": {
        "web.c AAAA": "",
        "none.c": "none.c. 0 192.0.2.7, _udp.none.c. 0 0 0 4000 .",
        "none.a": "NXDOMAIN",
    },
    "rewrite name prefix w. web.": {"w.a": WEB, "x.w.a": "NXDOMAIN"},
    "rewrite name x.a web.a;rewrite name web.a db.a": {"x.a": "x.a. 60 192.0.2.1"},
    "rewrite continue name x.a web.a;rewrite name web.a db.a": {"x.a": "x.a. 60 192.0.2.2"},
    "rewrite name suffix .c .a answer value (.*)[.]a {1}.d": {"www.c CNAME": "www.a. 60 web.d."},
    "rewrite name regex (.*)[.]c {1}.a answer auto": {"web.c": "web.c. 60 192.0.2.1"},
    "rewrite name regex (.*)[.]c {1}{1}.a": {f"{'x' * 40}.c": "SERVFAIL"},
    "rewrite ttl web.a -30;rewrite ttl db.a 90-": {"web.a": "web.a. 30 192.0.2.1", "db.a": "db.a. 90 192.0.2.2"},
    "rewrite ttl suffix .a 30-90": {"web.a": WEB},
    "rewrite rcode none.a nxdomain 5;rewrite rcode web.a 23 5": {"none.a": "REFUSED", "x.a": "NXDOMAIN", "web.a": WEB},
    "rewrite cname web.a db.a": {"old.a": "old.a. 60 www.a., www.a. 60 db.a., db.a. 60 192.0.2.2", "web.a": WEB},
    "rewrite cname prefix we d": {"www.a": "www.a. 60 db.a., db.a. 60 192.0.2.2"},
    "rewrite class IN CH;template CH A { rcode NOTIMP }": {"web.a": "NOTIMP"},
    "template CH A { rcode NOTIMP }": {"web.a": WEB},
    'template IN TXT { upstream;answer "{{.Name}} 1 TXT {{.Class}}-{{.Type}}-{{.Remote}}" }': {
        "web.a ANY": 'web.a. 1 "IN-TXT-192.0.2.7"',
        "web.a": WEB,
    },
    'template ANY ANY { answer "{{.Name}} 1 TXT {{.Class}}-{{.Type}}" }': {"c TXT": 'c. 1 "IN-TXT"'},
    'template IN A { rcode SERVFAIL;answer "c. 1 A 192.0.2.1" }': {"c": "SERVFAIL"},
    "hosts hosts { fallthrough a }": {"host.b": HOST, "host.b AAAA": "", "other.b": "SERVFAIL", "web.a": WEB},
    "hosts hosts { ttl 65535;no_reverse;reload 1s }": {
        "host.b": "host.b. 65535 192.0.2.9",
        "9.2.0.192.in-addr.arpa PTR": "REFUSED",
    },
    "hosts missing { 192.0.2 host.b;192.0.2.9 host.b }": {"host.b": HOST},
    "hosts missing { fallthrough }": {"web.a": WEB},
    "autopath resolv.conf;hosts hosts b": {
        "web.x.a": f"web.x.a. 60 web.a., {WEB}",
        "web.x.a AAAA": "",
        "host.b.x.a": f"host.b.x.a. 3600 host.b., {HOST}",
        "none.x.a": "NXDOMAIN",
        "web.y.a": "NXDOMAIN",
    },
    "autopath resolv.conf;file zone x.a": {"web.x.a": "web.x.a. 60 192.0.2.1"},
    "autopath b resolv.conf": {"web.x.a": "NXDOMAIN"},
    "cache 10 b { prefetch 1 };bufsize 512;reload 2s 1s": {"web.a": WEB},
    "cache { success 9 20 0;denial 9 };bufsize 4096": {"web.a": "web.a. 20 192.0.2.1"},
    "loadbalance round_robin;bufsize": {"www.a": f"www.a. 60 web.a., {WEB}"},
}
COUNT = "Wrong argument count"
LACKING = "does not have"
REFUSED = {
    "rewrite": "no rule type",
    "rewrite edns0 local": LACKING,
    "rewrite answer name a b": "must begin with a name rule",
    "rewrite name a": "too few arguments",
    "rewrite name infix a b": "supports only exact",
    "rewrite name exact a b c": "exceeded the number",
    "rewrite name exact a b answer": "type missing",
    "rewrite name exact a b answer value c": "2 arguments required",
    "rewrite name exact a b answer c": 'invalid type "c"',
    "rewrite name exact a b answer auto name c d": "cannot be combined",
    "rewrite name regex (a) {1}{2}": "more subexpressions",
    "rewrite type A": "exactly two arguments",
    "rewrite class IN out": 'invalid class "OUT"',
    "rewrite ttl 1": "too few",
    "rewrite ttl exact a b 1": "many",
    "rewrite ttl a -": "invalid TTL",
    "rewrite ttl a 4294967296": "invalid TTL",
    "rewrite rcode a 24 0": "RCODE '24'",
    "rewrite cname a": "too few",
    "file": COUNT,
    "file zone { reload }": "reload",
    "file zone { reload_by_mtime }": LACKING,
    "file zone { other }": "unknown property",
    "file missing { reload 0s }": "missing",
    "template IN": COUNT,
    "template OUT A": "invalid query class",
    "template IN B": "invalid RR class",
    "template IN A { rcode MAYBE }": "unknown rcode",
    "template IN A { match ( }": "could not parse regex",
    "template IN A { ederror 1 }": LACKING,
    "template IN A { answer }": COUNT,
    "autopath": "no resolv-conf",
    "autopath @file": "does not implement",
    "autopath missing": "failed to parse",
    "hosts hosts { ttl 0 }": "ttl provided is invalid",
    "hosts hosts { ttl 65536 }": "ttl provided is invalid",
    "cache { keepttl 1 }": COUNT,
    "cache { denial 9 9 -1 }": "can not be negative",
    "log { other }": "unknown property",
    "log { class }": COUNT,
    "log { class odd }": "invalid Class",
    "whoami now": COUNT,
    "loadbalance weighted": LACKING,
    "bufsize 4097": COUNT,
    "bufsize 512 512": COUNT,
    "reload 1s": "greater or equal to 2s",
    "reload 2s 1s 1s": COUNT,
    "kubernetes in-addr.arpa": "non-reverse zone",
    "kubernetes c { kubeconfig missing }": "missing",
    "forward .": COUNT,
    "forward . 192.0.2.1:65536": "not an IP address",
    "root": COUNT,
    "bind": "at least one address",
    "bind 127.0.0.1 { except lo }": "without an address",
    "health :1 :2": COUNT,
    "health ::1:8080": "too many colons",
    "forward . [::1]]:53": "not an IP address",
    "health nowhere": "plugin/health",
    "import a b": "only one argument",
    "}": "no matching opening brace",
    "};(a) { };(a) {": "redeclaration",
    "};(a);b {": "expecting",
    "};tls://b {": LACKING,
    "};b:65536 {": "invalid port",
    "};b:dns {": "invalid port",
}


async def test_directives_change_the_responses():
    found = {}
    for directives, expected in RESPONSES.items():
        server = Server(directives)
        found[directives] = {question: await server.ask(question) for question in expected}
    assert found == RESPONSES


def test_wrong_directives_are_refused():
    for directives, message in REFUSED.items():
        with pytest.raises(CorefileError, match=message):
            pytest.fail(f"{directives} gave {Server(directives).built}")
    with pytest.raises(CorefileError, match="no server block"):
        parse("# nothing")
    with pytest.raises(CorefileError, match="loading Caddyfile"):
        configuration.read("missing", 53, [])


def test_a_block_may_be_written_in_several_ways():
    assert parse("dns://a,;b:65535;whoami") == parse("a:53 b:65535 { whoami }")
    assert parse("fd00::/8") == parse("d.f.ip6.arpa:53 { }")
    assert parse("{ whoami }") == parse(". { whoami }")


async def test_a_server_is_authoritative_for_its_own_zones_and_refuses_others():
    server = Server("hosts hosts b;template IN A c;whoami", key="a b c d")
    for name in ("web.a", "none.a", "host.b", "c", "d"):
        assert (await server.send(name)).header.aa, name
    assert await server.ask("e") == "REFUSED"
    assert await server.ask("d", tcp=True, client="[fd00::1]:9") == "d. 0 fd00::1, _tcp.d. 0 0 0 9 ."


async def test_addresses_are_shuffled():
    server = Server("loadbalance;hosts hosts { " + ";".join(f"192.0.2.{number} c" for number in range(20)) + " }")
    first, second = [(await server.ask("c")).split(", ") for _ in range(2)]
    assert first != second
    assert sorted(first) == sorted(second)


@pytest.mark.parametrize(
    ("option", "ttl", "hits"),
    [("", 1, [1]), ("keepttl", 30, [1]), ("disable success", 30, []), ("disable denial", 1, [1])],
)
async def test_a_response_is_cached_until_its_ttl_ends(monkeypatch, option, ttl, hits):
    clock = SimpleNamespace(monotonic=lambda: 100)
    monkeypatch.setattr(blocks, "SYSTEM_CLOCK", clock)
    server = Server(f"cache 30 {{ {option} }}")
    await server.ask("web.a")
    clock.monotonic = lambda: 129
    reply = await server.send("WEB.a")
    assert (reply.a.ttl, reply.header.aa) == (ttl, 1)
    clock.monotonic = lambda: 130
    assert await server.ask("web.a") == "web.a. 30 192.0.2.1"
    assert server.samples('cache_hits_total.*type="success"') == hits
    assert server.samples("cache_misses_total") == [3 - sum(hits)]
    assert server.samples("cache_requests_total") == [3]


async def test_a_full_cache_drops_its_oldest_response(monkeypatch):
    monkeypatch.setattr(cache, "CAPACITY", 2)
    server = Server("cache")
    for name in ("web.a", "x.a", "y.a", "x.a", "y.a", "web.a"):
        await server.ask(name)
    assert server.samples("cache_hits_total") == server.samples('cache_hits_total.*type="denial"') == [2]


async def test_queries_are_logged_and_counted(capsys):
    server = Server('prometheus;log b "{name} {other}" { class all };log db.a { class denial };log a { class success }')
    for question in ("web.a", "none.a", "db.a", "b", "c"):
        await server.ask(question)
    await server.ask("db.a NAPTR", tcp=True, client="[fd00::1]:9")
    assert re.sub(r" - \d+| \d?\d\.\d+s", "", capsys.readouterr().out).splitlines() == [
        '[INFO] 192.0.2.7:4000 "A IN web.a. udp 23 false 512" NOERROR qr,aa,rd 44',
        "[INFO] b. -",
        '[INFO] [fd00::1]:9 "NAPTR IN db.a. tcp 22 false 65535" NOERROR qr,aa,rd 70',
    ]
    expected = {
        'requests_total.*"udp".*"A"': [5],
        'requests_total.*"tcp".*"other"': [1],
        'responses_total.*"NXDOMAIN".*"file"': [1],
        "request_duration_seconds_count": [6],
        'request_size_bytes_sum.*"tcp"': [22],
        'response_size_bytes_sum.*"tcp"': [70],
    }
    assert {name: server.samples(f"dns_{name}") for name in expected} == expected


async def test_a_query_is_forwarded_by_the_chosen_protocol_and_a_fault_fails_it_alone(monkeypatch):
    async def ask(self, query, wire, tcp=False):
        name = str(query.q.qname)
        if name == "bug.":
            raise ZeroDivisionError
        reply = query.reply()
        reply.header.tc = int(name == "large." and not tcp)
        reply.add_answer(dnslib.RR(name, dnslib.QTYPE.TXT, rdata=dnslib.TXT("tcp" if tcp else "udp")))
        return b"noise" if name == "noise." else bytes(reply.pack())

    monkeypatch.setattr(Forwarder, "ask", ask)
    for option, name, tcp, protocol in (
        ("", "large", False, "udp"),
        ("", "small", True, "tcp"),
        ("force_tcp", "small", False, "tcp"),
        ("prefer_udp", "small", True, "udp"),
        ("prefer_udp", "large", True, "tcp"),
    ):
        assert await Server(f"forward . 192.0.2.1 {{ {option} }}").ask(name, tcp=tcp) == f'{name}. 0 "{protocol}"'
    for name in ("noise", "bug"):
        assert await Server("forward . 192.0.2.1:65535").ask(name) == "SERVFAIL"
    with pytest.raises(ZeroDivisionError):
        await Server("debug;forward . 192.0.2.1").ask("bug")


@pytest.mark.looptime
async def test_a_zone_is_read_again_when_its_file_is_sound_and_has_another_serial(tmp_path):
    server = Server("file later a { reload 10s }")
    (job,) = server.built.jobs
    task = asyncio.create_task(job())
    await asyncio.sleep(1)
    moved = ZONE.replace("192.0.2.1", "192.0.2.5")
    for text, response in (
        ("web A broken", "SERVFAIL"),
        (ZONE, WEB),
        (moved, WEB),
        (moved.replace("admin 1", "admin 2"), "web.a. 60 192.0.2.5"),
    ):
        (tmp_path / "later").write_text(text)
        await asyncio.sleep(10)
        assert await server.ask("web.a") == response
    task.cancel()
