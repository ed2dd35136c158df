"""Pure: compiles NetworkPolicies into the allowed ranges of addresses and ports for each pod of one node.

The API describes, per policy, which pods it isolates and what it allows. The packet filter needs the inverse: per pod,
who may reach it and whom it may reach. A pod that no policy selects in a direction is unrestricted in it. Otherwise it
gets the union of what its policies allow. Named ports are looked up in the destination pod.
"""

import ipaddress
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import cast

from kubette.apimachinery import k8s
from kubette.apimachinery.selectors import Selector, from_label_selector
from kubette.stdx import go_addresses
from kubette.stdx.ip_family import IPV4, Family
from kubette.stdx.mappings import get_in

Range = tuple[int, int]  # the first and the last address, as numbers


def anyone(family: Family) -> tuple[Range, ...]:
    return ((0, (1 << family.bits) - 1),)


PORT_MAX = 65535
_KEPT_METADATA = frozenset({"name", "namespace", "uid", "resourceVersion", "labels"})
PROTOCOLS = ("TCP", "UDP", "SCTP")
_UNREADABLE = (ValueError, LookupError, TypeError, AttributeError)  # what validation should have refused


@dataclass(frozen=True, slots=True, order=True)
class Allowance:
    """Allows traffic between a pod and some peers, for a protocol and ports. An empty protocol means any."""

    protocol: str
    first_port: int
    last_port: int
    peers: tuple[Range, ...]


Allowances = tuple[Allowance, ...]


@dataclass(frozen=True, slots=True)
class Rules:
    """Holds the allowed ingress and egress by pod address. A pod without an entry is unrestricted in that direction."""

    ingress: dict[str, Allowances] = field(default_factory=dict)
    egress: dict[str, Allowances] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class _Pod:
    namespace: str
    labels: dict[str, str]
    node: str
    address: str
    ports: tuple[tuple[str, str, int], ...]  # name, protocol, number

    @property
    def number(self) -> int:
        return int(ipaddress.ip_address(self.address))


def slim_pod(pod: k8s.Pod) -> k8s.Pod:
    """Keep only what policies read, so that a cache of all pods stays small and other changes compare as equal."""
    metadata = pod["metadata"]
    spec = pod.get("spec") or {}
    status = pod.get("status") or {}
    containers = [
        *(spec.get("containers") or ()),
        *(c for c in spec.get("initContainers") or () if c.get("restartPolicy") == "Always"),
    ]
    ports = [port for container in containers for port in container.get("ports") or () if port.get("name")]
    kept = {key: value for key, value in metadata.items() if key in _KEPT_METADATA}
    return {
        "metadata": cast(k8s.ObjectMeta, kept),
        "spec": {
            "nodeName": spec.get("nodeName", ""),
            "hostNetwork": bool(spec.get("hostNetwork")),
            "containers": [{"ports": ports}],
        },
        "status": {"phase": status.get("phase", ""), "podIPs": status.get("podIPs") or []},
    }


def _pods(pods: Iterable[k8s.Pod], family: Family) -> list[_Pod]:
    """Return the pods of the pod network. Host-network pods count as their node, and finished ones have no address."""
    found = []
    for pod in map(slim_pod, pods):
        spec = pod["spec"]
        status = pod["status"]
        metadata = pod["metadata"]
        if spec["hostNetwork"] or status["phase"] in ("Succeeded", "Failed"):
            continue
        address = family.first(each.get("ip", "") for each in status["podIPs"])
        ports = tuple(
            (p["name"], p.get("protocol") or "TCP", p["containerPort"]) for p in spec["containers"][0]["ports"]
        )
        found.append(_Pod(metadata["namespace"], metadata.get("labels") or {}, spec["nodeName"], address, ports))
    return found


