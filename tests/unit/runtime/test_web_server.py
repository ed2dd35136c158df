"""nginx's stand-in: its configuration as far as it goes, and its answers."""

import signal
import subprocess
import sys
import urllib.request
from pathlib import Path

import pytest

from harness.processes.eventually import eventually
from harness.processes.ports import free_port
from kubette.runtime.stand_ins import web_server


def test_a_site_is_read_from_nginx_configuration() -> None:
    text = (
        "http { server { listen 8080; listen [::]:8080; root /srv; # a comment\n"
        " location = /healthz { return 200 'ok\\n'; } } }"
    )
    (site,) = web_server.parse_nginx(text, "x")
    assert (site.ports, site.root) == ([8080, 8080], "/srv")
    assert web_server.answer(site, "GET", "/healthz").body == b"ok\n"


def test_what_would_matter_and_is_not_played_is_refused() -> None:
    with pytest.raises(web_server.ConfigurationError, match=r'\[emerg\] unknown directive "proxy_pass"'):
        web_server.parse_nginx("server { location / { proxy_pass http://x; } }", "x")


def test_pages_redirects_and_errors(tmp_path: Path) -> None:
    (tmp_path / "index.html").write_text("hello")
    (tmp_path / "docs").mkdir()
    site = web_server.Site([80], str(tmp_path))
    page = web_server.answer(site, "GET", "/?x=1")
    assert (page.status, page.body, page.kind) == (200, b"hello", "text/html")
    assert web_server.answer(site, "GET", "/", dict(page.headers)["Last-Modified"]).status == 304
    assert web_server.answer(site, "GET", "/docs").headers == (("Location", "/docs/"),)
    assert web_server.answer(site, "GET", "/docs/").status == 403
    assert web_server.answer(site, "GET", "/none").status == 404
    assert web_server.answer(site, "GET", "/../../etc/passwd").status == 404
    assert web_server.answer(site, "POST", "/").status == 405


@pytest.mark.slow
def test_a_reload_replaces_the_worker_unless_the_configuration_is_wrong(tmp_path: Path) -> None:
    port = free_port()
    conf = tmp_path / "nginx.conf"
    conf.write_text(f"server {{ listen {port}; return 200 one; }}")
    script = f"import {web_server.__name__} as s; s.PID_FILE = '{tmp_path}/pid'; exit(s.nginx())"
    with subprocess.Popen([sys.executable, "-c", script, "-c", conf], stderr=subprocess.PIPE, text=True) as master:

        def page_after(logged: str) -> bytes:
            assert any(logged in line for line in master.stderr or ())
            return page()

        def page() -> bytes:
            with urllib.request.urlopen(f"http://127.0.0.1:{port}", timeout=10) as response:
                return bytes(response.read())

        try:
            assert page_after("start worker process ") == b"one"
            conf.write_text("nonsense;")
            master.send_signal(signal.SIGHUP)
            assert page_after("unknown directive") == b"one"
            conf.write_text(f"server {{ listen {port}; return 200 two; }}")
            master.send_signal(signal.SIGHUP)
            eventually(page, lambda body: body == b"two")
        finally:
            master.send_signal(signal.SIGQUIT)
        assert master.wait(10) == 0
