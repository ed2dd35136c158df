"""What curl's stand-in sends, prints and exits with. The real curl confirms the table."""

import http.server
import shlex
import signal
import socket
import ssl
import subprocess
import threading

import pytest

from harness.tls import pki
from kubette.runtime.stand_ins import curl, wget

FORM = "application/x-www-form-urlencoded"
# The arguments, the exit code, the output, and whether an error is shown.
CASES = [
    ("URL/200?a=b", 0, "GET /200?a=b None ", False),
    ("-d a=1 --data @form URL/200", 0, f"POST /200 {FORM} a=1&b=2", False),
    ("-X PUT -H 'content-type: a/b' -d c URL/200", 0, "PUT /200 a/b c", False),
    ("-I URL/200", 0, "HTTP/1.0 200 OK\r\nLocation: /201\r\n\r\n", False),
    ("-o page -w '%{http_code}\\n' URL/404", 0, "404\n", False),
    ("URL/302", 0, "GET /302 None ", False),
    ("-L URL/300", 0, "GET /201 None ", False),
    ("--location URL/400", 0, "GET /400 None ", False),
    ("-f URL/399", 0, "GET /399 None ", False),
    ("-f URL/400", 22, "", False),
    ("-fS URL/400", 22, "", True),
    ("-v -o page URL/200", 0, "", True),
    ("-L URL/308", 47, "", False),
    ("URL/000", 52, "", False),
    ("-w %{http_code} CLOSED", 7, "000", False),
    ("-m 0.02 SILENT", 28, "", False),
    ("pigeon://URL", 1, "", False),
]


class Handler(http.server.BaseHTTPRequestHandler):
    """Responds with the status that the path names, and repeats the request."""

    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        if status := int(self.path[1:4]):
            self.send_response_only(status)
            self.send_header("Location", "/308" if status == 308 else "/201")
            self.end_headers()
            self.wfile.write(f"{self.command} {self.path} {self.headers['Content-Type']} {body}".encode())

    do_POST = do_PUT = do_HEAD = do_GET
    wbufsize = -1


@pytest.fixture
def words_of(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "form").write_text("b=2\n")
    with (
        http.server.HTTPServer(("127.0.0.1", 0), Handler) as server,
        socket.create_server(("127.0.0.1", 0)) as silent,
        socket.socket() as closed,
    ):

        def words(line):
            for name, bound in {"URL": server.socket, "SILENT": silent, "CLOSED": closed}.items():
                line = line.replace(name, f"127.0.0.1:{bound.getsockname()[1]}")
            return ["-s", *shlex.split(line)]

        closed.bind(("127.0.0.1", 0))
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        alarm = signal.getsignal(signal.SIGALRM)
        yield words
        signal.signal(signal.SIGALRM, alarm)
        server.shutdown()


def test_each_option_and_failure_has_the_outcome_that_it_has_in_curl(words_of, capsys, tmp_path):
    for line, *expected in CASES:
        code = curl.curl(words_of(line))
        output, errors = capsys.readouterr()
        assert [code, output, bool(errors)] == expected, line
    assert (tmp_path / "page").read_text() == "GET /200 None "


def test_what_the_stand_in_cannot_do_is_refused(words_of, capsys):
    for line in ("URL/200 URL/200", "-w %{time_total} URL/200"):
        assert curl.curl(words_of(line)) == 1
        assert capsys.readouterr().err.startswith("curl: this stand-in ")


@pytest.mark.slow
@pytest.mark.needs("curl")
def test_the_real_curl_agrees(words_of):
    for line, *expected in CASES:
        done = subprocess.run(["curl", "-q", "--noproxy", "*", *words_of(line)], capture_output=True, check=False)
        assert [done.returncode, done.stdout.decode(), bool(done.stderr)] == expected, line


@pytest.mark.slow
def test_curl_checks_a_certificate_unless_it_is_told_not_to_and_wget_never_does(words_of, tmp_path, monkeypatch):
    authority = pki.Authority(tmp_path, "ca")
    issued = authority.issue("web", addresses=["127.0.0.1"])
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "none"))  # Loading the host's CAs takes long.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(issued.cert, issued.key)
    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        url = f"https://127.0.0.1:{server.server_port}/200"
        try:
            codes = [curl.curl(words_of(f"{flag} {url}")) for flag in ("", "-k", f"--cacert {authority.cert}")]
            assert codes == [60, 0, 0]
            assert [wget.main(["-O", "page", url.replace("/200", path)]) for path in ("/200", "/000")] == [0, 1]
        finally:
            server.shutdown()
