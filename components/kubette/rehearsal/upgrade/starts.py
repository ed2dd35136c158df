"""Works out what each component would be started with after an upgrade."""

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any

from kubette.api import releases
from kubette.api.releases import Release
from kubette.apimachinery import meta
from kubette.component_base.installation import foreign_program
from kubette.kubeadm.configuration import cluster_config, config, kubelet_config
from kubette.kubeadm.configuration.config import Cluster, Local
from kubette.kubeadm.control_plane import images, manifests
from kubette.kubeadm.phases import kubelet_start
from kubette.kubeadm.upgrade import etcd_policy
from kubette.program_options.definitions import static_pods
from kubette.program_options.definitions.definition import Definition
from kubette.program_options.definitions.static_pods import StaticPod
from kubette.program_options.refusals import Start
from kubette.rehearsal.upgrade import stored
from kubette.rehearsal.upgrade.archives import Archive
from kubette.rehearsal.upgrade.inventory import Inventory, Node
from kubette.stdx import go_yaml, mappings
from kubette.stdx.mappings import get_in

KUBELET_FILE = f"{config.KUBELET_DIR}/config.yaml"
SECTIONS = {
    "etcd": "etcd.local",
    "kube-apiserver": "apiServer",
    "kube-controller-manager": "controllerManager",
    "kube-scheduler": "scheduler",
}
_FLAGS_FILE = f"{config.KUBELET_DIR}/{kubelet_start.FLAGS}"


@dataclass(frozen=True, slots=True)
class Planned:
    """One start, and the places where a user changes its flags and its document. A shared one has no node's name."""

    start: Start
    flags_place: str
    document_place: str = ""
    flags_owner: str = ""
    document_owner: str = ""


def manifest(cluster: Cluster, node: Node, component: str) -> StaticPod | None:
    """Return the static pod that an upgrade puts on a node, or None if it leaves the present one alone."""
    if component == "etcd" and (cluster.etcd_external or _keeps_etcd(cluster, node.components[component])):
        return None
    return written(cluster, node, component)


def written(cluster: Cluster, node: Node, component: str) -> StaticPod | None:
    """Return the static pod that kubeadm builds for a node's component, if it knows the node's address."""
    host, _, port = node.endpoint.rpartition(":")
    if not port.isdecimal():
        return None
    today = node.components[component]
    local = Local(node.name, host.strip("[]"), int(port))
    match component:
        case "kube-apiserver":
            pod = manifests.kube_apiserver(cluster, local)
        case "kube-controller-manager":
            pod = manifests.kube_controller_manager(cluster, local, not today.flag("cluster-signing-key-file"))
        case "kube-scheduler":
            pod = manifests.kube_scheduler(cluster, local)
        case _:
            pod = manifests.etcd(cluster, local, {node.name: today.flag("initial-advertise-peer-urls")})
    return static_pods.of_pod(pod)


def _keeps_etcd(cluster: Cluster, today: Definition) -> bool:
    with contextlib.suppress(ValueError):
        return bool(etcd_policy.reason_to_skip(images.tag_of(cluster.etcd_image), images.tag_of(today.image)))
    return False


def control_plane(node: Node, cluster: Cluster | None, release: Release) -> dict[str, Definition]:
    """Return how a node's components run in a release. Without kubeadm, they keep their flags."""
    if cluster is None or not node.endpoint:
        return {name: today for name, today in node.components.items() if name != "etcd"}
    pods = {name: manifest(stored.upgraded(cluster, release), node, name) for name in node.components}
    return {name: pod for name, pod in pods.items() if pod}


def own_release(program: str, definition: Definition, release: Release) -> str:
    """Return the release of a program in a cluster of `release`. If etcd's tag is no version, take the usual one."""
    if program != "etcd":
        return str(release)
    tag = images.tag_of(definition.image)
    return tag if foreign_program.release_of(tag) else releases.companions(release.minor, release.patch).etcd


def of_control_plane(inventory: Inventory, node: Node, cluster: Cluster | None, release: Release) -> Iterator[Planned]:
    for program, definition in control_plane(node, cluster, release).items():

        def read(path: str, definition: Definition = definition) -> bytes:
            return inventory.file(node, definition.host_path(path)) or b""

        start = Start(
            program, own_release(program, definition, release), definition.command[1:], read=read, is_upstream=True
        )
        if definition is node.components[program]:
            yield Planned(start, f"the command line of {program} on {node.name}", flags_owner=node.name)
            continue
        place = f"{SECTIONS[program]}.extraArgs in the ConfigMap {stored.NAME}"
        if program == "etcd" and cluster and any(cluster.image_of("etcd")):  # kubeadm's own flags may not suit it.
            place += ", or change etcd.local.imageTag there"
        yield Planned(start, place)


