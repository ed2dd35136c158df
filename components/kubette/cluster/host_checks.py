"""What `kubette up` refuses before it touches anything: no rights, no space, a port in use."""

import contextlib
import errno
import itertools
import os
import shutil
import socket
from pathlib import Path

from kubette.cluster import causes
from kubette.cluster.access import launcher
from kubette.cluster.errors import CommandError
from kubette.cluster.operations import lock
from kubette.component_base.node import load_balancer_network
from kubette.machines import attachments, layout, spec
from kubette.machines.host import official_kubectl, ownership
from kubette.machines.isolation import namespaces
from kubette.stdx import system_errors

SPACE_BYTES_MIN = 200 << 20
MACHINE_BYTES_MIN = 50 << 20  # Any idle machine needs more, so a refused cluster could not have started.
OPEN_FILES_MIN = 256  # The API server of an idle cluster has a connection for each watch.
HOST_ADDRESS = "127.0.0.1"
LISTEN_BACKLOG = 1024
PORTS_TRIED_MAX = 100


def check_folder(folder: Path) -> None:
    """Check that the state directory is writable and has room for a cluster."""
    causes.check_disk(folder)
    try:
        folder.mkdir(parents=True, exist_ok=True, mode=0o700)
    except OSError as error:
        raise CommandError(
            f"cannot create {folder}: {system_errors.cause(error)}; set KUBETTE_HOME to use another directory"
        ) from error
    if not os.access(folder, os.W_OK | os.X_OK):
        raise CommandError(f"cannot write to {folder}: permission denied; set KUBETTE_HOME to use another directory")
    free = shutil.disk_usage(folder).free
    if free < SPACE_BYTES_MIN:
        raise CommandError(
            f"no space: {folder} has {free >> 20} MB free, a cluster needs at least {SPACE_BYTES_MIN >> 20} "
            "MB; set KUBETTE_HOME to use another directory"
        )


def check_installation(cluster: spec.Cluster) -> None:
    """Refuse a kubectl that is not upstream's, and a release for which our API server would find no schemas."""
    from kubette.apimachinery import schema

    official_kubectl.checked()
    if "kube-apiserver" not in cluster.foreign_programs:
        try:
            schema.read_definitions(cluster.kubernetes_version)
        except LookupError as error:
            raise CommandError(str(error)) from None


def check_memory(machines: int) -> None:
    total = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    if machines * MACHINE_BYTES_MIN > total:
        raise CommandError(
            f"{machines} machines need more than {machines * MACHINE_BYTES_MIN >> 20} MB of memory, and this "
            f"computer has {total >> 20} MB; --hollow-nodes need almost none"
        )


def check_mounts(cluster: spec.Cluster) -> None:
    """Check that the source of every mount exists, unless one of the mounts asks to create it."""
    created = [Path(mount.host_path) for mount in cluster.all_mounts if mount.create]
    for mount in cluster.all_mounts:
        launcher.share(mount.host_path)
        try:
            os.stat(mount.host_path)
        except OSError as error:
            will_exist = any(path.is_relative_to(mount.host_path) for path in created)
            if not will_exist or error.errno != errno.ENOENT:
                raise _unmountable(mount, error) from None


def prepare_mounts(cluster: spec.Cluster) -> None:
    """Check the sources of the mounts, and create those that are missing."""
    check_mounts(cluster)
    for mount in cluster.all_mounts:
        try:
            if mount.create and not os.path.exists(mount.host_path):
                os.makedirs(mount.host_path)
        except OSError as error:
            raise _unmountable(mount, error) from None


def _unmountable(mount: attachments.Mount, error: OSError) -> CommandError:
    return CommandError(f"cannot mount {mount.host_path} at {mount.machine_path}: {system_errors.cause(error)}")


def check_rights() -> None:
    """Check that this user may create machines on this host."""
    causes.check_open_files(OPEN_FILES_MIN)
    refusal = namespaces.probe()
    if refusal:
        raise CommandError(refusal)


