"""Pure: finds mismatches between allocations and Services, in the words of upstream's repair controllers."""

import contextlib
import enum
import ipaddress
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from kubette.apimachinery import k8s, meta, timestamps
from kubette.kube_apiserver.allocators import needs
from kubette.kube_apiserver.allocators.needs import MANAGED_BY, MANAGER, Network, range_text

GRACE_S = 60.0  # the time that a request may take between allocating and storing its Service


class Remedy(enum.Enum):
    NONE = enum.auto()
    TAKE = enum.auto()
    RELEASE = enum.auto()


@dataclass(frozen=True, slots=True)
class Finding:
    """One mismatch. It compares equal across repair passes for as long as it persists."""

    what: str | int  # an address or a port
    remedy: Remedy
    reason: str
    message: str
    revision: int = 0  # of the IPAddress
    regarding: k8s.KubeObject | None = field(default=None, compare=False)
    wait_s: float = field(default=0.0, compare=False)  # counted from when it is first seen


def of_addresses(
    services: Sequence[k8s.Service], stored: Mapping[str, k8s.IPAddress | None], ranges: Sequence[Network], wall: float
) -> Iterator[Finding]:
    users: dict[str, list[k8s.Service]] = {}
    for service in services:
        for address in needs.addresses(service):
            users.setdefault(address, []).append(service)
    for address, using in users.items():
        if stored.get(address, {}) is not None:
            yield from _of_used_address(address, using, stored.get(address), ranges)
    names = {meta.key(service) for service in services}
    for address, claim in stored.items():
        if claim is not None and address not in users and meta.labels(claim).get(MANAGED_BY) == MANAGER:
            yield _of_unused_address(claim, _parent(claim) in names, wall)


def _parent(claim: k8s.IPAddress | None) -> str:
    """Return the key of the Service that an IPAddress names as its parent."""
    parent = (claim or {}).get("spec", {}).get("parentRef") or {}
    return (
        f"{parent.get('namespace')}/{parent.get('name')}"
        if not parent.get("group") and parent.get("resource") == "services"
        else ""
    )


def _of_used_address(
    address: str, using: Sequence[k8s.Service], claim: k8s.IPAddress | None, ranges: Sequence[Network]
) -> Iterator[Finding]:
    try:
        parsed = ipaddress.ip_address(address)
    except ValueError:  # It was written directly to etcd, without validation.
        yield Finding(
            address,
            Remedy.NONE,
            "ClusterIPNotValid",
            f"Cluster IP {address} is not a valid IP; please recreate Service",
            regarding=using[0],
        )
        return
    family = f"IPv{parsed.version}"
    owner, *others = sorted(using, key=lambda service: meta.key(service) != _parent(claim))
    if not any(parsed in network for network in ranges):
        message = f"Cluster IP [{family}]: {address} is not within any configured Service CIDR; please recreate service"
        yield Finding(address, Remedy.NONE, "ClusterIPOutOfRange", message, regarding=owner)
    elif claim is None:
        yield Finding(
            address,
            Remedy.TAKE,
            "ClusterIPNotAllocated",
            f"Cluster IP [{family}]: {address} is not allocated; repairing",
            regarding=owner,
        )
    elif meta.key(owner) != _parent(claim):
        message = f"the ClusterIP [{family}]: {address} for Service {meta.key(owner)} has a wrong reference; repairing"
        yield Finding(address, Remedy.TAKE, "ClusterIPNotAllocated", message, int(meta.resource_version(claim)), owner)
    for other in others[:1]:
        message = f"Cluster IP [{family}]:{address} was assigned to multiple services; please recreate service"
        yield Finding(address, Remedy.NONE, "ClusterIPAlreadyAllocated", message, regarding=other)


def _of_unused_address(claim: k8s.IPAddress, has_parent: bool, wall: float) -> Finding:
    address = meta.name(claim)
    age_s = 0.0
    with contextlib.suppress(ValueError):
        age_s = max(0.0, wall - timestamps.parse_time(meta.creation_timestamp(claim)))
    reason, state = (
        ("IPAddressWrongReference", "has a wrong reference;")
        if has_parent
        else ("IPAddressNotAllocated", "appears to have leaked:")
    )
    message = f"IPAddress: {address} for Service {_parent(claim)} {state} cleaning up"
    return Finding(address, Remedy.RELEASE, reason, message, int(meta.resource_version(claim)), claim, GRACE_S - age_s)


def of_ports(services: Sequence[k8s.Service], stored: set[int], ports: range) -> Iterator[Finding]:
    used: set[int] = set()
    for service in services:
        for port in needs.node_ports(service):
            if port not in ports:
                message = f"Port {port} is not within the port range {range_text(ports)}; please recreate service"
                yield Finding(port, Remedy.NONE, "PortOutOfRange", message, regarding=service)
            elif port in used:
                message = f"Port {port} was assigned to multiple services; please recreate service"
                yield Finding(port, Remedy.NONE, "PortAlreadyAllocated", message, regarding=service)
            elif port not in stored:
                yield Finding(
                    port, Remedy.TAKE, "PortNotAllocated", f"Port {port} is not allocated; repairing", regarding=service
                )
            used.add(port)
    for port in sorted(stored - used):
        yield Finding(
            port, Remedy.RELEASE, "", f"the node port {port} appears to have leaked: cleaning up", wait_s=GRACE_S
        )
