"""Pure: compares a node's rules for Services with what the EndpointSlices require.

The expected routes are computed without kube-proxy's code, or a bug there would appear on both sides.
"""

import itertools
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from kubette.apimachinery import k8s, meta
from kubette.stdx import ip_family
from kubette.stdx.ip_family import IPV4, IPV6, Family
from kubette.stdx.mappings import get_in

Routes = dict[str, list[str]]  # from "tcp 10.96.0.1:443", or a node port's "tcp :30080", to endpoints' "address:port"


class Wanted(NamedTuple):
    """The acceptable endpoints, which include `must` and lie within `may`.

    Hints and local traffic allow several sets.
    """

    service: str
    must: set[str]
    may: set[str]
    needs_any: bool


def misfits(
    node: str, routes: Routes, services: Iterable[k8s.Service], slices: Sequence[k8s.EndpointSlice]
) -> dict[str, list[str]]:
    """Return the node's wrong rules in the form of `Sight.wrong`."""
    services = list(services)
    wanted = dict(_wanted(node, services, slices, IPV4))
    for entrance, own in _wanted(node, services, slices, IPV6):
        other = wanted.get(entrance, own)  # Both families share a node port.
        wanted[entrance] = Wanted(own.service, own.must | other.must, own.may | other.may, own.needs_any)
    wrong = {}
    for entrance in sorted({*wanted, *routes}):
        found = set(routes.get(entrance, ()))
        want = wanted.get(entrance)
        leads = f"the rules lead to {_listed(found)}"
        if want is None:
            if found:
                wrong[f"{node} has rules for {entrance}, which is no Service's"] = [leads]
        elif not want.must <= found <= want.may or (want.needs_any and not found):
            wrong[f"{node} sends {entrance} of Service {want.service} to the wrong endpoints"] = [
                leads,
                f"its EndpointSlices say {_listed(want.may)}",
            ]
    return wrong


def _listed(endpoints: set[str]) -> str:
    return ", ".join(sorted(endpoints)) or "nothing"


def _wanted(
    node: str, services: Iterable[k8s.Service], slices: Sequence[k8s.EndpointSlice], family: Family
) -> Iterator[tuple[str, Wanted]]:
    by_service: dict[str, list[k8s.EndpointSlice]] = {}
    for each in slices:
        labels = meta.labels(each)
        if each["addressType"] == family.name and _is_ours(labels) and "service.kubernetes.io/headless" not in labels:
            by_service.setdefault(f"{meta.namespace(each)}/{labels.get('kubernetes.io/service-name')}", []).append(each)
    for service in services:
        spec = service["spec"]
        name = meta.key(service)
        cluster_ip = family.first(map(ip_family.canonical, spec.get("clusterIPs") or [spec.get("clusterIP", "")]))
        if cluster_ip in ("", "None") or not _is_ours(meta.labels(service)):
            continue
        ingress = get_in(service, "status", "loadBalancer", "ingress") or ()
        outside = [
            *(spec.get("externalIPs") or ()),
            *(each["ip"] for each in ingress if each.get("ip") and each.get("ipMode", "VIP") == "VIP"),
        ]
        for port in spec.get("ports") or ():
            endpoints = list(_endpoints(port, by_service.get(name, ())))
            everywhere = _usable(endpoints)
            here = _usable([each for each in endpoints if each[1].get("nodeName") == node])
            has_hints = any(endpoint.get("hints") for _, endpoint in endpoints)
            spread = Wanted(name, set() if has_hints else everywhere, everywhere, bool(everywhere))
            protocol = port.get("protocol", "TCP").lower()
            is_local = spec.get("internalTrafficPolicy") == "Local"
            yield (
                f"{protocol} {_as_in_rules(cluster_ip, port['port'])}",
                Wanted(name, here, here, False) if is_local else spread,
            )
            # With externalTrafficPolicy Local, the node's own pods may still be routed to any endpoint.
            external = (
                Wanted(name, here, here | everywhere, False) if spec.get("externalTrafficPolicy") == "Local" else spread
            )
            for address in family.among(map(ip_family.canonical, outside)):
                yield f"{protocol} {_as_in_rules(address, port['port'])}", external
            if port.get("nodePort"):
                yield f"{protocol} :{port['nodePort']}", external


def _as_in_rules(address: str, port: int) -> str:
    """Format an address as the rules do. The API keeps the user's spelling of IPv6, and the kernel does not."""
    return ip_family.host_port(ip_family.canonical(address), port)


def _is_ours(labels: Mapping[str, str]) -> bool:
    return "service.kubernetes.io/service-proxy-name" not in labels


def _endpoints(port: k8s.ServicePort, slices: Iterable[k8s.EndpointSlice]) -> Iterator[tuple[str, k8s.Endpoint]]:
    for each in slices:
        for own in each.get("ports") or ():
            if own.get("port") and (own.get("name") or "", own.get("protocol", "TCP")) == (
                port.get("name") or "",
                port.get("protocol", "TCP"),
            ):
                yield from (
                    (_as_in_rules(address, own["port"]), endpoint)
                    for endpoint in each.get("endpoints") or ()
                    for address in endpoint["addresses"]
                )


def _usable(endpoints: Sequence[tuple[str, k8s.Endpoint]]) -> set[str]:
    """Return the ready endpoints or, if there are none, the terminating ones that still serve."""
    conditions = [(where, endpoint.get("conditions") or {}) for where, endpoint in endpoints]
    ready = {where for where, each in conditions if each.get("ready") is not False}
    return ready or {where for where, each in conditions if each.get("serving") and each.get("terminating")}


def reached(
    chain: str, jumps: Mapping[str, Iterable[str]], destinations: Mapping[str, Iterable[str]]
) -> tuple[set[str], list[str]]:
    """Return the chains that a packet may pass from this one on, and where it may end."""
    passed = {chain}
    fresh = {chain}
    while fresh := {following for each in fresh for following in jumps.get(each, ())} - passed:
        passed |= fresh
    return passed, sorted({where for each in passed for where in destinations.get(each, ())})


def of_iptables(saved: str) -> Routes:
    """Parse the output of `iptables-save -t nat`."""
    jumps: dict[str, list[str]] = {}
    destinations: dict[str, list[str]] = {}
    entrances = []
    for line in saved.splitlines():
        words = re.sub(r'--comment "[^"]*"', "", line).split()
        rule = dict(itertools.pairwise(words))
        if not line.startswith("-A ") or "-j" not in rule:
            continue
        jumps.setdefault(rule["-A"], []).append(rule["-j"])
        if rule["-j"] == "DNAT":
            destinations.setdefault(rule["-A"], []).append(rule.get("--to-destination", ""))
        if rule["-A"] in ("KUBE-SERVICES", "KUBE-NODEPORTS") and "--dport" in rule:
            address = (
                rule.get("-d", "").removesuffix("/32").removesuffix("/128") if rule["-A"] == "KUBE-SERVICES" else ""
            )
            entrances.append(
                (rule["-A"], f"{rule.get('-p')} {ip_family.host_port(address, rule['--dport'])}", rule["-j"])
            )
    hooked = reached("PREROUTING", jumps, {})[0] & reached("OUTPUT", jumps, {})[0]
    routes: Routes = {}
    for chain, entrance, target in entrances:
        if chain in hooked:
            routes.setdefault(entrance, []).extend(reached(target, jumps, destinations)[1])
    return routes
