"""Serves the machines' requests for images (`oci/store_protocol.py`), each in its own child of the supervisor.

So a pull has the host's network and proxies, and its memory is freed afterwards. It has the user's logins only if the
cluster was given them, and no machine sees them even then.
"""

import contextlib
import functools
import ipaddress
import os
import signal
import socket
import threading
from concurrent import futures
from dataclasses import asdict
from typing import Any

from kubette.kernel import syscalls
from kubette.machines import layout, spec
from kubette.machines.isolation import namespaces
from kubette.machines.statuses import GatewayStatus
from kubette.machines.supervision import image_users
from kubette.oci import archive, errors, hosts, network, pull, reference, store_protocol, transport
from kubette.oci.cluster_store import ClusterStore
from kubette.oci.credentials import Credentials
from kubette.stdx import ip_family, json_lines, peers, system_errors
from kubette.stdx.ip_family import IPV4, Family

REQUEST_BYTES_MAX = 4 << 20
SWEEP_WAIT_S = 1.0  # A kubelet checks the disk after each removal, but a sweep may have to wait for a long pull.
_CERTIFICATE_ALERTS = ("bad certificate", "certificate required")
_LOGIN_ADVICE = (
    "a private image needs a pull secret; to let all pods use this computer's logins instead, stop the cluster and "
    "start it with kubette up --host-login"
)


def answer(
    connection: socket.socket, cluster_dir: layout.Layout, cluster: spec.Cluster, gateway: GatewayStatus
) -> None:
    """Serve one request. This needs a process of its own, because it exits when the client goes away."""
    signal.signal(signal.SIGPIPE, signal.SIG_IGN)
    request = json_lines.receive(connection, REQUEST_BYTES_MAX)
    connection.settimeout(None)
    if request["method"] == "why_stand_in":
        json_lines.send(connection, {"reason": _why_stand_in(cluster_dir, cluster, request)})
        return
    answered = threading.Event()
    threading.Thread(target=_end_with_client, args=(connection, answered), daemon=True).start()
    kept = _store_of(cluster_dir)
    is_adding = request["method"] != "remove"
    try:
        result = _serve(kept, request, connection, cluster, gateway)
    except (errors.ImageError, OSError) as error:
        result = {"error": system_errors.of_transfer(error), "kind": _kind(error)}
    except Exception as error:  # Pass the error on, because users look for it in the pod's events.
        result = {"error": repr(error), "kind": ""}
    answered.set()
    with futures.ThreadPoolExecutor(1) as afterwards:
        futures.wait([afterwards.submit(kept.sync if is_adding else kept.sweep)], 0 if is_adding else SWEEP_WAIT_S)
        json_lines.send(connection, result)


def _store_of(cluster_dir: layout.Layout) -> ClusterStore:
    machines = [user.id for user in image_users.of(cluster_dir)]
    return ClusterStore(cluster_dir.image_store, cluster_dir.private_images, machines)


def _serve(
    kept: ClusterStore,
    request: dict[str, Any],
    connection: socket.socket,
    cluster: spec.Cluster,
    gateway: GatewayStatus,
) -> object:
    pid = peers.credentials(connection).pid
    match request["method"]:
        case "pull":
            return asdict(_pull(kept, request, _transport(request, pid, cluster, gateway), cluster))
        case "load":
            path = f"/proc/{pid}/fd/{int(request['descriptor'])}"
            return {"names": _load(kept, path, request["machine"], request.get("digest_repository", ""))}
        case "rename":
            return _rename(kept, request)
    return _remove(kept, request)


def _load(kept: ClusterStore, path: str, machine: str, digest_repository: str) -> list[str]:
    loaded = []
    with open(path, "rb") as file, kept.adding(), archive.opened(file, kept.root) as images:
        for packed in images:
            image = kept.unpack(packed.configuration, packed.sources)
            names = [name.key for name in packed.names]
            if digest_repository:
                # An archive of `docker save` has no manifest to take a digest of.
                names.append(f"{digest_repository}@{packed.digest or image.id}")
            with kept.editing() as contents:
                contents.add(image, [], [])
                contents.hold(image.id, names, machine)
            loaded += names or [image.id]
    return loaded


