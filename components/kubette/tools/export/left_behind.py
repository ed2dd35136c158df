"""Pure: what does not move with an export, by name."""

from collections.abc import Iterator
from dataclasses import dataclass

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.export.facts import API_SERVER, CONTROLLER_MANAGER, SCHEDULER, Facts

LOCAL_PATH_PROVISIONER = "rancher.io/local-path"
_MIRROR = "kubernetes.io/config.mirror"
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
            f"kubette provisions these StorageClasses. Install a provisioner for {LOCAL_PATH_PROVISIONER}:",
            [
                meta.key(each)
                for each in facts.all(resources.STORAGECLASSES)
                if each["provisioner"] == LOCAL_PATH_PROVISIONER
            ],
        ),
        Group(
            "kubette gave these Services their addresses. Install a load balancer:",
            [
                meta.key(each)
                for each in facts.all(resources.SERVICES)
                if get_in(each, "status", "loadBalancer", "ingress")
            ],
        ),
        Group(
            "These webhooks refuse requests until their pods run again. Delete them if they stop kubeadm:",
            list(_strict_webhooks(facts)),
        ),
    ]
    return [group for group in found if group.items]


def _local_volumes(facts: Facts) -> Iterator[str]:
    for volume in facts.all(resources.PERSISTENTVOLUMES):
        spec = volume["spec"]
        source = spec.get("hostPath") or spec.get("local")
        nodes = _nodes_of(volume)
        if source is None and not ("csi" in spec and nodes):
            continue
        place = source["path"] if source else f"{spec['csi']['volumeHandle']} of {spec['csi']['driver']}"
        claim = spec.get("claimRef")
        owner = f" (claim {claim['namespace']}/{claim['name']})" if claim else ""
        yield f"{meta.key(volume)}{owner}: {place} on {', '.join(nodes) or 'any node'}"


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
    images = set(facts.loaded_images)
    for pod in facts.all(resources.PODS):
        for container in (*pod["spec"].get("initContainers", ()), *pod["spec"]["containers"]):
            if container["image"].startswith(("localhost:", "localhost/", "127.0.0.1:")):
                images.add(container["image"])
    if facts.cluster.has_containerd:
        images.update(_without_registry(facts))
    return sorted(images)


def _without_registry(facts: Facts) -> Iterator[str]:
    """Yield the nodes' images that did not come from a registry.

    kubette keeps no list of what it loads into containerd, but only a pulled image has a repository digest.
    """
    for node in facts.all(resources.NODES):
        for image in get_in(node, "status", "images") or ():
            names = image.get("names") or ()
            digests = [name for name in names if "@" in name and "/import-" not in name]
            if not digests:
                yield from (name for name in names if "@" not in name and not name.startswith("registry.k8s.io/"))


def _strict_webhooks(facts: Facts) -> Iterator[str]:
    for resource in ("mutatingwebhookconfigurations", "validatingwebhookconfigurations"):
        for configuration in facts.objects[resource]:
            if any(webhook["failurePolicy"] == "Fail" for webhook in configuration.get("webhooks", ())):
                yield f"{resource}/{meta.key(configuration)}"
