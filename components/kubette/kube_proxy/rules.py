"""Pure: the iptables rules for a set of service ports (upstream: pkg/proxy/iptables/proxier.go).

The text is for `iptables-restore --noflush`: chains that are declared are replaced whole and atomically, others stay.
"""

import base64
import hashlib
from collections.abc import Sequence

from kubette.kube_proxy.change_tracker import Endpoint, ServicePort
from kubette.program_options.kube_proxy.node_port_addresses import EVERY
from kubette.stdx.ip_family import IPV4, IPV6, Family

MASQUERADE_MARK = "0x4000"
_NEW = ("-m", "conntrack", "--ctstate", "NEW")
# Jumps into our chains: (table, our chain, built-in chain, comment, extra match). Each goes to the top of its built-in
# chain. The order is that of a real node, where the kubelet has made the first two.
JUMPS = (
    ("filter", "KUBE-FIREWALL", "INPUT", "", ()),
    ("filter", "KUBE-FIREWALL", "OUTPUT", "", ()),
    ("filter", "KUBE-EXTERNAL-SERVICES", "INPUT", "kubernetes externally-visible service portals", _NEW),
    ("filter", "KUBE-EXTERNAL-SERVICES", "FORWARD", "kubernetes externally-visible service portals", _NEW),
    ("filter", "KUBE-NODEPORTS", "INPUT", "kubernetes health check service ports", ()),
    ("filter", "KUBE-SERVICES", "FORWARD", "kubernetes service portals", _NEW),
    ("filter", "KUBE-SERVICES", "OUTPUT", "kubernetes service portals", _NEW),
    ("filter", "KUBE-FORWARD", "FORWARD", "kubernetes forwarding rules", ()),
    ("filter", "KUBE-PROXY-FIREWALL", "INPUT", "kubernetes load balancer firewall", _NEW),
    ("filter", "KUBE-PROXY-FIREWALL", "OUTPUT", "kubernetes load balancer firewall", _NEW),
    ("filter", "KUBE-PROXY-FIREWALL", "FORWARD", "kubernetes load balancer firewall", _NEW),
    ("nat", "KUBE-SERVICES", "OUTPUT", "kubernetes service portals", ()),
    ("nat", "KUBE-SERVICES", "PREROUTING", "kubernetes service portals", ()),
    ("nat", "KUBE-POSTROUTING", "POSTROUTING", "kubernetes postrouting rules", ()),
)
_KUBELETS = ("KUBE-FIREWALL", "KUBE-KUBELET-CANARY", "KUBE-IPTABLES-HINT")

# These test rules use the features that a kernel may lack. Nothing jumps to their chain, and it is deleted afterwards.
CANARY = (
    f"""*filter
:KUBE-PROXY-CANARY - [0:0]
-A KUBE-PROXY-CANARY -m comment --comment "canary" -m conntrack --ctstate NEW -m addrtype --dst-type LOCAL -j REJECT
COMMIT
*nat
:KUBE-PROXY-CANARY - [0:0]
-A KUBE-PROXY-CANARY -m statistic --mode random --probability 0.5 -j MARK --or-mark {MASQUERADE_MARK}
-A KUBE-PROXY-CANARY -m mark --mark {MASQUERADE_MARK}/{MASQUERADE_MARK} -m tcp -p tcp -j DNAT \
--to-destination 10.0.0.1:80
-A KUBE-PROXY-CANARY -j MASQUERADE --random-fully
COMMIT
""",
    "".join(f"*{table}\n:KUBE-PROXY-CANARY - [0:0]\n-X KUBE-PROXY-CANARY\nCOMMIT\n" for table in ("filter", "nat")),
)


def canary(family: Family) -> list[str]:
    return [text.replace("10.0.0.1", "[fd00::1]") if family == IPV6 else text for text in CANARY]


def _table_lines(saved: str, wanted: str) -> list[str]:
    """Return the lines of one table in the output of `iptables-save`."""
    lines = saved.splitlines()
    begin = next((number for number, line in enumerate(lines) if line == f"*{wanted}"), len(lines))
    return lines[
        begin + 1 : next((number for number in range(begin, len(lines)) if lines[number] == "COMMIT"), len(lines))
    ]


def missing_jumps(saved: str) -> str:
    """Return the `iptables-restore` input that adds the chains and jumps which `iptables-save` did not print."""
    text = []
    for table in ("filter", "nat"):
        lines = _table_lines(saved, table)
        jumps = [each for each in JUMPS if each[0] == table]
        made = {line[1:].split()[0] for line in lines if line.startswith(":")}
        targets = dict.fromkeys(each[1] for each in jumps)
        text.append(f"*{table}")
        text += [f":{chain} - [0:0]" for chain in targets if chain not in made]
        for _, chain, parent, comment, match in jumps:
            if not any(line.startswith(f"-A {parent} ") and line.endswith(f"-j {chain}") for line in lines):
                words = [*match, *(["-m", "comment", "--comment", f'"{comment}"'] if comment else [])]
                text.append(" ".join(["-I", parent, *words, "-j", chain]))
        text.append("COMMIT")
    return "\n".join([*text, ""])


