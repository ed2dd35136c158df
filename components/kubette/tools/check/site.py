"""Connects the checker to each etcd member and each API server at its own address.

The checker runs on the switch, like the load balancer, so it survives the crash or partition of any machine.
"""

import asyncio
import contextlib
import os
import signal
import socket
import traceback
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass, field, replace

from kubette.client import kubeconfig
from kubette.cluster.access import admin_kubeconfig
from kubette.cluster.errors import CommandError
from kubette.component_base.run import StartupError
from kubette.machines import errors, layout
from kubette.machines.isolation import namespaces
from kubette.stdx import forking, ip_family
from kubette.stdx.mappings import get_in
from kubette.tools import host_view
from kubette.tools.check.etcd_server import Access

ETCD_PORT = 2379


@dataclass(frozen=True, slots=True)
class Site:
    """The endpoints of one cluster.

    `members` and `servers` are by machine; `balanced` is the API where the nodes reach it.
    `server_files` has the host's path for each flag of an API server that names a file.
    """

    cluster_dir: layout.Layout
    members: dict[str, Access]
    servers: dict[str, kubeconfig.ClientConfig]
    balanced: kubeconfig.ClientConfig
    etcd_prefix: str
    server_files: dict[str, str] = field(default_factory=dict)

    @property
    def etcd(self) -> Access:
        """Return the access to etcd with the endpoints of all members."""
        return next(iter(self.members.values()))._replace(
            urls=tuple(url for each in self.members.values() for url in each.urls)
        )

    def machines(self) -> dict[str, tuple[str, int]]:
        """Return the state and PID 1 of each machine that is powered on. Raises ControlError."""
        machines = host_view.status(self.cluster_dir)["machines"]
        return {each["name"]: (each["state"], each["pid"]) for each in machines if each["pid"]}


def of(cluster_dir: layout.Layout) -> Site:
    """Return the access to a cluster's servers. etcd is reached with an API server's own certificate."""
    cluster = cluster_dir.load()
    try:
        admin = kubeconfig.from_file(str(admin_kubeconfig.of_cluster(cluster_dir, cluster)))
    except kubeconfig.KubeconfigError as error:
        raise CommandError(str(error)) from None
    disks = {each: host_view.stored_disk(cluster_dir, cluster, each.name) for each in cluster.servers}
    # In a cluster that is set up by hand, a control plane may not have joined yet.
    started = {machine: found for machine, disk in disks.items() if (found := disk.definition("kube-apiserver"))}
    if not started:
        raise CommandError(
            f'cluster "{cluster.name}" has no API server: no control plane has a manifest or a unit of it'
        )
    first, server = next(iter(started.items()))
    told = server.flags
    server_files = {name: str(disks[first].path(server.file(name))) for name in told if name.endswith("file")}
    files = [server_files.get(name, "") for name in ("etcd-cafile", "etcd-certfile", "etcd-keyfile")]
    scheme = "http" if told.get("etcd-servers", "").startswith("http://") else "https"
    servers = list(started) if cluster.by_hand else cluster.servers
    is_known = cluster.external_etcd or any(machine.found.has_etcd for machine in cluster.machines)
    members = cluster.etcd_members if is_known else servers
    return Site(
        cluster_dir,
        {
            each.name: Access((f"{scheme}://{ip_family.host_port(each.address, ETCD_PORT)}",), *files)
            for each in members
        },
        {each.name: replace(admin, server=f"https://{each.api_endpoint}") for each in servers},
        replace(admin, server=f"https://{cluster.endpoint}"),
        told.get("etcd-prefix", "/registry"),
        server_files,
    )


class Errand:
    """Follows the work that a child process does in the switch's network."""

    def __init__(self, line: socket.socket) -> None:
        self._line = line
        self._said = b""

    def wait_begun(self) -> None:
        """Wait until the work reports that it has begun, or ends."""
        self._said += self._line.recv(1)

    def stop(self) -> None:
        with contextlib.suppress(OSError):
            self._line.shutdown(socket.SHUT_WR)

    def wait(self) -> str:
        """Wait until the work ends, and return the reason if it failed."""
        while more := self._line.recv(1 << 16):
            self._said += more
        return self._said.decode(errors="replace").lstrip("\0")


# The work gets an event that asks it to stop, and a function to call once it has started.
Work = Callable[[asyncio.Event, Callable[[], None]], Awaitable[None]]


@contextlib.contextmanager
def at_switch(cluster_dir: layout.Layout, work: Work) -> Iterator[Errand]:
    """Run `work` at the switch until it ends or the block is left. It is also asked to end if this process dies.

    Raises CommandError if the work fails.
    """
    gateway = get_in(host_view.status(cluster_dir), "gateway", "pid")
    if not gateway:
        raise CommandError(f'the gateway of cluster "{cluster_dir.root.name}" is not running')
    ours, theirs = socket.socketpair()
    child = forking.fork()
    if child == 0:
        ours.close()
        os._exit(_child(gateway, work, theirs))
    theirs.close()
    errand = Errand(ours)
    try:
        yield errand
    finally:
        errand.stop()
        with ours:
            failure = errand.wait()
        code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    if code:
        raise CommandError(failure or f"the recording was ended by signal {-code}")


def _child(gateway: int, work: Work, line: socket.socket) -> int:
    async def main() -> None:
        stop = asyncio.Event()
        loop = asyncio.get_running_loop()

        def hear() -> None:
            loop.remove_reader(line)
            stop.set()

        loop.add_reader(line, hear)
        await work(stop, lambda: _say(line, "\0"))

    try:
        os.setsid()  # Only the parent should receive Ctrl-C.
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        join_switch(gateway)
        asyncio.run(main())
    except (CommandError, StartupError, errors.ControlError, OSError) as error:
        _say(line, str(error))
        return 1
    except BaseException:
        _say(line, traceback.format_exc())
        return 1
    return 0


def _say(line: socket.socket, text: str) -> None:
    with contextlib.suppress(OSError):
        line.sendall(text.encode())


def join_switch(gateway: int) -> None:
    """Enter the network of the gateway with this pid. Files and processes stay the host's."""
    network = f"/proc/{gateway}/ns/net"
    try:
        if os.path.samefile(network, "/proc/self/ns/net"):
            raise CommandError("the cluster's gateway is just starting; try again")
        namespaces.join_network(network, gateway)
    except OSError as error:
        raise CommandError(f"cannot enter the cluster's network: {error.strerror or error}") from error
