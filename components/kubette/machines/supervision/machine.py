"""Booting one machine: from a fork of the warm parent to its PID 1.

    supervisor ──fork──► builder: plugs in the network cable, makes the namespaces
        ──fork──► PID 1: assembles the root tree, becomes init

The builder is needed since a pid namespace begins with the *next* child. When it has ended, PID 1 is the supervisor's
own child (it adopts orphans). Both report over one socket, a line each: `pid N`, then `up` (when init responds) or
`error TEXT`. PID 1 waits for `go` before it goes on, which the supervisor sends once it has reaped the builder. Only
then is the supervisor its parent, so that PID 1 can ask to be killed when the supervisor dies.
"""

import contextlib
import functools
import importlib
import os
import signal
import socket
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from kubette.component_base.node import hostname
from kubette.kernel import syscalls
from kubette.machines import addresses, layout, spec
from kubette.machines.commands import lab, ssh
from kubette.machines.disk import clocks, etc_files, outside_view, real_node, root_tree, seeding
from kubette.machines.guard import server as _guard_server
from kubette.machines.isolation import cgroup_controllers, cgroups, namespaces, network
from kubette.oci import store_protocol
from kubette.stdx import files, forking, guard_client, input_files, netlink, saved_text, tracer_client

CONSOLE_LOG_BYTES_MAX = 1 << 20  # A larger console log is emptied at the next boot.
OPEN_FILES = 1048576  # what systemd gives its services


@dataclass(frozen=True, slots=True)
class Boot:
    """Holds the parameters for booting one machine."""

    machine: spec.Machine
    cluster: spec.Cluster
    layout: layout.Layout
    switch_fd: int
    cgroup: Path | None
    init: str  # "module:function". It is called with its arguments and a callback that reports readiness.
    kernel_log_fd: int | None = None  # PID 1 mounts this descriptor of /dev/fuse as /dev/kmsg.


def fork_builder(boot: Boot) -> tuple[int, socket.socket]:
    """Start a machine. Returns the builder's pid and the socket of its reports."""
    ours, theirs = socket.socketpair()

    def build() -> None:
        try:
            forking.reset({fd for fd in (theirs.fileno(), boot.switch_fd, boot.kernel_log_fd) if fd is not None})
            _build(boot, theirs)
        except BaseException as error:
            _report_error(theirs, error)
            raise

    builder = forking.start(build)
    theirs.close()
    ours.setblocking(False)
    return builder, ours


def _report_error(channel: socket.socket, error: BaseException) -> None:
    text = " ".join(str(error).split()) or type(error).__name__
    channel.sendall(f"error {text}\n".encode())


def _build(boot: Boot, channel: socket.socket) -> None:
    """Make the machine's namespaces, connect it to the switch and fork its PID 1."""
    namespaces.setns(boot.switch_fd, syscalls.CLONE_NEWNET)
    switch = netlink.Netlink()  # A socket keeps its namespace, so this one still reaches the switch after unshare.
    kinds = (
        syscalls.CLONE_NEWNS
        | syscalls.CLONE_NEWUTS
        | syscalls.CLONE_NEWIPC
        | syscalls.CLONE_NEWNET
        | syscalls.CLONE_NEWPID
    )
    hierarchies = []
    # The cgroups are entered first, because a new cgroup namespace takes the current ones as its roots.
    if boot.cgroup is not None and cgroups.join(boot.cgroup):
        kinds |= syscalls.CLONE_NEWCGROUP
        hierarchies = cgroup_controllers.join_wanted(boot.cgroup.parts[-2:], for_runc=boot.cluster.has_containerd)
    elif boot.cluster.has_containerd:  # runc would create its cgroups among the host's.
        raise OSError(f"cannot enter the cgroup {boot.cgroup}")
    namespaces.unshare(kinds)
    network.connect(switch, boot.machine, os.getpid())
    switch.close()
    mount_groups = functools.partial(cgroup_controllers.mount_own, hierarchies, bool(kinds & syscalls.CLONE_NEWCGROUP))
    with contextlib.suppress(OSError):  # The machine then has the host's uptime, which `kubette doctor --host` reports.
        namespaces.reset_uptime()
    pid = forking.start(lambda: _run_pid_1(boot, channel, mount_groups))
    channel.sendall(f"pid {pid}\n".encode())


