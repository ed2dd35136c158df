"""The gateway of a cluster: what stands around the machines of a real one (`ps` shows `kubette: gateway NAME`).

A load balancer for the API (on the switch, and on the host's loopback), the cloud's route controller (Nodes to routes
on the switch), the host's node ports (Services to listeners on 127.0.0.1), egress (`egress/`), the cluster's storage
(`local_path/`) and its `resource_metrics/`. All of it follows watches and the supervisor's word on who has power;
nothing is polled but the health of several control planes and the age of the administrator's kubeconfig.

One process in two networks: its threads are in the switch's network namespace, all but one that stayed in the host's
and opens sockets there.
"""

import asyncio
import concurrent.futures
import contextlib
import dataclasses
import errno
import json
import os
import resource
import signal
import socket
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from kubette.api import hollow_nodes
from kubette.component_base import logs, run
from kubette.machines import clocks, layout, namespaces, network, port_holder, spec
from kubette.machines.gateway import forwarding, node_ports
from kubette.machines.gateway.egress import backends, host_ports, names, sockets
from kubette.machines.gateway.load_balancer import LoadBalancer
from kubette.machines.gateway.node_ports import NodePort
from kubette.stdx import nftables, tasks

log = logs.logger(__name__)

HOST_ADDRESS = "127.0.0.1"
RETRY_PORT_S = 10.0  # a node port somebody else has on the host is tried again after this
ADMIN_POLL_S = 1.0
LISTEN_BACKLOG = 1024
CONTROL_BYTES_MAX = 1 << 20


def main(
    cluster_dir: layout.Layout,
    cluster: spec.Cluster,
    switch_fd: int,
    api_socket: socket.socket | None,
    channel: socket.socket,
) -> int:
    """Run in a fork of the supervisor until SIGTERM, or until the supervisor is gone."""
    run.set_title(f"kubette: gateway {cluster.name}", [])
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))  # two for each connection
    # The pool's thread is made now, in the host's network; setns moves the calling thread alone.
    host_side = concurrent.futures.ThreadPoolExecutor(1, thread_name_prefix="host")
    host_side.submit(int).result()
    namespaces.setns(switch_fd, namespaces.CLONE_NEWNET)
    os.close(switch_fd)
    clocks.adopt(cluster_dir)
    run.run_loop(Gateway(cluster_dir, cluster, api_socket, channel, host_side).serve())
    return 0


class _Mirror:
    """A reflector's sink: the objects by key, and a call after each change."""

    def __init__(self, changed: Callable[[], None]) -> None:
        self._objects: dict[str, dict[str, Any]] = {}
        self._changed = changed

    def replace(self, objects: list[dict[str, Any]]) -> None:
        self._objects = {_key(obj): obj for obj in objects}
        self._changed()

    def apply(self, kind: str, obj: dict[str, Any]) -> None:
        if kind == "DELETED":
            self._objects.pop(_key(obj), None)
        else:
            self._objects[_key(obj)] = obj
        self._changed()

    def values(self) -> list[dict[str, Any]]:
        return list(self._objects.values())


def _key(obj: dict[str, Any]) -> str:
    metadata = obj["metadata"]
    return f"{metadata.get('namespace', '')}/{metadata['name']}"


def _changed_at(path: Path) -> int:
    try:
        return path.stat().st_mtime_ns
    except OSError:
        return 0


