"""The gateway provides the infrastructure around a cluster's machines. `ps` shows it as `kubette: gateway NAME`.

It runs a load balancer for the API (on the switch, and on the host's loopback), the cloud's route controller
(`pod_routes`), the ports of the host that lead into the cluster (`host_bindings`), `service_balancers/`, `egress/`, the
cluster's storage (`local_path/`) and its `resource_metrics/`. All of it follows watches and the supervisor's messages;
nothing is polled but the health of the machines, and what users change on them (`observed`).

The process is in two networks. One thread stays in the host's network namespace and opens sockets there. All others are
in the switch's.
"""

import asyncio
import concurrent.futures
import contextlib
import dataclasses
import itertools
import os
import resource
import signal
import socket
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from kubette.component_base import logs, run
from kubette.component_base.node import plugin_marker
from kubette.kernel import syscalls
from kubette.machines import addresses, layout, observed, spec
from kubette.machines.disk import clocks, outside_view
from kubette.machines.gateway import forwarding, host_bindings, node_ports, pod_routes
from kubette.machines.gateway.egress import backends, host_ports, names, sockets
from kubette.machines.gateway.foreign_network import survey
from kubette.machines.gateway.host_listeners import LISTEN_BACKLOG, HostListeners
from kubette.machines.gateway.load_balancer import CHECK_INTERVAL_S, LoadBalancer
from kubette.machines.gateway.node_health import NodeHealth
from kubette.machines.gateway.service_balancers import bindings, excluded_nodes
from kubette.machines.isolation import namespaces
from kubette.machines.statuses import GatewayStatus, PortStatus
from kubette.stdx import json_lines, nftables, tasks, tcp_keepalive

if TYPE_CHECKING:
    from kubette.machines.gateway.api_session import ApiSession

log = logs.logger(__name__)

HOST_ADDRESS = "127.0.0.1"  # the default of `spec.Cluster.listen_address`
RETRY_PORT_S = 10.0  # a port of the host that could not be opened is tried again after this
ADMIN_POLL_S = 1.0
MACHINES_PER_POLL = 10  # A larger cluster is looked at less often, so that the cost stays the same.
MACHINES_CHANGED = {"machinesChanged": True}  # It tells the supervisor to look at the machines too.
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
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))  # Each connection needs two descriptors.
    # The pool's thread is made now, in the host's network; setns moves the calling thread alone.
    host_side = concurrent.futures.ThreadPoolExecutor(1, thread_name_prefix="host")
    host_side.submit(int).result()
    namespaces.setns(switch_fd, syscalls.CLONE_NEWNET)
    os.close(switch_fd)
    clocks.adopt(cluster_dir)
    run.run_loop(Gateway(cluster_dir, cluster, api_socket, channel, host_side).serve())
    return 0


def _changed_at(path: Path) -> int:
    try:
        return path.stat().st_mtime_ns
    except OSError:
        return 0


