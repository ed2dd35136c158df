"""Tries on this host what a cluster would do. Each trial returns why it failed, or an empty string.

The trials run in a child process with namespaces of its own, so they leave nothing behind.
"""

import os
import shutil
import signal
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path

from kubette.kernel import ptrace
from kubette.machines import layout
from kubette.machines.isolation import cgroup_controllers, cgroups, namespaces
from kubette.stdx import conntrack, forking, id_maps, nftables
from kubette.stdx.ip_family import IPV4
from kubette.stdx.netlink import Netlink

# The manual derives this from etcd's six log segments and the audit log's three files.
CONTROL_PLANE_MB = 500


def _inside(trial: Callable[[], str]) -> Callable[[], str]:
    """Make a trial run in namespaces of its own."""
    return lambda: namespaces.try_inside(trial)


def machines() -> str:
    return namespaces.probe() or namespaces.try_inside(_make_network)


def _make_network() -> str:
    with Netlink() as netlink:
        trials = {"bridge": partial(netlink.add_bridge, "bridge0"), "veth": partial(netlink.add_veth, "veth0", "peer0")}
        for kind, add_device in trials.items():
            try:
                add_device()
            except OSError as error:
                cause = os.strerror(error.errno or 0)
                return f"the kernel cannot make a {kind} device ({cause}). To allow it: sudo modprobe {kind}"
    return ""


@_inside
def several_users() -> str:
    return "" if id_maps.is_mapped(id_maps.NOBODY) else "only one user ID is mapped"


def uptime() -> str:
    def reset() -> str:
        namespaces.reset_uptime()
        return ""

    refusal = namespaces.try_inside(reset)
    return refusal and f"cannot make a time namespace ({refusal})"


def resource_limits() -> str:
    if cgroups.hierarchy() is None:
        return "cgroup v2 is not mounted"
    group = cgroups.make("doctor")
    if group is None:
        return "this user cannot make a cgroup"
    try:
        if cgroup_controllers.hierarchies():
            return "" if cgroup_controllers.wanted(for_runc=False) else "only root can use the controllers of cgroup v1"
        missing = [name for name in cgroup_controllers.NEEDED if name not in cgroup_controllers.handed_down(group)]
        return f"these cgroup controllers are not delegated: {', '.join(missing)}" if missing else ""
    finally:
        cgroups.remove(group)


def _nearest_to_home() -> Path:
    """Return a directory on the file system of KUBETTE_HOME, which may not exist yet."""
    home = layout.home()
    return next(directory for directory in (home, *home.parents) if directory.is_dir())


def disk_space() -> str:
    disk = shutil.disk_usage(_nearest_to_home())
    free_mb = disk.free // 1_000_000
    # A file system without a fixed size reports a total of zero.
    if disk.total == 0 or free_mb >= CONTROL_PLANE_MB:
        return ""
    return f"the disk of {layout.home()} has {free_mb} MB free, and each control plane grows to {CONTROL_PLANE_MB} MB"


def image_layers() -> str:
    """Try an overlay mount on the file system of KUBETTE_HOME, and return any error."""
    existing = _nearest_to_home()
    try:
        with tempfile.TemporaryDirectory(dir=existing) as directory:
            return namespaces.try_inside(lambda: _mount_overlay(Path(directory)))
    except OSError as error:
        return f"cannot write to {existing}: {error.strerror}"


def _mount_overlay(directory: Path) -> str:
    os.chdir(directory)
    for name in ("lower", "upper", "work", "root"):
        os.mkdir(name)
    options = "lowerdir=lower,upperdir=upper,workdir=work" + ("" if id_maps.is_whole() else ",userxattr")
    namespaces.mount("overlay", "root", "overlay", 0, options)
    return ""


packet_filter = _inside(nftables.refusal)


@_inside
def device_filter() -> str:
    """Write the rules of every network fault, so that the trial needs just what they need."""
    from kubette.tools.chaos import bridge_ports, names, packet_filter, placement, port_filter, sides, wire

    directions = sides.directions(sides.EVERYWHERE, sides.EVERYWHERE, one_way=True)
    tables = packet_filter.Tables(0)
    with Netlink() as netlink:
        netlink.add_veth("wire0", "plug0")
        netlink.add_veth("veth0", "peer0")
        port = netlink.existing_index("veth0")
    steps: list[tuple[str, Callable[[], None]]] = [
        ("partitions and links", lambda: tables.mark_senders([port])),
        ("partitions and links", lambda: bridge_ports.drop(0, {port: port_filter.everything()})),
        ("partitions", lambda: tables.drop_of_pods(directions)),
        ("links", lambda: wire.redirect_marked(0)),
        ("links between pods", lambda: tables.mark_leaving([placement.Packets((), (), False)], 1)),
        ("failing lookups", lambda: tables.divert_lookups(directions, {IPV4: (IPV4.loopback, 1)})),
        ("failing lookups", lambda: conntrack.delete_flows(lambda _: False, IPV4)),
    ]
    for faults, step in steps:
        try:
            step()
        except (names.ChaosError, OSError) as error:
            return f"{faults} cannot be made: {error}"
    return ""


@_inside
def tracing() -> str:
    child = forking.start(signal.pause)
    try:
        ptrace.watch_programs(child)
    finally:
        os.kill(child, signal.SIGKILL)
    return ""