def compile_rules(
    policies: Iterable[k8s.NetworkPolicy],
    pods: Iterable[k8s.Pod],
    namespaces: Iterable[k8s.Namespace],
    node: str,
    family: Family = IPV4,
) -> Rules:
    """Return the rules of the pods of `node`."""
    world = _World(
        list(policies),
        _pods(pods, family),
        {n["metadata"]["name"]: n["metadata"].get("labels") or {} for n in namespaces},
        family,
    )
    local = [pod for pod in world.pods if pod.node == node and pod.address]
    ingress = {}
    egress = {}
    for pod in local:
        if selecting := world.policies_of(pod, "Ingress"):
            ingress[pod.address] = world.allowances(selecting, "Ingress", pod)
        if selecting := world.policies_of(pod, "Egress"):
            egress[pod.address] = world.allowances(selecting, "Egress", pod)
    return Rules(ingress, egress)


def compile_readable(
    policies: Sequence[k8s.NetworkPolicy],
    pods: Sequence[k8s.Pod],
    namespaces: Sequence[k8s.Namespace],
    node: str,
    family: Family = IPV4,
) -> tuple[Rules, list[tuple[k8s.NetworkPolicy, Exception]]]:
    """Return the rules of the valid policies, and the others with their errors. A bad one must not block the rest."""
    try:
        return compile_rules(policies, pods, namespaces, node, family), []
    except _UNREADABLE:
        readable: list[k8s.NetworkPolicy] = []
        unreadable: list[tuple[k8s.NetworkPolicy, Exception]] = []
        for policy in policies:
            try:
                compile_rules([policy], pods, namespaces, node, family)
                readable.append(policy)
            except _UNREADABLE as error:
                unreadable.append((policy, error))
        return compile_rules(readable, pods, namespaces, node, family), unreadable


def is_isolated(pod: k8s.Pod, policies: Iterable[k8s.NetworkPolicy]) -> bool:
    """Return whether any NetworkPolicy selects the pod."""
    labels = pod["metadata"].get("labels") or {}
    namespace = pod["metadata"]["namespace"]
    selectors = [
        get_in(policy, "spec", "podSelector") or {}
        for policy in policies
        if policy["metadata"]["namespace"] == namespace
    ]
    try:
        return any(from_label_selector(selector).matches(labels) for selector in selectors)
    except _UNREADABLE:
        return True


