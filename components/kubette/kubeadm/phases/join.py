"""The phases of `kubeadm join`, for a worker or a further control plane."""

import asyncio
import base64
import contextlib
import ipaddress
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from kubette.api import changes
from kubette.apimachinery import meta
from kubette.apimachinery.status import ApiError
from kubette.client import resources
from kubette.client.rest import FAILURES, Client
from kubette.component_base import logs, version
from kubette.kubeadm import cluster_api, dry_run
from kubette.kubeadm.bootstrap import discovery, rbac
from kubette.kubeadm.certificates import kubeconfigs, shared_certs
from kubette.kubeadm.configuration import cluster_config, config, feature_gates
from kubette.kubeadm.configuration.config import ConfigError
from kubette.kubeadm.control_plane import cri_annotation, etcd_members
from kubette.kubeadm.host import local_address
from kubette.kubeadm.phases import (
    certs,
    control_plane,
    kubeconfig,
    kubelet_start,
    preflight,
    upload,
    wait_control_plane,
)
from kubette.kubeadm.phases.context import Context, PhaseError, subphase, write_yaml
from kubette.kubeadm.phases.workflow import Phase
from kubette.stdx import files, go_addresses, ip_family, own_addresses, patience, polling
from kubette.stdx.clock import utc_now

_PAUSE_S = 0.05
_DESCRIBES_DISCOVERED_CA = changes.Change(36)
_ETCD_SUBPHASE_IS_GONE = changes.Change(36)  # This is `control-plane-join/etcd`.

log = logs.logger(__name__)


async def _discover(context: Context) -> kubeconfigs.Kubeconfig:
    """Return the bootstrap kubeconfig. Any phase may run alone, so the first caller does the discovery."""
    wanted = context.discovery
    assert wanted is not None, "join without a way to discover the cluster"
    if not context.bootstrap:
        log.line("I", "[preflight] Discovering cluster-info", level=1)
        has_responded = True
        if wanted.file:
            context.bootstrap = discovery.from_file(wanted.file, context.token)
            await discovery.check_server(context.bootstrap, context.timeouts["discovery"])
        else:
            server, ca = await discovery.discover(
                wanted.endpoint, wanted.token, list(wanted.pins), context.timeouts["discovery"]
            )
            context.bootstrap = kubeconfigs.with_token(
                server, "kubernetes", "tls-bootstrap-token-user", ca, context.token
            )
            # From here on, the address in cluster-info counts. If that is another one, it may be out of date.
            has_responded = server == f"https://{wanted.endpoint}"
        if _DESCRIBES_DISCOVERED_CA.is_in(version.minor()):
            log.line("I", discovery.described_ca(context.bootstrap), level=1)
        log.line("I", "[preflight] Fetching init configuration", level=1)
        async with cluster_api.connect(context.bootstrap, may_use_proxy=True) as client:
            await _read_configuration(context, client, waits=has_responded)
    return context.bootstrap


async def _preflight(context: Context, _: Sequence[str]) -> None:
    await preflight.run(context, joining=True)
    await _discover(context)
    if not context.control_plane:
        return
    if against := _against_control_plane(context):
        raise PhaseError(
            "preflight",
            f"\nOne or more conditions for hosting a new control plane instance is not satisfied.\n\n{against}\n\n"
            "Please ensure that:\n* The cluster has a stable controlPlaneEndpoint address.\n"
            "* The certificates that must be shared among control plane instances are provided.\n\n",
        )
    context.say("[preflight] Running pre-flight checks before initializing the new control plane instance")
    await preflight.warn_of_firewall(context)
    preflight.run_control_plane(context)
    await preflight.pull_images(context)


def _against_control_plane(context: Context) -> str:
    """Return why this machine cannot become a control plane, or an empty string."""
    if not context.cluster.control_plane_endpoint:
        return (
            "unable to add a new control plane instance to a cluster that doesn't have a stable "
            "controlPlaneEndpoint address"
        )
    return (
        "" if context.certificate_key else shared_certs.missing(context.cluster, Path(context.cluster.certificates_dir))
    )


async def _prepare(context: Context, chosen: Sequence[str]) -> None:
    """Write a control plane's certificates, kubeconfigs and manifests. etcd must first become a member."""
    if not context.control_plane:
        return
    bootstrap = await _discover(context)
    if "download-certs" in chosen and context.certificate_key:
        with subphase("control-plane-prepare/download-certs", "error downloading certs: "):
            await _download_certs(context, bootstrap)
    now = utc_now()
    if "certs" in chosen:
        if missing := shared_certs.missing(context.cluster, context.pki):
            raise ConfigError(missing)
        certs.run(context, now, is_joining=True)
        context.say(f'[certs] Valid certificates and keys now exist in "{context.pki}"')
    if "kubeconfig" in chosen:
        context.say("[kubeconfig] Generating kubeconfig files")
        kubeconfig.run(context, now, kubeconfig.JOINING)
    if "control-plane" in chosen:
        control_plane.run(context)


