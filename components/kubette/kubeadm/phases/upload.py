"""The phases of init that write into the cluster, from upload-config to addon."""

import os
from collections.abc import Sequence
from pathlib import Path
from typing import cast

from kubette.api import changes
from kubette.apimachinery import k8s
from kubette.client import resources
from kubette.client.rest import Client, PatchType
from kubette.kubeadm import cluster_api
from kubette.kubeadm.bootstrap import rbac, tokens
from kubette.kubeadm.certificates import kubeconfigs, shared_certs
from kubette.kubeadm.configuration import checksums, cluster_config, kubelet_config
from kubette.kubeadm.configuration.parts import BootstrapToken
from kubette.kubeadm.control_plane import addons, cri_annotation
from kubette.kubeadm.phases.context import Context, subphase, write_yaml
from kubette.kubeadm.upgrade import deployed_dns
from kubette.stdx import go_yaml, input_files
from kubette.stdx.clock import utc_now

_CERTS_TTL_S = 2 * 3600.0
_KUBELET_CERTIFICATE = "/var/lib/kubelet/pki/kubelet-client-current.pem"
LABELS = ("node-role.kubernetes.io/control-plane", "node.kubernetes.io/exclude-from-external-load-balancers")


RBAC_LINES = (
    "to allow Node Bootstrap tokens to get nodes",
    "to allow Node Bootstrap tokens to post CSRs in order for nodes to get long term certificate credentials",
    "to allow the csrapprover controller automatically approve CSRs from a Node Bootstrap Token",
    "to allow certificate rotation for all node client certificates in the cluster",
)


CONFIG_MAPS = {"kubeadm": "kubeadm-config", "kubelet": "kubelet-config"}


async def upload_config(context: Context, client: Client, chosen: Sequence[str] = tuple(CONFIG_MAPS)) -> None:
    """Write the ConfigMaps kubeadm-config and kubelet-config, and let joining machines read them."""
    data: dict[str, dict[str, str]] = {}
    if "kubeadm" in chosen:
        context.say(
            '[upload-config] Storing the configuration used in ConfigMap "kubeadm-config" in the '
            '"kube-system" Namespace'
        )
        data["kubeadm-config"] = {"ClusterConfiguration": cluster_config.stored(context.cluster, context.timeouts)}
    if "kubelet" in chosen:
        context.say(
            '[kubelet] Creating a ConfigMap "kubelet-config" in namespace kube-system with the configuration for the '
            "kubelets in the cluster"
        )
        data["kubelet-config"] = {"kubelet": go_yaml.dump(context.kubelet_document())}
    maps = [cluster_api.config_map(name, "kube-system", content) for name, content in data.items()]
    if "kubelet" in chosen and context.kubelet_document() == kubelet_config.kubelet_configuration(context.cluster):
        checksums.sign(maps[-1])
    # The administrator's rights were granted a moment ago; the API server may not have seen them yet.
    await context.retried(lambda: cluster_api.ensure_all(client, [*maps, *rbac.config_readers()]))
    if "kubelet" in chosen and not context.has_instance_config and not context.dry_run:
        await context.retried(lambda: cri_annotation.write(client, context.local))


async def upload_certs(context: Context, client: Client) -> None:
    """Store the shared certificates for two hours, encrypted with the certificate key."""
    if not context.upload_certs:
        context.say("[upload-certs] Skipping phase. Please see --upload-certs")
        return
    context.certificate_key = context.certificate_key or shared_certs.new_key()
    context.say('[upload-certs] Storing the certificates in Secret "kubeadm-certs" in the "kube-system" Namespace')
    context.say(f"[upload-certs] Using certificate key:\n{context.shown_certificate_key}")
    data = shared_certs.encrypt(shared_certs.files_of(context.cluster, context.pki), context.certificate_key)
    body = cluster_api.secret("kubeadm-certs", "kube-system", "Opaque", data)
    # The token cleaner deletes this short-lived token, and the garbage collector the certificates that it owns.
    short_lived = tokens.body(
        tokens.new(), _CERTS_TTL_S, utc_now(), "Proxy for managing TTL for the kubeadm-certs secret", ()
    )
    for usage in ("authentication", "signing"):
        del short_lived["data"][f"usage-bootstrap-{usage}"]
    owner = await client.create(resources.SECRETS, "kube-system", short_lived)
    metadata = owner["metadata"]
    body["metadata"]["ownerReferences"] = [
        {
            "apiVersion": "v1",
            "kind": "Secret",
            "name": metadata["name"],
            "uid": metadata["uid"],
            "controller": True,
            "blockOwnerDeletion": True,
        }
    ]
    await cluster_api.ensure_all(client, [body, *rbac.kubeadm_certs_readers()])


