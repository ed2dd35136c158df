"""Pure: what does not move with an export, by name."""

from collections.abc import Iterator
from dataclasses import dataclass

from kubette.api import hollow_nodes
from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.machines.spec import HOST_NAME
from kubette.oci import reference
from kubette.stdx.mappings import get_in
from kubette.tools.export import volumes, webhooks
from kubette.tools.export.facts import API_SERVER, CONTROLLER_MANAGER, SCHEDULER, Facts

LOCAL_PATH_PROVISIONER = "rancher.io/local-path"
_MIRROR = "kubernetes.io/config.mirror"
_HOSTNAME = "kubernetes.io/hostname"
_LOCAL_REGISTRIES = ("localhost:", "localhost/", "127.0.0.1:", f"{HOST_NAME}:")
_SET_BY_KUBERNETES = (
    "kubernetes.io/",
    "beta.kubernetes.io/",
    "node.kubernetes.io/",
    "node-role.kubernetes.io/control-plane=",
)
_CONTROL_PLANE = ("etcd", API_SERVER, CONTROLLER_MANAGER, SCHEDULER)


@dataclass(frozen=True, slots=True)
class Group:
    """Things that stay behind for the same reason. `heading` says what to do about them."""

    heading: str
    items: list[str]


def groups(facts: Facts) -> list[Group]:
    """Return the groups that are not empty."""
    found = [
        Group(
            "The data of these volumes is on the old nodes. Copy it, and make new volumes for the claims:",
            list(_local_volumes(facts)),
        ),
        Group("These pods use directories of their node. Copy what they need:", list(_host_paths(facts))),
        Group(
            "These images were loaded, or are in a registry on this computer. Push them to a registry:", _images(facts)
        ),
        Group("These static pods are files on their node. Copy their manifests:", list(_static_pods(facts))),
        Group(
            "These pods would not use the exported image. Give them a tag, and the imagePullPolicy IfNotPresent:",
            list(_pulling_pods(facts)),
        ),
        Group("These pods have no controller. Create them again after the move:", list(_bare_pods(facts))),
        Group("These pods choose their node by its name. Give them a new server's name:", list(_pinned_pods(facts))),
        Group("These nodes have labels or taints of yours. Give them to the new nodes:", list(_node_marks(facts))),
        Group("These webhooks run outside the cluster. The new servers must reach them:", list(_webhook_urls(facts))),
    ]
    return [group for group in found if group.items]


def _local_volumes(facts: Facts) -> Iterator[str]:
    for volume in facts.all(resources.PERSISTENTVOLUMES):
        spec = volume["spec"]
        source = spec.get("hostPath") or spec.get("local")
        nodes = _nodes_of(volume)
        is_on_a_node = source is not None or ("csi" in spec and nodes)
        if not is_on_a_node or meta.name(volume) in facts.carried_volumes:
            continue
        place = source["path"] if source else f"{spec['csi']['volumeHandle']} of {spec['csi']['driver']}"
        yield f"{volumes.describe(volume)}: {place} on {', '.join(nodes) or 'any node'}"


def _nodes_of(volume: k8s.PersistentVolume) -> list[str]:
    nodes = []
    for term in get_in(volume, "spec", "nodeAffinity", "required", "nodeSelectorTerms") or ():
        for requirement in (*term.get("matchExpressions", ()), *term.get("matchFields", ())):
            nodes += requirement.get("values", ())
    return nodes


def _is_kubeadms(pod: k8s.Pod) -> bool:
    """Return whether kubeadm brings this pod, and what it needs, to the new servers."""
    labels = pod["metadata"].get("labels") or {}
    is_known = labels.get("component") in _CONTROL_PLANE or labels.get("k8s-app") == "kube-proxy"
    return is_known and pod["metadata"]["namespace"] == "kube-system"


def _host_paths(facts: Facts) -> Iterator[str]:
    for pod in facts.all(resources.PODS):
        paths = [volume["hostPath"]["path"] for volume in pod["spec"].get("volumes", ()) if "hostPath" in volume]
        if paths and pod["spec"].get("nodeName") and not _is_kubeadms(pod):
            yield f"{meta.key(pod)}: {', '.join(paths)} on {pod['spec']['nodeName']}"


def _static_pods(facts: Facts) -> Iterator[str]:
    for pod in facts.all(resources.PODS):
        if get_in(pod, "metadata", "annotations", _MIRROR) and not _is_kubeadms(pod):
            yield meta.key(pod)


def _images(facts: Facts) -> list[str]:
    images = set() if facts.has_data else set(facts.loaded_images)
    for pod in facts.all(resources.PODS):
        for container in _containers(pod):
            if container["image"].startswith(_LOCAL_REGISTRIES) and not _is_carried(facts, container):
                images.add(container["image"])
    return sorted(images)


def _containers(pod: k8s.Pod) -> list[k8s.Container]:
    return [*pod["spec"].get("initContainers", ()), *pod["spec"]["containers"]]


def _is_carried(facts: Facts, container: k8s.Container) -> bool:
    """Return whether the export has the tag that a container names."""
    try:
        return facts.has_data and str(reference.parse(container["image"].partition("@")[0])) in facts.loaded_images
    except reference.InvalidReference:
        return False


def _pulling_pods(facts: Facts) -> Iterator[str]:
    for pod in facts.all(resources.PODS):
        for container in _containers(pod):
            needs_registry = container.get("imagePullPolicy") == "Always" or "@" in container["image"]
            if needs_registry and _is_carried(facts, container):
                yield f"{meta.key(pod)}: {container['image']}"


def _bare_pods(facts: Facts) -> Iterator[str]:
    for pod in facts.all(resources.PODS):
        if pod["spec"].get("nodeName") and not pod["metadata"].get("ownerReferences") and not _is_kubeadms(pod):
            yield meta.key(pod)


def _pinned_pods(facts: Facts) -> Iterator[str]:
    for pod in facts.all(resources.PODS):
        affinity = get_in(pod, "spec", "affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution")
        keys = list(pod["spec"].get("nodeSelector") or ())
        for term in affinity["nodeSelectorTerms"] if affinity else ():
            keys += [requirement["key"] for requirement in term.get("matchExpressions") or ()]
        if _HOSTNAME in keys:
            yield meta.key(pod)


def _node_marks(facts: Facts) -> Iterator[str]:
    """Yield the labels and taints that users have given to nodes."""
    for node in facts.all(resources.NODES):
        marks = [f"{key}={value}" for key, value in meta.labels(node).items()]
        for taint in get_in(node, "spec", "taints") or ():
            marks.append(f"{taint['key']}={taint.get('value', '')}:{taint['effect']}")
        own = [mark for mark in marks if not mark.startswith(_SET_BY_KUBERNETES)]
        if own and hollow_nodes.LABEL not in meta.labels(node):
            yield f"{meta.name(node)}: {' '.join(own)}"


def _webhook_urls(facts: Facts) -> Iterator[str]:
    for configuration, webhook in webhooks.listed(facts):
        if url := get_in(webhook, "clientConfig", "url"):
            yield f"{configuration}: {url}"
