"""The program coredns with the directives that guides use, asked over its sockets. The responses are CoreDNS's."""

import contextlib
import signal
import socket
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import dnslib
import pytest

from harness.processes.eventually import eventually
from harness.processes.ports import free_port
from kubette.cluster_dns.__main__ import main

PROGRAM = [sys.executable, "-m", "kubette.cluster_dns"]
COREFILE = r"""
(common) {
    errors
    bind 127.0.0.1
}
.:{$PORT} {
    import common
    import custom/*.override
    import custom/*.missing
    log . "{type} {name} {rcode}" {
        class error
    }
    bufsize 600
    rewrite name api.shop.test web.example.org
    rewrite stop {
        name regex (.*)\.regex\.test {1}.example.org
        answer name (.*)\.example\.org {1}.regex.test
    }
    rewrite name suffix .auto.test .example.org answer auto
    rewrite name suffix .plain.test .example.org
    rewrite name substring part.test example.org
    rewrite continue ttl regex ^short\. 7
    rewrite name short.test web.example.org
    rewrite type HINFO A
    template IN A ip.test {
        match ^ip-(?P<a>[0-9]+)-(?P<b>[0-9]+)[.]ip[.]test[.]$
        answer "{{ .Name }} 60 IN A 10.0.{{ .Group.a }}.{{ index .Match 2 }}"
        authority "{{ .Zone }} 60 IN NS ns.{{ .Zone }}"
        fallthrough
    }
    template IN ANY ip.test {
        match ^alias[.]
        answer "{{ .Name }} 60 IN CNAME web.example.org."
    }
    template ANY AAAA blocked.test {
        rcode NXDOMAIN
        authority "{{ .Zone }} 60 IN SOA ns. admin. (1 60 60 60 60)"
    }
    template IN TXT bad.test {
        answer "{{ .Name }} 60 IN A nonsense"
    }
    autopath resolv.conf
    file example.db example.org
    hosts /dev/null hosts.test {
        192.0.2.50 www.hosts.test
    }
}
import custom/*.server
"""
FILES = {
    "custom/a.override": "rewrite name imported.test web.example.org\r\n",
    "custom/b.server": """\ufeffcorp.test:{$PORT}, 192.0.2.0/24:{$PORT} {  # saved with a byte order mark
    import common
    forward . 127.0.0.1:{$OTHER_PORT} {
        force_tcp
    }
}
corp.test:{$OTHER_PORT} 192.0.2.0/24:{$OTHER_PORT} {
    import common
    hosts /dev/null {
        192.0.2.60 db.corp.test
    }
}
""",
    "resolv.conf": "search team.example.org example.org\n",
    "example.db": """$TTL 300
@        IN SOA ns admin ( 1 7200 3600 1209600 3600 )
         IN NS ns
         IN MX 10 web
ns       IN A 192.0.2.1
web      IN A 192.0.2.2
         IN TXT "two words"
www   60 IN CNAME web
out      IN CNAME www.hosts.test.
*.apps   IN A 192.0.2.3
a.b      IN A 192.0.2.4
child    IN NS ns.child
ns.child IN A 192.0.2.5
$GENERATE 1-60 many IN A 192.0.2.$
""",
}
NS = "example.org. 300 NS ns.example.org."
SOA = "example.org. 300 SOA ns.example.org. admin.example.org. 1 7200 3600 1209600 3600"
WEB = "web.example.org. 300 A 192.0.2.2"
RESPONSES = {
    "web.example.org A": f"NOERROR | {WEB} | {NS}",
    "web.example.org TXT": f'NOERROR | web.example.org. 300 TXT "two words" | {NS}',
    "web.example.org AAAA": f"NOERROR |  | {SOA}",
    "example.org MX": f"NOERROR | example.org. 300 MX 10 web.example.org. | {NS} | {WEB}",
    "example.org NS": f"NOERROR | {NS} |  | ns.example.org. 300 A 192.0.2.1",
    "www.example.org A": f"NOERROR | www.example.org. 60 CNAME web.example.org., {WEB} | {NS}",
    "out.example.org A": (
        f"NOERROR | out.example.org. 300 CNAME www.hosts.test., www.hosts.test. 3600 A 192.0.2.50 | {NS}"
    ),
    "x.y.apps.example.org A": f"NOERROR | x.y.apps.example.org. 300 A 192.0.2.3 | {NS}",
    "b.example.org A": f"NOERROR |  | {SOA}",
    "ghost.example.org A": f"NXDOMAIN |  | {SOA}",
    "x.child.example.org A": (
        "NOERROR |  | child.example.org. 300 NS ns.child.example.org. | ns.child.example.org. 300 A 192.0.2.5"
    ),
    "api.shop.test A": f"NOERROR | api.shop.test. 300 A 192.0.2.2 | {NS}",
    "imported.test A": f"NOERROR | imported.test. 300 A 192.0.2.2 | {NS}",
    "web.regex.test A": f"NOERROR | web.regex.test. 300 A 192.0.2.2 | {NS}",
    "www.auto.test A": (
        "NOERROR | www.auto.test. 60 CNAME web.auto.test., web.auto.test. 300 A 192.0.2.2"
        " | example.org. 300 NS ns.auto.test."
    ),
    "web.plain.test A": f"NOERROR | {WEB} | {NS}",
    "web.part.test A": f"NOERROR | {WEB} | {NS}",
    "short.test A": "NOERROR | short.test. 7 A 192.0.2.2 | example.org. 7 NS ns.example.org.",
    "web.example.org HINFO": f"NOERROR | {WEB} | {NS}",
    "ip-3-4.ip.test A": "NOERROR | ip-3-4.ip.test. 60 A 10.0.3.4 | ip.test. 60 NS ns.ip.test.",
    "alias.ip.test A": f"NOERROR | alias.ip.test. 60 CNAME web.example.org., {WEB}",
    "other.ip.test A": "SERVFAIL",
    "x.blocked.test AAAA": "NXDOMAIN |  | blocked.test. 60 SOA ns. admin. 1 60 60 60 60",
    "x.bad.test TXT": "SERVFAIL",
    "web.team.example.org A": f"NOERROR | web.team.example.org. 300 CNAME web.example.org., {WEB} | {NS}",
    "db.corp.test A": "NOERROR | db.corp.test. 3600 A 192.0.2.60",
    "60.2.0.192.in-addr.arpa PTR": "NOERROR | 60.2.0.192.in-addr.arpa. 3600 PTR db.corp.test.",
    "example.com A": "REFUSED",
}


