"""The inputs of a rehearsal of an upgrade: a dump of a kubeadm cluster, and archives of its nodes' files."""

import io
import json
import tarfile
import uuid
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from kubette.api import releases
from kubette.importer.reading import inputs
from kubette.importer.survey import Survey
from kubette.kubeadm.configuration import kubelet_config
from kubette.kubeadm.configuration.config import Cluster, Local
from kubette.kubeadm.control_plane import addons, cri_annotation, manifests
from kubette.rehearsal.findings import Finding, Severity
from kubette.rehearsal.upgrade import plan
from kubette.stdx import go_yaml

NOW = 1_800_000_000.0
ADDRESSES = {"cp1": "192.0.2.1", "cp2": "192.0.2.2", "w1": "192.0.2.3", "w2": "192.0.2.4"}


def extra_args(**flags: str) -> dict[str, Any]:
    return {"extraArgs": [{"name": name.replace("_", "-"), "value": value} for name, value in flags.items()]}


class SavedCluster:
    """Two control planes and two workers. A test changes the attributes, and then rehearses."""

    def __init__(self, directory: Path, release: str = "v1.33.4", **components: dict[str, Any]) -> None:
        self._directory = directory
        cluster = Cluster(release, components=components)
        self.kubeadm = cluster.to_dict()
        self.kubelet: dict[str, Any] = kubelet_config.kubelet_configuration(cluster)
        self.proxy: dict[str, Any] = addons.proxy_configuration(cluster)
        self.archives: dict[str, Mapping[str, str]] = {}  # the texts by their paths, by the archive's name
        self.objects: dict[str, Any] = {}  # by `Kind/name`
        for name, address in ADDRESSES.items():
            self._add_node(cluster, Local(name, address))
        for obj in (*addons.coredns(cluster), *addons.kube_proxy(cluster, "https://192.0.2.1:6443", {})):
            self.add(obj)
        for name in ("kubeadm-config", "kubelet-config"):
            self.add({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": "kube-system"}})

    def _add_node(self, cluster: Cluster, local: Local) -> None:
        name = local.node_name
        info = {
            "kubeletVersion": cluster.kubernetes_version,
            "containerRuntimeVersion": "containerd://2.1.0",
            "kernelVersion": "6.8.0-1-generic",
            "operatingSystem": "linux",
        }
        status = {"nodeInfo": info, "addresses": [{"type": "InternalIP", "address": local.advertise_address}]}
        metadata: dict[str, Any] = {"name": name, "annotations": {cri_annotation.KEY: local.cri_socket}}
        self.add({"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": status})
        if not name.startswith("cp"):
            return
        metadata["labels"] = {"node-role.kubernetes.io/control-plane": ""}
        writers = (manifests.kube_apiserver, manifests.kube_controller_manager, manifests.kube_scheduler)
        etcd = manifests.etcd(cluster, local, {"cp1": "https://192.0.2.1:2380"}, "existing")
        for pod in (etcd, *(write(cluster, local) for write in writers)):
            pod["metadata"]["name"] += f"-{name}"
            pod["spec"]["nodeName"] = name
            self.add(pod)

    def add(self, obj: Any) -> None:
        obj["metadata"] |= {"uid": str(uuid.uuid4()), "resourceVersion": "1"}
        self.objects[f"{obj['kind']}/{obj['metadata']['name']}"] = obj

    def remove(self, *beginnings: str) -> None:
        self.objects = {key: obj for key, obj in self.objects.items() if not key.startswith(beginnings)}

    def container(self, key: str) -> dict[str, Any]:
        spec = self.objects[key]["spec"]
        found: dict[str, Any] = spec.get("template", {"spec": spec})["spec"]["containers"][0]
        return found

    def info(self, node: str) -> dict[str, str]:
        found: dict[str, str] = self.objects[f"Node/{node}"]["status"]["nodeInfo"]
        return found

    def rehearse(self, target: str, *other_inputs: Path) -> plan.Upgrade:
        stored = {
            "ConfigMap/kubeadm-config": {"ClusterConfiguration": self.kubeadm},
            "ConfigMap/kubelet-config": {"kubelet": self.kubelet},
            "ConfigMap/kube-proxy": {"config.conf": self.proxy},
        }
        for key in stored.keys() & self.objects.keys():
            self.objects[key]["data"] = {name: go_yaml.dump(document) for name, document in stored[key].items()}
        dump = self._directory / "cluster.json"
        listing = {"apiVersion": "v1", "kind": "List", "items": list(self.objects.values())}
        dump.write_text(json.dumps(listing) + json.dumps({"listed": "secrets", "exitCode": 0}))
        paths = [dump, *map(self._pack, self.archives), *other_inputs]
        return plan.rehearse(Survey(inputs.read([str(path) for path in paths])), releases.parse(target), NOW)

    def _pack(self, name: str) -> Path:
        path = self._directory / f"{name}.tar"
        with tarfile.open(path, "w") as archive:
            for member, text in self.archives[name].items():
                header = tarfile.TarInfo(member)
                header.size = len(text.encode())
                archive.addfile(header, io.BytesIO(text.encode()))
        return path

    def findings(self, target: str) -> dict[str, Finding]:
        return {one.name: one for one in self.rehearse(target).findings}

    def stages(self, target: str, severity: Severity = Severity.FAILS) -> dict[str, str]:
        """Return the stage of each finding of one severity, by its name."""
        return {name: one.stage for name, one in self.findings(target).items() if one.severity is severity}
