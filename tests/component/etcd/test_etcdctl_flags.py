"""Golden: the flags by which etcdctl reaches a server and says who it is, beside the real one.

What flags do to the output: test_etcdctl_every_subcommand.
"""

import json
import re
import shlex
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import dnslib
import dnslib.server
import pytest

from harness.etcd import etcd_processes as etcd
from harness.etcd.etcd_processes import OURS, REAL, Done, Member
from harness.processes.eventually import eventually
from harness.processes.ports import free_ports
from harness.samples.golden import said
from harness.samples.help_layout import without_descriptions
from harness.session import judges
from harness.tls import pki

pytestmark = [pytest.mark.slow, pytest.mark.needs("etcdctl")]
BRIEF = "--command-timeout=1s --dial-timeout=1s"


@dataclass(frozen=True)
class Place:
    """A server that speaks TLS on one port and not on the other; words in capitals on command lines mean its files and
    URLs.
    """

    plain: str
    secure: str
    files: dict[str, str]

    def words(self, line: str) -> list[str]:
        names = {"PLAIN": self.plain, "BARE": self.secure.removeprefix("https://"), "SECURE": self.secure, **self.files}
        return [re.sub(r"[A-Z]{2,}", lambda found: names[found[0]], word) for word in shlex.split(line)]


@pytest.fixture(scope="module")
def place(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Place]:
    directory = tmp_path_factory.mktemp("tls")
    authority, other = pki.Authority(directory, "ca"), pki.Authority(directory, "other")
    server = authority.issue("server", addresses=["127.0.0.1"], names=["etcd.example", "host.example"])
    client = authority.issue("client")
    ports = free_ports(3)
    plain, secure = f"http://127.0.0.1:{ports[0]}", f"https://127.0.0.1:{ports[2]}"
    flags = [f"--listen-client-urls={plain},{secure}", f"--cert-file={server.cert}", f"--key-file={server.key}"]
    flags += [f"--trusted-ca-file={authority.cert}", "--client-cert-auth"]
    member = Member(OURS, directory / "data", ports[0], ports[1], *flags)
    try:
        member.wait_serving()
        yield Place(
            plain,
            secure,
            {"CA": authority.cert, "OTHER": other.cert, "CERT": client.cert, "KEY": client.key, "OTHERKEY": server.key},
        )
    finally:
        member.stop()


LINES = (
    (0, "--endpoints SECURE --cacert CA --cert CERT --key KEY put k v"),
    (0, "--endpoints BARE --cacert CA --cert CERT --key KEY get k"),
    (1, f"--endpoints SECURE --cacert CA {BRIEF} get k"),
    (1, f"--endpoints SECURE --cacert OTHER --cert CERT --key KEY {BRIEF} get k"),
    (1, f"--endpoints SECURE --cert CERT --key KEY {BRIEF} get k"),
    (1, f"--endpoints BARE {BRIEF} get k"),
    (0, "--endpoints SECURE --cacert OTHER --cert CERT --key KEY --insecure-skip-tls-verify get k"),
    (0, "--endpoints BARE --insecure-transport=false --insecure-skip-tls-verify --cert CERT --key KEY get k"),
    (1, f"--endpoints BARE --insecure-transport=false {BRIEF} get k"),
    (0, "--endpoints PLAIN --insecure-transport=false get k"),
    (0, "--endpoints PLAIN --cacert CA --write-out json --keepalive-time 10s --keepalive-timeout 1s get none --hex"),
    (128, "--endpoints SECURE --cacert '' get k"),
    (128, "--endpoints SECURE --cert '' get k"),
    (128, "--endpoints SECURE --key '' get k"),
    (128, "--endpoints SECURE --cert CERT get k"),
    (128, "--endpoints SECURE --key KEY get k"),
    (128, "--endpoints SECURE --cert KEY --key KEY get k"),
    (128, "--endpoints SECURE --cert CERT --key CERT get k"),
    (128, "--endpoints SECURE --cert /etc/hostname --key KEY get k"),
    (128, "--endpoints SECURE --cert CERT --key /etc/hostname get k"),
    (128, "--endpoints SECURE --cert CERT --key OTHERKEY get k"),
    (128, "--endpoints SECURE --cacert /nonexistent get k"),
    (128, "--endpoints SECURE --cacert /nonexistent watch k"),
    (128, "--endpoints SECURE --cert /nonexistent --key KEY get k"),
    (1, "--endpoints PLAIN gte k"),
    (1, "--endpoints PLAIN --keepalive-time soon get k"),
    (1, "--endpoints PLAIN --insecure-transport=maybe get k"),
)


