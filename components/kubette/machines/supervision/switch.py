"""The cluster's switch as the supervisor holds it: a network namespace, with a port for each machine.

All machines share the host's kernel, which closes the connections of a killed machine and accepts new ones for a frozen
machine. A real server's kernel dies or freezes with it. So the supervisor stops a machine's frames at its port first.
"""

import contextlib
import errno
import os
import socket
from collections.abc import Iterator, Sequence

from kubette.kernel import syscalls
from kubette.machines import spec
from kubette.machines.isolation import namespaces, network
from kubette.stdx import forking, netlink_messages
from kubette.stdx.netlink import Netlink


class Switch:
    """Builds the switch. `namespace_fd` keeps it alive. Raises OSError."""

    def __init__(self, cluster: spec.Cluster) -> None:
        ours, theirs = socket.socketpair()
        with ours:
            with theirs:
                # A child does the work, because an ordinary user's process could not return to the host's network.
                child = forking.start(lambda: _build(cluster, theirs))
            text, descriptors, _, _ = socket.recv_fds(ours, 4096, 2)
        forking.wait(child)
        if len(descriptors) != 2:
            raise OSError(f"cannot build the switch: {text.decode().strip() or 'its builder has sent nothing'}")
        for descriptor in descriptors:
            os.set_inheritable(descriptor, False)
        self.namespace_fd = descriptors[0]
        self._netlink = Netlink(socket.socket(fileno=descriptors[1]))

    def set_forwarding(self, machines: Sequence[spec.Machine], forwards: bool) -> None:
        """Pass or drop all frames of these machines. They keep their carrier, and so notice no change of the link."""
        for machine in machines:
            with _unless_unplugged():
                self._netlink.set_forwarding(self._port(machine), forwards)

    def silence(self, machines: Sequence[spec.Machine]) -> None:
        """Let nothing more out of these machines until their next boot."""
        # This takes microseconds, so that all go silent together. Taking a link down takes milliseconds.
        self.set_forwarding(machines, False)
        # The bridge would forward again if a port's carrier changed, as it does during a boot.
        for machine in machines:
            with _unless_unplugged():
                self._netlink.set_down(self._port(machine))

    def unplug(self, machine: spec.Machine) -> None:
        """Remove the port of a machine that is off. Its network lives on, and responds, while any socket is closing."""
        with _unless_unplugged():
            self._netlink.delete(network.port_name(machine))

    def _port(self, machine: spec.Machine) -> int:
        return self._netlink.existing_index(network.port_name(machine))


@contextlib.contextmanager
def _unless_unplugged() -> Iterator[None]:
    """Ignore a port that is missing, down or not in the bridge. A boot or the machine's user may have left it so."""
    try:
        yield
    except OSError as error:
        if error.errno not in (errno.ENODEV, errno.ENETDOWN, errno.EOPNOTSUPP):
            raise


def _build(cluster: spec.Cluster, supervisor: socket.socket) -> None:
    try:
        namespaces.unshare(syscalls.CLONE_NEWNET)
        network.build_switch(cluster)
        namespace_fd = os.open("/proc/self/ns/net", os.O_RDONLY)
        with netlink_messages.open_socket(socket.NETLINK_ROUTE, None) as netlink:
            socket.send_fds(supervisor, [b"\n"], [namespace_fd, netlink.fileno()])
    except Exception as error:
        supervisor.sendall(str(error).encode())
