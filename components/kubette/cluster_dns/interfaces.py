"""The addresses of this pod, and the plugin bind, which chooses among them."""

import socket
from collections.abc import Sequence

from kubette.cluster_dns import names
from kubette.cluster_dns.corefile import Block

EVERY_ADDRESS = ""


def _by_name() -> dict[str, list[str]]:
    import psutil

    families = (socket.AF_INET, socket.AF_INET6)
    found = {}
    for name, addresses in psutil.net_if_addrs().items():
        found[name] = [each.address for each in addresses if each.family in families]
    return found


def own_addresses() -> list[str]:
    """Return the IPv4 addresses at which other pods reach this one."""
    found = []
    for addresses in _by_name().values():
        found += [address for address in addresses if ":" not in address and not address.startswith("127.")]
    return found


def listen_hosts(block: Block) -> list[str]:
    """Read the directives `bind ADDRESS|INTERFACE... { except ... }`. Raises CorefileError."""
    if not block.all("bind"):
        return [EVERY_ADDRESS]
    hosts = []
    for directive in block.all("bind"):
        with directive.reading():
            if not directive.arguments:
                raise ValueError("at least one address or interface name is expected")
            excepted = _addresses(directive.option("except") or ())
            hosts += [host for host in _addresses(directive.arguments) if host not in excepted]
    return list(dict.fromkeys(hosts))


def _addresses(words: Sequence[str]) -> list[str]:
    interfaces = _by_name()
    addresses = []
    for word in words:
        if word in interfaces:
            addresses += interfaces[word]
        elif address := names.canonical_address(word):
            addresses.append(address)
        else:
            raise ValueError(f'not a valid IP address or interface name: "{word}"')
    return addresses