class _World:
    """Holds the policies, and the pods and namespaces that they can select as peers."""

    def __init__(
        self,
        policies: Sequence[k8s.NetworkPolicy],
        pods: Sequence[_Pod],
        namespaces: dict[str, dict[str, str]],
        family: Family,
    ) -> None:
        self._family = family
        self.pods = pods
        self._namespaces = namespaces
        self._policies = [(p["metadata"]["namespace"], p.get("spec") or {}) for p in policies]
        self._selectors = [from_label_selector(spec.get("podSelector") or {}) for _, spec in self._policies]
        self._known: dict[tuple[object, ...], Allowances] = {}

    def policies_of(self, pod: _Pod, direction: str) -> tuple[int, ...]:
        """Return the policies that isolate a pod in a direction."""
        return tuple(
            index
            for index, (namespace, spec) in enumerate(self._policies)
            if namespace == pod.namespace
            and direction in (spec.get("policyTypes") or ("Ingress", "Egress" if spec.get("egress") else ""))
            and self._selectors[index].matches(pod.labels)
        )

    def allowances(self, policies: tuple[int, ...], direction: str, pod: _Pod) -> Allowances:
        """Return the union of what these policies allow a pod. It is the same for all pods of a workload."""
        key = (policies, direction, pod.ports)
        if key not in self._known:
            ranges: dict[tuple[str, int, int], list[Range]] = {}
            for namespace, spec in (self._policies[index] for index in policies):
                if direction == "Ingress":
                    rules = [(rule.get("from"), rule.get("ports")) for rule in spec.get("ingress") or ()]
                else:
                    rules = [(rule.get("to"), rule.get("ports")) for rule in spec.get("egress") or ()]
                for rule_peers, rule_ports in rules:
                    peers = self._peers(rule_peers, namespace)
                    for ports, these in self._ports(rule_ports, peers, direction, pod):
                        ranges.setdefault(ports, []).extend(these)
            self._known[key] = tuple(
                sorted(Allowance(*ports, merge(these)) for ports, these in ranges.items() if these)
            )
        return self._known[key]

    def _peers(self, peers: Sequence[k8s.NetworkPolicyPeer] | None, namespace: str) -> tuple[Range, ...]:
        if not peers:
            return anyone(self._family)
        found: list[Range] = []
        for peer in peers:
            if block := peer.get("ipBlock"):
                found += _block(block, self._family)
                continue
            of_namespace = (
                from_label_selector(peer["namespaceSelector"]) if peer.get("namespaceSelector") is not None else None
            )
            of_pod = from_label_selector(peer["podSelector"]) if peer.get("podSelector") is not None else Selector()
            found += [
                (pod.number, pod.number)
                for pod in self.pods
                if pod.address and self._is_there(pod.namespace, of_namespace, namespace) and of_pod.matches(pod.labels)
            ]
        return merge(found)

    def _is_there(self, own: str, selector: Selector | None, policy_namespace: str) -> bool:
        return (
            own == policy_namespace
            if selector is None
            else own in self._namespaces and selector.matches(self._namespaces[own])
        )

    def _ports(
        self, ports: Sequence[k8s.NetworkPolicyPort] | None, peers: tuple[Range, ...], direction: str, pod: _Pod
    ) -> Iterable[tuple[tuple[str, int, int], tuple[Range, ...]]]:
        if not ports:
            yield ("", 0, PORT_MAX), peers
        for each in ports or ():
            protocol = each.get("protocol") or "TCP"
            port = each.get("port")
            if protocol not in PROTOCOLS:
                raise ValueError(f'protocol "{protocol}" is none of {", ".join(PROTOCOLS)}')
            if port is None:
                yield (protocol, 0, PORT_MAX), peers
            elif isinstance(port, int):
                yield (protocol, port, each.get("endPort") or port), peers
            elif direction == "Ingress":
                for number in _named(pod, port, protocol):
                    yield (protocol, number, number), peers
            else:
                for other in self.pods:
                    for number in _named(other, port, protocol) if other.address and _has(peers, other.number) else ():
                        yield (protocol, number, number), ((other.number, other.number),)


def _named(pod: _Pod, name: str, protocol: str) -> list[int]:
    return [number for own, of, number in pod.ports if own == name and of == protocol]


def _has(ranges: Iterable[Range], number: int) -> bool:
    return any(first <= number <= last for first, last in ranges)


def _block(block: k8s.IPBlock, family: Family) -> tuple[Range, ...]:
    """Return the addresses of this family in an ipBlock, without its exceptions."""
    excepted = merge(one for cidr in block.get("except") or () for one in _network(cidr, family))
    return subtract(_network(block["cidr"], family), excepted)


def _network(cidr: str, family: Family) -> tuple[Range, ...]:
    _, network = go_addresses.parse_sloppy_cidr(cidr)
    if network.max_prefixlen != family.bits:
        return ()
    return ((int(network.network_address), int(network.broadcast_address)),)


def merge(ranges: Iterable[Range]) -> tuple[Range, ...]:
    """Return the same addresses in as few ranges as possible, in order."""
    found: list[Range] = []
    for first, last in sorted(ranges):
        if found and first <= found[-1][1] + 1:
            found[-1] = (found[-1][0], max(found[-1][1], last))
        else:
            found.append((first, last))
    return tuple(found)


def subtract(ranges: Iterable[Range], others: Sequence[Range]) -> tuple[Range, ...]:
    """Return what is in `ranges` and in none of `others`; both are merged."""
    found = []
    for first, last in ranges:
        for start, end in others:
            if end < first or start > last:
                continue
            if start > first:
                found.append((first, start - 1))
            first = end + 1
        if first <= last:
            found.append((first, last))
    return tuple(found)