@dataclass
class Server:
    port: int
    directory: Path
    process: subprocess.Popen[bytes] | None = None

    def send(self, query: dnslib.DNSRecord, host: str = "127.0.0.1") -> dnslib.DNSRecord:
        with socket.socket(type=socket.SOCK_DGRAM) as client:
            client.settimeout(30)
            client.connect((host, self.port))
            client.send(query.pack())
            return dnslib.DNSRecord.parse(client.recv(65535))

    def ask(self, question: str, host: str = "127.0.0.1") -> str:
        """Return the response's code, and then its sections."""
        reply = self.send(dnslib.DNSRecord.question(*question.split()), host)
        parts = [dnslib.RCODE[reply.header.rcode]]
        for section in (reply.rr, reply.auth, [r for r in reply.ar if r.rtype != dnslib.QTYPE.OPT]):
            records = [f"{r.rname} {r.ttl} {dnslib.QTYPE[r.rtype]} {r.rdata.toZone()}" for r in section]
            parts.append(", ".join(records))
        return " | ".join(parts).rstrip(" |")

    def write(self, name: str, text: str) -> None:
        """The file changes at once, as that of a ConfigMap does."""
        path = self.directory / name
        path.parent.mkdir(exist_ok=True)
        path.with_suffix(".new").write_text(text)
        path.with_suffix(".new").replace(path)

    def log(self) -> str:
        return (self.directory / "log").read_text()

    def wait_for_log(self, text: str) -> None:
        eventually(self.log, lambda log: text in log)


