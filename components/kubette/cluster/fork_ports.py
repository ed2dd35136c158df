"""Gives a fork its own ports on the host.

With the original's numbers, whoever reads a port from the fork's settings or Services would reach the original. And
while the original is stopped, its clients would reach the fork. So the host ports in the fork's settings change before
it boots, and the node ports of its Services change as soon as its API responds.
"""

import asyncio
import contextlib
import dataclasses
import errno
import random
import socket
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import TypeVar

from kubette.apimachinery import k8s, meta
from kubette.client import kubeconfig, resources, rest
from kubette.cluster.access import admin_kubeconfig
from kubette.cluster.errors import CommandError, PhaseError
from kubette.component_base.cli import addresses
from kubette.kubeadm import cluster_api
from kubette.machines import attachments, client, layout, spec
from kubette.machines.disk import outside_view
from kubette.machines.gateway import host_bindings, node_ports
from kubette.program_options.kube_apiserver import options as apiserver_options
from kubette.stdx import ip_family, polling

T = TypeVar("T")
# It maps the original's node ports to the fork's. The keys are text, because the journal stores it as JSON.
Renumbering = Mapping[str, int]

API_TIMEOUT_S = 60.0  # A webhook for Services may be starting too.
_PAUSE_S = 0.5
_REQUEST_TIMEOUT_S = 15.0
_FAILURES = (*rest.FAILURES, TimeoutError, kubeconfig.KubeconfigError)


def with_own_host_ports(fork: spec.Cluster) -> spec.Cluster:
    """Return the fork with host ports that no cluster has in its settings, whether that runs or not."""
    taken = {mapping.host_port for mapping in fork.all_ports}
    for cluster_dir in layout.clusters():
        with contextlib.suppress(spec.SpecError):  # Another cluster may be damaged, or being removed.
            taken.update(mapping.host_port for mapping in cluster_dir.load().all_ports)
    moved = {}
    for port in sorted({mapping.host_port for mapping in fork.all_ports}):
        bindings = [(each.address, each.protocol) for each in fork.all_ports if each.host_port == port]
        # A number that follows from the old one is easy to remember.
        preferred = range(port + host_bindings.SUBSTITUTE_STEP, 1 << 16, host_bindings.SUBSTITUTE_STEP)
        candidates = (*preferred, *range(host_bindings.SUBSTITUTE_STEP, 1 << 16))
        moved[port] = next(each for each in candidates if each not in taken and not _is_in_use(each, bindings))
        taken.add(moved[port])
    return _with_ports(fork, lambda mapping: dataclasses.replace(mapping, host_port=moved[mapping.host_port]))


def _with_ports(
    cluster: spec.Cluster, change: Callable[[attachments.PortMapping], attachments.PortMapping]
) -> spec.Cluster:
    machines = [dataclasses.replace(each, ports=tuple(map(change, each.ports))) for each in cluster.machines]
    return dataclasses.replace(cluster, ports=tuple(map(change, cluster.ports)), machines=tuple(machines))


def _is_in_use(port: int, bindings: Iterable[tuple[str, str]]) -> bool:
    """Return whether a program has this port at one of the addresses. Any other obstacle is the gateway's to report."""
    for address, protocol in bindings:
        kind = socket.SOCK_STREAM if protocol == "TCP" else socket.SOCK_DGRAM
        try:
            with socket.socket(ip_family.of(address).number, kind) as sock:
                sock.bind((address, port))
        except OSError as error:
            if error.errno == errno.EADDRINUSE:
                return True
    return False


