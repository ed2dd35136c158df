"""Keeps the iptables chains that a kubelet makes for other programs (upstream: pkg/kubelet/kubelet_network_linux.go).

Network plugins look for KUBE-IPTABLES-HINT to learn whether the node uses iptables-legacy or iptables-nft.
KUBE-FIREWALL keeps other hosts away from servers on the loopback interface. kube-proxy writes the same rule.
"""

from kubette.component_base import logs
from kubette.component_base.node import iptables

log = logs.logger(__name__)

CANARY = "KUBE-KUBELET-CANARY"
CHECK_PERIOD_S = 60.0


async def keep(period_s: float = CHECK_PERIOD_S) -> None:
    """Make the chains, and make them again after each flush."""
    try:
        await _write()
    except iptables.IptablesError as error:
        # This is no error, because the programs that would need the chains cannot use iptables here either.
        log.info("No iptables support on this system; not creating the KUBE-IPTABLES-HINT chain", reason=str(error))
        return
    log.info("Initialized iptables rules.", protocol="IPv4")
    await iptables.monitor(CANARY, period_s, _write_again)


async def _write_again() -> None:
    try:
        await _write()
    except iptables.IptablesError as error:
        log.error("Failed to ensure that iptables hint chain exists", err=error)


async def _write() -> None:
    saved = await iptables.save("filter")
    await iptables.restore(_plan(saved))


def _plan(saved: str) -> str:
    """Return the input of iptables-restore, given the present rules of the filter table."""
    unlinked = [chain for chain in ("INPUT", "OUTPUT") if f"-A {chain} -j KUBE-FIREWALL\n" not in saved]
    lines = [
        "*mangle",
        ":KUBE-IPTABLES-HINT - [0:0]",
        "COMMIT",
        "*filter",
        ":KUBE-FIREWALL - [0:0]",
        *(f"-I {chain} -j KUBE-FIREWALL" for chain in unlinked),
        '-A KUBE-FIREWALL -m comment --comment "block incoming localnet connections" -d 127.0.0.0/8 ! -s 127.0.0.0/8'
        " -m conntrack ! --ctstate RELATED,ESTABLISHED,DNAT -j DROP",
        "COMMIT",
    ]
    return "\n".join(lines) + "\n"
