"""A web page behind a proxy's path: its own addresses are moved, all else is the same to the byte."""

import pytest

from kubette.kube_apiserver.proxying.proxied_links import moved, rewritten

HOST, PREFIX = "10.244.1.2:80", "/api/v1/namespaces/d/services/web/proxy"


@pytest.mark.parametrize(
    ("address", "wanted"),
    [
        ("/style.css?v=1#top", f"{PREFIX}/style.css?v=1#top"),
        ("/", f"{PREFIX}/"),
        ("http://10.244.1.2:80/login", f"{PREFIX}/login"),
        ("style.css", "style.css"),
        ("https://example.com/a", "https://example.com/a"),
        ("//example.com/a", "//example.com/a"),
        (f"{PREFIX}/there/already", f"{PREFIX}/there/already"),
        ("mailto:a@b", "mailto:a@b"),
        ("#here", "#here"),
        ("http://[", "http://["),
    ],
)
def test_only_addresses_from_the_root_of_the_same_server_move(address: str, wanted: str) -> None:
    assert moved(address, HOST, PREFIX) == wanted


def test_a_page_keeps_everything_but_its_addresses() -> None:
    page = """<!doctype html>
<HTML><!-- <a href="/comment"> --><a class=x HREF='/a?b=1&amp;c=2' title="/no">ä</a>
<img src=/i.png><img src="i.png"/><script>var a = '<a href="/script">';</script><p data-src="/no">&copy; 1 < 2</p>
"""
    wanted = page.replace("HREF='/a?b=1&amp;c=2'", f'HREF="{PREFIX}/a?b=1&amp;c=2"').replace(
        "src=/i.png", f'src="{PREFIX}/i.png"'
    )
    assert rewritten(page.encode(), HOST, PREFIX).decode() == wanted