async def _download_certs(context: Context, bootstrap: kubeconfigs.Kubeconfig) -> None:
    context.say(
        '[download-certs] Downloading the certificates in Secret "kubeadm-certs" in the "kube-system" Namespace'
    )
    async with cluster_api.connect(bootstrap, may_use_proxy=True) as client:

        async def read() -> dict[str, str]:
            try:
                found = await client.get(resources.SECRETS, "kube-system", "kubeadm-certs")
            except ApiError as error:
                if error.code != 404:
                    raise
                raise ConfigError(
                    'Secret "kubeadm-certs" was not found in the "kube-system" Namespace. This Secret might have '
                    "expired. Please, run `kubeadm init phase upload-certs --upload-certs` on a control plane to "
                    "generate a new one"
                ) from None
            return found["data"]

        try:
            data = await context.retried(read)
        except (*FAILURES, ConfigError) as error:
            raise ConfigError(f"error downloading the secret: {error}") from error
    shared_certs.decrypt(shared_certs.files_of(context.cluster, context.pki), context.certificate_key, data)
    context.say(f'[download-certs] Saving the certificates to the folder: "{context.pki}"')


async def _check_etcd(context: Context, _: Sequence[str]) -> None:
    """Check etcd's health, because a new member cannot be added without a quorum."""
    if not context.control_plane:
        return
    if context.cluster.etcd_external:
        context.say("[check-etcd] Skipping etcd check in external mode")
    elif context.dry_run:
        context.say("[dryrun] Would check that the etcd cluster is healthy")
    else:
        context.say("[check-etcd] Checking that the etcd cluster is healthy")
        async with cluster_api.connect(context.admin_conf, may_use_proxy=True) as client:
            try:
                await etcd_members.check_health(context.pki, client, context.timeouts["etcdAPICall"])
            except TimeoutError as error:
                raise PhaseError("check-etcd", str(error)) from error


async def _kubelet_start(context: Context, _: Sequence[str]) -> None:
    bootstrap = await _discover(context)
    # As upstream, the files come first. So a join that is refused here needs a reset before the next one.
    write_yaml(context.kubernetes_dir / "bootstrap-kubelet.conf", bootstrap)
    path = context.pki / "ca.crt" if context.dry_run else context.ca_certificate
    if not context.control_plane and not path.exists():
        path.parent.mkdir(parents=True, exist_ok=True)
        files.write_atomic(
            path, base64.b64decode(bootstrap["clusters"][0]["cluster"]["certificate-authority-data"]), durable=True
        )
    async with cluster_api.connect(bootstrap, may_use_proxy=True) as client:
        await _check_name_is_free(context, client)
    context.manifests_dir.mkdir(parents=True, exist_ok=True)
    await kubelet_start.run(context)


async def _kubelet_wait_bootstrap(context: Context, _: Sequence[str]) -> None:
    if context.dry_run:
        dry_run.show_directory(context.manifests_dir, context.say)
        context.say("[kubelet-start] Would wait for the kubelet to perform the TLS Bootstrap")
        return
    try:
        await wait_control_plane.wait_kubelet(context, "kubelet-wait-bootstrap")
        await _wait_bootstrap(context)
    finally:
        (context.kubernetes_dir / "bootstrap-kubelet.conf").unlink(missing_ok=True)
    if not context.has_instance_config:
        await context.retried(lambda: _annotate(context))


async def _annotate(context: Context) -> None:
    async with cluster_api.connect(context.kubernetes_dir / "kubelet.conf", may_use_proxy=True) as client:
        await cri_annotation.write(client, context.local)


async def _etcd_join(context: Context, _: Sequence[str]) -> None:
    if context.control_plane and not context.bootstrap and not context.dry_run:
        # No earlier phase has read the configuration, and the token may have expired by now.
        async with cluster_api.connect(context.admin_conf, may_use_proxy=True) as client:
            await _read_configuration(context, client)
    if context.control_plane and context.cluster.etcd_external:
        context.say("[control-plane-join] Using external etcd - no local stacked instance added")
    elif context.control_plane and context.dry_run:
        context.say("[etcd] Would add this machine as a member of the existing etcd cluster")
    elif context.control_plane:
        async with cluster_api.connect(context.admin_conf, may_use_proxy=True) as client:
            await etcd_members.join(context, client)


async def _wait(context: Context, _: Sequence[str]) -> None:
    if context.control_plane and not context.dry_run:
        if context.cluster.has_feature(feature_gates.WAIT_FOR_ALL):
            await wait_control_plane.wait_components(context)
        await kubelet_start.move_to_its_server(context)


async def _control_plane_join(context: Context, chosen: Sequence[str]) -> None:
    """Mark the node as a control plane. The subphase `etcd` is the former name of `etcd-join`."""
    if "etcd" in chosen and not (context.manifests_dir / "etcd.yaml").exists():
        await _etcd_join(context, chosen)
    if context.control_plane and "mark-control-plane" in chosen:
        async with cluster_api.connect(context.admin_conf, context.told, offline=True, may_use_proxy=True) as client:
            await upload.mark_control_plane(context, client)
            if changes.KUBELET_CLIENT_ROLE.is_in(context.cluster.kubeadm):
                # The new API server's certificate needs this binding, and an older cluster does not have it.
                await context.retried(lambda: cluster_api.ensure(client, rbac.kubelet_client()))