def without_jumps(saved: str) -> str:
    """Return the `iptables-restore` input that removes every jump into our chains."""
    text = []
    ours = {f"-j {chain}" for _, chain, *_ in JUMPS if chain not in _KUBELETS}
    for table in ("filter", "nat"):
        gone = [
            "-D" + line[2:]
            for line in _table_lines(saved, table)
            if not line.startswith("-A KUBE-") and line[line.rfind("-j ") :] in ours
        ]
        text += [f"*{table}", *gone, "COMMIT"]
    return "\n".join([*text, ""])


def without_chains(saved: str) -> str:
    """Return the input of `iptables-restore` that deletes kube-proxy's chains, or nothing if there are none."""
    text = []
    for table in ("filter", "nat", "mangle"):
        names = [line[1:].split()[0] for line in _table_lines(saved, table) if line.startswith(":KUBE-")]
        if ours := [name for name in names if name not in _KUBELETS]:
            text += [f"*{table}", *(f":{name} - [0:0]" for name in ours), *(f"-X {name}" for name in ours), "COMMIT"]
    return "".join(f"{line}\n" for line in text)


def _hash(text: str) -> str:
    return base64.b32encode(hashlib.sha256(text.encode()).digest()).decode()[:16]


def service_chain(port: ServicePort) -> str:
    return "KUBE-SVC-" + _hash(port.full_name + port.protocol)


def local_chain(port: ServicePort) -> str:
    return "KUBE-SVL-" + _hash(port.full_name + port.protocol)


def external_chain(port: ServicePort) -> str:
    return "KUBE-EXT-" + _hash(port.full_name + port.protocol)


def firewall_chain(port: ServicePort) -> str:
    return "KUBE-FW-" + _hash(port.full_name + port.protocol)


def endpoint_chain(port: ServicePort, endpoint: Endpoint) -> str:
    return "KUBE-SEP-" + _hash(f"{port.full_name}{port.protocol}{endpoint}")


class _Tables:
    """The two tables being written."""

    def __init__(self) -> None:
        self.filter: list[str] = []
        self.nat: list[str] = []
        self.chains: dict[str, None] = {}

    def chain(self, name: str) -> None:
        self.chains[name] = None


def render(
    ports: Sequence[ServicePort],
    cluster_cidr: str,
    stale_chains: Sequence[str] = (),
    *,
    masquerade_all: bool = False,
    node_port_ips: tuple[str, ...] = EVERY,
    family: Family = IPV4,
) -> str:
    """Render the input of `iptables-restore`. `stale_chains` are nat chains of an earlier run to delete."""
    tables = _Tables()
    _fixed(tables, family)
    for port in ports:
        _nowhere_to_go(tables, port)
        if port.health_port:
            comment = f'-m comment --comment "{port.full_name} health check node port"'
            tables.filter.append(f"-A KUBE-NODEPORTS {comment} -m tcp -p tcp --dport {port.health_port} -j ACCEPT")
        _service(tables, port, cluster_cidr, masquerade_all)
        if port.node_port or port.external_ips or port.load_balancer_ips:
            _external(tables, port, cluster_cidr)
    # Last in KUBE-SERVICES: whatever is addressed to this machine itself may be a node port.
    last = "kubernetes service nodeports; NOTE: this must be the last rule in this chain"
    # IPv6 cannot route a packet from its loopback address to a pod.
    local = "-m addrtype --dst-type LOCAL" + (" ! -d ::1/128" if family == IPV6 else "")
    to_here = [local] if node_port_ips == EVERY else [f"-d {address}" for address in node_port_ips]
    tables.nat += [f'-A KUBE-SERVICES -m comment --comment "{last}" {match} -j KUBE-NODEPORTS' for match in to_here]
    gone = [c for c in stale_chains if c not in tables.chains]
    filter_chains = (
        "KUBE-SERVICES",
        "KUBE-EXTERNAL-SERVICES",
        "KUBE-FORWARD",
        "KUBE-NODEPORTS",
        "KUBE-FIREWALL",
        "KUBE-PROXY-FIREWALL",
    )
    nat_chains = ["KUBE-SERVICES", "KUBE-NODEPORTS", "KUBE-POSTROUTING", "KUBE-MARK-MASQ", *tables.chains, *gone]
    lines = ["*filter", *(f":{c} - [0:0]" for c in filter_chains), *tables.filter, "COMMIT"]
    lines += ["*nat", *(f":{c} - [0:0]" for c in nat_chains), *tables.nat, *(f"-X {c}" for c in gone), "COMMIT", ""]
    return "\n".join(lines)


