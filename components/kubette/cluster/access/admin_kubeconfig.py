"""The administrator's kubeconfig of a cluster, for use on the host.

It is a copy of a control plane's. Users rotate the CA, issue certificates again and damage the original, so the copy
is judged by what the API server's own certificates would accept. One that works is never replaced by one that does not.
"""

import base64
import contextlib
from pathlib import Path
from typing import Any

import yaml

from kubette.cluster.access import kubeconfig_file
from kubette.cluster.errors import CommandError
from kubette.machines import layout, spec
from kubette.machines.disk import clocks
from kubette.machines.disk.outside_view import Disk
from kubette.stdx import files, go_yaml
from kubette.stdx.clock_setting import UNSET

Config = dict[str, Any]

_OF_SERVER = ("tls-cert-file", "client-ca-file")
_FILE_KEYS = {"cluster": ("certificate-authority",), "user": ("client-certificate", "client-key")}


def of_cluster(cluster_dir: layout.Layout, cluster: spec.Cluster) -> Path:
    """Return the host's kubeconfig, after replacing credentials that have stopped working. Raises CommandError."""
    if not cluster_dir.kubeconfig.exists():
        write(cluster_dir, cluster)
    elif _may_be_outdated(cluster_dir, cluster):
        _refresh(cluster_dir, cluster)
    if not cluster_dir.kubeconfig.exists():
        first = cluster.first_server.name
        why = f"no control plane has a usable /{cluster.admin_kubeconfig}" if cluster.joined else "it was never up"
        if cluster.by_hand:
            why = f"type kubeadm init on {first}"
        if cluster.is_bare:
            why = f"put the admin's at /{cluster.admin_kubeconfig} on {first}"
        raise CommandError(f'cluster "{cluster.name}" has no kubeconfig yet: {why}')
    return cluster_dir.kubeconfig


def write(cluster_dir: layout.Layout, cluster: spec.Cluster) -> Path:
    """Write the host's kubeconfig for a boot, and return its path. Nothing is written if there is nothing to copy."""
    candidates = [*_of_servers(cluster_dir, cluster), *_own(cluster_dir)]
    if candidates:
        chosen = _first_working(cluster_dir, cluster, candidates) or candidates[0]
        _store(cluster_dir, _for_host(cluster_dir, cluster, chosen))
    return cluster_dir.kubeconfig


def _refresh(cluster_dir: layout.Layout, cluster: spec.Cluster) -> None:
    """Change only the connection and the credentials. A test may have set a namespace in the file, or added users."""
    own = _own(cluster_dir, cluster.context)
    of_servers = _of_servers(cluster_dir, cluster)
    # If the user runs kubeadm, a new admin.conf is the only sign of a new cluster that kubette can rely on.
    unproven = of_servers[0] if cluster.by_hand and of_servers else None
    chosen = _first_working(cluster_dir, cluster, [*own, *of_servers]) or unproven
    if chosen is None:
        return
    wanted = _for_host(cluster_dir, cluster, chosen)
    if own and _access(own[0]) == _access(wanted):
        return
    with contextlib.suppress(CommandError):  # A file that cannot be read has nothing to keep.
        wanted = kubeconfig_file.merged(kubeconfig_file.read(cluster_dir.kubeconfig), wanted)
    with contextlib.suppress(OSError):  # On a full disk, the caller must still be able to try the old file.
        _store(cluster_dir, wanted)


def _access(config: Config) -> tuple[object, ...]:
    server = config["clusters"][0]["cluster"]
    return config["users"][0]["user"], *map(server.get, ("server", "certificate-authority-data", "tls-server-name"))


def _may_be_outdated(cluster_dir: layout.Layout, cluster: spec.Cluster) -> bool:
    """Return whether there is any reason to look at the certificates, which takes a large import."""
    if cluster.by_hand or clocks.read(cluster_dir) is not UNSET:
        return True
    disk = _disk(cluster_dir, cluster.first_server)
    written_at = cluster_dir.kubeconfig.stat().st_ctime
    # The paths are taken as they stand, because mapping them to the machine's would take an import too.
    for path in (f"/{cluster.admin_kubeconfig}", *map(disk.definition("kube-apiserver").flag, _OF_SERVER)):
        with contextlib.suppress(OSError):
            if disk.path(path).stat().st_ctime > written_at:
                return True
    return False


