"""Which address of this machine the API server advertises."""

import ipaddress

from kubette.component_base import logs
from kubette.kubeadm.configuration.config import ConfigError
from kubette.stdx import go_addresses, ip_family, own_addresses, system_errors
from kubette.stdx.ip_family import IPV4, Family

UNSPECIFIED = "0.0.0.0"

log = logs.logger(__name__)


def chosen(wanted: str) -> str:
    """Return the address to advertise, which is the default for "" and `0.0.0.0`. Raises ConfigError."""
    if not wanted:
        return default()
    address = go_addresses.sloppy_ip_or_none(wanted)
    if address is None:
        raise ConfigError(f'couldn\'t use "{wanted}" as "apiserver-advertise-address", must be ipv4 or ipv6 address')
    if address.is_loopback:
        raise ConfigError("unable to select an IP from lo network interface")
    return default(ip_family.of(str(address))) if address.is_unspecified else str(address)


def check(address: str) -> None:
    """Raise ConfigError if other machines could not reach an API server at this address."""
    found = ipaddress.ip_address(address)
    if found.is_unspecified or found.is_multicast or found.is_link_local or address == "255.255.255.255":
        raise ConfigError(f'cannot use "{address}" as the bind address for the API Server')


def default(family: Family = IPV4) -> str:
    """Return the address of the default route's interface, or warn."""
    try:
        return own_addresses.of_default_route(family)
    except OSError as error:
        cause = system_errors.cause(error)
        log.line("W", f"WARNING: could not obtain a bind address for the API Server: {cause}; using: {UNSPECIFIED}")
        return UNSPECIFIED
