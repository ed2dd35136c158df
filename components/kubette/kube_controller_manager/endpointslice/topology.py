"""Pure: the zone hints of a Service with `service.kubernetes.io/topology-mode: Auto` (upstream's topologycache).

Each zone gets a share of the ready endpoints that matches its share of the cluster's CPU. An endpoint serves its own
zone, unless that zone has too many and another has too few.
"""

import math
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

from kubette.apimachinery import k8s, meta, quantity
from kubette.kube_controller_manager.objects import status
from kubette.stdx.mappings import get_in

ZONE = "topology.kubernetes.io/zone"
OVERLOAD = 0.2  # An endpoint may get this much more traffic than its fair share.
_CONTROL_PLANE = ("node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master")


class NoHintsError(Exception):
    """Hints would do harm or cannot be computed. The message is upstream's."""


def is_automatic(service: k8s.Service) -> bool:
    annotations = meta.annotations(service)
    mode = annotations.get(
        "service.kubernetes.io/topology-aware-hints", annotations.get("service.kubernetes.io/topology-mode")
    )
    return mode in ("Auto", "auto")


def cpu_shares(nodes: Iterable[k8s.Node]) -> dict[str, float]:
    """Return each zone's share of the CPU of the ready workers. It is empty if one of them has no zone or no CPU."""
    by_zone: Counter[str] = Counter()
    for node in nodes:
        labels = meta.labels(node)
        if any(role in labels for role in _CONTROL_PLANE) or not meta.is_condition_true(node, "Ready"):
            continue
        cpu = quantity.parse(get_in(status(node), "allocatable", "cpu", default="0")).milli_value
        if not labels.get(ZONE) or cpu == 0:
            return {}
        by_zone[labels[ZONE]] += cpu
    return {zone: cpu / by_zone.total() for zone, cpu in by_zone.items()}


def allocate(ready: Sequence[k8s.Endpoint], shares: Mapping[str, float]) -> dict[str, str]:
    """Map the address of each ready endpoint to the zone that it serves. Raises NoHintsError."""
    desired = _desired(len(ready), shares)
    if not all(endpoint.get("zone") for endpoint in ready):
        raise NoHintsError("One or more endpoints do not have a zone specified")
    hints = {endpoint["addresses"][0]: endpoint["zone"] for endpoint in ready}
    own = Counter(hints.values())
    excess = {zone: own[zone] - wanted for zone, wanted in sorted(desired.items())}
    while True:
        giver = max(excess, key=excess.__getitem__)
        receiver = min(excess, key=excess.__getitem__)
        gaps = (excess[giver], -excess[receiver])
        if max(gaps) < 1.0 or min(gaps) < 0.5:
            return hints
        moved = next(address for address, zone in hints.items() if zone == giver)
        hints[moved] = receiver
        excess[giver] -= 1
        excess[receiver] += 1


def _desired(endpoints: int, shares: Mapping[str, float]) -> dict[str, float]:
    if len(shares) < 2:
        raise NoHintsError("Insufficient Node information: allocatable CPU or zone not specified on one or more nodes")
    numbers = f"({endpoints} endpoints, {len(shares)} zones)"
    if endpoints < len(shares):
        raise NoHintsError(f"Insufficient number of endpoints {numbers}")
    minimum = {zone: math.ceil(share * endpoints * (1 / (1 + OVERLOAD))) for zone, share in shares.items()}
    if sum(minimum.values()) > endpoints:
        raise NoHintsError(
            f"Unable to allocate minimum required endpoints to each zone without exceeding overload threshold {numbers}"
        )
    return {zone: max(share * endpoints, minimum[zone]) for zone, share in shares.items()}