async def mark_control_plane(context: Context, client: Client) -> None:
    """Label and taint this machine's Node, as soon as its kubelet has registered it."""
    name = context.local.node_name
    context.say(
        f"[mark-control-plane] Marking the node {name} as control-plane by adding the labels: [{' '.join(LABELS)}]"
    )
    wanted = context.local.registered_taints(control_plane=True)
    if wanted:
        words = " ".join(f"{taint['key']}:{taint['effect']}" for taint in wanted)
        context.say(f"[mark-control-plane] Marking the node {name} as control-plane by adding the taints [{words}]")

    async def mark() -> None:
        node = await client.get(resources.NODES, "", name)
        taints = node["spec"].get("taints") or []
        there = {(taint["key"], taint["effect"]) for taint in taints}
        added = [taint for taint in wanted if (taint["key"], taint["effect"]) not in there]
        patch = {
            "metadata": {"labels": dict.fromkeys(LABELS, ""), "resourceVersion": node["metadata"]["resourceVersion"]},
            "spec": {"taints": [*taints, *added]},
        }
        await client.patch(resources.NODES, "", name, patch, PatchType.MERGE)

    await context.retried(mark)


def bootstrap_rules(context: Context) -> list[k8s.KubeObject]:
    """Announce the RBAC objects of the phase bootstrap-token, and return them."""
    lines = list(RBAC_LINES)
    rules = rbac.bootstrap()
    if changes.KUBELET_CLIENT_ROLE.is_in(context.cluster.kubeadm):
        lines.append("to allow the API server kubelet client certificate to access the kubelet API")
        rules.append(rbac.kubelet_client())
    for line in lines:
        context.say(f"[bootstrap-token] Configured RBAC rules {line}")
    return rules


async def bootstrap_token(context: Context, client: Client) -> None:
    """Create the tokens, their RBAC rules and the public ConfigMap cluster-info."""
    now = utc_now()
    wishes = context.bootstrap_tokens or [{"token": context.token}]
    bodies = []
    for wish in wishes:
        token = wish.get("token") or tokens.new()
        completed: BootstrapToken = {"description": tokens.DEFAULT_DESCRIPTION, **wish, "token": token}
        bodies.append(tokens.from_wish(completed, context.token_ttl_s, now))
        if wish is wishes[0]:
            context.token = token
        if not context.skip_token_print:
            context.say(f"[bootstrap-token] Using token: {token}")
    context.say("[bootstrap-token] Configuring bootstrap tokens, cluster-info ConfigMap, RBAC Roles")
    rules = bootstrap_rules(context)
    context.say('[bootstrap-token] Creating the "cluster-info" ConfigMap in the "kube-public" namespace')
    whole = kubeconfigs.document(
        f"https://{context.local.endpoint(context.cluster)}", "", "", input_files.read(context.pki / "ca.crt"), {}
    )
    public = {
        **kubeconfigs.as_written_by(context.cluster.kubeadm.minor, whole),
        "contexts": None,
        "current-context": "",
        "users": None,
    }
    info = cluster_api.config_map("cluster-info", "kube-public", {"kubeconfig": go_yaml.dump(public)})
    await cluster_api.ensure_all(client, [*bodies, info, *rules])


ADDONS = {"coredns": "CoreDNS", "kube-proxy": "kube-proxy"}


_PATCH_TARGETS = {"Deployment": "corednsdeployment", "DaemonSet": "kubeproxydaemonset"}


def patched(context: Context, bodies: list[k8s.KubeObject]) -> list[k8s.KubeObject]:
    """Return an add-on's objects after the user's patches. Raises ConfigError."""
    found = []
    for body in bodies:
        target = _PATCH_TARGETS.get(body["kind"], "")
        found.append(cast(k8s.KubeObject, context.patches.apply(target, dict(body), context.say)))
    return found


def _addon(context: Context, name: str) -> list[k8s.KubeObject]:
    if name == "coredns":
        return patched(context, addons.coredns(context.cluster))
    server = f"https://{context.local.endpoint(context.cluster)}"
    return patched(context, addons.kube_proxy(context.cluster, server, context.proxy_configuration, os.environ))


def manifest(context: Context, addon: str) -> str:
    """Return what --print-manifest shows."""
    return "".join(f"---\n{go_yaml.dump(body)}" for body in _addon(context, addon)).rstrip()


async def apply_addons(context: Context, client: Client, chosen: Sequence[str] = tuple(ADDONS)) -> None:
    found = {}
    for name in chosen:
        with subphase(f"addon/{name}"):
            found[name] = _addon(context, name)
            if name == "coredns" and found[name] and not context.dry_run:
                await deployed_dns.deployment(client)
                if not await deployed_dns.may_replace(client, context.cluster):
                    found[name] = [body for body in found[name] if body["kind"] not in ("ConfigMap", "Deployment")]
    wanted = [name for name in chosen if found[name]]
    await cluster_api.ensure_all(client, [body for name in wanted for body in found[name]])
    for name in wanted:
        context.say(f"[addons] Applied essential addon: {ADDONS[name]}")


def finalize_kubelet(context: Context) -> None:
    """Point kubelet.conf at the certificate that the kubelet rotates, once the kubelet has put it there."""
    path = context.kubernetes_dir / "kubelet.conf"
    if not Path(_KUBELET_CERTIFICATE).exists():
        return
    context.say(f'[kubelet-finalize] Updating "{path}" to point to a rotatable kubelet client certificate and key')
    document = go_yaml.load(input_files.read(path))
    for user in document["users"]:
        user["user"] = {"client-certificate": _KUBELET_CERTIFICATE, "client-key": _KUBELET_CERTIFICATE}
    write_yaml(path, document)
