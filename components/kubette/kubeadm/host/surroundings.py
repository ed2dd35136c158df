"""The preflight checks that only warn: of the machine's name, swap, firewall and proxy (upstream: app/preflight)."""

import contextlib
import os
import socket
from collections.abc import Iterable, Iterator
from pathlib import Path

from kubette.component_base import error_text
from kubette.component_base.http import _proxy_rules
from kubette.component_base.node import swap_areas
from kubette.kubeadm.host import helper_programs
from kubette.stdx import go_addresses, go_urls

_UNIT_DIRECTORIES = ("/etc/systemd/system", "/usr/lib/systemd/system")


def _lookup_failure(name: str) -> str:
    try:
        socket.getaddrinfo(name, None)
    except socket.gaierror as error:
        return error_text.of_lookup(error, name)
    except UnicodeError:  # One of the name's labels is too long for DNS.
        return f"lookup {name}: no such host"
    return ""


def hostname(name: str) -> Iterator[tuple[str, str]]:
    """Yield warnings if the node's name does not resolve."""
    if cause := _lookup_failure(name):
        yield "Hostname", f'hostname "{name}" could not be reached'
        yield "Hostname", f'hostname "{name}": {cause}'


def swap() -> Iterator[tuple[str, str]]:
    if swap_areas.rows():
        yield (
            "Swap",
            "swap is supported for cgroup v2 only. The kubelet must be properly configured to use swap. Please refer "
            "to https://kubernetes.io/docs/concepts/architecture/nodes/#swap-memory, or disable swap on the node",
        )


async def firewall(ports: Iterable[int]) -> list[tuple[str, str]]:
    """Return a warning if firewalld runs."""
    if not any(Path(directory, "firewalld.service").exists() for directory in _UNIT_DIRECTORIES):
        return []
    code, _ = await helper_programs.run("systemctl", "is-active", "firewalld")
    listed = " ".join(map(str, ports))
    text = f"firewalld is active, please ensure ports [{listed}] are open or your cluster may not function correctly"
    return [] if code else [("Firewalld", text)]


def _url(host: str) -> str:
    return f"https://[{host}]:1234" if ":" in host else f"https://{host}"  # Upstream shows this port too.


def _proxy_of(host: str) -> str:
    with contextlib.suppress(ValueError):  # A setting that cannot be used leads to no proxy.
        if found := _proxy_rules.proxy_of(go_urls.parse(_url(host)), os.environ):
            return found.geturl()
    return ""


def proxy(host: str, networks: Iterable[str] = ()) -> Iterator[tuple[str, str]]:
    """Yield a warning for the API server's host and for each network, unless NO_PROXY exempts it."""
    if through := _proxy_of(host):
        yield (
            "HTTPProxy",
            f'Connection to "{_url(host)}" uses proxy "{through}". If that is not intended, adjust your proxy settings',
        )
    for network in networks:
        if through := _proxy_of(str(go_addresses.parse_sloppy_cidr(network)[1].network_address + 1)):
            yield (
                "HTTPProxyCIDR",
                f'connection to "{network}" uses proxy "{through}". This may lead to malfunctional cluster setup. Make '
                "sure that Pod and Services IP ranges specified correctly as exceptions in proxy configuration",
            )
