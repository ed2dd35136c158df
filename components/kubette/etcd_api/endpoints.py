"""Pure: reads the endpoint of an etcd client (upstream's `client/v3/internal/endpoint`).

As upstream, any text is an endpoint. What is wrong with it shows only when it is dialled, so the other endpoints of a
list still work.
"""

import re
from typing import NamedTuple

from kubette.stdx import go_addresses, go_urls

_UNIX_SCHEMES = ("unix", "unixs")


class Endpoint(NamedTuple):
    """An endpoint. Its `scheme` may be empty, and its `address` is `host:port` or the path of a socket."""

    scheme: str
    address: str

    @property
    def is_unix(self) -> bool:
        return self.scheme in _UNIX_SCHEMES

    def host_and_port(self) -> tuple[str, int]:
        """Return what to dial over TCP. Raises ValueError in the words of Go's dialer."""
        try:
            host, port = go_addresses.parse_host_port(self.address)
        except ValueError as error:
            raise ValueError(f"dial tcp: {error}") from None
        return host or "localhost", port


def parse_endpoint(text: str) -> Endpoint:
    scheme, colon, path = text.partition(":")
    if colon and scheme in _UNIX_SCHEMES:
        return Endpoint(scheme, path.removeprefix("//"))
    text = without_brackets(text)
    url = go_urls.parse_or_empty(text)
    if "://" in text and url.scheme in ("http", "https"):
        return Endpoint(url.scheme, url.host)
    return Endpoint("", text)


def without_brackets(endpoint: str) -> str:
    """Remove the brackets around an IPv4 address or a name, as in `https://[127.0.0.1]:2379`.

    Only IPv6 needs them. But people type them, because an etcdctl that was built with an older Go takes them.
    """
    return re.sub(r"\[([\w.-]+)\]", r"\1", endpoint)