def _fixed(tables: _Tables, family: Family) -> None:
    mark = f"{MASQUERADE_MARK}/{MASQUERADE_MARK}"
    tables.filter += [
        # A packet that belongs to no connection would reach a client untranslated, which resets its connection.
        "-A KUBE-FORWARD -m conntrack --ctstate INVALID -j DROP",
        f'-A KUBE-FORWARD -m comment --comment "kubernetes forwarding rules" -m mark --mark {mark} -j ACCEPT',
        (
            '-A KUBE-FORWARD -m comment --comment "kubernetes forwarding conntrack rule" -m conntrack --ctstate '
            "RELATED,ESTABLISHED -j ACCEPT"
        ),
    ]
    if family == IPV4:
        # Node ports on 127.0.0.1 need `route_localnet`, which would let others reach the servers on the loopback.
        tables.filter.append(
            '-A KUBE-FIREWALL -m comment --comment "block incoming localnet connections" -d 127.0.0.0/8'
            " ! -s 127.0.0.0/8 -m conntrack ! --ctstate RELATED,ESTABLISHED,DNAT -j DROP"
        )
    tables.nat += [
        f"-A KUBE-POSTROUTING -m mark ! --mark {mark} -j RETURN",
        f"-A KUBE-POSTROUTING -j MARK --xor-mark {MASQUERADE_MARK}",
        (
            '-A KUBE-POSTROUTING -m comment --comment "kubernetes service traffic requiring SNAT" -j '
            "MASQUERADE --random-fully"
        ),
        f"-A KUBE-MARK-MASQ -j MARK --or-mark {MASQUERADE_MARK}",
    ]


def _to(port: ServicePort, address: str, number: int) -> str:
    return f"-m {port.protocol} -p {port.protocol} -d {address} --dport {number}"


def _nowhere_to_go(tables: _Tables, port: ServicePort) -> None:
    """Reject the traffic to a port that has no endpoints, instead of letting clients wait.

    If only local endpoints count and this node has none, drop the traffic silently, as other nodes would respond.
    """
    nowhere = not port.cluster_endpoints and not port.local_endpoints
    words, verdict = ("has no endpoints", "REJECT") if nowhere else ("has no local endpoints", "DROP")
    comment = f'-m comment --comment "{port.full_name} {words}"'
    if not port.endpoints:
        tables.filter.append(f"-A KUBE-SERVICES {comment} {_to(port, port.cluster_ip, port.port)} -j {verdict}")
    if not port.external_endpoints:
        for address in (*port.external_ips, *port.load_balancer_ips):
            tables.filter.append(f"-A KUBE-EXTERNAL-SERVICES {comment} {_to(port, address, port.port)} -j {verdict}")
        if port.node_port:
            local = f"-m addrtype --dst-type LOCAL -m {port.protocol} -p {port.protocol} --dport {port.node_port}"
            tables.filter.append(f"-A KUBE-EXTERNAL-SERVICES {comment} {local} -j {verdict}")


def _service(tables: _Tables, port: ServicePort, cluster_cidr: str, masquerade_all: bool) -> None:
    """Add the chain of the cluster IP, which is `KUBE-SVC`, or `KUBE-SVL` for a local-only policy."""
    if not port.endpoints:
        return
    chain = local_chain(port) if port.internal_local else service_chain(port)
    to = _to(port, port.cluster_ip, port.port)
    tables.nat.append(f'-A KUBE-SERVICES -m comment --comment "{port.full_name} cluster IP" {to} -j {chain}')
    comment = f'-m comment --comment "{port.full_name} cluster IP"'
    masquerade = ""
    if masquerade_all:
        masquerade = f"-A {chain} {comment} {to} -j KUBE-MARK-MASQ"
    elif cluster_cidr:
        # If the client is not a pod, the responses must come back through this machine.
        masquerade = f"-A {chain} {comment} {to} ! -s {cluster_cidr} -j KUBE-MARK-MASQ"
    _balance(tables, port, chain, port.endpoints, masquerade)


