"""Reads the running cluster: how a control plane starts its programs, their files, and the lists of the API."""

import asyncio
import functools
import os
from pathlib import Path

from kubette.api import releases
from kubette.apimachinery.objects import Object
from kubette.client import kubeconfig, resources, rest
from kubette.client.resources import Resource
from kubette.cluster.access import admin_kubeconfig
from kubette.cluster.errors import CommandError
from kubette.machines import layout, spec
from kubette.machines.disk import clocks
from kubette.machines.disk.outside_view import Disk
from kubette.oci import layers
from kubette.program_options.definitions.definition import Definition
from kubette.program_options.definitions.static_pods import StaticPod
from kubette.stdx import go_yaml
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.mappings import get_in
from kubette.tools import host_view
from kubette.tools.export import image_archives
from kubette.tools.export.facts import API_SERVER, CONTROLLER_MANAGER, SCHEDULER, Facts, Reader

_ADMISSION = "admissionregistration.k8s.io"
_LISTED: tuple[Resource, ...] = (
    resources.NAMESPACES,
    resources.NODES,
    resources.PODS,
    resources.SERVICES,
    resources.PERSISTENTVOLUMES,
    resources.STORAGECLASSES,
    resources.APISERVICES,
    resources.NETWORKPOLICIES,
    Resource(_ADMISSION, "v1", "mutatingwebhookconfigurations", "MutatingWebhookConfiguration", namespaced=False),
    Resource(_ADMISSION, "v1", "validatingwebhookconfigurations", "ValidatingWebhookConfiguration", namespaced=False),
)
# The ConfigMaps of kube-system in which kubeadm stores its documents, and the key of each document.
_STORED = {"kubeadm-config": "ClusterConfiguration", "kubelet-config": "kubelet", "kube-proxy": "config.conf"}


def read(cluster_dir: layout.Layout) -> tuple[Facts, Reader]:
    """Return the facts, and a reader for the files of the control plane that they describe."""
    cluster = cluster_dir.load()
    machine, pid = _running_control_plane(cluster_dir, cluster)
    programs = _programs(host_view.disk(cluster_dir, machine), machine)
    try:
        release, objects = asyncio.run(_ask(admin_kubeconfig.of_cluster(cluster_dir, cluster)))
    except (*rest.FAILURES, kubeconfig.KubeconfigError) as error:
        raise CommandError(f"cannot export the cluster, because its API does not respond: {error}") from error
    facts = Facts(
        cluster=cluster,
        release=release,
        programs=programs,
        objects=objects,
        stored=_stored_documents(objects["configmaps"]),
        loaded_images=image_archives.loaded(cluster_dir, cluster),
        clock_lead_s=clocks.now(cluster_dir) - SYSTEM_CLOCK.wall(),
    )
    # The machine's own view includes the directories that the user has mounted into it.
    return facts, functools.partial(_read_file, machine, f"/proc/{pid}/root")


def _running_control_plane(cluster_dir: layout.Layout, cluster: spec.Cluster) -> tuple[str, int]:
    running = host_view.running_machines(cluster_dir)
    for machine in cluster.control_planes:
        if machine.name in running:
            return machine.name, running[machine.name]
    raise CommandError("cannot export the cluster, because none of its control planes is running")


def _read_file(machine: str, root: str, path: str) -> bytes | None:
    try:
        real = layers.inside(root, path)
        return Path(real).read_bytes() if os.path.isfile(real) else None
    except ValueError:
        return None  # The text only looked like a path.
    except OSError as error:
        raise CommandError(f"cannot read {path} on {machine}: {error.strerror or error}") from error


def _programs(disk: Disk, machine: str) -> dict[str, Definition]:
    """Read the manifests and units themselves. People edit them, and kubeadm's stored configuration does not follow."""
    programs = {name: disk.definition(name) for name in (API_SERVER, CONTROLLER_MANAGER, SCHEDULER)}
    for name, program in programs.items():
        if not program.command or (isinstance(program, StaticPod) and program.error):
            raise CommandError(f"cannot export the cluster: {machine} has no valid manifest or unit for {name}")
    return programs


async def _ask(path: Path) -> tuple[releases.Release, dict[str, list[Object]]]:
    objects = {}
    async with rest.Client(kubeconfig.from_file(str(path)), user_agent="kubette") as api:
        version = await api.request("GET", "/version", {})
        for resource in _LISTED:
            objects[resource.resource], _ = await api.list_all(resource)
        objects["configmaps"], _ = await api.list_all(resources.CONFIGMAPS, "kube-system")
    return releases.parse(version["gitVersion"]), objects


def _stored_documents(config_maps: list[Object]) -> dict[str, Object]:
    documents = {}
    for config_map in config_maps:
        name = config_map["metadata"]["name"]
        if name not in _STORED:
            continue
        try:
            document = go_yaml.load(get_in(config_map, "data", _STORED[name]) or "")
        except go_yaml.YamlError as error:
            raise CommandError(f"cannot read the ConfigMap kube-system/{name}: {error}") from error
        if isinstance(document, dict) and "kind" in document:
            documents[document["kind"]] = document
    return documents
