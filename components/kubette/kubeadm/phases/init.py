"""`kubeadm init`: its phases in upstream's order."""

import dataclasses
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path

from kubette.api import changes
from kubette.client import kubeconfig as kubeconfig_file
from kubette.client.kubeconfig import ClientConfig
from kubette.client.rest import Client
from kubette.kubeadm import cluster_api, dry_run
from kubette.kubeadm.bootstrap import rbac
from kubette.kubeadm.certificates import pki
from kubette.kubeadm.configuration import config
from kubette.kubeadm.phases import (
    certs,
    control_plane,
    kubeconfig,
    kubelet_start,
    preflight,
    upload,
    wait_control_plane,
)
from kubette.kubeadm.phases.context import Context, subphase
from kubette.kubeadm.phases.workflow import Phase
from kubette.stdx.clock import utc_now


async def _preflight(context: Context, _: Sequence[str]) -> None:
    await preflight.run(context, joining=False)
    await preflight.pull_images(context)


async def _certs(context: Context, chosen: Sequence[str]) -> None:
    certs.run(context, utc_now(), chosen)


async def _kubeconfig(context: Context, chosen: Sequence[str]) -> None:
    kubeconfig.run(context, utc_now(), chosen)


async def _etcd(context: Context, _: Sequence[str]) -> None:
    control_plane.run_etcd(context)


async def _control_plane(context: Context, chosen: Sequence[str]) -> None:
    control_plane.run(context, chosen)


async def _kubelet_start(context: Context, _: Sequence[str]) -> None:
    await kubelet_start.run(context)


def _here(context: Context, file: Path) -> ClientConfig:
    """Return settings for this machine's own API server, because the shared endpoint may lead nowhere yet."""
    return dataclasses.replace(kubeconfig_file.from_file(str(file)), server=f"https://{context.local.local_endpoint()}")


async def _wait(context: Context, _: Sequence[str]) -> None:
    """Wait for the control plane, and give admin.conf the rights that the next phases need."""
    if context.dry_run:
        dry_run.show_directory(context.manifests_dir, context.say)
        return
    await wait_control_plane.run(context)
    async with cluster_api.connect(_here(context, context.super_admin_conf), may_use_proxy=True) as client:
        await context.retried(lambda: cluster_api.ensure(client, rbac.cluster_admins()))


async def _finalize(context: Context, _: Sequence[str]) -> None:
    upload.finalize_kubelet(context)


async def _show_join_command(context: Context, _: Sequence[str]) -> None:
    context.say(epilogue(context))


def _as_admin(
    work: Callable[[Context, Client, Sequence[str]], Awaitable[None]],
) -> Callable[[Context, Sequence[str]], Awaitable[None]]:
    async def run(context: Context, chosen: Sequence[str]) -> None:
        settings = context.admin_conf if context.kubeconfig else _here(context, context.admin_conf)
        async with cluster_api.connect(settings, context.told, offline=True, may_use_proxy=True) as client:
            await work(context, client, chosen)

    return run


async def _upload_config(context: Context, chosen: Sequence[str]) -> None:
    """Store the settings. Older releases go through the shared endpoint, and fail here if that leads nowhere."""
    is_local = changes.INIT_USES_LOCAL_SERVER.is_in(context.cluster.kubeadm)
    if chosen and not (context.dry_run or context.kubeconfig):
        lead = "could not bootstrap the admin user in file admin.conf: unable to create ClusterRoleBinding: "
        with subphase(f"upload-config/{chosen[0]}", lead):
            settings = _here(context, context.admin_conf) if is_local else context.admin_conf
            async with cluster_api.connect(settings, may_use_proxy=True) as client:
                await context.retried(lambda: client.request("GET", "/version"))
    await _as_admin(upload.upload_config)(context, chosen)