def _external(tables: _Tables, port: ServicePort, cluster_cidr: str) -> None:
    chain = external_chain(port)
    if port.external_endpoints or (port.external_local and port.cluster_endpoints):
        tables.chain(chain)
        comment = f'-m comment --comment "masquerade traffic for {port.full_name} external destinations"'
        if port.external_local:
            if cluster_cidr:
                pods = f'-m comment --comment "pod traffic for {port.full_name} external destinations"'
                tables.nat.append(f"-A {chain} {pods} -s {cluster_cidr} -j {_cluster_chain(tables, port)}")
            for what, target in (("masquerade", "KUBE-MARK-MASQ"), ("route", _cluster_chain(tables, port))):
                local = f'-m comment --comment "{what} LOCAL traffic for {port.full_name} external destinations"'
                tables.nat.append(f"-A {chain} {local} -m addrtype --src-type LOCAL -j {target}")
            if port.external_endpoints:
                if not port.internal_local:
                    _balance(tables, port, local_chain(port), port.external_endpoints, "")
                tables.nat.append(f"-A {chain} -j {local_chain(port)}")
        else:
            tables.nat.append(f"-A {chain} {comment} -j KUBE-MARK-MASQ")
            tables.nat.append(f"-A {chain} -j {_cluster_chain(tables, port)}")
        for address in port.external_ips:
            tables.nat.append(
                f'-A KUBE-SERVICES -m comment --comment "{port.full_name} external IP" '
                f"{_to(port, address, port.port)} -j {chain}"
            )
        entrance = _firewall(tables, port, chain) if port.source_ranges and port.load_balancer_ips else chain
        for address in port.load_balancer_ips:
            tables.nat.append(
                f'-A KUBE-SERVICES -m comment --comment "{port.full_name} loadbalancer IP" '
                f"{_to(port, address, port.port)} -j {entrance}"
            )
        if port.node_port:
            protocol = port.protocol
            tables.nat.append(
                f'-A KUBE-NODEPORTS -m comment --comment "{port.full_name}" -m {protocol} -p {protocol} --dport '
                f"{port.node_port} -j {chain}"
            )


def _firewall(tables: _Tables, port: ServicePort, chain: str) -> str:
    """Add the chain that checks a Service's source ranges. A packet from any other source keeps the load balancer's
    address as its destination, and the filter table drops it for that.
    """
    own = firewall_chain(port)
    tables.chain(own)
    comment = f'-m comment --comment "{port.full_name} loadbalancer IP"'
    tables.nat += [f"-A {own} {comment} -s {each} -j {chain}" for each in port.source_ranges]
    tables.nat.append(
        f'-A {own} -m comment --comment "other traffic to {port.full_name} will be dropped by KUBE-PROXY-FIREWALL"'
    )
    refused = f'-m comment --comment "{port.full_name} traffic not accepted by {own}"'
    tables.filter += [
        f"-A KUBE-PROXY-FIREWALL {refused} {_to(port, address, port.port)} -j DROP"
        for address in port.load_balancer_ips
    ]
    return own


def _cluster_chain(tables: _Tables, port: ServicePort) -> str:
    """Return the chain that balances over all endpoints. Create it here if the cluster IP itself is local-only."""
    chain = service_chain(port)
    if chain not in tables.chains:
        _balance(tables, port, chain, port.cluster_endpoints, "")
    return chain


def _balance(tables: _Tables, port: ServicePort, chain: str, endpoints: Sequence[Endpoint], first: str) -> None:
    """Spread evenly: the n-th of N rules matches with probability 1/(N-n)."""
    tables.chain(chain)
    if first:
        tables.nat.append(first)
    for endpoint in endpoints:
        if port.affinity_s:
            own = endpoint_chain(port, endpoint)
            comment = f'-m comment --comment "{port.full_name} -> {endpoint}"'
            tables.nat.append(
                f"-A {chain} {comment} -m recent --name {own} --rcheck --seconds {port.affinity_s} --reap -j {own}"
            )
    count = len(endpoints)
    for index, endpoint in enumerate(endpoints):
        own = endpoint_chain(port, endpoint)
        comment = f'-m comment --comment "{port.full_name} -> {endpoint}"'
        chance = f" -m statistic --mode random --probability {1 / (count - index):0.10f}" if index < count - 1 else ""
        tables.nat.append(f"-A {chain} {comment}{chance} -j {own}")
    for endpoint in endpoints:
        own = endpoint_chain(port, endpoint)
        if own in tables.chains:
            continue
        tables.chain(own)
        comment = f'-m comment --comment "{port.full_name}"'
        # A pod that reaches itself through its Service must not see its own address as the source.
        tables.nat.append(f"-A {own} {comment} -s {endpoint.address} -j KUBE-MARK-MASQ")
        recent = f" -m recent --name {own} --set" if port.affinity_s else ""
        protocol = port.protocol
        tables.nat.append(f"-A {own} {comment}{recent} -m {protocol} -p {protocol} -j DNAT --to-destination {endpoint}")
