"""Gives a cluster of an earlier kubette the binding with which its API server reaches the kubelets.

That kubeadm made the API server's certificate an administrator in every release. Today's leaves the group out where
upstream's does. So without the binding, logs and exec would fail as soon as the user makes that certificate anew.
"""

import asyncio
import contextlib

from kubette.api import changes, releases
from kubette.client import kubeconfig, resources, rest
from kubette.component_base import version
from kubette.component_base.crypto.go_x509 import certificates
from kubette.kubeadm import cluster_api
from kubette.kubeadm.bootstrap import rbac
from kubette.machines import layout
from kubette.machines.disk.outside_view import Disk

_CERTIFICATE = "/etc/kubernetes/pki/apiserver-kubelet-client.crt"
_TIMEOUT_S = 10.0


def add_if_needed(cluster_dir: layout.Layout) -> None:
    disks = [Disk(cluster_dir.machine_root(machine.name)) for machine in cluster_dir.load().control_planes]
    if any(map(_has_older_certificate, disks)):
        # The binding may exist already. After any other failure, the next boot tries again.
        with contextlib.suppress(*rest.FAILURES, TimeoutError, kubeconfig.KubeconfigError):
            asyncio.run(_create(cluster_dir))


def _has_older_certificate(disk: Disk) -> bool:
    installed = [disk.text(f"{version.RELEASES_DIRECTORY}/{name}").strip() for name in ("kubeadm", "default")]
    try:
        kubeadm = releases.parse(installed[0] or installed[1])
        certificate = certificates.parse_pem(disk.text(_CERTIFICATE).encode())[0]
    except ValueError:
        return False
    return changes.KUBELET_CLIENT_ROLE.is_in(kubeadm) and rbac.ADMINS_GROUP in certificate.subject.organizations


async def _create(cluster_dir: layout.Layout) -> None:
    async with asyncio.timeout(_TIMEOUT_S), cluster_api.connect(cluster_dir.kubeconfig) as api:
        await api.create(resources.CLUSTERROLEBINDINGS, "", rbac.kubelet_client())
