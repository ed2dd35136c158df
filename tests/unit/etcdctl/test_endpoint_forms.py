"""etcd's clients read an endpoint as upstream's do, and name its flaw when they dial."""

import re

import pytest

from kubette.etcd_api.endpoints import parse_endpoint


@pytest.mark.parametrize(
    ("text", "scheme", "place"),
    [
        ("127.0.0.1:2379", "", ("127.0.0.1", 2379)),
        (":2379", "", ("localhost", 2379)),
        ("HTTPS://me@[::1]:2379/path", "https", ("::1", 2379)),
        ("http://[fe80::1%25lo]:1", "http", ("fe80::1%lo", 1)),
        ("https://[127.0.0.1]:2379", "https", ("127.0.0.1", 2379)),
        ("https://[localhost]:2379", "https", ("localhost", 2379)),
    ],
)
def test_an_endpoint_names_a_host_and_a_port(text: str, scheme: str, place: tuple[str, int]) -> None:
    endpoint = parse_endpoint(text)
    assert (endpoint.scheme, endpoint.host_and_port()) == (scheme, place)


@pytest.mark.parametrize(("text", "path"), [("unix:///a/b", "/a/b"), ("unixs://a:0", "a:0"), ("unix:a%zz", "a%zz")])
def test_a_socket_has_any_path(text: str, path: str) -> None:
    endpoint = parse_endpoint(text)
    assert (endpoint.is_unix, endpoint.address) == (True, path)


@pytest.mark.parametrize(
    ("text", "flaw"),
    [
        ("[127.0.0.1:2379]", "address [127.0.0.1:2379]: missing port in address"),
        ("http://[127.0.0.1:2379]", "address http://[127.0.0.1:2379]: too many colons in address"),
        ("https://localhost", "address localhost: missing port in address"),
        ("localhost:99999", "address 99999: invalid port"),
        ("a..b:1", "lookup a..b: no such host"),
    ],
)
def test_the_flaw_of_an_endpoint_shows_when_it_is_dialled(text: str, flaw: str) -> None:
    endpoint = parse_endpoint(text)
    with pytest.raises(ValueError, match=f"^dial tcp: {re.escape(flaw)}$"):
        endpoint.host_and_port()