def of_kubelets(inventory: Inventory, release: Release) -> Iterator[Planned]:
    """Yield the start of each kubelet whose files are known, and one that stands for all others."""
    shared = stored.component(inventory, cluster_config.KUBELET) if inventory.uses_kubeadm else None
    shared_place = f"the ConfigMap {cluster_config.KUBELET.config_map}"
    if shared and any(kubelet(node) is None for node in inventory.nodes):
        yield Planned(Start("kubelet", str(release), (), shared, is_upstream=True), "", shared_place)
    for node in inventory.nodes:
        definition = kubelet(node)
        if definition is None or node.archive is None:
            continue
        if inventory.uses_kubeadm and release.minor >= kubelet_config.PAUSE_IMAGE_UNTIL_MINOR:
            definition = _without_pause_image(node.archive).definition("kubelet")
        path = definition.flag("config")
        is_rewritten = shared is not None and path == KUBELET_FILE
        document = shared if shared and is_rewritten else document_in(node.archive.text(path))
        drop_ins = node.archive.files_in(definition.flag("config-dir"), ".conf")
        for drop_in in drop_ins:
            document = mappings.merged(document, document_in(node.archive.text(drop_in)))
        start = Start("kubelet", str(release), definition.command[1:], document, is_upstream=True)
        flags_place = f"the kubelet's flags on {node.name}"
        if is_rewritten and not drop_ins:
            yield Planned(start, flags_place, shared_place, node.name)
        else:
            place = " or ".join([shared_place if is_rewritten else path, *drop_ins])
            yield Planned(start, flags_place, f"{place} on {node.name}", node.name, node.name)


def kubelet(node: Node) -> Definition | None:
    """Return how a node starts its kubelet, or None if no input has the files that say so."""
    if node.archive is None:
        return None
    definition = node.archive.definition("kubelet")
    is_seen = any(definition.files) or node.archive.has(_FLAGS_FILE) or node.archive.has(KUBELET_FILE)
    return definition if is_seen else None


def unseen_kubelet_file(inventory: Inventory, node: Node) -> str:
    """Return the path of a kubelet's configuration if that outlasts the upgrade, and its node's archive lacks it."""
    path = (kubelet(node) or Definition()).flag("config")
    is_rewritten = inventory.uses_kubeadm and path == KUBELET_FILE
    return "" if is_rewritten or node.archive is None or node.archive.has(path) else path


def _without_pause_image(archive: Archive) -> Archive:
    """Return the files after kubeadm has removed that flag from its own."""
    text, _ = kubelet_config.without_flag(archive.text(_FLAGS_FILE), kubelet_config.PAUSE_IMAGE)
    return Archive(archive.label, {**archive.files, _FLAGS_FILE: text.encode()})


def of_proxy(inventory: Inventory, cluster: Cluster | None, release: Release) -> Iterator[Planned]:
    start = Start("kube-proxy", str(release), (), is_upstream=True)
    if cluster and not cluster.disabled("proxy"):  # kubeadm writes the DaemonSet anew.
        if document := stored.component(inventory, cluster_config.PROXY):
            yield Planned(replace(start, document=document), "", f"the ConfigMap {cluster_config.PROXY.config_map}")
    elif template := inventory.kube_proxy():
        name, document = _mounted_document(inventory, template)
        # The values of variables are unknown, and so is the name of each node.
        arguments = [word for word in template.command[1:] if "$" not in word and not word.endswith("=")]
        start = replace(start, arguments=arguments, document=document)
        yield Planned(start, "the DaemonSet kube-proxy", f"the ConfigMap {name}")


def _mounted_document(inventory: Inventory, template: StaticPod) -> tuple[str, dict[str, Any]]:
    """Return the name of the ConfigMap that has the file of --config, and that file."""
    path = template.flag("config")
    mount = template.volume_at(path) if path else None
    for volume in get_in(template.document, "spec", "volumes") or ():
        config_map = inventory.config_map(get_in(volume, "configMap", "name") or "")
        if mount and config_map and volume.get("name") == mount.name:
            return meta.name(config_map), document_in(get_in(config_map, "data", path.rpartition("/")[2]) or "")
    return "", {}


def document_in(text: str) -> dict[str, Any]:
    with contextlib.suppress(go_yaml.YamlError):
        if isinstance(document := go_yaml.load(text), dict):
            return document
    return {}