@pytest.mark.parametrize(("code", "line"), LINES)
def test_a_server_is_reached_alike(place: Place, code: int, line: str) -> None:
    real, ours = (etcd.run(kind, place.words(line)) for kind in (REAL, OURS))
    assert (ours.code, said(ours.stderr)) == (real.code, said(real.stderr))
    assert without_descriptions(ours.stdout) == without_descriptions(real.stdout)  # A wrong flag prints the help.
    assert real.code == code, real


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        ("--endpoints SECURE --cacert OTHER get k", "x509: certificate signed by unknown authority"),
        ("--endpoints 127.0.0.1:1 endpoint health", "dial tcp 127.0.0.1:1: connect: connection refused"),
        ("--endpoints unix:///nonexistent get k", "dial unix /nonexistent: connect: no such file or directory"),
        ("--endpoints 127.0.0.1:1,127.0.0.2:1 put k v", ":1: connect: connection refused"),
        ("--endpoints PLAIN get k --rev 9999", "code = OutOfRange desc = etcdserver: mvcc: required revision"),
    ],
)
def test_a_warning_has_the_cause_of_a_failed_call(place: Place, line: str, cause: str) -> None:
    """The causes are in the words of etcdctl 3.5. Debian's 3.4 has the warning, but not why a connection has failed."""
    warning = json.loads(etcd.run(OURS, place.words(f"{BRIEF} {line}")).stderr.splitlines()[0])
    assert warning["msg"] == "retrying of unary invoker failed"
    assert cause in warning["error"]


@pytest.mark.parametrize("kind", [REAL, OURS])
def test_a_snapshot_without_certificates_waits_until_its_timeout(place: Place, kind: str, tmp_path: Path) -> None:
    done = etcd.run(kind, [*place.words(f"--endpoints BARE {BRIEF} snapshot save"), str(tmp_path / "saved")])
    assert (done.code, said(done.stderr)) == (5, "Error: context deadline exceeded")


def test_users_say_who_they_are(place: Place) -> None:
    # a password costs a server time, and who it is has to be known within the first
    patient = "--dial-timeout=30s --command-timeout=30s"

    def both(line: str) -> Done:
        real, ours = (etcd.run(kind, place.words(f"--endpoints PLAIN {patient} {line}")) for kind in (REAL, OURS))
        assert (ours.code, ours.stdout, said(ours.stderr)) == (real.code, real.stdout, said(real.stderr)), line
        return real

    for line in ("user add root:pw", "user grant-role root root", "auth enable"):
        assert etcd.run(REAL, place.words(f"--endpoints PLAIN {line}")).code == 0
    lines = (
        ("--user root:pw", 0),
        ("--user root --password pw", 0),
        ("--user root --password bad", 2),
        ("--user root:pw --password pw", 2),
        ("--password pw", 1),
    )
    codes = [both(f"{who} get none").code for who, _ in lines]
    assert etcd.run(REAL, place.words(f"--endpoints PLAIN {patient} --user root:pw auth disable")).code == 0
    assert codes == [code for _, code in lines]


def test_what_was_set_is_told(place: Place) -> None:
    """--debug; the client library's own lines are its own."""
    told = []
    for kind in (REAL, OURS):
        done = etcd.run(
            kind,
            place.words("--endpoints PLAIN --debug --user a:b get none"),
            more={"ETCDCTL_DIAL_TIMEOUT": "3s", "ETCDCTL_NONSENSE": "1"},
        )
        told.append(
            [
                line[line.find("pkg/flags:") :] if "pkg/flags:" in line else line
                for line in done.stderr.splitlines()
                if "ETCDCTL_" in line
            ]
        )
    assert told[0] == told[1] != []


