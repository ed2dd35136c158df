"""The rules of NetworkPolicies in the kernel of this machine: one table of nf_tables, replaced whole.

Every packet between a pod and anybody else is forwarded by the pod's machine, after kube-proxy has put the true pod in
place of a Service's address and before a source is masqueraded: there both addresses are the pods' own. Traffic from
the machine itself to its pods is not forwarded, so probes always pass. The relays of userspace mode use the client
pod's address. Their packets have a mark, and are filtered as if they were forwarded.
"""

from kubette.kube_proxy.network_policy import PORT_MAX, Allowance, Allowances, Range, Rules, anyone
from kubette.stdx import ip_family, nftables, nftables_reading
from kubette.stdx.ip_family import IPV4, Family

TABLE = "kubette-network-policies"
RELAYED_MARK = 0x8000


class PolicyFilter:
    """Writes the policy table. It remembers the current rules, so that it can skip unchanged ones."""

    def __init__(self, family: Family = IPV4) -> None:
        self._family = family
        self._written: Rules | None = None

    def apply(self, rules: Rules) -> None:
        """Write the rules, if they have changed. Raises OSError, and the earlier rules then stay in force."""
        if rules != self._written or not nftables_reading.has_table(TABLE, self._family):
            _table(rules, self._family).commit()
            self._written = rules

    def remove(self) -> None:
        """Delete the policy table, so that all traffic is allowed again."""
        batch = nftables.Batch(TABLE, self._family.number)
        batch.delete_table()
        batch.commit()
        self._written = None


def _table(rules: Rules, family: Family) -> nftables.Batch:
    table = _Table(family)
    table.directions(rules)
    batch = table.batch
    batch.address_pairs("themselves", [(address, address) for address in sorted({*rules.ingress, *rules.egress})])
    batch.chain("judge")
    accept = nftables.verdict(nftables.ACCEPT)
    state = nftables.connection_state() + nftables.masked(nftables.ESTABLISHED_OR_RELATED)
    batch.rule("judge", state, nftables.differs(bytes(4)), accept)
    batch.rule(
        "judge",
        nftables.source_and_destination(family),
        nftables.is_in("themselves"),
        accept,
        comment="a pod always reaches itself",
    )
    batch.rule("judge", nftables.source(family), nftables.look_up_verdict("egress"))
    batch.rule("judge", nftables.destination(family), nftables.look_up_verdict("ingress"))
    batch.hooked_chain("forward", nftables.FORWARD, nftables.FILTER)
    batch.rule("forward", nftables.jump("judge"))
    batch.hooked_chain("output", nftables.OUTPUT, nftables.FILTER)
    relayed = nftables.mark() + nftables.masked(RELAYED_MARK)
    batch.rule("output", relayed, nftables.differs(bytes(4)), nftables.jump("judge"), comment="relayed for a pod")
    return batch


class _Table:
    """Builds the table of what pods may do.

    Equal pods share a chain and equal peers share a set, so a workload of many pods needs no more rules than one pod.
    """

    def __init__(self, family: Family) -> None:
        self._family = family
        self.batch = nftables.Batch(TABLE, family.number)
        self.batch.replace_table()
        self._sets: dict[tuple[Range, ...], str] = {}

    def directions(self, rules: Rules) -> None:
        for direction, peer, by_address in (
            ("ingress", nftables.source(self._family), rules.ingress),
            ("egress", nftables.destination(self._family), rules.egress),
        ):
            chains: dict[Allowances, str] = {}
            for allowances in by_address.values():
                if allowances not in chains:
                    chains[allowances] = f"{direction}-{len(chains) + 1}"
                    self._chain(chains[allowances], allowances, peer)
            self.batch.verdict_map(direction, nftables.address_kind(self._family))
            self.batch.add_jumps(
                direction,
                [(ip_family.packed(address), chains[allowances]) for address, allowances in by_address.items()],
            )

    def _chain(self, name: str, allowances: Allowances, peer: bytes) -> None:
        """Add a chain that drops what is not allowed. Allowed packets return, to be checked in the other direction."""
        self.batch.chain(name)
        for each in allowances:
            is_peer = b"" if each.peers == anyone(self._family) else peer + nftables.is_in(self._set(each.peers))
            self.batch.rule(name, is_peer, _ports(each), nftables.verdict(nftables.RETURN))
        self.batch.rule(name, nftables.verdict(nftables.DROP))

    def _set(self, peers: tuple[Range, ...]) -> str:
        if peers not in self._sets:
            self._sets[peers] = f"peers-{len(self._sets) + 1}"
            self.batch.address_ranges(self._sets[peers], peers)
        return self._sets[peers]


def _ports(allowance: Allowance) -> bytes:
    if not allowance.protocol:
        return b""
    matched = nftables.protocol() + nftables.equals(nftables.PROTOCOLS[allowance.protocol])
    if (allowance.first_port, allowance.last_port) == (0, PORT_MAX):
        return matched
    return (
        matched
        + nftables.destination_port()
        + nftables.between(*(port.to_bytes(2, "big") for port in (allowance.first_port, allowance.last_port)))
    )
