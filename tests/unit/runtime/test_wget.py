"""wget of BusyBox: one try, its words, its exit codes."""

import http.server
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from kubette.runtime.stand_ins import wget


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path == "/old":
            self.send_response(302)
            self.send_header("Location", "/new")
            self.end_headers()
            return
        self.send_response(404 if self.path == "/none" else 200)
        self.end_headers()
        self.wfile.write(f"{self.command} {self.path} {self.headers.get('X-A', '')}".encode())

    do_POST = do_GET

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def url() -> Iterator[str]:
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()
        thread.join()


def test_a_page_goes_to_the_standard_output_or_a_file(
    url: str, tmp_path: Path, capfdbinary: pytest.CaptureFixture[bytes]
) -> None:
    assert wget.main(["-qO-", "--header", "X-A: 1", f"http://{url}/old"]) == 0
    assert capfdbinary.readouterr() == (b"GET /new 1", b"")
    assert wget.main(["-P", str(tmp_path), f"{url}/page", "--post-data=x"]) == 0
    assert (tmp_path / "page").read_text() == "POST /page "
    assert b"saving to" in capfdbinary.readouterr().err


def test_what_goes_wrong_is_said_once(url: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert wget.main(["--spider", "-T", "5", url]) == 0
    assert capsys.readouterr().err.endswith("remote file exists\n")
    for words, text in (
        (["-q", f"{url}/none"], "wget: server returned error: HTTP/1.0 404 Not Found\n"),
        (["-q", "http://127.0.0.1:1"], "wget: can't connect to remote host (127.0.0.1): Connection refused\n"),
        (["-q", "http://no.such.name.invalid"], "wget: bad address 'no.such.name.invalid'\n"),
    ):
        assert wget.main(words) == 1
        assert capsys.readouterr().err == text


def test_headers_are_shown_a_file_is_posted_and_only_a_named_output_is_overwritten(url, tmp_path, capsys):
    page = tmp_path / "index.html"
    page.touch()
    assert wget.main(["-qS", "-P", str(tmp_path), url]) == 1
    lines = capsys.readouterr().err.splitlines()
    assert (lines[0], lines[-1]) == ("  HTTP/1.0 200 OK", f"wget: can't open '{page}': File exists")
    assert wget.main(["-qO", str(page), f"--post-file={page}", url]) == 0
    assert page.read_text() == "POST / "
    for words, start in (([], "Usage: "), (["-Z"], "wget: option"), ([f"pigeon://{url}"], "wget: not an http")):
        assert wget.main(words) == 1
        assert capsys.readouterr().err.startswith(start)