@pytest.mark.parametrize("kind", [REAL, OURS])
def test_a_mirror_has_files_of_its_own(place: Place, kind: str) -> None:
    """Those of the destination: `--dest-cacert`, `--dest-cert`, `--dest-key`, and whether it speaks TLS at all."""
    etcd.run(REAL, place.words(f"--endpoints PLAIN put from-{kind}/a 1"))
    secured = "--dest-cacert CA --dest-cert CERT --dest-key KEY --dest-insecure-transport=false"
    line = f"--endpoints PLAIN make-mirror {secured} --prefix from-{kind}/ --dest-prefix to-{kind}/ SECURE"
    with subprocess.Popen(
        [*etcd.program(kind, "etcdctl"), *place.words(line)], env=etcd.environment(), stdout=subprocess.DEVNULL
    ) as process:
        try:
            eventually(
                lambda: etcd.run(REAL, place.words(f"--endpoints PLAIN get to-{kind}/a")).stdout,
                lambda said: said == f"to-{kind}/a\n1\n",
                30,
            )
        finally:
            process.terminate()


class _Records(dnslib.server.BaseResolver):  # type: ignore[misc]
    """SRV records by name: ports of this host, which is called host.example."""

    def __init__(self, ports: dict[str, int]) -> None:
        self._ports = ports

    def resolve(self, request: dnslib.DNSRecord, _: object) -> dnslib.DNSRecord:
        answer = request.reply()
        name, kind = request.q.qname, request.q.qtype
        port = self._ports.get(str(name).rstrip("."))
        if port is None and name != "host.example.":
            answer.header.rcode = dnslib.RCODE.NXDOMAIN
        elif port is not None and kind == dnslib.QTYPE.SRV:
            answer.add_answer(dnslib.RR(name, kind, rdata=dnslib.SRV(0, 0, port, "host.example")))
        elif port is None and kind == dnslib.QTYPE.A:
            answer.add_answer(dnslib.RR(name, kind, rdata=dnslib.A("127.0.0.1")))
        return answer


@pytest.mark.root
@pytest.mark.needs("unshare", "mount")
def test_endpoints_are_found_by_dns(place: Place, tmp_path: Path) -> None:
    resolv_conf = tmp_path / "resolv.conf"
    resolv_conf.write_text("nameserver 127.0.0.1\n")
    there = 'mount --bind "$1" /etc/resolv.conf; shift; exec "$@"'
    wrap = [str(judges.find("unshare")), "-m", "--propagation", "private", "sh", "-ec", there, "sh", str(resolv_conf)]
    plain, secure = (int(url.rpartition(":")[2]) for url in (place.plain, place.secure))
    ports = {
        "_etcd-client._tcp.etcd.example": plain,
        "_etcd-client-ssl._tcp.both.example": secure,
        "_etcd-client._tcp.both.example": plain,
    }
    ports |= {"_etcd-client-ssl-two._tcp.etcd.example": secure}
    server = dnslib.server.DNSServer(_Records(ports), address="127.0.0.1", port=53)
    server.start_thread()
    try:
        for code, line in (
            (0, "--discovery-srv etcd.example put found 1"),
            (0, "-d etcd.example get found"),
            (0, "--discovery-srv etcd.example --discovery-srv-name two --cacert CA --cert CERT --key KEY get found"),
            (
                0,
                (
                    "--discovery-srv etcd.example --discovery-srv-name two --insecure-discovery=false --cacert CA "
                    "--cert CERT --key KEY get found"
                ),
            ),
            (
                0,
                (
                    "--discovery-srv both.example --insecure-discovery=false --cacert CA --cert CERT --key KEY "
                    "--insecure-skip-tls-verify get found"
                ),
            ),
            (
                1,
                (
                    "--discovery-srv both.example --insecure-discovery=false --cacert CA --cert CERT --key KEY "
                    f"{BRIEF} get found"
                ),
            ),
            (1, "--discovery-srv none.example get found"),
        ):
            endings = []
            for kind in (REAL, OURS):
                command = [*wrap, *etcd.program(kind, "etcdctl"), *place.words(line)]
                done = subprocess.run(command, capture_output=True, text=True, env=etcd.environment(), timeout=60)
                endings.append((done.returncode, done.stdout, said(done.stderr)))
            assert endings[1] == endings[0], line
            assert endings[0][0] == code, endings
    finally:
        server.stop()
        server.server.server_close()