def _rename(kept: ClusterStore, request: dict[str, Any]) -> dict[str, Any]:
    with kept.editing() as contents:
        if request["image_id"] not in contents.images:
            raise errors.ImageError("cannot name the image: it is made of this machine's programs, and has no layers")
        contents.drop_names(request["removed"], request["machine"])
        contents.hold(request["image_id"], request["added"], request["machine"])
    return {}


def _kind(error: Exception) -> str:
    """Return the name of the nearest class in `errors`."""
    return next((kind.__name__ for kind in type(error).__mro__ if kind.__module__ == errors.__name__), "")


def _why_stand_in(cluster_dir: layout.Layout, cluster: spec.Cluster, request: dict[str, Any]) -> str:
    reason = network.why_stand_ins(cluster.offline)
    if reason and request["image"]:
        with contextlib.suppress(errors.ImageError, OSError):
            image = reference.parse(request["image"])
            if pull.has_mirror(image, request["urls"]) or (cluster.offline and _store_of(cluster_dir).find(image.key)):
                return ""
    return reason


def _end_with_client(connection: socket.socket, answered: threading.Event) -> None:
    with contextlib.suppress(OSError):
        connection.recv(1)
    if not answered.is_set():
        os._exit(0)  # The store tolerates an exit at any moment.


def _pull(
    kept: ClusterStore, request: dict[str, Any], way: transport.Transport, cluster: spec.Cluster
) -> store_protocol.Outcome:
    image = reference.parse(request["image"])
    given = Credentials(**request["credentials"])
    logins = {name: Credentials(**login) for name, login in request["logins"].items()}
    known = [hosts.Host(**host) for host in request["hosts"]]
    try:
        places = pull.repositories(image, way, known, given, logins, cluster.host_login)
        return pull.pull(kept, image, places, request["machine"], pull.fingerprint(given, logins, cluster.host_login))
    except errors.ImageError as error:
        if cluster.host_login or given or not _may_need_login(error):
            raise
        raise type(error)(f"{error} ({_LOGIN_ADVICE})") from error


def _may_need_login(error: errors.ImageError) -> bool:
    """Return whether a registry has refused the pull, or has ended the handshake for lack of a client certificate."""
    return isinstance(error, errors.Denied) or any(alert in str(error) for alert in _CERTIFICATE_ALERTS)


def _transport(request: dict[str, Any], pid: int, cluster: spec.Cluster, gateway: GatewayStatus) -> transport.Transport:
    inner = functools.partial(_inner, cluster, pid, request["names"])
    node_socket = functools.partial(_socket_of, pid)
    ports = {port["port"] for port in gateway.get("nodePorts", ())}
    ports |= {port["openPort"] for port in gateway.get("ports", ())}
    return transport.Transport(
        cluster.offline, request["patience_s"], inner, node_socket, request.get("authorities", ()), ports
    )


def _inner(cluster: spec.Cluster, pid: int, names: dict[str, str], name: str) -> tuple[socket.socket, str] | None:
    """Return a socket in the asking machine's network and the address, if the registry is inside the cluster."""
    try:
        address = ipaddress.ip_address(names.get(name, name))
    except ValueError:
        return None
    if not any(
        address in ipaddress.ip_network(network, strict=False)
        for network in (*cluster.networks, *ip_family.listed(f"{cluster.pod_network},{cluster.service_network}"))
    ):
        return None
    return _socket_of(pid, ip_family.of(str(address))), str(address)


def _socket_of(pid: int, family: Family = IPV4) -> socket.socket:
    """Return a new socket in the network of a process."""

    def make() -> socket.socket:
        with open(f"/proc/{pid}/ns/net") as namespace:
            namespaces.setns(namespace.fileno(), syscalls.CLONE_NEWNET)
        return socket.socket(family.number)

    with futures.ThreadPoolExecutor(1) as once:  # an ordinary user's thread cannot come back to the host's network
        return once.submit(make).result()


def _remove(kept: ClusterStore, request: dict[str, Any]) -> dict[str, Any]:
    """Remove an image from a machine. Delete it if nobody else has it."""
    image_id = request["image_id"]
    users = image_users.everywhere(kept.root.parent)
    with kept.editing() as contents:
        contents.machines.get(request["machine"], {}).pop(image_id, None)
        wanting = {user.cluster for user in users if image_id in (*user.in_use, *contents.machines.get(user.id, {}))}
        if not wanting:
            contents.remove(image_id)
    if kept.private.root.parent.name not in wanting:
        with kept.private.editing() as contents:
            contents.remove(image_id)
    return {}