def _run_pid_1(boot: Boot, channel: socket.socket, mount_groups: Callable[[], None]) -> int:
    try:
        return _pid_1(boot, channel, mount_groups)
    except BaseException as error:
        # After `up` the socket is closed, so PID 1 reports errors on the console.
        try:
            _report_error(channel, error)
        except OSError:
            import traceback

            if not files.is_unwritable_disk(error):
                traceback.print_exception(error)
        return 1


def _pid_1(boot: Boot, channel: socket.socket, mount_groups: Callable[[], None]) -> int:
    if channel.recv(2) != b"go":
        return 1
    # A machine dies with its supervisor, so that no process of the cluster is left behind.
    namespaces.die_with_parent(signal.SIGKILL)
    module, _, function = boot.init.partition(":")
    main = getattr(importlib.import_module(module), function)
    console = open_log(boot.layout.console_log(boot.machine.name))
    root = boot.layout.machine_root(boot.machine.name)
    root.mkdir(parents=True, exist_ok=True)
    seeding.seed(root, boot.machine.as_recorded(), boot.cluster.as_recorded())
    own_addresses = addresses.settle_for_boot(outside_view.Disk(root), boot.machine, boot.cluster.networks)
    sockets = {
        ssh.SOCKET: boot.layout.ssh_socket,
        lab.SOCKET: boot.layout.lab_socket,
        store_protocol.SOCKET: boot.layout.image_socket,
        tracer_client.ON_MACHINE: clocks.follower_socket(boot.layout, boot.machine.name),
    }
    if namespaces.is_hosts_root():
        sockets[guard_client.ON_MACHINE] = _guard_server.socket_path(boot.layout, boot.machine.name)
    own_clock = clocks.prepare(boot.layout, boot.machine.name)
    root_tree.assemble(root, boot.layout, sockets, own_clock, boot.cluster.mounts + boot.machine.mounts)
    root_tree.add_kernel_log(boot.kernel_log_fd)
    mount_groups()
    if boot.cluster.has_containerd:
        real_node.equip()
    namespaces.drop_capabilities(but="CAP_MKNOD")  # Runtimes and privileged pods create devices.
    namespaces.set_hostname(hostname.of_file(_text("/etc/hostname")) or boot.machine.name)
    network.configure(boot.cluster, boot.machine, own_addresses)
    _become_init()
    redirect_output(console)
    forking.close_all_but({0, 1, 2, channel.fileno()})

    def ready() -> None:
        channel.sendall(b"up\n")
        channel.close()

    code: int = main([], ready)
    return code


def _text(path: str) -> str:
    """Read a file that the user may have deleted."""
    try:
        return saved_text.decode_leniently(input_files.read(path))
    except OSError:
        return ""


def _become_init() -> None:
    """Set the environment, limits and title of a PID 1."""
    import resource

    import setproctitle

    os.umask(0o022)
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    limit = OPEN_FILES if hard == resource.RLIM_INFINITY else min(hard, OPEN_FILES)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
    environment = {"PATH": etc_files.PATH, "HOME": "/root", "TERM": "linux", "LANG": "C.UTF-8", "container": "kubette"}
    os.environ.clear()
    os.environ.update(environment | etc_files.environment(_text("/etc/environment")))
    sys.argv = ["/sbin/init"]
    setproctitle.setproctitle("/sbin/init")


def open_log(path: Path) -> int:
    """Open a log for appending, and empty it first if it is too large."""
    path.parent.mkdir(parents=True, exist_ok=True)
    flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC
    if path.exists() and path.stat().st_size > CONSOLE_LOG_BYTES_MAX:
        flags |= os.O_TRUNC
    return os.open(path, flags, 0o600)


def redirect_output(fd: int) -> None:
    """Read standard input from /dev/null, and write output and errors to `fd`."""
    sys.stdout.flush()
    sys.stderr.flush()
    null = os.open("/dev/null", os.O_RDONLY)
    forking.set_streams(null, fd, fd)
    for extra in (null, fd):
        if extra > 2:
            os.close(extra)