@contextlib.contextmanager
def running(directory: Path, files: dict[str, str]) -> Iterator[Server]:
    server = Server(free_port(), directory)
    for name, text in files.items():
        server.write(name, text)
    environment = {"PORT": str(server.port), "OTHER_PORT": str(free_port())}
    with (directory / "log").open("w") as log:
        process = subprocess.Popen(PROGRAM, cwd=directory, env=environment, stdout=log, stderr=log)
    server.process = process
    try:
        server.wait_for_log("CoreDNS-")
        yield server
    finally:
        process.terminate()
        process.wait()
    assert "Traceback" not in server.log()


def test_the_directives_respond_as_in_coredns(tmp_path):
    with running(tmp_path, {"Corefile": COREFILE, **FILES}) as server:
        assert {question: server.ask(question) for question in RESPONSES} == RESPONSES
        query = dnslib.DNSRecord.question("many.example.org")
        query.add_ar(dnslib.EDNS0(udp_len=4096))
        reply = server.send(query)
        assert reply.header.tc
        assert reply.ar[-1].edns_len == 600
        with pytest.raises(ConnectionRefusedError):
            server.ask("web.example.org A", host="127.0.0.2")
        assert "[INFO] A other.ip.test. SERVFAIL" in server.log()
        assert "api.shop.test" not in server.log()
        assert "[ERROR] plugin/errors: 2 x.bad.test. TXT: dns: " in server.log()
        assert "[WARNING] No files matching import glob pattern: custom/*.missing" in server.log()


def test_a_bad_edit_leaves_the_running_configuration_in_place(tmp_path):
    metrics_port = free_port()
    corefile = f".:{{$PORT}} {{\nreload 2s\nprometheus 127.0.0.1:{metrics_port}\nimport part\n}}\n"
    zone = "@ 60 SOA ns admin {0} 1 1 1 1\n@ 60 A 192.0.2.{0}\n"
    files = {"Corefile": corefile, "part": "file db a.test {\nreload 100ms\n}", "db": zone.format(1)}
    with running(tmp_path, files) as server, socket.create_server(("127.0.0.1", 0)) as taken:
        server.write("db", zone.format("x"))
        server.wait_for_log('[ERROR] plugin/file: Parsing zone "a.test.": ')
        server.write("part", "rewrite nmae a b")
        server.wait_for_log('reload failed: plugin/rewrite: part:1 - Error during parsing: invalid rule type "nmae"')
        server.write("part", f"health 127.0.0.1:{taken.getsockname()[1]}")
        server.wait_for_log("address already in use")
        assert server.ask("a.test A") == "NOERROR | a.test. 60 A 192.0.2.1"
        server.write("db", zone.format(2))
        eventually(lambda: server.ask("a.test A"), lambda response: response.endswith("192.0.2.2"))
        server.write("part", "bind 127.0.0.2\nwhoami")
        server.wait_for_log("Reloading complete")
        assert "a.test. 0 A 127.0.0." in server.ask("a.test A", host="127.0.0.2")
        with urllib.request.urlopen(f"http://127.0.0.1:{metrics_port}/metrics") as response:
            assert b"coredns_reload_failed_total 2" in response.read()


def test_a_server_that_forwards_to_itself_stops(tmp_path):
    port = free_port()
    (tmp_path / "Corefile").write_text(f".:{port} {{\nbind 127.0.0.1\nloop\nforward . 127.0.0.1:{port}\n}}\n")
    done = subprocess.run(PROGRAM, cwd=tmp_path, capture_output=True, text=True, timeout=120)
    assert done.returncode == 1
    assert done.stdout.splitlines()[-1].startswith("[FATAL] plugin/loop: Loop (127.0.0.1:")