def reserve_api_port(name: str, wanted: int, is_chosen: bool, address: str = HOST_ADDRESS) -> socket.socket:
    """Listen on `wanted`. If another of our clusters has it and the user did not choose it, take the next free one."""
    if not 1 <= wanted <= 65535:
        raise CommandError(f'invalid argument "{wanted}" for "--api-port" flag: must be between 1 and 65535')
    for port in range(wanted, min(wanted + PORTS_TRIED_MAX, 65536)):
        # A stopped cluster's context still names its port, and a fork would accept the credentials of its original.
        if port != wanted and port in api_ports(layout.clusters()).values():
            continue
        try:
            return _listen(port, address)
        except PermissionError:
            raise CommandError(
                f"cannot listen on {address}:{port}: permission denied; choose a port with --api-port"
            ) from None
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise CommandError(f"cannot listen on {address}:{port}: {error.strerror}") from error
            if is_chosen or (port == wanted and not _may_be_of_another_cluster(port, name)):
                raise CommandError(
                    f"port {port} on {address} is already in use{_user_of(port)}; choose another with --api-port"
                ) from None
    raise CommandError(f"no free port from {wanted} on; choose one with --api-port")


def reserve_api_port_of_fork(name: str, original: spec.Cluster, wanted: int | None) -> socket.socket:
    """Listen on `wanted`, on any port if that is 0, or by default on the next free one after the original's.

    No cluster may remember the port, because its context would lead to the fork. The port also decides the addresses
    of the load balancers, which must differ from the original's.
    """
    address = original.api_address
    remembered = api_ports(layout.clusters())

    def obstacle(port: int) -> str:
        for cluster_dir, its_port in remembered.items():
            if port == its_port:
                return f'it belongs to cluster "{cluster_dir.root.name}"'
        if load_balancer_network.block_of(port) == load_balancer_network.block_of(original.api_port):
            return "the fork's load balancers would get the addresses of the original's"
        return ""

    if wanted:
        if cause := obstacle(wanted):
            raise CommandError(f"cannot use port {wanted}: {cause}; choose another with --api-port")
        return reserve_api_port(name, wanted, True, address)
    following = range(original.api_port + 1, min(original.api_port + PORTS_TRIED_MAX, 65536)) if wanted is None else ()
    for port in itertools.filterfalse(obstacle, following):
        with contextlib.suppress(OSError):
            return _listen(port, address)
    with contextlib.ExitStack() as unsuitable:  # They stay open, so that the kernel offers other ports.
        while obstacle((sock := reserve_any_port(address)).getsockname()[1]):
            unsuitable.enter_context(sock)
        return sock


def reserve_any_port(address: str = HOST_ADDRESS) -> socket.socket:
    try:
        return _listen(0, address)
    except OSError as error:
        raise CommandError(f"cannot listen on {address}: {error.strerror}") from error


def _listen(port: int, address: str) -> socket.socket:
    sock = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind((address, port))
        sock.listen(LISTEN_BACKLOG)
        sock.setblocking(False)
        launcher.publish(sock.getsockname()[1])
    except launcher.PortInUseError:
        sock.close()
        raise OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE)) from None
    except (OSError, CommandError):
        sock.close()
        raise
    return sock


def _may_be_of_another_cluster(port: int, name: str) -> bool:
    """Return whether another cluster may hold the port. A starting cluster holds its port before it records it."""
    others = [layout.Layout(root) for root in layout.home().glob("[!.]*") if root.name != name]
    others = [other for other in others if ownership.is_ours(other.root)]
    # The locks come first, because a cluster that gives up its lock meanwhile is running by then.
    if any(lock.is_held(other) for other in others):
        return True
    return port in api_ports([other for other in others if other.is_running()]).values()


def api_ports(clusters: list[layout.Layout]) -> dict[layout.Layout, int]:
    ports = {}
    for cluster_dir in clusters:
        with contextlib.suppress(spec.SpecError):  # Another cluster may be damaged, or being removed.
            ports[cluster_dir] = cluster_dir.load().api_port
    return ports


def _user_of(port: int) -> str:
    """Return a text such as ` by etcd (pid 42)`, if this user can see who holds the port."""
    import psutil

    try:
        for connection in psutil.net_connections("tcp"):
            if (
                connection.status == psutil.CONN_LISTEN
                and connection.laddr
                and connection.laddr.port == port
                and connection.pid
            ):
                return f" by {psutil.Process(connection.pid).name()} (pid {connection.pid})"
    except (psutil.Error, OSError):
        pass
    return ""
