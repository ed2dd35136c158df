"""Phases etcd and control-plane: the static Pod manifests."""

import os
from collections.abc import Sequence
from pathlib import Path
from typing import cast

from kubette.apimachinery import k8s
from kubette.component_base.installation import foreign_program, replacement
from kubette.kubeadm.certificates import pki
from kubette.kubeadm.control_plane import manifests, non_root, proxy_variables
from kubette.kubeadm.phases.context import Context, write_yaml
from kubette.stdx import ip_family


def run_etcd(context: Context, initial_cluster: dict[str, str] | None = None) -> None:
    """Write etcd's manifest. `initial_cluster` names the members of a cluster that this machine joins."""
    if context.cluster.etcd_external:
        context.say("[etcd] External etcd mode. Skipping the creation of a manifest for local etcd")
        return
    data = Path(context.cluster.etcd_data_dir)
    if context.dry_run:
        context.say(f'[etcd] Would ensure that "{data}" directory is present')
    else:
        data.mkdir(parents=True, exist_ok=True)
        data.chmod(0o700)
    subject = '"etcd"' if initial_cluster else f'local etcd in "{context.manifests_dir}"'
    context.say(f"[etcd] Creating static Pod manifest for {subject}")
    members = initial_cluster or {
        context.local.node_name: f"https://{ip_family.host_port(context.local.advertise_address, 2380)}"
    }
    lacks_livez = foreign_program.lacks_livez(replacement.find("etcd"))
    state = "existing" if initial_cluster else "new"
    body = manifests.etcd(context.cluster, context.local, members, state, lacks_livez)
    prepare(context, "etcd")
    write_yaml(context.manifests_dir / "etcd.yaml", finished(context, "etcd", body))


PHASES = {"apiserver": "kube-apiserver", "controller-manager": "kube-controller-manager", "scheduler": "kube-scheduler"}


def prepare(context: Context, component: str) -> None:
    """Create a rootless component's user, whose ID its manifest needs."""
    if not context.cluster.is_rootless:
        return
    if context.dry_run:
        context.say(f'[control-plane] Would update static pod manifest for "{component}" to run run as non-root')
    else:
        non_root.prepare(component, context.cluster)


def finished(context: Context, component: str, body: k8s.Pod) -> k8s.Pod:
    """Return a manifest with the rootless settings and the user's patches applied."""
    if context.cluster.is_rootless:
        non_root.restrict(component, body)
    return cast(k8s.Pod, context.patches.apply(component, dict(body), context.say))


def document(context: Context, component: str) -> k8s.Pod:
    """Return the manifest of one component as this release, its configuration and the patches want it."""
    match component:
        case "kube-apiserver":
            body = manifests.kube_apiserver(context.cluster, context.local)
        case "kube-controller-manager":
            body = manifests.kube_controller_manager(context.cluster, context.local, pki.is_external(context.pki, "ca"))
        case _:
            body = manifests.kube_scheduler(context.cluster, context.local)
    proxy_variables.add_to(body["spec"]["containers"][0], os.environ)
    return finished(context, component, body)


def run(context: Context, chosen: Sequence[str] = tuple(PHASES)) -> None:
    context.say(f'[control-plane] Using manifest folder "{context.manifests_dir}"')
    for name in chosen:
        context.say(f'[control-plane] Creating static Pod manifest for "{PHASES[name]}"')
        prepare(context, PHASES[name])
        write_yaml(context.manifests_dir / f"{PHASES[name]}.yaml", document(context, PHASES[name]))
