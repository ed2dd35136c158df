"""Forwards ports of the machine to a pod with nf_tables rules (upstream: the CNI plugin portmap).

Each sandbox has a table of its own, so that opening and closing know nothing of other pods. A port answers on every
address of the machine, or on its `hostIP`, from outside, from the machine itself (127.0.0.1 too) and from the pod that
it leads to.
"""

import contextlib
import itertools
from pathlib import Path
from typing import TypedDict

from kubette.component_base import logs
from kubette.runtime.errors import CriError
from kubette.stdx import conntrack, ip_family, local_matches, nftables
from kubette.stdx.ip_family import IPV4, Family

log = logs.logger(__name__)


class Port(TypedDict):
    protocol: str
    host_ip: str
    host_port: int
    container_port: int


def open_ports(sandbox_id: str, address: str, ports: list[Port], bridge: str) -> None:
    """Forward the host ports of a sandbox to its address. Raises CriError when the kernel cannot."""
    family = ip_family.of(address)
    ports = [port for port in ports if ip_family.of(port.get("host_ip") or address) == family]
    try:
        if family == IPV4:
            # A packet from 127.0.0.1 leaves the machine only by an interface that is allowed to carry such addresses.
            Path(f"/proc/sys/net/ipv4/conf/{bridge}/route_localnet").write_text("1")
        _table(sandbox_id, address, ports).commit()
    except OSError as error:
        raise CriError("UNKNOWN", f'plugin type="portmap" failed (add): {error.strerror}') from error
    _delete_udp_flows(ports, family)


def _delete_udp_flows(ports: list[Port], family: Family) -> None:
    """Delete the UDP flows to these ports. Otherwise an existing client would never reach the new pod."""
    numbers = {port["host_port"] for port in ports if port["protocol"] == "UDP"}
    if not numbers:
        return
    try:
        conntrack.delete_udp_flows(lambda called, _: called[1] in numbers, family)
    except OSError as error:
        log.warning("Failed to delete stale conntrack entries", err=error)


def close_ports(sandbox_id: str) -> None:
    """Delete the rules of a sandbox's host ports, if it has any."""
    for family in ip_family.BOTH:
        batch = nftables.Batch(_name(sandbox_id), family.number)
        batch.delete_table()
        with contextlib.suppress(OSError):
            batch.commit()


def _name(sandbox_id: str) -> str:
    return f"kubette-hostport-{sandbox_id[:12]}"


def _table(sandbox_id: str, address: str, ports: list[Port]) -> nftables.Batch:
    family = ip_family.of(address)
    batch = nftables.Batch(_name(sandbox_id), family.number)
    batch.replace_table()
    to_here = local_matches.to_here(family, local_matches.has_fib(family))
    for name, hook in (("prerouting", nftables.PREROUTING), ("output", nftables.OUTPUT)):
        batch.hooked_chain(name, hook, nftables.DESTINATION_NAT, "nat")
        for port, here in itertools.product(ports, to_here):
            match = here
            if port.get("host_ip") and port["host_ip"] != family.any_address:
                match += nftables.destination_is(port["host_ip"])
            match += nftables.protocol() + nftables.equals(nftables.PROTOCOLS[port["protocol"]])
            match += nftables.destination_port() + nftables.equals(port["host_port"].to_bytes(2, "big"))
            batch.rule(name, match, nftables.lead_to(address, port["container_port"]))
    # Without masquerading, the pod would reply to itself or to its own loopback instead of this machine.
    batch.hooked_chain("postrouting", nftables.POSTROUTING, nftables.SOURCE_NAT, "nat")
    masquerade = nftables.destination_is(address) + nftables.masquerade()
    batch.rule("postrouting", nftables.source_is(address), masquerade)
    if family == IPV4:
        batch.rule("postrouting", nftables.source(), nftables.equals(nftables.LOOPBACK), masquerade)
        batch.hooked_chain("input", nftables.INPUT, nftables.FILTER)
        batch.rule("input", nftables.intrudes_on_loopback(), nftables.verdict(nftables.DROP))
    return batch