PHASES = (
    Phase("preflight", "Check that this machine is fit to become a node", _preflight),
    Phase("certs", "Create the CAs, certificates and keys in /etc/kubernetes/pki", _certs, tuple(certs.STEMS)),
    Phase(
        "kubeconfig",
        "Write the files with which administrators and components log in to the API server",
        _kubeconfig,
        tuple(kubeconfig.PHASES),
    ),
    Phase("etcd", "Write etcd's static pod, unless the cluster uses an external etcd", _etcd, ("local",)),
    Phase(
        "control-plane",
        "Write the static pods of the API server, the controller manager and the scheduler",
        _control_plane,
        tuple(control_plane.PHASES),
    ),
    Phase("kubelet-start", "Configure and start the kubelet, which then runs the static pods", _kubelet_start),
    Phase("wait-control-plane", "Wait until this node's control plane passes its health checks", _wait),
    Phase(
        "upload-config",
        "Store the settings in the cluster, where later joins and upgrades read them",
        _upload_config,
        tuple(upload.CONFIG_MAPS),
    ),
    Phase(
        "upload-certs",
        "With --upload-certs, store the encrypted CAs for further control plane nodes",
        _as_admin(lambda context, client, _: upload.upload_certs(context, client)),
    ),
    Phase(
        "mark-control-plane",
        "Label the Node with its role, and taint it to keep ordinary pods away",
        _as_admin(lambda context, client, _: upload.mark_control_plane(context, client)),
    ),
    Phase(
        "bootstrap-token",
        "Create the token, the RBAC rules and the ConfigMap cluster-info that joining nodes need",
        _as_admin(lambda context, client, _: upload.bootstrap_token(context, client)),
        beside=True,
    ),
    Phase(
        "kubelet-finalize",
        "Finish the kubelet's setup, once it has a certificate of its own",
        _finalize,
        ("enable-client-cert-rotation",),
    ),
    Phase(
        "addon",
        "Deploy CoreDNS and kube-proxy; a network plugin is not included",
        _as_admin(upload.apply_addons),
        tuple(upload.ADDONS),
    ),
    Phase("show-join-command", "Print what to run on the other machines", _show_join_command),
)


def epilogue(context: Context) -> str:
    """Return what init prints last: how to use the cluster, how others join."""
    endpoint = context.local.endpoint(context.cluster)
    pin = pki.public_key_hash(pki.load_certificate(context.pki / "ca.crt"))
    worker = (
        f"kubeadm join {endpoint} --token {context.token if not context.skip_token_print else '<value withheld>'} \\\n"
        f"\t--discovery-token-ca-cert-hash {pin}"
    )
    text = f"""
Your Kubernetes control-plane has initialized successfully!

To start using your cluster, you need to run the following as a regular user:

  mkdir -p $HOME/.kube
  sudo cp -i {config.KUBERNETES_DIR}/admin.conf $HOME/.kube/config
  sudo chown $(id -u):$(id -g) $HOME/.kube/config

Alternatively, if you are the root user, you can run:

  export KUBECONFIG={config.KUBERNETES_DIR}/admin.conf

You should now deploy a pod network to the cluster.
Run "kubectl apply -f [podnetwork].yaml" with one of the options listed at:
  https://kubernetes.io/docs/concepts/cluster-administration/addons/
"""
    if context.cluster.control_plane_endpoint and context.upload_certs:
        text += f"""
You can now join any number of control-plane nodes running the following command on each as root:

  {worker} \\
\t--control-plane --certificate-key {context.shown_certificate_key}

Please note that the certificate-key gives access to cluster sensitive data, keep it secret!
As a safeguard, uploaded-certs will be deleted in two hours; If necessary, you can use
"kubeadm init phase upload-certs --upload-certs" to reload certs afterward.
"""
    elif context.cluster.control_plane_endpoint:
        text += f"""
You can now join any number of control-plane nodes by copying certificate authorities
and service account keys on each node and then running the following as root:

  {worker} \\
\t--control-plane
"""
    return (
        text
        + f"""
Then you can join any number of worker nodes by running the following on each as root:

{worker}"""
    )
