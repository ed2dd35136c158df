"""Chooses the addresses that a kubelet reports for its node (upstream: nodestatus.NodeAddress)."""

import contextlib
import errno
import ipaddress
import socket

from kubette.kubelet.node import machine
from kubette.stdx import go_addresses, input_files, ip_family, own_addresses
from kubette.stdx.ip_family import IPV4, IPV6


def are_specified(node_ips: tuple[str, ...]) -> bool:
    """Return whether --node-ip names addresses. `0.0.0.0` and `::` only say which family is preferred."""
    return bool(node_ips) and all(address != ip_family.of(address).any_address for address in node_ips)


def choose(node_ips: tuple[str, ...], node_name: str) -> tuple[str, ...]:
    """Return the addresses of --node-ip, or else one of the node's name, or else that of the default route."""
    if are_specified(node_ips):
        return node_ips
    if address := go_addresses.sloppy_ip_or_none(node_name):
        return (str(address),)
    # With no family to choose, the start does not wait for a DNS server.
    if not own_addresses.has_ipv6() and not _is_in_hosts_file(node_name):
        return (machine.default_address(),)
    preferred = ip_family.of(node_ips[0]) if node_ips else IPV4
    if named := _own_addresses_of(node_name):
        return (preferred.first(named) or named[0],)
    if preferred == IPV6:
        with contextlib.suppress(OSError):
            return (own_addresses.of_default_route(IPV6),)
    return (machine.default_address(),)


def _is_in_hosts_file(name: str) -> bool:
    try:
        return name.encode() in input_files.read("/etc/hosts").split()
    except OSError:
        return False


def _own_addresses_of(name: str) -> list[str]:
    try:
        found = socket.getaddrinfo(name, None, type=socket.SOCK_DGRAM)
    except (OSError, UnicodeError):
        return []
    addresses = [ipaddress.ip_address(entry[4][0]) for entry in found]
    return [str(each) for each in addresses if not (each.is_loopback or each.is_link_local or is_foreign(str(each)))]


def is_foreign(address: str) -> bool:
    try:
        with socket.socket(ip_family.of(address).number, socket.SOCK_DGRAM) as probe:
            probe.bind((str(ipaddress.ip_address(address)), 0))
    except ValueError:
        return True
    except OSError as error:
        return error.errno == errno.EADDRNOTAVAIL
    return False
