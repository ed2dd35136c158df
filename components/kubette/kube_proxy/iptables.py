"""Writes rules with `iptables-restore`, maintains the jumps into them, and drops UDP flows whose endpoint is gone."""

import asyncio
import errno
import functools
import os
import shutil
from collections.abc import Sequence

from kubette.component_base.monitoring.metrics import Counter, Gauge, Registry
from kubette.component_base.node import iptables
from kubette.component_base.run import StartupError
from kubette.kube_proxy import localhost_node_ports, rules, small_transactions
from kubette.kube_proxy.change_tracker import ServicePort
from kubette.kube_proxy.udp_flows import UdpFlows
from kubette.program_options.kube_proxy.node_port_addresses import EVERY
from kubette.stdx.ip_family import IPV4, Family

CANARY = "KUBE-PROXY-CANARY"


async def refusal(family: Family = IPV4) -> str:
    """Return why rules cannot be written on this machine, or an empty string if they can.

    This writes a few test rules, because the kernel may refuse some or all rules even if the programs exist.
    """
    programs = [iptables.program_name(family, verb) for verb in ("restore", "save")]
    missing = [program for program in programs if not shutil.which(program)]
    if missing:
        return f"{missing[0]} is not on this machine"
    try:
        for text in rules.canary(family):
            await iptables.restore(text, family)
    except iptables.IptablesError as error:
        return str(error)
    return ""


async def _restore(text: str, family: Family) -> None:
    """Replace chains in one transaction if the kernel takes it, and otherwise in several."""
    try:
        await iptables.restore(text, family)
    except iptables.IptablesError as error:
        if os.strerror(errno.EMSGSIZE) not in str(error):
            raise
        await iptables.restore(small_transactions.split(text, await iptables.save(family=family)), family)


@functools.cache
def _metrics(registry: Registry) -> tuple[Gauge, Counter]:
    """Register the metrics once, because the backends of both families share them."""
    total = registry.gauge(
        "kubeproxy_sync_proxy_rules_iptables_total",
        "Rules that kube-proxy keeps in each iptables table.",
        ("ip_family", "table"),
    )
    failures = registry.counter(
        "kubeproxy_sync_proxy_rules_iptables_restore_failures_total",
        "Runs of iptables-restore that failed, and so left the rules out of date.",
    )
    return total, failures


class Iptables:
    """The iptables backend. It remembers the rules that it last wrote, so that it can skip unchanged ones."""

    def __init__(
        self,
        cluster_cidr: str,
        masquerade_all: bool,
        registry: Registry,
        localhost_node_ports: bool = True,
        family: Family = IPV4,
    ) -> None:
        self._cluster_cidr = cluster_cidr
        self._masquerade_all = masquerade_all
        self._localhost_node_ports = localhost_node_ports and family == IPV4
        self._family = family
        self._written = ""
        self._has_jumps = False
        self._flows = UdpFlows(family)
        self._rules, self._failures = _metrics(registry)

    async def prepare(self) -> None:
        """Make the chains and the jumps into them; existing rules of an earlier run keep working meanwhile."""
        try:
            await self._add_jumps()
        except iptables.IptablesError as error:
            reason = f"failed to ensure that the built-in chains jump to those of Kubernetes: {error}"
            raise StartupError(reason) from error
        if self._localhost_node_ports:
            localhost_node_ports.allow()

    def forget_written(self) -> None:
        self._written = ""
        self._has_jumps = False

    async def _add_jumps(self) -> None:
        await iptables.restore(rules.missing_jumps(await iptables.save(family=self._family)), self._family)
        self._has_jumps = True

    async def apply(
        self, ports: Sequence[ServicePort], pod_network: str = "", node_port_ips: tuple[str, ...] = EVERY
    ) -> None:
        """Write the rules for these ports. Raises IptablesError in the program's words, and the caller tries again."""
        if not self._has_jumps:
            await self._add_jumps()
        await self._write(ports, node_port_ips)
        # A terminating endpoint has flows but no rule, so flows can become stale while the rules stay the same.
        await asyncio.to_thread(self._flows.forget_stale, ports)

    async def _write(self, ports: Sequence[ServicePort], node_port_ips: tuple[str, ...]) -> None:
        text = rules.render(
            ports,
            self._cluster_cidr,
            masquerade_all=self._masquerade_all,
            node_port_ips=node_port_ips,
            family=self._family,
        )
        if text == self._written:
            return
        stale = await self._our_chains()
        text_now = rules.render(
            ports,
            self._cluster_cidr,
            stale,
            masquerade_all=self._masquerade_all,
            node_port_ips=node_port_ips,
            family=self._family,
        )
        try:
            await _restore(text_now, self._family)
        except iptables.IptablesError:
            self._failures.inc()
            raise
        self._written = text
        for table in ("filter", "nat"):
            self._rules.set(
                text.partition(f"*{table}\n")[2].partition("COMMIT")[0].count("\n-A "), self._family.name, table
            )

    async def _our_chains(self) -> list[str]:
        saved = await iptables.save("nat", self._family)
        names = (line[1:].split()[0] for line in saved.splitlines() if line.startswith(":KUBE-"))
        return [
            name for name in names if name.startswith(("KUBE-SVC-", "KUBE-SVL-", "KUBE-EXT-", "KUBE-SEP-", "KUBE-FW-"))
        ]

    async def cleanup(self) -> None:
        """Delete kube-proxy's rules and chains. Those of the kubelet stay."""
        try:
            saved = await iptables.save(family=self._family)
        except iptables.IptablesError:
            return  # Where iptables does not work, it has no rules either.
        if text := rules.without_chains(saved):
            await iptables.restore(rules.without_jumps(saved), self._family)
            await _restore(text, self._family)