class Gateway:
    """Serves the load balancers, routes, ports and egress of one cluster."""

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
        self._balancer = LoadBalancer(cluster.control_planes, self._cut)
        self._init_pids: dict[str, int] = {}
        self._forwarders: list[forwarding.TcpForwarder] = []
        self._routes: dict[str, str] = {}
        self._withheld: frozenset[str] | None = None
        self._session: ApiSession | None = None
        self._turn = 0
        self._egress: dict[str, str] = {}

    @property
    def _admin(self) -> Path:
        return self._layout.machine_root(self._cluster.first_server.name) / self._cluster.admin_kubeconfig

    async def serve(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._wake = asyncio.Event()
        self._reload = asyncio.Event()
        stop = asyncio.Event()
        self._loop.add_signal_handler(signal.SIGTERM, stop.set)
        # A thread created now starts in the switch's network. It sets the routes, because netlink calls would block the
        # event loop.
        self._switch_side = concurrent.futures.ThreadPoolExecutor(1, thread_name_prefix="switch")
        async with tasks.Scope() as scope:
            self._scope = scope
            self._listeners = HostListeners(scope, self._host_side, self._candidates)
            self._node_health = NodeHealth(self._listeners.cut)
            self._wake.set()  # The configured ports do not wait for the API.
            await self._open_api()
            # The machines have the same kernel and the same privileges. So if a policy cannot be enforced here, they
            # cannot enforce it either.
            self._policy_refusal = await self._loop.run_in_executor(self._switch_side, nftables.refusal)
            reader, self._writer = await asyncio.open_connection(sock=self._channel, limit=CONTROL_BYTES_MAX)
            scope.start(self._listen_to_supervisor(reader, stop), "supervisor")
            self._open_egress()
            scope.start(self._balancer.check_for_ever(), "health")
            scope.start(self._check_nodes(), "node health")
            scope.start(self._follow_api(), "api")
            scope.start(self._watch_machines(), "machines")
            scope.start(self._synchronize(), "synchronize")
            await stop.wait()
            for forwarder in self._forwarders:
                await forwarder.close()
            await self._listeners.close()

    def _open_egress(self) -> None:
        def changed(state: dict[str, str]) -> None:
            self._egress = state
            self._report()

        host = sockets.Host(self._host_side)
        addresses = self._cluster.switch_addresses
        self._scope.start(names.NameServer(host, self._cluster.offline, addresses).serve(), "names")
        for address, port in itertools.product(addresses, self._cluster.host_ports):
            self._scope.start(host_ports.serve(port, host, address), f"host port {port}")
        if not self._cluster.offline:
            self._scope.start(
                backends.keep_open(self._cluster.egress, self._cluster.pod_network, host, changed), "egress"
            )

    async def _open_api(self) -> None:
        cluster = self._cluster
        balanced = (cluster.load_balancer_address, spec.API_PORT)
        listeners = [socket.create_server(balanced, family=cluster.families[0].number, backlog=LISTEN_BACKLOG)]
        # The host's kubeconfig must also work for a program that `kubette network run` has put on the switch.
        listeners.append(socket.create_server((HOST_ADDRESS, cluster.api_port), backlog=LISTEN_BACKLOG))
        for sock in listeners if self._api_socket is None else [*listeners, self._api_socket]:
            # A client's own TCP keepalive reaches only as far as the gateway.
            forwarder = forwarding.TcpForwarder(
                self._scope,
                self._balancer.candidates,
                half_close=False,
                silence_s_max=tcp_keepalive.CLIENT_GO_S,
                on_refused=self._balancer.note_refusal,
            )
            await forwarder.start(sock)
            self._forwarders.append(forwarder)

    def _cut(self, machine: str) -> None:
        for forwarder in self._forwarders:
            forwarder.cut(machine)

    async def _check_nodes(self) -> None:
        """Check the machines while any port of the host leads to them."""
        while True:
            machines = self._cluster.machines if self._listeners.all() else ()
            await asyncio.gather(asyncio.sleep(CHECK_INTERVAL_S), self._node_health.check(machines))

    async def _listen_to_supervisor(self, reader: asyncio.StreamReader, stop: asyncio.Event) -> None:
        while line := await reader.readline():
            message = json_lines.decode(line)
            if "cluster" in message:
                self._set_cluster(observed.cluster(spec.from_json(message["cluster"]), self._layout.machine_root))
            if "pids" in message:
                self._init_pids = message["pids"]
            if message.get("reload"):
                self._reload.set()
        stop.set()

    def _set_cluster(self, cluster: spec.Cluster) -> None:
        """Follow the addition, the removal or a change of machines."""
        former_admin = self._admin
        former_endpoint = self._cluster.endpoint
        self._cluster = cluster
        self._balancer.set_machines(cluster.control_planes)
        if self._session is not None:
            self._session.provisioner.set_cluster(cluster)
        if self._admin != former_admin or cluster.endpoint != former_endpoint:
            self._reload.set()
        self._wake.set()

    async def _follow_api(self) -> None:
        """Keep a session with the API once the admin's kubeconfig exists, and start a new one at each reload."""
        from kubette.client import rest
        from kubette.client.kubeconfig import KubeconfigError, from_file
        from kubette.machines.gateway.api_session import ApiSession, caveat_follower

        while True:
            self._reload.clear()
            try:
                config = from_file(str(self._admin), master=f"https://{self._cluster.endpoint}")
                # A name that every API server's certificate has: the load balancer's address may be in none.
                config = dataclasses.replace(config, tls_server_name="kubernetes")
            except KubeconfigError:
                await self._reload.wait()
                continue
            client = rest.Client(config, user_agent="kubette-gateway", resumes_watches=False)
            async with client, tasks.Scope() as watches:
                if not self._cluster.abilities.has_network:  # Its objects get no routes, host ports or directories.
                    watches.start(caveat_follower(client, self._layout).run(), "caveats")
                else:
                    session = ApiSession(watches, client, self._layout, self._cluster, self._wake.set)
                    session.start()
                    watches.start(self._adopt(session), "first lists")
                await self._reload.wait()

    async def _adopt(self, session: "ApiSession") -> None:
        """Switch to a new session once its caches have synced. Until then, routes and ports follow the old one."""
        await session.wait_synced()
        self._session = session
        session.provisioner.set_cluster(self._cluster)
        self._note_plugins()
        self._wake.set()

    async def _watch_machines(self) -> None:
        """Follow what users do on the machines, because they do not tell the gateway when they run kubeadm or ip."""
        seen = _changed_at(self._admin)
        while True:
            await asyncio.sleep(ADMIN_POLL_S * max(1.0, len(self._cluster.machines) / MACHINES_PER_POLL))
            self._note_addresses()
            self._note_plugins()
            cluster = observed.cluster(self._cluster, self._layout.machine_root)
            if observed.differ(cluster, self._cluster):
                self._set_cluster(cluster)
                self._writer.write(json_lines.encode(MACHINES_CHANGED))
            before = seen
            seen = _changed_at(self._admin)
            if seen != before:
                self._reload.set()

    def _note_addresses(self) -> None:
        networks = self._cluster.networks
        for machine in self._cluster.machines:
            if pid := self._init_pids.get(machine.name):
                disk = outside_view.Disk(self._layout.machine_root(machine.name))
                with contextlib.suppress(OSError):  # The machine has just gone off, or the disk is full.
                    addresses.note(disk, machine, networks, pid)

    def _note_plugins(self) -> None:
        installations = {}
        for machine in self._cluster.machines:
            root = self._layout.machine_root(machine.name)
            found = survey.read_installation(machine, root, self._init_pids.get(machine.name))
            if found:
                installations[machine.node_name] = found
            with contextlib.suppress(OSError):  # The disk may be full, and the next round tries again.
                plugin_marker.write(
                    self._layout.replacements(machine.name), found.built_in_addresses if found else None
                )
        if self._session is not None:
            self._session.foreign_network.note(installations)

    async def _synchronize(self) -> None:
        """Reconcile the routes and ports with the API objects after every change."""
        while True:
            has_failures = any(listener.error for listener in self._listeners.all())
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(RETRY_PORT_S if has_failures else None):
                    await self._wake.wait()
            self._wake.clear()
            if self._session is not None:
                await self._apply_routes(self._session)
            await self._listeners.synchronize(self._wanted_bindings())
            self._report()

    async def _apply_routes(self, session: "ApiSession") -> None:
        of_nodes = node_ports.wanted_routes(session.nodes.list(), self._cluster.machines)
        routes = session.foreign_network.routes(of_nodes)
        if routes.withheld != self._withheld:
            await self._loop.run_in_executor(self._switch_side, pod_routes.withhold, routes.withheld)
            self._withheld = routes.withheld
        self._routes = await self._loop.run_in_executor(
            self._switch_side, pod_routes.apply_routes, self._routes, routes.gateways
        )

    def _wanted_bindings(self) -> dict[host_bindings.Binding, host_bindings.Destination]:
        if self._session is None:
            return host_bindings.of_configuration(self._cluster)
        services = self._session.services.list()
        excluded = excluded_nodes.excluded(self._session.nodes.list())
        wanted = bindings.wanted(self._cluster, services, self._session.slices.list(), excluded)
        wanted |= host_bindings.of_node_ports(self._cluster, services)
        return host_bindings.with_configured(self._cluster, wanted)

    def _candidates(self, destination: host_bindings.Destination) -> Sequence[forwarding.Candidate]:
        self._turn += 1
        silent = {each.name for each in self._cluster.machines if self._node_health.is_silent(each.name)}
        return host_bindings.candidates_by_health(destination, self._cluster, silent, self._turn)

    def _report(self) -> None:
        status: GatewayStatus = {
            "routes": dict(sorted(self._routes.items())),
            "wayOut": self._egress,
            "policyRefusal": self._policy_refusal,
            "nodePorts": [],
            "failedNodePorts": [],
            "ports": [],
        }
        for listener in self._listeners.all():
            port: PortStatus = {"port": listener.binding.port, "protocol": listener.binding.protocol}
            if listener.destination.purpose != host_bindings.NODE_PORT:
                status["ports"].append(listener.to_json())
            elif listener.error:
                status["failedNodePorts"].append({**port, "error": listener.error})
            else:
                status["nodePorts"].append(port)
        if self._session is not None:
            self._session.service_controller.tell_ports(status["ports"])
            self._session.service_controller.tell_nodes(self._session.nodes.list())
        self._writer.write(json_lines.encode(status))
