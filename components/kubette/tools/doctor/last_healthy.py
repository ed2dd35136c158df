"""Keeps `last-healthy.json`, the record of the cluster's settings from when it was last seen healthy.

A bad edit may do its harm only at the next restart, and until then the cluster looks healthy. So the file also keeps
the record before the newest change. It is only an aid: the doctor works without it, and it may fail to be written.

A cluster is seen healthy at the end of `kubette up` or `kubette fork`, and when the doctor finds no failure. That does
not apply during an exercise or an injected fault.
"""

import asyncio
import contextlib
import json
import re
import stat
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.client import kubeconfig, rest
from kubette.machines import layout, spec
from kubette.machines.disk.outside_view import Disk
from kubette.stdx import files
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.doctor import changes
from kubette.tools.doctor.changes import Files, Recorded
from kubette.tools.doctor.probes import lists

_FILE = "last-healthy.json"
_TEXT_BYTES_MAX = 128 << 10
_PATTERNS = (
    "etc/kubernetes/**/* etc/systemd/system/**/* usr/lib/systemd/system/**/* etc/default/* etc/containerd/**/* "
    "etc/cni/net.d/* etc/etcd/* etc/haproxy/* etc/keepalived/* etc/nginx/*.conf etc/sysctl.d/* etc/modules-load.d/* "
    "etc/hosts etc/hostname etc/resolv.conf etc/fstab etc/environment etc/sysctl.conf etc/crictl.yaml "
    "var/lib/kubelet/*.yaml var/lib/kubelet/*.env var/lib/kubelet/kubeconfig var/lib/kubelet/pki/* opt/cni/bin/* "
    "var/lib/kubernetes/* var/lib/kube-proxy/* usr/local/bin/* usr/bin/kube* usr/bin/containerd* usr/bin/etcd*"
)
_KINDS = (
    *("ConfigMap", "DaemonSet", "Deployment", "Service", "NetworkPolicy", "Role", "RoleBinding"),
    *("ClusterRole", "ClusterRoleBinding", "MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"),
)
_RESOURCES = [resource for resource in lists.LISTED if resource.kind in _KINDS]
_LISTING_S = 2.0
_CONNECTIONS = 4
_NO_SETTING = re.compile(r"^/etc/kubernetes/tmp/|\.log$|^/etc/cni/.*kubeconfig$")  # A plugin renews its token.
_PACKAGE = re.compile(r"\nPackage: (.+)\n(?:Essential.*\n)?Status: .* installed\n(?:.+\n)*?Version: (.+)")


class Record(NamedTuple):
    time: float  # the host's, which a cluster's clock does not move
    files: Files


def remember(cluster_dir: layout.Layout, cluster: spec.Cluster, present: Files | None = None) -> None:
    """Record the cluster as healthy, unless an exercise is set up, whose breakage may leave it looking so."""
    with contextlib.suppress(OSError):
        if cluster_dir.lab_file.exists():
            return
        present = present or look(cluster_dir, cluster, asyncio.run(_list(cluster_dir)))
        now = Record(SYSTEM_CLOCK.host_wall(), present)
        earlier = [record for record in read(cluster_dir) if record.files != now.files]
        files.write_atomic(cluster_dir.root / _FILE, json.dumps([now, *earlier[:1]]), 0o600, durable=True)


def read(cluster_dir: layout.Layout) -> list[Record]:
    """Return the records, the newest first. A damaged file counts as none."""
    records = []
    try:
        for time, machines in json.loads((cluster_dir.root / _FILE).read_bytes()):
            for stored in machines.values():
                stored.update({path: Recorded(*fields) for path, fields in stored.items()})
            records.append(Record(float(time), machines))
    except (OSError, ValueError, TypeError, AttributeError):
        return []
    return records


async def _list(cluster_dir: layout.Layout) -> dict[str, list[Object]]:
    objects: dict[str, list[Object]] = {}
    unlisted = iter(_RESOURCES)

    async def take_turns(api: rest.Client) -> None:
        with contextlib.suppress(*rest.FAILURES):
            for each in unlisted:
                objects[each.resource], _ = await api.list_all(each, "kube-system" if each.namespaced else "")

    with contextlib.suppress(*rest.FAILURES, kubeconfig.KubeconfigError, OSError, ValueError):  # The files still count.
        config = kubeconfig.from_file(str(cluster_dir.kubeconfig))
        async with rest.Client(config, user_agent="kubette") as api, asyncio.timeout(_LISTING_S):
            # A new cluster's API server is busy, and each request waits for its turn.
            await asyncio.gather(*(take_turns(api) for _ in range(_CONNECTIONS)))
    return objects


def look(cluster_dir: layout.Layout, cluster: spec.Cluster, objects: Mapping[str, list[Object]]) -> Files:
    """Read the machines' disks from the host, whether they run or not, and add the cluster's own API objects."""
    found = {machine.name: _of_machine(cluster_dir.machine_root(machine.name), cluster) for machine in cluster.machines}
    if all(each.resource in objects for each in _RESOURCES):  # Otherwise a failed list would look like deletions.
        found[changes.API] = {}
        for resource in _RESOURCES:
            for obj in objects[resource.resource]:
                if meta.namespace(obj) in ("", "kube-system"):
                    found[changes.API].update(changes.of_object(resource.kind.lower(), obj))
    return found


def _of_machine(root: Path, cluster: spec.Cluster) -> dict[str, Recorded]:
    disk = Disk(root)
    found = {}
    for pattern in _PATTERNS.split():
        with contextlib.suppress(OSError):  # A file may vanish while it is listed.
            for path in (f"/{each.relative_to(root)}" for each in root.glob(pattern)):
                if not _NO_SETTING.search(path) and (file := _of_file(disk, path)):
                    found[path] = file
    packages = [" ".join(package) for package in _PACKAGE.findall("\n" + disk.text("/var/lib/dpkg/status"))]
    packages += [f"{component} {program}" for component, program in cluster.foreign_programs.items()]
    found[changes.PACKAGES] = changes.of_lines(packages)
    return found


def _of_file(disk: Disk, path: str) -> Recorded | None:
    directory, _, name = path.rpartition("/")
    file = disk.path(directory) / name  # A link on a machine must not lead to a file of the host.
    status = file.lstat()
    if stat.S_ISLNK(status.st_mode):
        return Recorded("", f"a link to {file.readlink()}", [])
    if not stat.S_ISREG(status.st_mode):
        return None
    permissions = f"mode {stat.S_IMODE(status.st_mode):o} and owner {status.st_uid}"
    if "/bin/" in path or status.st_size > _TEXT_BYTES_MAX:  # Its size stands for a program.
        return Recorded(str(status.st_size), permissions, [])
    return changes.recorded(path, disk.text(path), permissions)