def choose_node_ports(fork_dir: layout.Layout, timeout_s: float) -> Renumbering:
    """Return a free number for each node port. Without an API there is none, and the host opens no node port."""
    fork = fork_dir.load()
    try:
        services = asyncio.run(_list_services(admin_kubeconfig.of_cluster(fork_dir, fork), timeout_s))
    except (*_FAILURES, CommandError):
        return {}
    inherited = {port.get("nodePort") or 0 for service in services for port in _ports(service)} - {0}
    taken = inherited | {each.port for each in node_ports.wanted_ports(services)}
    taken |= {number for mapping in fork.all_ports for number in (mapping.host_port, mapping.machine_port)}
    # Several forks may choose at the same moment, so they must not try the numbers in the same order.
    numbers = [number for number in _node_port_range(fork_dir, fork) if number not in taken]
    random.shuffle(numbers)
    bindings = [(fork.listen_address, "TCP"), (fork.listen_address, "UDP")]
    free = (number for number in numbers if not _is_in_use(number, bindings))
    renumbering = dict(zip(map(str, sorted(inherited)), free, strict=False))
    if len(renumbering) < len(inherited):
        raise _failure("the API server's --service-node-port-range has too few free ports")
    return renumbering


def _ports(service: k8s.Service) -> Sequence[k8s.ServicePort]:
    return service["spec"].get("ports") or ()


def _node_port_range(fork_dir: layout.Layout, fork: spec.Cluster) -> range:
    definition = outside_view.Disk(fork_dir.machine_root(fork.first_server.name)).definition("kube-apiserver")
    with contextlib.suppress(ValueError):  # The flag is missing, or that API server is not the one that runs.
        return addresses.parse_port_range(definition.flag("service-node-port-range"))
    return addresses.parse_port_range(apiserver_options.NODE_PORTS)


async def _list_services(config: Path, timeout_s: float) -> list[k8s.Service]:
    async with cluster_api.connect(config) as api:
        return await _patiently(lambda: _services(api), timeout_s)


async def _services(api: rest.Client) -> list[k8s.Service]:
    return (await api.list(resources.SERVICES))["items"]


def renumber_node_ports(fork_dir: layout.Layout, renumbering: Renumbering) -> None:
    """Change the Services, and the host ports that lead to their node ports. It may be repeated. Raises PhaseError."""

    def follow(mapping: attachments.PortMapping) -> attachments.PortMapping:
        machine_port = renumbering.get(str(mapping.machine_port), mapping.machine_port)
        return dataclasses.replace(mapping, machine_port=machine_port)

    try:
        asyncio.run(_renumber(fork_dir.kubeconfig, renumbering))
    except _FAILURES as error:
        raise _failure(str(error) or "the API server did not respond in time") from error
    fork_dir.save(_with_ports(fork_dir.load(), follow))
    with client.Control(fork_dir) as control:
        control.call("ReloadMachines")


async def _renumber(config: Path, renumbering: Renumbering) -> None:
    async with cluster_api.connect(config) as api:
        await _patiently(lambda: _patch_services(api, renumbering), API_TIMEOUT_S)


async def _patch_services(api: rest.Client, renumbering: Renumbering) -> None:
    for service in await _services(api):
        if patch := plan_patch(service, renumbering):
            await api.patch(resources.SERVICES, meta.namespace(service), meta.name(service), patch, rest.PatchType.JSON)


def plan_patch(service: k8s.Service, renumbering: Renumbering) -> list[dict[str, object]]:
    """Return a JSON patch for the node ports that the Service still shares with the original."""
    patch: list[dict[str, object]] = []
    for index, port in enumerate(_ports(service)):
        old = port.get("nodePort")
        if str(old) in renumbering:
            path = f"/spec/ports/{index}/nodePort"
            patch.append({"op": "test", "path": path, "value": old})
            patch.append({"op": "replace", "path": path, "value": renumbering[str(old)]})
    return patch


async def _patiently(attempt: Callable[[], Awaitable[T]], timeout_s: float) -> T:
    """Repeat an attempt until it succeeds, and raise its last failure when the time is over."""
    async for _ in polling.Attempts(timeout_s, _PAUSE_S):
        try:
            async with asyncio.timeout(_REQUEST_TIMEOUT_S):
                return await attempt()
        except _FAILURES as error:
            failure = error
    raise failure


def _failure(cause: str) -> PhaseError:
    message = f"cannot give the fork its own node ports, so on this computer they lead to the original: {cause}"
    return PhaseError("kube-apiserver", message, [])
