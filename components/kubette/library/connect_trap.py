"""Lets a program on the host reach the pods and Services of one cluster, by their addresses and by their names.

When the program connects to such an address, it gets a socket from a node's network instead of its own. Its DNS
queries go to a thread that asks the cluster first. All its other connections are the host's as usual. Routes on the
host could not do this, because they need root, and because the forks of a cluster have the same addresses.
"""

import collections
import contextlib
import errno
import ipaddress
import os
import socket
import tempfile
import threading
from pathlib import Path

import dnslib

from kubette.apimachinery.status import ApiError
from kubette.client import resources
from kubette.cluster.access import admin_kubeconfig
from kubette.cluster.errors import ClusterError
from kubette.kernel.seccomp_notify import Notification
from kubette.library import socket_calls
from kubette.library.api import Api
from kubette.library.socket_calls import Target
from kubette.machines import layout
from kubette.stdx import ip_family, unix_sockets
from kubette.tools.chaos import daemon_client

DNS_PORT = 53
DNS_TIMEOUT_S = 2.0
RESOLVER_IDLE_S = 6.0  # A resolver repeats its query after five seconds.
DATAGRAM_BYTES_MAX = 65535
SOCKETS_REMEMBERED = 1024
_FAILURES_REMEMBERED = 64


class ConnectTrap:
    """Handles a program's calls of connect(2). The reason why one has failed goes into the program's `log`."""

    def __init__(self, cluster_dir: layout.Layout, log: Path) -> None:
        self._cluster_dir = cluster_dir
        self._cluster = cluster_dir.load()
        self._log = log
        self._api = Api(admin_kubeconfig.of_cluster(cluster_dir, self._cluster))
        self._handed_out = collections.deque[int](maxlen=SOCKETS_REMEMBERED)  # inodes
        self._told = collections.deque[str](maxlen=_FAILURES_REMEMBERED)

    def answer(self, call: Notification) -> None:
        target = socket_calls.target(call)
        if target is None:
            call.let_pass()
            return
        try:
            self._connect(call, target)
        except (FileNotFoundError, ProcessLookupError):  # The caller is no longer waiting.
            raise
        except (ClusterError, OSError) as error:
            self._tell(f"cannot connect to {target.address} in the cluster's network: {error}")
            call.answer(errno.ENETUNREACH)

    def _tell(self, failure: str) -> None:
        """Write a failure into the program's log, unless it is there already. Programs retry in tight loops."""
        if failure in self._told:
            return
        self._told.append(failure)
        with contextlib.suppress(OSError), open(self._log, "a", encoding="utf-8") as log:  # The disk may be full.
            log.write(f"kubette: {failure}\n")

    def _connect(self, call: Notification, target: Target) -> None:
        if (target.kind, target.port) == (socket.SOCK_DGRAM, DNS_PORT):
            with self._resolver_socket(target) as replacement:
                socket_calls.replace(call, replacement)
            call.answer()
            return
        is_inside = _is_in(target.address, f"{self._cluster.pod_network},{self._cluster.service_network}")
        # Some clients call connect again to learn whether the first call has succeeded.
        if is_inside and os.stat(socket_calls.descriptor(call)).st_ino not in self._handed_out:
            with self._node_socket(target.family, target.kind, self._node_of(target.address)) as replacement:
                socket_calls.replace(call, replacement)
                self._handed_out.append(os.fstat(replacement.fileno()).st_ino)
        call.let_pass()

    def _node_of(self, address: str) -> str:
        """Return the node of the pod with this address, because no NetworkPolicy keeps a pod's own node out."""
        if len(self._cluster.machines) > 1 and _is_in(address, self._cluster.pod_network):
            try:
                query = {"fieldSelector": f"status.podIP={address}"}
                for pod in self._api.get(resources.PODS.path(), query, timeout_s=0)["items"]:
                    return str(pod["spec"].get("nodeName", ""))
            except (ApiError, TimeoutError) as error:  # Any other node has a route to the pod too.
                self._tell(f"cannot find the node of {address}, so a NetworkPolicy may block the connection: {error}")
        return ""

    def _node_socket(self, family: int, kind: int, node: str = "") -> socket.socket:
        """Get a socket from the chaos daemon, which can enter the nodes' networks."""
        with tempfile.TemporaryDirectory() as directory, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as handover:
            path = Path(directory, "handover.sock")
            with unix_sockets.in_directory_of(path) as name:
                handover.bind(name)
            daemon_client.call(self._cluster_dir, "Socket", node=node, family=family, kind=kind, handover=str(path))
            _, (fd,), _, _ = socket.recv_fds(handover, 1, 1)
        os.set_inheritable(fd, False)
        return socket.socket(fileno=fd)

    def _resolver_socket(self, server: Target) -> socket.socket:
        """Return a socket whose queries a new thread answers."""
        ours = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        ours.bind(("127.0.0.1", 0))
        theirs = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        theirs.connect(ours.getsockname())
        ours.connect(theirs.getsockname())  # No other process can then send queries.
        threading.Thread(target=self._serve_queries, args=(ours, server), name="kubette-dns", daemon=True).start()
        return theirs

    def _serve_queries(self, client: socket.socket, server: Target) -> None:
        client.settimeout(RESOLVER_IDLE_S)
        with client, contextlib.suppress(OSError, dnslib.DNSError):  # The client has gone, or does not speak DNS.
            while True:
                query = client.recv(DATAGRAM_BYTES_MAX)
                client.send(self._ask_cluster(dnslib.DNSRecord.parse(query)) or self._ask_host(query, server.address))

    def _ask_cluster(self, query: dnslib.DNSRecord) -> bytes | None:
        """Return the response if the name is the cluster's. A short name is completed, as in a pod."""
        name = str(query.q.qname).lower().removesuffix(".")
        domain = self._cluster.dns_domain
        relative = name.removesuffix(f".{domain}")
        is_surely_inside = relative != name or name.endswith(".svc")
        full_name = f"{relative}.{domain}" if is_surely_inside else f"{name}.svc.{domain}"
        server = self._cluster.dns_address
        response = query.reply()
        try:
            question = dnslib.DNSRecord(q=dnslib.DNSQuestion(full_name, query.q.qtype)).pack()
            with self._node_socket(ip_family.of(server).number, socket.SOCK_DGRAM) as connection:
                found = dnslib.DNSRecord.parse(_exchange(connection, server, question))
        except (ClusterError, OSError, UnicodeError, dnslib.DNSError, dnslib.DNSLabelError) as error:
            self._tell(f"cannot ask the cluster's DNS server {server}: {error}")
            response.header.rcode = dnslib.RCODE.SERVFAIL
        else:
            response.header.rcode = found.header.rcode
            for record in found.rr:
                if record.rname == full_name:
                    record.rname = query.q.qname
                response.add_answer(record)
        # The cluster also knows a bare namespace, which must not hide a host of that name.
        is_known = response.header.rcode == dnslib.RCODE.NOERROR and "." in name
        return bytes(response.pack()) if is_surely_inside or is_known else None

    def _ask_host(self, query: bytes, server: str) -> bytes:
        try:
            with socket.socket(ip_family.of(server).number, socket.SOCK_DGRAM) as connection:
                return _exchange(connection, server, query)
        except OSError as error:
            self._tell(f"cannot ask the host's DNS server {server}: {error}")
            response = dnslib.DNSRecord.parse(query).reply()
            response.header.rcode = dnslib.RCODE.SERVFAIL
            return bytes(response.pack())


def _exchange(connection: socket.socket, server: str, query: bytes) -> bytes:
    connection.settimeout(DNS_TIMEOUT_S)
    connection.connect((server, DNS_PORT))
    connection.send(query)
    return connection.recv(DATAGRAM_BYTES_MAX)


def _is_in(address: str, networks: str) -> bool:
    return any(ipaddress.ip_address(address) in ipaddress.ip_network(each) for each in ip_family.listed(networks))
