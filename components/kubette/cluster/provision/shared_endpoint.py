"""Moves a cluster with one control plane behind the load balancer, so that it can get a second one.

These are the steps that an administrator takes on a kubeadm cluster that was made without `controlPlaneEndpoint`.
The API server's certificate has the load balancer's address from the start. Every step can be repeated.
"""

import asyncio
from pathlib import Path

from kubette.client import resources, rest
from kubette.cluster.access.machine_commands import Batch
from kubette.cluster.errors import CommandError
from kubette.kubeadm import cluster_api
from kubette.machines import client, layout, spec
from kubette.stdx import files, go_yaml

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
