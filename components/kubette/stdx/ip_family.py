"""Pure: makes the address family a value, so that one piece of code serves IPv4 and IPv6."""

import ipaddress
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from kubette.stdx import go_addresses

Network = go_addresses.Network


class Family(NamedTuple):
    """IPv4 or IPv6.

    `name` is Kubernetes' word for the family, `number` is Linux's AF_ constant, and `size` is in bytes.
    """

    name: str
    number: int
    size: int
    any_address: str
    loopback: str

    @property
    def bits(self) -> int:
        return 8 * self.size

    @property
    def everything(self) -> str:
        """Return the network of all addresses."""
        return f"{self.any_address}/0"

    def among(self, texts: Iterable[str]) -> list[str]:
        """Return those addresses or networks that belong to this family."""
        return [text for text in texts if text and of(text) == self]

    def first(self, texts: Iterable[str]) -> str:
        """Return the first address or network of this family, or an empty string."""
        return next(iter(self.among(texts)), "")


IPV4 = Family("IPv4", 2, 4, "0.0.0.0", "127.0.0.1")
IPV6 = Family("IPv6", 10, 16, "::", "::1")
BOTH = (IPV4, IPV6)
BY_NAME = {family.name: family for family in BOTH}


def of(text: str) -> Family:
    """Return the family of an address or a network."""
    return IPV6 if ":" in text else IPV4


def in_api(address: str) -> Family:
    """Return the family that Kubernetes gives an address. `::ffff:10.0.0.1` is IPv4 there, but IPv6 for a socket."""
    return of(canonical(address))


def is_address(text: str) -> bool:
    return go_addresses.ip_or_none(text) is not None


def listed(text: str) -> list[str]:
    """Split a list such as `10.96.0.0/12,fd00::/112`, which is how Kubernetes writes a setting for both families."""
    return [word.strip() for word in text.split(",") if word.strip()]


def in_order_of(texts: Iterable[str], model: Sequence[str]) -> tuple[str, ...]:
    """Put those addresses or networks first that have the family of the model's first one."""
    primary = of(model[0]) if model else IPV4
    return tuple(sorted(texts, key=lambda text: of(text) != primary))


def packed(address: str) -> bytes:
    return ipaddress.ip_address(address).packed


def unpacked(content: bytes) -> str:
    return str(ipaddress.ip_address(content))


def canonical(host: str) -> str:
    """Return the one spelling of an address that can be compared as text (RFC 5952). Any other text stays."""
    return str(go_addresses.ip_or_none(host) or host) if ":" in host else host


def bracketed(host: str) -> str:
    """Return a host as a URL writes it."""
    return f"[{host}]" if ":" in host else host


def host_port(host: str, port: object) -> str:
    """Join a host and a port, as Go's net.JoinHostPort does."""
    return f"{bracketed(host)}:{port}"


def split_port(text: str) -> tuple[str, str]:
    """Split `host:port` or `[host]:port`. Any other text, such as an IPv6 address, is a host with an empty port."""
    try:
        return go_addresses.split_host_port(text)
    except ValueError:
        return text, ""


def with_port(text: str, port: int) -> str:
    """Add a port to a host that has none. An empty text stays empty."""
    return text if not text or split_port(text)[1] else host_port(text, port)
