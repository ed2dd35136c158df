"""A member of etcd as its machine describes it, in a manifest or in a unit."""

import posixpath
from collections.abc import Collection

from kubette.cluster.errors import CommandError
from kubette.machines.disk.outside_view import Disk
from kubette.program_options.definitions.static_pods import StaticPod
from kubette.stdx import go_urls
from kubette.tools.snapshots.member import Directory, Member, Starter

_IDENTIFYING = ("name", "data-dir", "initial-advertise-peer-urls")
_LOOPBACKS = ("127.0.0.1", "::1", "localhost")


def read(machine: str, disk: Disk, mount_points: Collection[str] = ()) -> Member:
    """Read a machine's member from its files. Raises CommandError if it has none that we can handle."""
    etcd = disk.definition("etcd")
    if not etcd:
        raise CommandError(f'machine "{machine}" has no etcd: neither a static pod nor an etcd.service')
    if isinstance(etcd, StaticPod) and etcd.error:
        raise CommandError(f'cannot read {etcd.files[-1]} of machine "{machine}": {etcd.error}')
    settings = disk.etcd_settings()
    if lacking := next((name for name in _IDENTIFYING if not settings.get(name)), ""):
        raise CommandError(
            f'etcd of machine "{machine}" is started without --{lacking}, which kubette needs to identify it'
        )
    urls = settings.get("listen-client-urls", "").split(",")
    local = next((url for url in urls if go_urls.parse_or_empty(url).hostname in _LOOPBACKS), urls[0])
    return Member(
        machine,
        settings["name"],
        starter("etcd", disk),
        _directories(disk, etcd.on_machine(settings["data-dir"]), mount_points),
        settings["initial-advertise-peer-urls"].split(",")[0],
        local or "http://127.0.0.1:2379",
        *(etcd.host_path(settings.get(name, "")) for name in ("trusted-ca-file", "cert-file", "key-file")),
    )


def starter(component: str, disk: Disk) -> Starter:
    found = disk.definition(component)
    if not isinstance(found, StaticPod):
        return Starter(component, is_unit=bool(found))
    manifests = tuple(map(posixpath.basename, found.files))
    return Starter(str(found.container.get("name") or component), is_unit=False, manifests=manifests)


def _directories(disk: Disk, data_dir: str | None, mount_points: Collection[str]) -> tuple[Directory, ...]:
    """Return the data directory if it holds everything, or else the log's and the database's own directories."""
    database, log = disk.etcd_directories()
    if not database or not log:
        return ()
    parts = {"/member/wal": disk.real_path(log), "/member/snap": disk.real_path(database)}
    if parts["/member/snap"].startswith(parts["/member/wal"] + "/"):
        return ()  # Replacing the log's directory would take the database along.
    if data_dir:
        whole = disk.real_path(data_dir)
        has_mount = any(point.startswith(f"{whole}/") for point in mount_points)
        if not has_mount and all(path == whole + part for part, path in parts.items()):
            parts = {"": whole}
    return tuple(Directory(path, part, path in mount_points) for part, path in parts.items())
