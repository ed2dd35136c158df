"""The address in the cluster's network at which an operator's webhooks are served, with its certificate."""

import errno
import functools
import itertools
import os
import socket
import threading
from pathlib import Path

from kubette.cluster import fault_journal
from kubette.component_base.crypto import self_signed
from kubette.library import worker
from kubette.library.webhooks import at_switch
from kubette.machines import layout
from kubette.machines.host import ownership
from kubette.stdx import files, ip_family, unix_sockets
from kubette.tools import host_view

FIRST_PORT = 19443  # This is below the node ports, and below those that the kernel gives to clients.
CERTIFICATE_YEARS = 101  # The cluster's clock can be a hundred years ahead.
# controller-runtime looks here, below the temporary directory (pkg/webhook/server.go).
_CERTIFICATES = "k8s-webhook-server/serving-certs"


class Endpoint:
    """Its socket is open while some program holds it. `program_port` is the port that those programs bind.

    `directory` is their TMPDIR. It also reserves the endpoint's port against other processes.
    """

    def __init__(self, cluster_dir: layout.Layout, program_port: int) -> None:
        self.cluster_dir = cluster_dir
        self.program_port = program_port
        self.address = cluster_dir.load().switch_addresses[0]
        self.port, self.directory = _reserve(cluster_dir)
        self.url = f"https://{ip_family.host_port(self.address, self.port)}"
        self.certificate, key = self_signed.make([self.address], CERTIFICATE_YEARS)
        self.certificate_file = self.directory / _CERTIFICATES / "tls.crt"
        self.certificate_file.parent.mkdir(parents=True)
        files.write_atomic(self.certificate_file, self.certificate)
        files.write_atomic(self.certificate_file.with_name("tls.key"), key, 0o600)
        self._lock = threading.Lock()
        self._holders: set[object] = set()
        self._socket: socket.socket | None = None
        self._boot = ""

    def hold(self, holder: object) -> None:
        """Keep the socket open until `release`. After a boot, the cluster has a new network, and gets a new socket."""
        with self._lock:
            boot = fault_journal.boot_of(host_view.status(self.cluster_dir)["pid"])
            if self._socket is None or boot != self._boot:
                self._close_socket()
                self._socket = self._listen()
                self._boot = boot
            self._holders.add(holder)

    def release(self, holder: object) -> None:
        with self._lock:
            self._holders.discard(holder)
            if not self._holders:
                self._close_socket()

    def duplicate(self) -> socket.socket:
        with self._lock:
            if self._socket is None:
                raise OSError(errno.EBADF, "the program has been stopped")
            # `dup` would set the socket's blocking mode, which the running programs share.
            return socket.socket(fileno=os.dup(self._socket.fileno()))

    def remove(self) -> None:
        ownership.remove(self.directory)

    def _close_socket(self) -> None:
        if self._socket is not None:
            self._socket.close()
            self._socket = None

    def _listen(self) -> socket.socket:
        """Open the socket in a worker, because only a single-threaded process can enter the cluster's network."""
        path = self.directory / "handover.sock"
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as handover:
            with unix_sockets.in_directory_of(path) as name:
                handover.bind(name)
            try:
                job = functools.partial(at_switch.listen, self.cluster_dir, self.address, self.port, path)
                worker.call(job, self.cluster_dir.root.parent)
            finally:
                path.unlink(missing_ok=True)
            _, (fd,), _, _ = socket.recv_fds(handover, 1, 1)
        os.set_inheritable(fd, False)
        return socket.socket(fileno=fd)


def _reserve(cluster_dir: layout.Layout) -> tuple[int, Path]:
    fault_journal.folder(cluster_dir).mkdir(mode=0o700, exist_ok=True)
    of_host = cluster_dir.load().host_ports  # They are at the same address.
    ports = (port for port in itertools.count(FIRST_PORT) if port not in of_host)
    while True:
        port = next(ports)
        directory = fault_journal.folder(cluster_dir) / f"webhooks-{port}"
        try:
            directory.mkdir(mode=0o700)
        except FileExistsError:
            continue
        return port, directory