_PHASES = (
    Phase("preflight", "Check that this machine is fit to become a node", _preflight),
    Phase(
        "control-plane-prepare",
        "With --control-plane, write the files that its components need",
        _prepare,
        ("download-certs", "certs", "kubeconfig", "control-plane"),
    ),
    Phase("check-etcd", "", _check_etcd),
    Phase("kubelet-start", "Configure the kubelet, and start it with the token as its login", _kubelet_start),
    Phase("etcd-join", "On a control plane node, start etcd and make it a member of the etcd cluster", _etcd_join),
    Phase(
        "kubelet-wait-bootstrap",
        "Wait until the kubelet has traded the token for a certificate",
        _kubelet_wait_bootstrap,
    ),
    Phase(
        "control-plane-join",
        "With --control-plane, finish this node's entry into the control plane",
        _control_plane_join,
        ("etcd", "mark-control-plane"),
    ),
    Phase("wait-control-plane", "Wait until this node's control plane passes its health checks", _wait),
)


def phases(minor: int) -> list[Phase[Context]]:
    """Return the phases of a release."""
    if not _ETCD_SUBPHASE_IS_GONE.is_in(minor):
        return list(_PHASES)
    return [replace(each, children=("mark-control-plane",)) if "etcd" in each.children else each for each in _PHASES]


async def _read_configuration(context: Context, client: Client, *, waits: bool = True) -> None:
    # A machine may join while init is still uploading the token's rights and the ConfigMaps.
    timeout_s = context.timeouts["kubernetesAPICall"] if waits else 0.0
    try:
        found = await cluster_config.fetch_with_kubelet(client, "preflight", context.say, timeout_s)
        context.cluster, context.kubelet_configuration = found
    except ConfigError as error:
        raise ConfigError(f"unable to fetch the kubeadm-config ConfigMap: {error}") from error


async def _check_name_is_free(context: Context, client: Client) -> None:
    name = context.local.node_name
    try:
        node = await client.get(resources.NODES, "", name)
    except ApiError as error:
        if error.code != 404:
            raise ConfigError(f'cannot get Node "{name}": {error}') from error
        return
    if meta.is_condition_true(node, "Ready"):
        reason = (
            f'a Node with name "{name}" and status "Ready" already exists in the cluster. You must delete '
            "the existing Node "
            "or change the name of this new joining Node"
        )
        raise PhaseError("kubelet-start", reason)


async def _wait_bootstrap(context: Context) -> None:
    context.say("[kubelet-start] Waiting for the kubelet to perform the TLS Bootstrap")
    path = context.kubernetes_dir / "kubelet.conf"
    try:
        async with patience.timeout(context.timeouts["tlsBootstrap"]):
            await polling.until(path.exists, pause=_PAUSE_S)
    except TimeoutError:
        context.say(wait_control_plane.KUBELET_HELP)
        raise PhaseError(
            "kubelet-wait-bootstrap", "failed while waiting for TLS bootstrap: context deadline exceeded"
        ) from None


async def stable_address(endpoint: str) -> str:
    """Return the default route's address in the family of `host:port`, as upstream even if another route leads there.

    Without a default route, it is the source address towards the endpoint.
    """
    loop = asyncio.get_running_loop()
    try:
        transport, _protocol = await loop.create_datagram_endpoint(
            asyncio.DatagramProtocol, remote_addr=go_addresses.parse_host_port(endpoint)
        )
    except (OSError, ValueError):  # discovery will say what is wrong with the endpoint
        return local_address.default()
    try:
        address: str = transport.get_extra_info("sockname")[0]
        # An endpoint on loopback is a local load balancer, which says nothing about the way to other machines.
        if ipaddress.ip_address(address).is_loopback:
            return local_address.default()
        with contextlib.suppress(OSError):
            return own_addresses.of_default_route(ip_family.of(address))
        return address
    finally:
        transport.close()


def epilogue(context: Context) -> str:
    if not context.control_plane:
        return """
This node has joined the cluster:
* Certificate signing request was sent to apiserver and a response was received.
* The Kubelet was informed of the new secure connection details.

Run 'kubectl get nodes' on the control-plane to see this node join the cluster.
"""
    return f"""
This node has joined the cluster and a new control plane instance was created:

* Certificate signing request was sent to apiserver and approval was received.
* The Kubelet was informed of the new secure connection details.
* Control plane label and taint were applied to the new node.
* The Kubernetes control plane instances scaled up.
{"" if context.cluster.etcd_external else "* A new etcd member was added to the local/stacked etcd cluster."}

To start administering your cluster from this node, you need to run the following as a regular user:

	mkdir -p $HOME/.kube
	sudo cp -i {config.KUBERNETES_DIR}/admin.conf $HOME/.kube/config
	sudo chown $(id -u):$(id -g) $HOME/.kube/config

Run 'kubectl get nodes' to see this node join the cluster.
"""
