"""Works out what the components of a new machine will be started with, by the code that writes their files."""

import os
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import yaml

from kubette.api import releases
from kubette.cluster.provision import hard_way, hard_way_files, kubeadm_config, kubeadm_patches
from kubette.kubeadm.configuration import config, documents
from kubette.kubeadm.control_plane import manifests
from kubette.machines import spec
from kubette.machines.disk.outside_view import Disk
from kubette.program_options.definitions import static_pods, units
from kubette.program_options.definitions.definition import Definition
from kubette.program_options.refusals import Start
from kubette.stdx.mappings import get_in

_KEY = "0" * 64


class Planner:
    """Plans the machines of one cluster, beginning with its first. `errors` collects those of kubeadm."""

    def __init__(self, cluster: spec.Cluster, has_cgroup_v1: bool) -> None:
        self._cluster = cluster
        self._has_cgroup_v1 = has_cgroup_v1
        self._release = releases.parse(cluster.kubernetes_version)
        self._shared: dict[str, dict[str, Any]] = {}  # These are the documents that `kubeadm init` uploads.
        self.errors: list[str] = []

    def starts(self, machine: spec.Machine) -> Iterator[Start]:
        if self._cluster.style != "kubeadm":
            yield from self._of_units(machine)
            return
        try:
            yield from self._of_kubeadm(machine)
        except config.ConfigError as error:
            self.errors.append(f'it refuses the patched configuration of machine "{machine.name}": {error}')

    def _of_units(self, machine: spec.Machine) -> Iterator[Start]:
        cluster = self._cluster
        texts = hard_way.unit_texts()
        drop_ins = hard_way_files.Tree()
        hard_way_files.add_etcd_environment(drop_ins, machine, cluster.control_planes)
        hard_way_files.add_api_server_environment(drop_ins, machine, cluster.control_planes)
        configurations = {
            "kubelet": hard_way_files.kubelet_configuration(cluster, machine),
            "kube-proxy": hard_way_files.proxy_configuration(cluster),
        }
        for unit in hard_way_files.units_of(machine):
            program = unit.removesuffix(".service")
            if program == "kube-proxy" and cluster.components.proxy_mode == "none":
                continue
            files = {unit: hard_way_files.unit_text(cluster, machine, unit, texts[unit])}
            files |= {path: text.decode() for path, (text, _) in drop_ins.files.items() if f"/{unit}.d/" in path}
            yield self._start(machine, program, units.read(files, lambda _: ""), configurations.get(program, {}))

    def _of_kubeadm(self, machine: spec.Machine) -> Iterator[Start]:
        patches = kubeadm_config.patches_of(self._cluster, machine)
        own = machine.kubeadm_patches if self._cluster.initialized else patches
        self.errors += filter(None, (kubeadm_patches.outdated(patch, self._release.minor) for patch in own))
        files = kubeadm_patches.as_loaded(patches)
        node = self._load(machine)
        flags = config.arguments(get_in(node, "nodeRegistration", "kubeletExtraArgs"))
        command = Definition(["kubelet", *(f"--{name}={value}" for name, value in flags)])
        of_kubelet = files.apply("kubeletconfiguration", self._shared.get("KubeletConfiguration", {}), lambda _: None)
        yield self._start(machine, "kubelet", command, of_kubelet)
        if kubeadm_patches.runs_init(self._cluster, machine):
            yield self._start(machine, "kube-proxy", Definition(), self._shared.get("KubeProxyConfiguration", {}))
        if machine.role == "control-plane" and self._shared:
            for program, pod in self._manifests(machine).items():
                patched = files.apply(program, pod, lambda _: None)
                yield self._start(machine, program, static_pods.of_pod(patched), {})

    def _load(self, machine: spec.Machine) -> Mapping[str, Any]:
        """Return the machine's InitConfiguration or JoinConfiguration. Raises kubeadm's ConfigError."""
        token = documents.PLACEHOLDER_TOKEN
        parts: Sequence[object]
        if not kubeadm_patches.runs_init(self._cluster, machine):
            parts = [kubeadm_config.join_configuration(self._cluster, machine, token, f"sha256:{_KEY}", _KEY)]
            return documents.load(yaml.safe_dump_all(parts), minor=self._release.minor).by_kind["JoinConfiguration"]
        parts = kubeadm_config.configuration(self._cluster, token, _KEY)
        self._shared = documents.load(yaml.safe_dump_all(parts), minor=self._release.minor).by_kind
        return self._shared["InitConfiguration"]

    def _manifests(self, machine: spec.Machine) -> dict[str, Any]:
        cluster = self._kubeadms_cluster()
        local = config.Local(machine.name, machine.address)
        pods = {
            "kube-apiserver": manifests.kube_apiserver(cluster, local),
            "kube-controller-manager": manifests.kube_controller_manager(cluster, local),
            "kube-scheduler": manifests.kube_scheduler(cluster, local),
        }
        if not self._cluster.external_etcd:
            pods["etcd"] = manifests.etcd(cluster, local, {machine.name: "https://127.0.0.1:2380"})
        return pods

    def _kubeadms_cluster(self) -> config.Cluster:
        """Return the ClusterConfiguration. If kubeadm refuses it, its flags are still worth checking."""
        try:
            return documents.Documents(self._shared).cluster(self._release)
        except config.ConfigError as error:
            self.errors.append(f"it refuses the patched configuration: {error}")
        document = self._shared["ClusterConfiguration"]
        rest = {name: value for name, value in document.items() if name not in ("featureGates", "encryptionAlgorithm")}
        return documents.Documents({"ClusterConfiguration": rest}).cluster(self._release)

    def _start(self, machine: spec.Machine, program: str, definition: Definition, document: Mapping[str, Any]) -> Start:
        mounted = Disk(Path(os.devnull), self._cluster.mounts + machine.mounts)
        release = self._cluster.kubernetes_version
        if program == "etcd":
            tag = definition.image.partition("@")[0].rpartition(":")[2]
            release = tag or releases.companions(self._release.minor, self._release.patch).etcd
        return Start(
            program,
            release,
            definition.command[1:],
            document,
            read=lambda path: mounted.text(definition.host_path(path)).encode(),
            has_cgroup_v1=self._has_cgroup_v1,
        )