def test_a_failed_forward_names_the_server_and_the_cause(tmp_path):
    closed = f"127.0.0.1:{free_port()}"
    corefile = f".:{{$PORT}} {{\nbind 127.0.0.1\nerrors\nforward . {closed}\n}}"
    with running(tmp_path, {"Corefile": corefile}) as server:
        assert server.ask("a.test A").startswith("SERVFAIL")
        server.wait_for_log(f"->{closed}: read: connection refused")


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("foward . 192.0.2.1", "Corefile:3 - Error during parsing: Unknown directive 'foward'"),
        ("acl", "Corefile:3 - Error during parsing: kubette's DNS server does not have the plugin 'acl'"),
        ("forward . /etc/resolv.cnf", "Corefile:3 - Error during parsing: not an IP address or file"),
        ("forward . tls://192.0.2.1", "does not have forwarding to tls://"),
        ("cache 30 {\nprefech 1\n}", "plugin/cache: Corefile:4 - Error during parsing: unknown property 'prefech'"),
        ("rewrite name regex (a b", "invalid regex matching pattern: (a"),
        ("rewrite ttl a.test 9-3", "invalid TTL '9-3' for a ttl rule"),
        ('template IN A {\nanswer "{{ .Name"\n}', "Corefile:4 - Error during parsing: could not compile template"),
        ("hosts {\nttl 0\n}", "plugin/hosts: Corefile:4"),
        ("file bad.db a.test", "with error bad.db:2:"),
        ("file empty.db a.test", "has no SOA record for origin a.test."),
        ("import Corefile", "maximum import depth"),
        ("import ghost", "File to import not found: ghost"),
        ("bind eth99", "not a valid IP address or interface name"),
        ("bufsize 100", "Wrong argument count or unexpected line ending after '100'"),
        ("cache {", "Corefile:1 - Error during parsing: Unexpected EOF"),
        ("}\n.:1053 {", "Corefile:4 - Error during parsing: cannot serve dns://.:1053 - it is already defined"),
    ],
)
def test_a_mistake_is_named_with_its_place(tmp_path, monkeypatch, capfd, line, message):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("kubette.component_base.run.set_title", lambda *_: None)
    (tmp_path / "Corefile").write_text(f".:1053 {{\nerrors\n{line}\n}}\n")
    (tmp_path / "bad.db").write_text("@ 60 SOA ns admin 1 1 1 1 1\nweb A 192.0.2.300\n")
    (tmp_path / "empty.db").write_text("")
    assert main([]) == 1
    assert message in capfd.readouterr().err


def refuses(port: int) -> bool:
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) != 0


def test_a_lame_duck_is_healthy_and_serves_but_is_not_ready(tmp_path):
    health = free_port()
    ready = free_port()
    corefile = f".:{{$PORT}} {{\nwhoami\nready :{ready}\nhealth :{health} {{\nlameduck 1m\n}}\n}}"
    with running(tmp_path, {"Corefile": corefile}) as server:
        assert server.ask("a.test A").startswith("NOERROR")
        server.process.send_signal(signal.SIGINT)
        server.wait_for_log("[INFO] plugin/health: Going into lameduck mode for 1m0s")
        assert refuses(ready)
        assert not refuses(health)
        assert server.ask("a.test A").startswith("NOERROR")
        server.process.send_signal(signal.SIGINT)
        assert server.process.wait() == 2


def test_the_queries_that_have_begun_are_finished_after_sigterm(tmp_path):
    with contextlib.ExitStack() as stack:
        upstream = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        upstream.bind(("127.0.0.1", 0))
        corefile = f".:{{$PORT}} {{\nforward . 127.0.0.1:{upstream.getsockname()[1]} {{\nprefer_udp\n}}\n}}"
        server = stack.enter_context(running(tmp_path, {"Corefile": corefile}))
        address = ("127.0.0.1", server.port)
        idle = stack.enter_context(socket.create_connection(address, 30))
        tcp = stack.enter_context(socket.create_connection(address, 30))
        udp = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        udp.settimeout(30)
        query = dnslib.DNSRecord.question("a.test").pack()
        tcp.sendall(len(query).to_bytes(2) + query)
        udp.sendto(query, address)
        forwarded = [upstream.recvfrom(512) for _ in range(2)]
        server.process.terminate()
        assert idle.recv(1) == b""
        assert refuses(server.port)
        for wire, sender in forwarded:
            upstream.sendto(dnslib.DNSRecord.parse(wire).replyZone("a.test. 60 A 192.0.2.1").pack(), sender)
        assert dnslib.DNSRecord.parse(tcp.recv(512)[2:]).rr
        assert dnslib.DNSRecord.parse(udp.recv(512)).rr
        assert server.process.wait() == 0