class Gateway:
    """Everything of one cluster's surroundings."""

    def __init__(
        self,
        cluster_dir: layout.Layout,
        cluster: spec.Cluster,
        api_socket: socket.socket | None,
        channel: socket.socket,
        host_side: concurrent.futures.Executor,
    ) -> None:
        self._layout = cluster_dir
        self._cluster = cluster
        self._api_socket = api_socket
        self._channel = channel
        self._host_side = host_side
        self._admin = cluster_dir.machine_root(cluster.control_planes[0].name) / cluster.admin_kubeconfig
        self._balancer = LoadBalancer(cluster.control_planes, self._cut)
        self._on: set[str] = set()
        self._forwarders: list[forwarding.TcpForwarder] = []
        self._ports: dict[NodePort, forwarding.TcpForwarder | forwarding.UdpForwarder] = {}
        self._failed_ports: dict[NodePort, str] = {}
        self._routes: dict[str, str] = {}
        self._nodes = _Mirror(lambda: self._wake.set())
        self._services = _Mirror(lambda: self._wake.set())
        self._turn = 0
        self._egress: dict[str, str] = {}

    async def serve(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._wake, self._reload, stop = asyncio.Event(), asyncio.Event(), asyncio.Event()
        self._loop.add_signal_handler(signal.SIGTERM, stop.set)
        # A thread made now starts in the switch's network, where routes are set (netlink's synchronous calls have no
        # place in a loop).
        self._switch_side = concurrent.futures.ThreadPoolExecutor(1, thread_name_prefix="switch")
        async with tasks.Scope() as scope:
            self._scope = scope
            await self._open_api()
            # The machines have the same kernel, and rights as this network's owner: what cannot be enforced here cannot
            # be there.
            self._policy_refusal = await self._loop.run_in_executor(self._switch_side, nftables.refusal)
            reader, self._writer = await asyncio.open_connection(sock=self._channel, limit=CONTROL_BYTES_MAX)
            scope.start(self._listen_to_supervisor(reader, stop), "supervisor")
            self._open_egress()
            scope.start(self._balancer.check_for_ever(), "health")
            scope.start(self._follow_api(), "api")
            scope.start(self._watch_admin_file(), "admin")
            scope.start(self._synchronize(), "synchronize")
            await stop.wait()
            for forwarder in [*self._forwarders, *self._ports.values()]:
                await forwarder.close()

    def _open_egress(self) -> None:
        def changed(state: dict[str, str]) -> None:
            self._egress = state
            self._report()

        host = sockets.Host(self._host_side)
        self._scope.start(names.NameServer(host, self._cluster.offline).serve(), "names")
        for port in self._cluster.host_ports:
            self._scope.start(host_ports.serve(port, host), f"host port {port}")
        if not self._cluster.offline:
            self._scope.start(
                backends.keep_open(self._cluster.egress, self._cluster.pod_network, host, changed), "egress"
            )

    # The API

    async def _open_api(self) -> None:
        listener = socket.create_server((spec.LOAD_BALANCER_ADDRESS, spec.API_PORT), backlog=LISTEN_BACKLOG)
        for sock in [listener] if self._api_socket is None else [listener, self._api_socket]:
            forwarder = forwarding.TcpForwarder(self._scope, self._balancer.candidates, half_close=False)
            await forwarder.start(sock)
            self._forwarders.append(forwarder)

    def _cut(self, machine: str) -> None:
        for forwarder in [*self._forwarders, *self._ports.values()]:
            forwarder.cut(machine)

    async def _listen_to_supervisor(self, reader: asyncio.StreamReader, stop: asyncio.Event) -> None:
        while line := await reader.readline():
            message = json.loads(line)
            if "machinesOn" in message:
                on = set(message["machinesOn"])
                for name in self._on - on:
                    self._cut(name)
                self._on = on
                self._balancer.set_power(on)
            if message.get("reload"):
                self._reload.set()
        stop.set()

    # Objects

    async def _follow_api(self) -> None:
        """Watch Nodes and Services with the admin's certificate, as soon as it is there; again when told to reload, and
        when it is another.
        """
        from kubette.client import reflector, resources, rest
        from kubette.client.kubeconfig import KubeconfigError, from_file
        from kubette.machines.gateway.local_path.provisioner import Provisioner
        from kubette.machines.gateway.resource_metrics.server import MetricsServer

        while True:
            self._reload.clear()
            try:
                config = from_file(str(self._admin), master=f"https://{self._cluster.endpoint}")
                # A name that every API server's certificate has: the load balancer's address may be in none.
                config = dataclasses.replace(config, tls_server_name="kubernetes")
            except KubeconfigError:
                await self._reload.wait()
                continue
            async with rest.Client(config, user_agent="kubette-gateway") as client, tasks.Scope() as watches:
                for watched, sink, selector in (
                    (resources.NODES, self._nodes, f"!{hollow_nodes.LABEL}"),
                    (resources.SERVICES, self._services, ""),
                ):
                    watches.start(
                        reflector.Reflector(client, watched, sink, label_selector=selector).run(), watched.resource
                    )
                watches.start(Provisioner(client, self._layout, self._cluster).run(), "storage")
                metrics = MetricsServer(client, spec.LOAD_BALANCER_ADDRESS, spec.METRICS_PORT)
                watches.start(
                    tasks.guard(metrics.run, lambda error: log.error("Failed to serve resource metrics", err=error)),
                    "metrics",
                )
                await self._reload.wait()

    async def _watch_admin_file(self) -> None:
        """Whoever types kubeadm on the machines does not tell us when there is a cluster, or another one."""
        seen = _changed_at(self._admin)
        while True:
            await asyncio.sleep(ADMIN_POLL_S)
            before = seen
            seen = _changed_at(self._admin)
            if seen != before:
                self._reload.set()

    async def _synchronize(self) -> None:
        """Make routes and ports what the objects say, after every change."""
        while True:
            retry = RETRY_PORT_S if self._failed_ports else None
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(retry):
                    await self._wake.wait()
            self._wake.clear()
            await self._loop.run_in_executor(
                self._switch_side, self._set_routes, node_ports.wanted_routes(self._nodes.values())
            )
            await self._set_ports(node_ports.wanted_ports(self._services.values()))
            self._report()

    def _set_routes(self, wanted: dict[str, str]) -> None:
        """In the switch's thread."""
        if wanted == self._routes:
            return
        with network.open_netlink() as netlink:
            for destination in self._routes.keys() - wanted.keys():
                network.delete_route(netlink, destination)
                del self._routes[destination]
            for destination, gateway in sorted(wanted.items()):
                if self._routes.get(destination) == gateway:
                    continue
                try:
                    network.replace_route(netlink, destination, gateway)
                except Exception as error:  # netlink's own errors: an address outside the switch, or an absurd network
                    log.error("Failed to set route", err=error, destination=destination, gateway=gateway)
                    continue
                self._routes[destination] = gateway
                log.info("Set route", destination=destination, gateway=gateway)

    async def _set_ports(self, wanted: dict[NodePort, str]) -> None:
        for port in sorted(self._ports.keys() - wanted.keys()):
            await self._ports.pop(port).close()
            log.info("Closed node port", port=port.port, protocol=port.protocol)
        self._failed_ports = {port: text for port, text in self._failed_ports.items() if port in wanted}
        for port in sorted(wanted.keys() - self._ports.keys()):
            try:
                listener = await self._loop.run_in_executor(self._host_side, _open_port, port)
            except OSError as error:
                reason = (error.strerror or str(error)).lower()
                if error.errno == errno.EADDRINUSE:
                    holder = await self._loop.run_in_executor(
                        self._host_side, port_holder.holder, port.port, port.protocol
                    )
                    reason = f"it is in use by {holder}"
                if self._failed_ports.get(port) != reason:
                    log.error(
                        "Failed to open node port, trying again until it is free",
                        err=reason,
                        port=port.port,
                        protocol=port.protocol,
                        service=wanted[port],
                    )
                self._failed_ports[port] = reason
                continue
            self._failed_ports.pop(port, None)
            candidates = self._port_candidates(port.port)
            kind = forwarding.TcpForwarder if port.protocol == "TCP" else forwarding.UdpForwarder
            self._ports[port] = forwarder = kind(self._scope, candidates)
            await forwarder.start(listener)
            log.info("Opened node port", port=port.port, protocol=port.protocol, service=wanted[port])

    def _port_candidates(self, port: int) -> forwarding.Candidates:
        def candidates() -> Sequence[forwarding.Candidate]:
            """The machines that have power, workers first, in turns."""
            machines = [m for m in (*self._cluster.workers, *self._cluster.control_planes) if m.name in self._on]
            self._turn += 1
            workers = [m for m in machines if m.role == "worker"]
            turn = self._turn % len(workers) if workers else 0
            ordered = workers[turn:] + workers[:turn] + [m for m in machines if m.role != "worker"]
            return [(m.name, m.address, port) for m in ordered]

        return candidates

    def _report(self) -> None:
        status = {
            "routes": dict(sorted(self._routes.items())),
            "nodePorts": [{"port": p.port, "protocol": p.protocol} for p in sorted(self._ports)],
            "wayOut": self._egress,
            "policyRefusal": self._policy_refusal,
            "failedNodePorts": [
                {"port": p.port, "protocol": p.protocol, "error": text}
                for p, text in sorted(self._failed_ports.items())
            ],
        }
        self._writer.write(json.dumps(status).encode() + b"\n")


def _open_port(port: NodePort) -> socket.socket:
    """In the host's thread: listen on the host's loopback."""
    kind = socket.SOCK_STREAM if port.protocol == "TCP" else socket.SOCK_DGRAM
    sock = socket.socket(socket.AF_INET, kind)
    try:
        if kind is socket.SOCK_STREAM:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind((HOST_ADDRESS, port.port))
        if kind is socket.SOCK_STREAM:
            sock.listen(LISTEN_BACKLOG)
        sock.setblocking(False)
    except OSError:
        sock.close()
        raise
    return sock