def _first_working(cluster_dir: layout.Layout, cluster: spec.Cluster, candidates: list[Config]) -> Config | None:
    from kubette.cluster.access import credentials

    serving, client_authorities = _server_certificates(cluster_dir, cluster)
    now = clocks.now(cluster_dir)
    return next((each for each in candidates if credentials.work(each, serving, client_authorities, now)), None)


def _for_host(cluster_dir: layout.Layout, cluster: spec.Cluster, admin: Config) -> Config:
    from kubette.cluster.access import credentials

    config = kubeconfig_file.for_host(admin, cluster.context, cluster.api_port)
    serving, _ = _server_certificates(cluster_dir, cluster)
    # Whoever issues the server's certificate with kubeadm has no reason to put 127.0.0.1 into it.
    if cluster.by_hand or credentials.lacks_address(serving, "127.0.0.1"):
        config["clusters"][0]["cluster"]["tls-server-name"] = "kubernetes"
    return config


def _server_certificates(cluster_dir: layout.Layout, cluster: spec.Cluster) -> tuple[str, str]:
    """Return the certificate with which the API is served, and the CAs of its clients."""
    disk = _disk(cluster_dir, cluster.first_server)
    serving, client_authorities = map(disk.text, map(disk.definition("kube-apiserver").file, _OF_SERVER))
    return serving, client_authorities


def _of_servers(cluster_dir: layout.Layout, cluster: spec.Cluster) -> list[Config]:
    """Return the usable kubeconfigs of the control planes, with the files that they name put inside."""
    found = []
    path = f"/{cluster.admin_kubeconfig}"
    for machine in dict.fromkeys((cluster.first_server, *cluster.servers)):
        disk = _disk(cluster_dir, machine)
        if config := _parsed(disk.text(path)):
            _embed_files(config, disk, Path(path).parent)
            found.append(config)
    return found


def _own(cluster_dir: layout.Layout, context: str = "") -> list[Config]:
    """Return the host's present kubeconfig, if it is usable."""
    with contextlib.suppress(OSError):
        if config := _parsed(cluster_dir.kubeconfig.read_text(errors="replace"), context):
            return [config]
    return []


def _parsed(text: str, context: str = "") -> Config | None:
    """Return only the cluster and the user of this name, or else those of the current context, or else the first."""
    try:
        config = go_yaml.load(text)
        contexts = {each["name"]: each["context"] for each in config.get("contexts") or []}
        current = contexts.get(config.get("current-context"), {})
        reduced = {}
        for kind in _FILE_KEYS:
            entries = {each["name"]: dict(each[kind]) for each in config[f"{kind}s"]}
            settings = entries.get(context) or entries.get(current.get(kind)) or next(iter(entries.values()))
            reduced[f"{kind}s"] = [{kind: settings}]
    except (go_yaml.YamlError, AttributeError, LookupError, TypeError, ValueError, StopIteration):
        return None
    return reduced


def _embed_files(config: Config, disk: Disk, directory: Path) -> None:
    for kind, keys in _FILE_KEYS.items():
        settings = config[f"{kind}s"][0][kind]
        for key in keys:
            if path := settings.pop(key, ""):
                content = disk.text(str(directory / str(path)))
                settings[f"{key}-data"] = base64.b64encode(content.encode()).decode()


def _disk(cluster_dir: layout.Layout, machine: spec.Machine) -> Disk:
    return Disk(cluster_dir.machine_root(machine.name))


def _store(cluster_dir: layout.Layout, config: Config) -> None:
    files.write_atomic(cluster_dir.kubeconfig, yaml.safe_dump(config, sort_keys=False), 0o600, durable=True)
