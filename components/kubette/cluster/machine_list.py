"""Tells a running cluster that its list of machines has changed."""

from kubette.cluster.provision import hard_way_files, tree_writer
from kubette.machines import client, layout, spec
from kubette.machines.disk import clocks, etc_files
from kubette.machines.host import ownership
from kubette.stdx import files


def replace(cluster_dir: layout.Layout, before: spec.Cluster, after: spec.Cluster) -> None:
    """Store the new list, and pass it to the supervisor and to each machine's /etc/hosts."""
    for machine in after.machines:
        _update_hosts(cluster_dir, machine, before, after)
    if after.style == "systemd" and not after.by_hand and after.control_planes != before.control_planes:
        _update_etcd_servers(cluster_dir, after)
    cluster_dir.save(after)
    announce(cluster_dir)


def announce(cluster_dir: layout.Layout) -> None:
    """Make the supervisor read the stored list. An interrupted command may have stored it without saying so."""
    with client.Control(cluster_dir) as control:
        control.call("ReloadMachines")


def _update_etcd_servers(cluster_dir: layout.Layout, cluster: spec.Cluster) -> None:
    """Update each API server's list of etcd servers for its next start. Until then, its own member is enough."""
    for machine in cluster.control_planes:
        made = hard_way_files.Tree()
        hard_way_files.add_api_server_environment(made, machine, cluster.control_planes)
        tree_writer.write(cluster_dir.machine_root(machine.name), made)


def _update_hosts(cluster_dir: layout.Layout, machine: spec.Machine, before: spec.Cluster, after: spec.Cluster) -> None:
    """Update /etc/hosts, and preserve the lines that the user has added, changed or removed."""
    path = cluster_dir.machine_root(machine.name) / "etc/hosts"
    if path.is_symlink() or not path.is_file():
        return
    wanted = etc_files.hosts(machine, after).encode().splitlines()
    former = etc_files.hosts(machine, before).encode().splitlines()
    lines = [line for line in path.read_bytes().splitlines() if line in wanted or line not in former]
    lines += [line for line in wanted if line not in lines and line not in former]
    files.write_atomic(path, b"\n".join(lines) + b"\n")


def delete_disk(cluster_dir: layout.Layout, name: str) -> None:
    """Delete what a machine that is not in the list has left behind."""
    for directory in (cluster_dir.machine_root(name), clocks.folder(cluster_dir, name), cluster_dir.replacements(name)):
        if directory.exists():
            ownership.remove(directory)
