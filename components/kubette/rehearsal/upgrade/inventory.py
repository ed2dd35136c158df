"""What the inputs show of how the cluster and each of its nodes are set up."""

import contextlib
import posixpath
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import cast

from kubette.api import releases
from kubette.api.releases import Release
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.component_base.installation import foreign_program
from kubette.importer.survey import Survey
from kubette.kubeadm.control_plane import images, manifests
from kubette.program_options.definitions import static_pods
from kubette.program_options.definitions.definition import Definition
from kubette.program_options.definitions.static_pods import StaticPod
from kubette.rehearsal.upgrade import archives
from kubette.rehearsal.upgrade.archives import Archive
from kubette.stdx.mappings import get_in

API_SERVER = "kube-apiserver"
CONTROL_PLANE_LABEL = "node-role.kubernetes.io/control-plane"


@dataclass(slots=True)
class Node:
    """One node. `body` is empty if only an archive or a mirror pod tells of it."""

    name: str
    body: Object = field(default_factory=dict)
    components: dict[str, Definition] = field(default_factory=dict)  # those of the control plane
    archive: Archive | None = None

    @property
    def is_control_plane(self) -> bool:
        return API_SERVER in self.components or CONTROL_PLANE_LABEL in (get_in(self.body, "metadata", "labels") or {})

    def info(self, name: str) -> str:
        return get_in(self.body, "status", "nodeInfo", name) or ""

    @property
    def endpoint(self) -> str:
        """Return its API server's address and port, as kubeadm has noted them."""
        server = self.components.get(API_SERVER)
        document = server.document if isinstance(server, StaticPod) else {}
        return str(get_in(document, "metadata", "annotations", manifests.ENDPOINT_ANNOTATION) or "")

    def release_of(self, component: str) -> Release | None:
        if component == "kubelet":
            return release_in(self.info("kubeletVersion"))
        return release_in(images.tag_of(self.components.get(component, Definition()).image))


def release_in(version: str) -> Release | None:
    with contextlib.suppress(ValueError):
        return releases.parse(version.replace("_", "+"))  # An image's tag cannot have a plus sign.
    return None


class Inventory:
    """The nodes with their components and files, and the objects of kube-system."""

    def __init__(self, survey: Survey) -> None:
        self.survey = survey
        self._nodes = {meta.name(body): Node(meta.name(body), body) for body in survey.objects("nodes")}
        for pod in self.in_system("pods"):
            self._add_mirror_pod(pod)
        found, self._loose_files = archives.sort(survey.contents)
        for archive in found:
            self._add_archive(archive)
        # The control planes come first, as they do in an upgrade.
        self.nodes = sorted(self._nodes.values(), key=lambda node: (not node.is_control_plane, node.name))
        self.control_planes = [node for node in self.nodes if node.is_control_plane]
        self.servers = [release for node in self.nodes if (release := node.release_of(API_SERVER))]
        self.uses_kubeadm = bool(self.config_map("kubeadm-config")) or any(node.endpoint for node in self.nodes)

    def in_system(self, resource: str) -> Iterator[Object]:
        return (entry.object() for entry in self.survey.entries(resource) if entry.namespace == "kube-system")

    def config_map(self, name: str) -> k8s.ConfigMap | None:
        for entry in self.survey.entries("configmaps"):
            if (entry.namespace, entry.name) == ("kube-system", name):
                return cast(k8s.ConfigMap, entry.object())
        return None

    def kube_proxy(self) -> StaticPod | None:
        """Return the template of kube-proxy's DaemonSet."""
        for daemon_set in self.in_system("daemonsets.apps"):
            if meta.name(daemon_set) == "kube-proxy":
                return static_pods.of_pod(daemon_set["spec"]["template"])
        return None

    def lacks(self, resource: str) -> bool:
        """Return whether the inputs may have left out objects of kube-system that the cluster has."""
        contents = self.survey.contents
        if any(one.resource == resource and one.name.startswith("kube-system/") for one in contents.left_out):
            return True
        return not contents.is_whole and all(one.namespace != "kube-system" for one in self.survey.entries(resource))

    def file(self, node: Node, path: str) -> bytes | None:
        """Return a file of a node. One that was given alone stands for the file of that name on every node."""
        if node.archive and node.archive.has(path):
            return node.archive.files[path]
        return self._loose_files.get(posixpath.basename(path))

    def _add_mirror_pod(self, pod: Object) -> None:
        name = pod["spec"].get("nodeName", "")
        component = meta.name(pod).removesuffix(f"-{name}")
        if component in foreign_program.CONTROL_PLANE:
            self._nodes.setdefault(name, Node(name)).components[component] = static_pods.of_pod(pod)

    def _add_archive(self, archive: Archive) -> None:
        name = next((name for name in self._names_for(archive) if name in self._nodes), archive.label)
        node = self._nodes.setdefault(name, Node(name))
        node.archive = Archive(archive.label, {**node.archive.files, **archive.files}) if node.archive else archive
        for component in foreign_program.CONTROL_PLANE:
            if component not in node.components and (definition := node.archive.definition(component)):
                node.components[component] = definition

    def _names_for(self, archive: Archive) -> Iterator[str]:
        """Yield the names that an archive's node may have, the likeliest first."""
        yield archive.definition("kubelet").flag("hostname-override").lower()
        host = archive.text("/etc/hostname").strip().lower()
        yield host
        yield archive.definition("etcd").flag("name")
        address = archive.definition(API_SERVER).flag("advertise-address")
        for node in self._nodes.values():
            addresses = [one.get("address") for one in get_in(node.body, "status", "addresses") or ()]
            if (address and address in addresses) or node.name.partition(".")[0] == host.partition(".")[0]:
                yield node.name
        for name in sorted(self._nodes, key=len, reverse=True):
            if re.search(rf"(?<![a-z0-9]){re.escape(name.partition('.')[0])}(?![a-z0-9])", archive.label.lower()):
                yield name
        of_its_role = [node for node in self._nodes.values() if node.is_control_plane == bool(address)]
        if len(of_its_role) == 1 and not host:
            yield of_its_role[0].name
