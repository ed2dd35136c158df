"""Asks the components which of them is the leader, and whether they are serving.

They are asked from their own machines, so that no partition is in the way.
"""

import asyncio
import concurrent.futures
import dataclasses
import functools
import json
import ssl
from typing import Any, cast

from kubette.apimachinery import k8s
from kubette.component_base.crypto import tls
from kubette.component_base.http import http_client
from kubette.component_base.run import StartupError
from kubette.machines import spec
from kubette.program_options.definitions import command_lines
from kubette.stdx import polling
from kubette.tools import netns
from kubette.tools.chaos import names
from kubette.tools.chaos.targets import Process, Site

ANSWER_TIMEOUT_S = 3.0
ELECTION_TIMEOUT_S = 45.0  # enough for a lease of upstream's 15 s to expire, be acquired and be renewed
_HEALTH = {  # The flag that sets the port, its default, and the path.
    names.API_SERVER: ("secure-port", spec.API_PORT, "/readyz"),
    "kube-controller-manager": ("secure-port", 10257, "/healthz"),
    "kube-scheduler": ("secure-port", 10259, "/healthz"),
    "kubelet": ("port", 10250, "/healthz"),
}


def _ask(process: Process, url: str, context: ssl.SSLContext, body: bytes | None = None) -> tuple[int, bytes]:
    """Send a request in the process's network. Return the status, which is 0 without a response, and the body."""

    def ask() -> tuple[int, bytes]:
        return http_client.fetch(url, ANSWER_TIMEOUT_S, method="POST" if body else "GET", body=body, tls=context)

    try:
        return netns.inside(netns.of(process.pid), ask)
    except http_client.FAILURES:
        return 0, b""


def _ask_etcd(member: Process, path: str, request: dict[str, Any]) -> dict[str, Any]:
    """Ask a member, using its own flags and certificate. Return an empty dict if it does not respond."""
    flags = command_lines.flags(member.command_line())
    url = flags.get("listen-client-urls", "http://127.0.0.1:2379").split(",")[0]
    pair = [f"/proc/{member.pid}/root/{flags[name]}" if flags.get(name) else "" for name in ("cert-file", "key-file")]
    try:
        status, content = _ask(
            member, url + path, tls.client_context("", pair[0], pair[1], verify=False), json.dumps(request).encode()
        )
        return dict(json.loads(content)) if status == 200 else {}
    except (StartupError, ValueError):
        return {}


def http_status(process: Process, url: str) -> int:
    """Return the status of a GET in the process's network, or 0 if there is no response."""
    return _ask(process, url, tls.client_context(verify=False))[0]


def etcd_version(member: Process) -> str:
    """Return the version that a member reports, or an empty string if it does not respond."""
    return str(_ask_etcd(member, "/v3/maintenance/status", {}).get("version", ""))


def read_object(site: Site, path: str) -> dict[str, Any]:
    """Return the object from the first API server that has it, or an empty dict."""
    from kubette.apimachinery.status import ApiError
    from kubette.client import kubeconfig, rest, transport

    async def get(port: int) -> dict[str, Any]:
        config = kubeconfig.from_file(
            str(site.cluster_dir.machine_root(site.cluster.first_server.name) / site.cluster.admin_kubeconfig)
        )
        config = dataclasses.replace(config, server=f"https://127.0.0.1:{port}", tls_server_name="kubernetes")
        async with rest.Client(config, user_agent="kubette-chaos") as api, asyncio.timeout(ANSWER_TIMEOUT_S):
            return dict(await api.request("GET", path))

    def ask(port: int) -> dict[str, Any]:
        return asyncio.run(get(port))

    for server in site.components(names.API_SERVER, [each.name for each in site.cluster.control_planes]):
        try:
            if not site.is_paused(server):
                port = site.cluster.machine(server.machine).found.api_port
                return netns.inside(netns.of(server.pid), functools.partial(ask, port))
        except (OSError, ApiError, transport.TransportError, kubeconfig.KubeconfigError):
            continue
    return {}


def read_lease(site: Site, component: str) -> k8s.LeaseSpec:
    lease = read_object(site, f"/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/{component}")
    return cast(k8s.LeaseSpec, lease.get("spec", {}))


def leader(site: Site, component: str) -> str:
    """Return the leader's machine, after waiting for any election. Raises ChaosError."""
    if component not in (names.ETCD, *names.ELECTED):
        raise names.ChaosError(f"{component} has no leader")
    if not site.components(component):
        raise names.ChaosError(f"{component} runs on no machine")
    if component in names.ELECTED and not site.cluster.abilities.elects_leaders:  # Its only instance holds no lease.
        return site.cluster.first_server.name
    seen: set[str] = set()
    found = polling.wait_for(
        lambda: _etcd_leader(site) if component == names.ETCD else _renewer(site, component, seen), ELECTION_TIMEOUT_S
    )
    if not found:
        raise names.ChaosError(f"{component} has had no leader for {ELECTION_TIMEOUT_S:.0f} s")
    return found


def _etcd_leader(site: Site) -> str:
    members = site.components(names.ETCD, [each.name for each in site.cluster.etcd_members])
    with concurrent.futures.ThreadPoolExecutor() as threads:
        statuses = list(
            threads.map(
                lambda member: {} if site.is_paused(member) else _ask_etcd(member, "/v3/maintenance/status", {}),
                members,
            )
        )
    # A partitioned leader still claims to lead for a while, but in an older term than the others.
    term = max((int(status.get("raftTerm", 0)) for status in statuses), default=0)
    for member, status in zip(members, statuses, strict=True):
        if status and int(status.get("raftTerm", 0)) == term and status.get("leader") == status["header"]["member_id"]:
            return member.machine
    return ""


def _renewer(site: Site, component: str, seen: set[str]) -> str:
    """Return the machine that renews the lease. A lease also names a dead holder, so only a renewal counts."""
    lease = read_lease(site, component)
    if renewed := lease.get("renewTime"):
        seen.add(renewed)
    return (
        names.maybe_machine(site.cluster, lease.get("holderIdentity", "").rpartition("_")[0]) if len(seen) > 1 else ""
    )


def serves(process: Process) -> bool:
    """Return whether a component does its work. Any other process counts as serving."""
    if not process.is_component:
        return True
    if process.name == names.ETCD:
        return bool(_ask_etcd(process, "/v3/kv/range", {"key": "AA=="}))  # a read that needs a majority
    if process.name not in _HEALTH:
        return True
    flag, default, path = _HEALTH[process.name]
    port = command_lines.flags(process.command_line()).get(flag) or default
    # 401 and 403 mean that the server responds, but refuses anonymous clients.
    return 0 < http_status(process, f"https://127.0.0.1:{port}{path}") < 500
