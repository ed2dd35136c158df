"""The iptables back-end: writes rules with `iptables-restore`, keeps the jumps into them, forgets UDP flows whose
endpoint is gone.
"""

import asyncio
import os
import shutil
from collections.abc import Sequence

from kubette.component_base.metrics import Registry
from kubette.component_base.run import StartupError
from kubette.kernel import descriptors
from kubette.kube_proxy import localhost_node_ports, rules
from kubette.kube_proxy.change_tracker import ServicePort
from kubette.kube_proxy.node_port_addresses import EVERY
from kubette.kube_proxy.udp_flows import UdpFlows

_TIMEOUT_S = 30.0
_LOCK_WAIT = ("-w", "5")  # another process may hold the xtables lock


class RestoreError(RuntimeError):
    """iptables-restore has failed. A plain RuntimeError would be logged as a bug of ours."""


async def _run(*command: str, text: str = "") -> tuple[int, str, str]:
    """(exit code, output, errors).

    The input is a file in memory: a program that ends without reading it breaks no pipe.
    """
    pipe = asyncio.subprocess.PIPE
    fd = descriptors.memory_file("rules")
    try:
        os.write(fd, text.encode())
        os.lseek(fd, 0, os.SEEK_SET)
        process = await asyncio.create_subprocess_exec(*command, stdin=fd, stdout=pipe, stderr=pipe)
    finally:
        os.close(fd)
    async with asyncio.timeout(_TIMEOUT_S):
        out, err = await process.communicate()
    return process.returncode or 0, out.decode(errors="replace"), err.decode(errors="replace")


async def refusal() -> str:
    """Why rules cannot be written here, nothing if they can.

    The programs may be there and the kernel refuse them, or parts of what we write: so a few rules are written.
    """
    missing = [program for program in ("iptables-restore", "iptables-save") if not shutil.which(program)]
    if missing:
        return f"{missing[0]} is not on this machine"
    try:
        for text in rules.CANARY:
            code, _, err = await _run("iptables-restore", *_LOCK_WAIT, "--noflush", text=text)
            if code:
                return f"iptables-restore: exit status {code}: {' '.join(err.split())}"
    except (OSError, TimeoutError) as error:
        return f"iptables-restore: {str(error) or 'no answer'}"
    return ""


class Iptables:
    """Rules as last written, so that an unchanged world costs nothing."""

    def __init__(
        self, cluster_cidr: str, masquerade_all: bool, registry: Registry, localhost_node_ports: bool = True
    ) -> None:
        self._cluster_cidr = cluster_cidr
        self._masquerade_all = masquerade_all
        self._localhost_node_ports = localhost_node_ports
        self._written = ""
        self._flows = UdpFlows()
        self._rules = registry.gauge(
            "kubeproxy_sync_proxy_rules_iptables_total",
            "Total number of iptables rules owned by kube-proxy",
            ("ip_family", "table"),
        )
        self._failures = registry.counter(
            "kubeproxy_sync_proxy_rules_iptables_restore_failures_total", "Cumulative proxy iptables restore failures"
        )

    async def prepare(self) -> None:
        """Make the chains and the jumps into them; existing rules of an earlier run keep working meanwhile."""
        _, saved, _ = await _run("iptables-save")
        code, _, err = await _run("iptables-restore", *_LOCK_WAIT, "--noflush", text=rules.missing_jumps(saved))
        if code:
            raise StartupError(f"failed to ensure that the built-in chains jump to those of Kubernetes: {err.strip()}")
        if self._localhost_node_ports:
            localhost_node_ports.allow()

    async def apply(
        self, ports: Sequence[ServicePort], pod_network: str = "", node_port_ips: tuple[str, ...] = EVERY
    ) -> None:
        """Raises RestoreError with the program's words; the caller tries again."""
        await self._write(ports, node_port_ips)
        # A terminating endpoint has flows but no rule, so flows can become stale while the rules stay the same.
        await asyncio.to_thread(self._flows.forget_stale, ports)

    async def _write(self, ports: Sequence[ServicePort], node_port_ips: tuple[str, ...]) -> None:
        text = rules.render(ports, self._cluster_cidr, masquerade_all=self._masquerade_all, node_port_ips=node_port_ips)
        if text == self._written:
            return
        stale = await self._our_chains()
        text_now = rules.render(
            ports, self._cluster_cidr, stale, masquerade_all=self._masquerade_all, node_port_ips=node_port_ips
        )
        code, _, err = await _run("iptables-restore", *_LOCK_WAIT, "--noflush", text=text_now)
        if code:
            self._failures.inc()
            raise RestoreError(f"failed to execute iptables-restore: exit status {code}: {err.strip()}")
        self._written = text
        for table in ("filter", "nat"):
            self._rules.set(text.partition(f"*{table}\n")[2].partition("COMMIT")[0].count("\n-A "), "IPv4", table)

    async def _our_chains(self) -> list[str]:
        _, saved, _ = await _run("iptables-save", "-t", "nat")
        names = (line[1:].split()[0] for line in saved.splitlines() if line.startswith(":KUBE-"))
        return [
            name for name in names if name.startswith(("KUBE-SVC-", "KUBE-SVL-", "KUBE-EXT-", "KUBE-SEP-", "KUBE-FW-"))
        ]

    async def cleanup(self) -> None:
        """Take every rule and chain of ours away."""
        if not shutil.which("iptables-save"):
            return
        _, saved, _ = await _run("iptables-save")
        if "KUBE-" not in saved:
            return
        await _run("iptables-restore", *_LOCK_WAIT, "--noflush", text=rules.without_jumps(saved))
        for table in ("filter", "nat"):
            _, saved, _ = await _run("iptables-save", "-t", table)
            chains = [line[1:].split()[0] for line in saved.splitlines() if line.startswith(":KUBE-")]
            text = "\n".join(
                [f"*{table}", *(f":{c} - [0:0]" for c in chains), *(f"-X {c}" for c in chains), "COMMIT", ""]
            )
            await _run("iptables-restore", *_LOCK_WAIT, "--noflush", text=text)
