"""Reads a machine's routes for Services on the machine itself, from the kernel or from a kube-proxy that relays."""

import json
import shutil
import subprocess
from itertools import starmap

from kubette.component_base.http import http_client
from kubette.component_base.node import iptables
from kubette.stdx import ip_family, nftables, nftables_reading, own_addresses
from kubette.stdx.ip_family import Family
from kubette.tools.check import service_rules
from kubette.tools.check.service_rules import Routes

TABLE = "kube-proxy"
METRICS_PORT = 10249
TIMEOUT_S = 10.0
_PROTOCOLS = {number[0]: name.lower() for name, number in nftables.PROTOCOLS.items()}


def tell() -> int:
    """Print the routes of each mode that has any."""
    print(json.dumps(read()))
    return 0


def read(metrics_port: int = METRICS_PORT) -> dict[str, Routes]:
    """Return the routes by proxy mode. The mode of a kube-proxy that responds is included even without rules."""
    modes: dict[str, Routes] = {}
    for family in own_addresses.families():
        for mode, routes in (("iptables", _iptables(family)), ("nftables", _nftables(family))):
            for entrance, endpoints in routes.items():
                modes.setdefault(mode, {}).setdefault(entrance, []).extend(endpoints)
    mode = _get(metrics_port, "/proxyMode")
    if mode == "userspace" and (relays := _get(metrics_port, "/relays")):
        modes[mode] = json.loads(relays)
    elif mode in ("iptables", "nftables"):
        modes.setdefault(mode, {})
    return modes


def _iptables(family: Family) -> Routes:
    program = iptables.program_name(family, "save")
    if not shutil.which(program):
        return {}
    saved = subprocess.run([program, "-t", "nat"], capture_output=True, text=True, errors="replace", check=False)
    return service_rules.of_iptables(saved.stdout)


def _nftables(family: Family) -> Routes:
    try:
        chains = nftables_reading.read_chains(TABLE, family)
        maps = {
            name: nftables_reading.read_jumps(TABLE, name, family) for leads in chains.values() for name in leads.maps
        }
    except OSError:  # a kernel without nf_tables
        return {}
    jumps = {name: leads.chains for name, leads in chains.items()}
    destinations = {name: list(starmap(ip_family.host_port, leads.destinations)) for name, leads in chains.items()}
    hooked = service_rules.reached("nat-prerouting", jumps, {})[0] & service_rules.reached("nat-output", jumps, {})[0]
    routes: Routes = {}
    for name in {name for chain in hooked & set(chains) for name in chains[chain].maps} & {
        "service-ips",
        "service-nodeports",
    }:
        for key, chain in maps[name].items():
            address = ip_family.unpacked(key[: family.size]) if name == "service-ips" else ""
            routes[f"{_PROTOCOLS.get(key[-8])} {ip_family.host_port(address, int.from_bytes(key[-4:-2]))}"] = (
                service_rules.reached(chain, jumps, destinations)[1]
            )
    return routes


def _get(port: int, path: str) -> str:
    try:
        status, body = http_client.fetch(f"http://127.0.0.1:{port}{path}", TIMEOUT_S)
    except http_client.FAILURES:
        return ""
    return body.decode(errors="replace") if status == 200 else ""
