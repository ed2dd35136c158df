"""Moves a cluster with one control plane behind the load balancer, so that it can get a second one.

These are the steps that an administrator takes on a kubeadm cluster that was made without `controlPlaneEndpoint`.
Every step can be repeated.
"""

import asyncio
import dataclasses
from pathlib import Path

from kubette.client import resources, rest
from kubette.client.kubeconfig import from_file
from kubette.cluster.access import credentials
from kubette.cluster.access.machine_commands import Batch
from kubette.cluster.errors import CommandError
from kubette.component_base.crypto import private_keys
from kubette.kubeadm import cluster_api
from kubette.kubeadm.certificates import pki
from kubette.kubeadm.configuration.config import ConfigError
from kubette.machines import client, layout, spec
from kubette.machines.disk.outside_view import Disk
from kubette.stdx import files, go_yaml

RELOAD_TIMEOUT_S = 90.0
_ADMIN_FILES = {
    "kubeadm": ("etc/kubernetes/admin.conf", "etc/kubernetes/super-admin.conf", "root/.kube/config"),
    "systemd": ("var/lib/kubernetes/admin.kubeconfig",),
}
_NODE_FILES = {
    "kubeadm": ("etc/kubernetes/kubelet.conf",),
    "systemd": ("var/lib/kubelet/kubeconfig", "var/lib/kube-proxy/kubeconfig"),
}
_NODE_UNITS = {"kubeadm": ("kubelet",), "systemd": ("kubelet", "kube-proxy")}
_ANNOTATION = "kubette.io/api-endpoint"


def adopt(cluster_dir: layout.Layout, cluster: spec.Cluster) -> None:
    """Point the kubelets, the kube-proxies and kubeadm at the load balancer. No other pod restarts."""
    old = cluster.first_server.api_endpoint
    new = cluster.behind_load_balancer().endpoint
    _certify(cluster_dir, cluster)
    if cluster.style == "kubeadm":
        try:
            asyncio.run(_update_objects(cluster_dir.kubeconfig, old, new))
        except (*rest.FAILURES, TimeoutError) as error:
            raise CommandError(f"cannot give the cluster a controlPlaneEndpoint: {error}") from None
    # Under kubeadm, the kubelet of a control plane keeps the API server beside it.
    moving = cluster.workers if cluster.style == "kubeadm" else cluster.nodes
    for machine in cluster.nodes:
        names = _ADMIN_FILES[cluster.style] + (_NODE_FILES[cluster.style] if machine in moving else ())
        for name in names:
            _replace_in(cluster_dir.machine_root(machine.name) / name, old, new)
    with client.Control(cluster_dir) as control:
        pids = control.init_pids()
    with Batch() as batch:
        for machine in moving:
            if machine.name in pids:
                command = ["systemctl", "try-restart", *_NODE_UNITS[cluster.style]]
                batch.start(machine.name, pids[machine.name], "systemctl", command, cluster_dir.up_log)
        batch.wait_all()


def _certify(cluster_dir: layout.Layout, cluster: spec.Cluster) -> None:
    """Add the load balancer's address to the API servers' certificates. One that the user has issued may lack it."""
    address = cluster.load_balancer_address
    for machine in cluster.servers:
        disk = Disk(cluster_dir.machine_root(machine.name))
        try:
            _add_address(disk, address)
        except (ConfigError, OSError, ValueError) as error:
            raise CommandError(
                f"cannot add the load balancer's address {address} to the API server's certificate on {machine.name}: "
                f"{error}; issue that certificate with this address, and try again"
            ) from None
    try:
        asyncio.run(_wait_served(cluster_dir.kubeconfig, address))
    except (*rest.FAILURES, TimeoutError) as error:
        raise CommandError(f"the API server does not serve a certificate for {address}: {error}") from None


def _add_address(disk: Disk, address: str) -> None:
    definition = disk.definition("kube-apiserver")
    path = definition.file("tls-cert-file")
    if not credentials.lacks_address(disk.text(path), address):
        return
    certificate = pki.load_certificate(disk.path(path))
    ca_file = disk.path(definition.file("client-ca-file"))
    authority = pki.load_authority(ca_file.parent, ca_file.stem)
    key = private_keys.load(disk.path(definition.file("tls-private-key-file")).read_bytes())
    if not credentials.is_issued_by(certificate, authority.certificate) or not isinstance(key, pki.Key):
        raise ValueError("it is not one that the cluster's CA has issued")
    files.write_atomic(disk.path(path), pki.pem(pki.with_name(certificate, key, authority, address)), durable=True)


async def _wait_served(kubeconfig: Path, address: str) -> None:
    """Wait until the API server has reloaded its certificate, which it does within a minute."""
    config = dataclasses.replace(from_file(str(kubeconfig)), tls_server_name=address)
    async with cluster_api.connect(config) as api:
        await cluster_api.reachable(api, RELOAD_TIMEOUT_S)


def _replace_in(path: Path, old: str, new: str) -> None:
    if path.is_file() and not path.is_symlink():
        files.write_atomic(path, path.read_bytes().replace(f"//{old}".encode(), f"//{new}".encode()), 0o600)


async def _update_objects(kubeconfig: Path, old: str, new: str) -> None:
    async with cluster_api.connect(kubeconfig) as api:
        stored = await api.get(resources.CONFIGMAPS, "kube-system", "kubeadm-config")
        configuration = go_yaml.load(stored["data"]["ClusterConfiguration"]) | {"controlPlaneEndpoint": new}
        stored["data"]["ClusterConfiguration"] = go_yaml.dump(configuration)
        await api.update(resources.CONFIGMAPS, stored)
        await _replace_in_config_map(api, "kube-public", "cluster-info", "kubeconfig", old, new)
        proxies, _ = await api.list_all(resources.DAEMONSETS, "kube-system", field_selector="metadata.name=kube-proxy")
        if proxies:
            await _replace_in_config_map(api, "kube-system", "kube-proxy", "kubeconfig.conf", old, new)
            # kube-proxy reads its kubeconfig once, so its pods are rolled.
            patch = {"spec": {"template": {"metadata": {"annotations": {_ANNOTATION: new}}}}}
            await api.patch(resources.DAEMONSETS, "kube-system", "kube-proxy", patch, rest.PatchType.MERGE)


async def _replace_in_config_map(api: rest.Client, namespace: str, name: str, key: str, old: str, new: str) -> None:
    found = await api.get(resources.CONFIGMAPS, namespace, name)
    patch = {"data": {key: found["data"][key].replace(f"//{old}", f"//{new}")}}
    await api.patch(resources.CONFIGMAPS, namespace, name, patch, rest.PatchType.MERGE)
